/**
 * Runs the commands that the first pages give for Kubernetes. Only the addresses of the ingress and
 * the name of the image differ. The README installs an Ingress without a host, so this scenario
 * runs before the installation of the others.
 */

import { fileURLToPath } from 'node:url'
import { checkedScript, requireFortioSuccess, type ShellBlock, shellBlocks } from '../../support/shell-blocks.ts'
import { run } from '../command.ts'
import type { Context, Scenario } from '../scenario.ts'

const IMAGE = 'jackdaw:dev'
/** The nodes of the test cluster do not have the names of k3d. */
const ALLOW = 'kubectl create configmap jackdaw-open --from-literal=open=true'
const BLOCK_TIMEOUT_MS = 300_000
const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

export const documentedCommands: Scenario = {
  name: 'the commands of the README and of the page on installation work',
  timeoutMs: 900_000,
  long: true,
  leftOut: ({ image }) => (image === IMAGE ? null : `the commands use the image ${IMAGE}`),
  async run(context) {
    try {
      let said = await runBlock(context, { commands: ALLOW, output: '' })
      for (const block of shellBlocks('README.md', 'kubernetes')) said += await runBlock(context, block)
      requireFortioSuccess(said)
    } finally {
      await runBlock(context, { commands: 'helm uninstall jackdaw --wait --ignore-not-found', output: '' })
      await runBlock(context, { commands: 'kubectl delete -f deploy.yaml --ignore-not-found', output: '' })
      await runBlock(context, { commands: 'kubectl delete configmap jackdaw-open', output: '' })
    }
    // The blocks are alternatives.
    for (const block of shellBlocks('docs/start/kubernetes.md', 'kubernetes'))
      await runBlock(context, block).finally(() => context.kube.dropNamespace('caches'))
  },
}

function runBlock({ settings }: Context, block: ShellBlock): Promise<string> {
  const commands = block.commands
    .replace(/^(fortio .*)http:\/\/localhost:8080\//gm, `${settings.loadPrefix} $1${settings.loadUrl}`)
    .replace(/^(curl .*)http:\/\/localhost:8080\//gm, `$1${settings.ingressUrl}`)
    .replace(/^kubectl apply -n caches -f deploy.yaml/m, `${ALLOW} -n caches\n$&`)
    .replace(/image\.repository=\S+/, 'image.repository=jackdaw,image.tag=dev')
  return run('bash', ['-c', `exec 2>&1; cd '${ROOT}'\n${checkedScript({ ...block, commands })}`], {
    timeoutMs: BLOCK_TIMEOUT_MS,
  })
}
