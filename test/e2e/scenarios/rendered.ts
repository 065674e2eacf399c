/**
 * Installations that cannot read the cluster: `deploy.yaml`, and `helm template` as Argo CD uses
 * it. They are closed by default, and generate their secrets.
 */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { whileChecking } from '../checking-client.ts'
import { run, runWords } from '../command.ts'
import { CHART, imageTag, inNamespace, Release } from '../helm.ts'
import { withLogin } from '../ingress-client.ts'
import { requireKeys, writeKeys } from '../key-set.ts'
import { type Kube, MANIFEST } from '../kube.ts'
import type { Context, Scenario } from '../scenario.ts'
import type { Settings } from '../settings.ts'
import { sideReads, WRITES } from '../targets.ts'
import { underLoad } from '../under-load.ts'
import { requireLogin, requireNoAccessToSecrets } from './logins.ts'
import { requireSigned } from './member-keys.ts'

const NAMESPACE = 'jackdaw-e2e-rendered'
const ALLOW = 'kubectl create configmap jackdaw-open --from-literal=open=true'
const GENERATOR = '--selector=app.kubernetes.io/name=jackdaw-secrets'
/** Includes the longest pause of Kubernetes between two starts of a container. */
const SETTLE_SECONDS = 420
const REFUSED_WITHIN_MS = 120_000
/** How long a stopped update is watched. */
const HALT_MS = 15_000

const withoutPrevious = ({ previous }: Settings): string | null =>
  previous === null ? 'E2E_PREVIOUS_IMAGE or E2E_PREVIOUS_CHART is not set' : null

export const closedElsewhere: Scenario = {
  name: 'deploy.yaml serves only on local nodes or with its ConfigMap, and always has a member key',
  timeoutMs: 600_000,
  async run(context) {
    await inRendered(context, async (release) => {
      const { kube } = release
      const manifest = manifestOf(MANIFEST, context.settings.image, release)
      await apply(kube, manifestOf(MANIFEST, 'jackdaw:missing', release))
      await apply(kube, manifest.replace(/value: k3d-\*.*/, 'value: no-such-node'))
      // Kubernetes does not replace pods that have never been ready.
      await kube.deletePods(await kube.pods(), '--now')
      for (const ordinal of [0, 1, 2]) await requireRefusal(kube, `jackdaw-${ordinal}`, ALLOW)
      await kube.allowOpenCache()
      await kube.settled(SETTLE_SECONDS)
      await release.reachable()
      await requireSigned(release)
      await requireNoAccessToSecrets(kube)
      await requireStrangerRefused(kube)
      await requireKeptSecret(kube, 'jackdaw-members', 'keys', manifest)

      await kube.kubectl(['delete', 'configmap', 'jackdaw-open'])
      const nodes = await run('kubectl', ['get', 'nodes', '--output=jsonpath={.items[*].metadata.name}'])
      await apply(kube, manifest.replace(/value: k3d-\*.*/, `value: ${nodes.replaceAll(' ', ',')}`))
      await kube.settled(SETTLE_SECONDS)
    })
  },
}

export const templateClosed: Scenario = {
  name: 'helm template leads to pods with a password and a member key, which later syncs keep',
  timeoutMs: 300_000,
  async run(context) {
    await inRendered(context, async (release) => {
      const manifest = await template(CHART, context.settings.image, release, [
        'discovery=dns',
        'commonLabels.owner=shop',
      ])
      await apply(release.kube, manifest)
      await release.kube.settled(SETTLE_SECONDS)
      await release.logIn()
      await requireLogin(release)
      await requireSigned(release)
      await requireNoAccessToSecrets(release.kube)
      const labelled = await release.kube.kubectl(['get', 'secrets', '--selector=owner=shop', '--output=name'])
      if (labelled !== 'secret/jackdaw-auth\nsecret/jackdaw-members\n') throw new Error(`labelled are ${labelled}`)
      await requireKeptSecret(release.kube, 'jackdaw-auth', 'password', manifest)
      for (const pod of await release.kube.pods())
        if ((await release.kube.restarts(pod)) > 0) throw new Error(`${pod} has crashed`)
      await requireNoNewPassword(release.kube)
      await requireRestartWithoutApi(context, release)
    })
  },
}

export const lockOutStopped: Scenario = {
  name: 'helm template stops at its first pod if the values of an open release are dropped',
  timeoutMs: 600_000,
  long: true,
  async run(context) {
    const { image } = context.settings
    await inRendered(context, async (release) => {
      const { kube } = release
      const open = await template(CHART, image, release, ['auth.enabled=false'])
      await apply(kube, open)
      await kube.settled(SETTLE_SECONDS)
      await apply(kube, await template(CHART, image, release, []))
      await requireHalt(kube, 'auth.enabled=false')
      await release.reachable()
    })
  },
}

