/**
 * Open nodes: decides whether a pod without a password may serve, as in `deploy.yaml`.
 *
 * The pod serves on the nodes of a local cluster, which are known by their names, and wherever its
 * owner has allowed it. Otherwise the process exits before it opens a port, so it takes no slots.
 * Kubernetes shows the reason in `kubectl describe`, and reads the ConfigMap again at each restart.
 */
import { ConfigError } from './config-error.ts'
import { hasPasswords, type Options } from './option-table.ts'

/** Returns the protected mode that results from `openNodes`. Throws if the pod must not serve. */
export function protectedModeOf(options: Options): Options['protectedMode'] {
  const { openNodes, openAnywhere, protectedMode, kubernetesNode, kubernetesNamespace } = options
  if (openNodes === null || protectedMode === 'off' || hasPasswords(options)) return protectedMode
  const matches = (name: string): boolean =>
    name.endsWith('*') ? kubernetesNode?.startsWith(name.slice(0, -1)) === true : kubernetesNode === name
  if (openAnywhere === 'true' || openNodes.split(',').some(matches)) return 'off'
  throw new ConfigError(
    `this cache has no password, and ${kubernetesNode} is not a known node name of a local cluster, so the pod does not serve. ` +
      'Delete this installation and use the Helm chart, which sets a password. Or let everybody who reaches the Ingress or the Service read, write and flush the cache:\n' +
      `  kubectl create configmap jackdaw-open --from-literal=open=true --namespace ${kubernetesNamespace}\n` +
      'The pod then starts by itself within five minutes, or at once if you delete it.',
  )
}
