/**
 * Runs clients of RESP, text and gRPC in a pod while something happens to the cache, because the
 * ingress supports only HTTP. The pod uses the tested image, with clients/program.ts in a
 * ConfigMap.
 *
 * A stopping pod must close its connections. So if every pod was replaced, each client must have
 * reconnected at least once, without a failed request.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { complaints } from './checking-client.ts'
import type { ClientName, ClientResult } from './clients/program.ts'
import type { Kube } from './kube.ts'
import type { Context } from './scenario.ts'

const PROGRAM = fileURLToPath(new URL('clients/program.ts', import.meta.url))
const NAME = 'e2e-clients'
const STARTED_WITHIN_MS = 60_000
/** Time limit for the last reads of all keys. */
const ENDED_WITHIN_MS = 60_000
const POLL_MS = 500

/**
 * Runs `event`, which replaces every pod, while the clients check their keys. Throws unless the
 * event succeeded, every response was correct, and every client had to reconnect. `service`: the
 * Service for RESP and text.
 */
export async function whileClientsAreChecked(
  { kube, settings, note }: Context,
  event: () => Promise<void>,
  service: string = kube.name,
  clients: readonly ClientName[] = ['resp', 'text', 'grpc'],
): Promise<void> {
  await remove(kube)
  await kube.kubectl(['create', '--filename', '-'], {
    input: JSON.stringify(await manifest(kube, settings.image, service, clients)),
  })
  const trouble: string[] = []
  try {
    await said(kube, 'checking', STARTED_WITHIN_MS)
    await event().catch((error: unknown) => trouble.push(String(error)))
    const results = await end(kube)
    for (const [client, result] of Object.entries(results)) {
      const { writes, reads, connections, repeats, workers } = result
      const crossed = `${connections - workers} reconnections, ${repeats} requests sent again`
      note(`checked meanwhile over ${client}`, `${writes} writes and ${reads} reads, ${crossed}`)
      trouble.push(...complaints(`the ${client} clients`, result))
      if (connections < 2 * workers)
        trouble.push(`${workers} ${client} clients made ${connections} connections, though every pod was replaced`)
    }
  } finally {
    await remove(kube)
  }
  if (trouble.length > 0) throw new Error(trouble.join('\n'))
}

/** Stops the clients and returns their results. */
async function end(kube: Kube): Promise<Readonly<Record<string, ClientResult>>> {
  await kube.kubectl(['exec', NAME, '--', 'node', '--eval', "process.kill(1, 'SIGTERM')"])
  return JSON.parse(await said(kube, '{', ENDED_WITHIN_MS))
}

/** Returns the first line of the log that begins with this text. */
async function said(kube: Kube, beginning: string, withinMs: number): Promise<string> {
  const giveUpAt = performance.now() + withinMs
  for (;;) {
    const log = await kube.kubectl(['logs', NAME]).catch((error: unknown) => `not to be had: ${error}`)
    const line = log.split('\n').find((one) => one.startsWith(beginning))
    if (line !== undefined) return line
    if (performance.now() > giveUpAt) {
      throw new Error(
        `the clients in the pod did not print ${beginning} within ${withinMs} ms; their log:\n${log.slice(-2_000)}`,
      )
    }
    await sleep(POLL_MS)
  }
}

async function remove(kube: Kube): Promise<void> {
  await kube.kubectl(['delete', `pod/${NAME}`, `configmap/${NAME}`, '--ignore-not-found', '--wait', '--timeout=50s'], {
    timeoutMs: 60_000,
  })
}

async function manifest(kube: Kube, image: string, service: string, clients: readonly ClientName[]): Promise<object> {
  const metadata = { name: NAME }
  const services = {
    E2E_RESP: `${service}:6379`,
    E2E_PIPELINES: `${service}:6379`,
    E2E_TEXT: `${service}:31337`,
    E2E_GRPC: `${kube.name}-grpc:50051`,
  }
  const container = {
    name: NAME,
    image,
    imagePullPolicy: 'IfNotPresent',
    command: ['node', '/program/program.mjs', ...clients],
    env: Object.entries(services).map(([name, value]) => ({ name, value })),
    resources: { requests: { cpu: '50m', memory: '128Mi' } },
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    volumeMounts: [{ name: 'program', mountPath: '/program' }],
  }
  const pod = {
    restartPolicy: 'Never',
    terminationGracePeriodSeconds: 5,
    automountServiceAccountToken: false,
    enableServiceLinks: false,
    securityContext: {
      runAsNonRoot: true,
      runAsUser: 65_532,
      runAsGroup: 65_532,
      seccompProfile: { type: 'RuntimeDefault' },
    },
    containers: [container],
    volumes: [{ name: 'program', configMap: { name: NAME } }],
  }
  const items = [
    { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { 'program.mjs': await bundled() } },
    { apiVersion: 'v1', kind: 'Pod', metadata, spec: pod },
  ]
  return { apiVersion: 'v1', kind: 'List', items }
}

/**
 * Bundles the program into one file, which must fit into a ConfigMap (1 MiB). CommonJS packages
 * call `require` for Node's own modules.
 */
async function bundled(): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [PROGRAM],
    bundle: true,
    minify: true,
    write: false,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    charset: 'utf8',
    banner: { js: `import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);` },
    logLevel: 'warning',
  })
  return outputFiles[0]?.text ?? ''
}