export const manifestUpdated: Scenario = {
  name: 'deploy.yaml of the previous release is updated and rolled back, and no request fails',
  timeoutMs: 1_200_000,
  long: true,
  leftOut: withoutPrevious,
  async run(context) {
    const { image, previous } = context.settings
    if (previous === null) return
    await inRendered(context, async (release) => {
      await release.kube.allowOpenCache()
      const old = manifestOf(`${previous.chart}/../../deploy.yaml`, previous.image, release)
      await updateAndRollBack(context, release, 'deploy.yaml', old, manifestOf(MANIFEST, image, release))
    })
  },
}

export const templateUpdated: Scenario = {
  name: 'helm template of the previous release is updated and rolled back, and no request fails',
  timeoutMs: 1_200_000,
  long: true,
  leftOut: withoutPrevious,
  async run(context) {
    const { image, previous } = context.settings
    if (previous === null) return
    await inRendered(context, async (release) => {
      const old = await template(previous.chart, previous.image, release, [])
      await updateAndRollBack(context, release, 'helm template', old, await template(CHART, image, release, []))
    })
  },
}

/** Deletes the password, and lets the generator run again while the members still use it. */
async function requireNoNewPassword(kube: Kube): Promise<void> {
  await kube.kubectl(['delete', 'secret', 'jackdaw-auth'])
  await kube.kubectl(['delete', 'pod', GENERATOR])
  const output = '--output=jsonpath={.items[*].status.initContainerStatuses}'
  const giveUpAt = performance.now() + REFUSED_WITHIN_MS
  while (!(await kube.kubectl(['get', 'pods', GENERATOR, output])).includes('jackdaw-auth is gone, and')) {
    if (performance.now() > giveUpAt) throw new Error('the generator does not report the deleted password')
    await sleep(1_000)
  }
  if ((await kube.secret('jackdaw-auth', 'password')) !== '') throw new Error('there is a new password')
}

/** A process that restarts while the API server is away must serve again. */
async function requireRestartWithoutApi({ settings, leftOut }: Context, release: Release): Promise<void> {
  const { api, kill } = settings
  if (api === null || kill === null)
    return leftOut('a restart without the API server', 'E2E_API or E2E_KILL is not set')
  const address = await release.kube.kubectl(['get', 'pod', 'jackdaw-1', '--output=jsonpath={.status.podIP}'])
  const isReady = `${settings.loadPrefix} fortio curl -quiet http://${address}:9090/readyz`
  await runWords(api, ['stop'])
  try {
    await runWords(kill, ['jackdaw-1'])
    await run('sh', ['-c', `sleep 1; until ${isReady}; do sleep 1; done`], { timeoutMs: REFUSED_WITHIN_MS })
  } finally {
    await runWords(api, ['start'], { timeoutMs: REFUSED_WITHIN_MS })
  }
}

async function inRendered({ settings }: Context, event: (release: Release) => Promise<void>): Promise<void> {
  const release = new Release(settings, NAMESPACE)
  await inNamespace(settings, NAMESPACE, () => event(release)).finally(() => release.client.close())
}

/** Without a host name, the Ingress would take the requests of the other scenarios. */
function manifestOf(path: string, image: string, { host }: Release): string {
  const manifest = readFileSync(path, 'utf8').replaceAll('image: "jackdaw:dev"', `image: "${image}"`)
  return manifest.replace('    - http:', `    - host: ${host}\n      http:`)
}

function template(chart: string, image: string, { host }: Release, values: readonly string[]): Promise<string> {
  const all = [...imageTag(image), 'ingress.enabled=true', `ingress.host=${host}`, ...values]
  return run('helm', ['template', 'jackdaw', chart, '--namespace', NAMESPACE, '--skip-tests', `--set=${all}`])
}

async function apply(kube: Kube, manifest: string): Promise<void> {
  await kube.kubectl(['apply', '--filename', '-'], { input: manifest })
}

