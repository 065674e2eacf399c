/**
 * The update from the image and the chart of the previous release, with each profile and with a
 * login. Under load, one pod is updated and rolled back, then all pods, and then all pods are
 * updated again.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { PROFILES } from '../../../src/config/profiles.ts'
import { FEATURE_LEVEL } from '../../../src/model/peer-protocol.ts'
import { whileChecking } from '../checking-client.ts'
import { imageTag, withRelease } from '../helm.ts'
import { withLogin } from '../ingress-client.ts'
import { keyAt, requireKeys, writeKeys } from '../key-set.ts'
import type { Kube } from '../kube.ts'
import { whileClientsAreChecked } from '../protocol-clients.ts'
import type { Scenario } from '../scenario.ts'
import { READS, sideReads, WRITES } from '../targets.ts'
import { underLoad } from '../under-load.ts'
import { allUse, requireSteady } from './upgrade.ts'
import { volumeValues, withoutVolumes } from './volumes.ts'

const NAMESPACE = 'jackdaw-e2e-previous'
const STEP_SECONDS = 240
const POLL_MS = 2_000
/** How long the first new pod serves before the rollback. */
const MIXED_MS = 10_000
/** A flush also deletes what is written just after it, and a replica's read can be 1 s old. */
const AFTER_FLUSH_MS = 1_500
const REQUESTS = [...READS.parts.slice(2), ...WRITES.parts.slice(1, 3), { path: 'search?prefix=key-0001' }]

const SHAPES = [
  ...Object.keys(PROFILES).map((profile) => ({ shape: `as ${profile}`, profile, hasLogin: false })),
  { shape: 'with a login', profile: 'cache', hasLogin: true },
]

export const upgradedFromPrevious: readonly Scenario[] = SHAPES.map(({ shape, profile, hasLogin }) => ({
  name: `an upgrade from the previous release ${shape} fails no request, can be rolled back, and restores its backup`,
  timeoutMs: 900_000,
  long: true,
  leftOut(settings) {
    if (settings.previous === null) return 'E2E_PREVIOUS_IMAGE or E2E_PREVIOUS_CHART is not set'
    return profile === 'store' ? withoutVolumes(settings) : null
  },
  async run(context) {
    const { settings, note } = context
    const { image, previous } = settings
    if (previous === null) return
    const values = [`profile=${profile}`, ...(profile === 'store' ? volumeValues('persistence', settings) : [])]
    if (hasLogin) values.push('auth.enabled=null')
    await withRelease(context, NAMESPACE, { values, ...previous }, async (release) => {
      const { kube, client, host, login } = release
      await writeKeys(client)
      const backup = await jackdaw(kube, ['backup'])

      const secrets = await kube.secretVersions()
      const next = imageTag(image)
      if (!hasLogin) {
        const refusal = await release.beginUpgrade([...next, 'auth.enabled=null']).then(() => 'no error', String)
        if (!/Nothing was changed.*auth.enabled=false/.test(refusal)) throw new Error(`a lock-out got ${refusal}`)
      }

      const updateAll = async (): Promise<void> => {
        await release.beginUpgrade([...next, 'updatePartition=0'])
        await requireImages(kube, [image, image, image])
        await requireSteady('all pods use the feature level of this build', () => allUse(kube, FEATURE_LEVEL))
      }
      const update = async (): Promise<void> => {
        await release.beginUpgrade([...next, 'updatePartition=2'])
        await requireImages(kube, [previous.image, previous.image, image])
        await sleep(MIXED_MS)
        await release.beginRollback()
        await requireImages(kube, [previous.image, previous.image, previous.image])
        await updateAll()
        await release.beginRollback()
        await requireImages(kube, [previous.image, previous.image, previous.image])
        await updateAll()
      }
      const load = { ...sideReads(`GET and POST, upgrade ${shape}`, host), parts: REQUESTS, login }
      const updateUnderLoad = () => underLoad(context, load, update)
      if (hasLogin)
        await whileChecking(
          withLogin(settings.ingressUrl, login),
          { maxKeys: 2_000, listed: null, host },
          updateUnderLoad,
        )
      else await whileClientsAreChecked({ ...context, kube }, updateUnderLoad, kube.name, ['pipelines'])
      if ((await kube.secretVersions()) !== secrets) throw new Error('an upgrade or a rollback has changed a secret')
      note(`keys checked after the upgrade ${shape}`, await requireKeys(client, 'after the upgrade'))

      await jackdaw(kube, ['flush', '--yes'])
      await sleep(AFTER_FLUSH_MS)
      const { status } = await client.getKey(keyAt(0))
      if (status !== 404) throw new Error(`a read after the flush returned ${status}`)
      await jackdaw(kube, ['restore'], backup)
      note(`keys checked after the restore ${shape}`, await requireKeys(client, 'after the restore'))
    })
  },
}))

/** Runs the command line in the first pod, and returns its output. */
function jackdaw(kube: Kube, args: readonly string[], input = ''): Promise<string> {
  const exec = ['exec', ...(input === '' ? [] : ['--stdin']), `${kube.name}-0`]
  return kube.kubectl([...exec, '--', 'jackdaw', ...args], { input, timeoutMs: STEP_SECONDS * 1000 })
}

/**
 * Waits until the pods are ready with these images. None may have crashed. `rollout status` is not
 * enough, because it reports the rollback of a partial update as complete at once.
 */
async function requireImages(kube: Kube, images: readonly string[]): Promise<void> {
  const output = 'jsonpath={.items[*].spec.containers[0].image} {.items[*].status.containerStatuses[0].ready}'
  const wanted = [...images, ...images.map(() => true)].join(' ')
  const giveUpAt = performance.now() + STEP_SECONDS * 1000
  for (;;) {
    const found = await kube.kubectl(['get', 'pods', '--selector', kube.selector, '--output', output])
    if (found.trim() === wanted) break
    if (performance.now() > giveUpAt) throw new Error(`images and readiness are ${found} instead of ${wanted}`)
    await sleep(POLL_MS)
  }
  for (const pod of await kube.pods()) if ((await kube.restarts(pod)) > 0) throw new Error(`${pod} has crashed`)
}
