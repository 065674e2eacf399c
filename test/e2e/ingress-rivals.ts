/**
 * Finds Ingresses that would receive a part of the requests for the tested release, which has no
 * host: those of other releases without a host, such as the one in the README's steps for k3d.
 */

interface Ingress {
  readonly metadata: { readonly name: string; readonly namespace: string }
  readonly spec: { readonly ingressClassName?: string; readonly rules?: readonly { readonly host?: string }[] }
}

/**
 * `listed` is the output of `kubectl get ingresses --all-namespaces --output json`. Returns
 * `namespace/name`, without Ingresses in `namespace` or of other classes.
 */
export function ingressRivals(listed: string, namespace: string): readonly string[] {
  const { items }: { readonly items: readonly Ingress[] } = JSON.parse(listed)
  return items
    .filter(({ metadata }) => metadata.namespace !== namespace)
    .filter(
      ({ spec: { ingressClassName, rules = [] } }) =>
        ingressClassName === undefined && rules.some(({ host = '' }) => host === ''),
    )
    .map(({ metadata }) => `${metadata.namespace}/${metadata.name}`)
}