async function updateAndRollBack(
  context: Context,
  release: Release,
  name: string,
  old: string,
  next: string,
): Promise<void> {
  const { kube } = release
  await apply(kube, old)
  await kube.settled(SETTLE_SECONDS)
  await release.logIn()
  const { client, host, login } = release
  // A pod of 0.8.0 can serve before its secret is mounted, and `reachable` needs that file.
  while ((await release.reachable().catch(String)) !== undefined) {
    context.signal.throwIfAborted()
    await sleep(1_000)
  }
  await writeKeys(client)
  const secrets = await kube.secretVersions()
  const update = async (): Promise<void> => {
    for (const manifest of [next, old]) {
      await apply(kube, manifest)
      await kube.settled(SETTLE_SECONDS)
      for (const pod of await kube.pods()) if ((await kube.restarts(pod)) > 0) throw new Error(`${pod} has crashed`)
      await kube.kubectl(['rollout', 'status', 'deployment/jackdaw-secrets'])
    }
  }
  const reads = sideReads(`GET and POST, update of ${name}`, host)
  const load = { ...reads, parts: [...reads.parts.slice(2), ...WRITES.parts.slice(1, 3)], login }
  const { ingressUrl } = context.settings
  const url = login === undefined ? ingressUrl : withLogin(ingressUrl, login)
  await whileChecking(url, { maxKeys: 2_000, listed: null, host }, () => underLoad(context, load, update))
  if ((await kube.secretVersions()) !== secrets) throw new Error('the update or the rollback has changed a secret')
  context.note(`keys checked after the update of ${name}`, await requireKeys(client, 'after the update'))
}

/** Waits until both the log and `kubectl describe` of a pod contain the advice. */
async function requireRefusal(kube: Kube, pod: string, advice: string): Promise<void> {
  const giveUpAt = performance.now() + REFUSED_WITHIN_MS
  for (;;) {
    const log = await kube.kubectl(['logs', pod]).catch(String)
    const description = await kube.kubectl(['describe', 'pod', pod]).catch(String)
    if (log.includes(advice) && description.includes(advice)) return
    if (performance.now() > giveUpAt) throw new Error(`${pod} does not advise ${advice}:\n${log}\n${description}`)
    await sleep(1_000)
  }
}

/** Requires that the first pod of an update refuses to serve, and that the others stay. */
async function requireHalt(kube: Kube, advice: string): Promise<void> {
  const others = (): Promise<string[]> => Promise.all(['jackdaw-0', 'jackdaw-1'].map((pod) => kube.uid(pod)))
  const before = await others()
  await requireRefusal(kube, 'jackdaw-2', advice)
  await sleep(HALT_MS)
  if (`${await others()}` !== `${before}`) throw new Error('the update has replaced a second pod')
}

/** The owner sets the secret with `kubectl apply`, which a later apply must not undo. */
async function requireKeptSecret(kube: Kube, name: string, key: string, manifest: string): Promise<void> {
  const value = `${(await kube.secret(name, key)).trim()}\n${Buffer.alloc(24, 'next').toString('base64')}\n`
  await apply(
    kube,
    JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata: { name }, stringData: { [key]: value } }),
  )
  await apply(kube, manifest)
  await kube.kubectl(['apply', '--server-side', '--force-conflicts', '--filename', '-'], { input: manifest })
  if ((await kube.secret(name, key)) !== value) throw new Error(`an apply has changed ${name}`)
}

/** Starts a member with the right cluster ID but no key. The pods must not count it. */
async function requireStrangerRefused(kube: Kube): Promise<void> {
  const [address] = await kube.addresses()
  const args = [`--cluster-id=${NAMESPACE}.jackdaw`, `--seeds=jackdaw-0=${address}:7946`, '--data-dir=/tmp/data']
  const securityContext = {
    runAsNonRoot: true,
    allowPrivilegeEscalation: false,
    capabilities: { drop: ['ALL'] },
    seccompProfile: { type: 'RuntimeDefault' },
  }
  const image = await kube.kubectl(['get', 'pod', 'jackdaw-0', '--output=jsonpath={.spec.containers[0].image}'])
  const spec = { enableServiceLinks: false, containers: [{ name: 'jackdaw', image, args, securityContext }] }
  await apply(kube, JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'stranger' }, spec }))
  const giveUpAt = performance.now() + REFUSED_WITHIN_MS
  for (;;) {
    const { body } = await kube.readiness('stranger').catch((error) => ({ body: String(error) }))
    if (body.includes('different member keys')) break
    if (performance.now() > giveUpAt) throw new Error(`a member without the key reports: ${body}`)
    await sleep(1_000)
  }
  const members = await kube.kubectl(['exec', 'jackdaw-0', '--', 'jackdaw', 'cluster'])
  if (members.includes('stranger')) throw new Error(`a member without the key has joined:\n${members}`)
  await kube.kubectl(['delete', 'pod', 'stranger', '--now'])
}
