/**
 * `helm upgrade` with other values, with the next feature level, and with an image that does not
 * start.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { FEATURE_LEVEL } from '../../../src/model/peer-protocol.ts'
import { whileChecking } from '../checking-client.ts'
import { imageTag, withRelease } from '../helm.ts'
import { requireKeys, writeKeys } from '../key-set.ts'
import { type Kube, metricOf } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { sideReads } from '../targets.ts'
import { underLoad } from '../under-load.ts'

const NAMESPACE = 'jackdaw-e2e-upgrade'
/** How long the broken update is observed. */
const BROKEN_MS = 20_000
const NO_SUCH_TAG = 'no-such-tag'
/** How long a state must last. Longer than Kubernetes waits between two pods. */
const STEADY_MS = 8_000
const WITHIN_MS = 90_000
const POLL_MS = 1_000

export const upgradedValues: Scenario = {
  name: 'helm upgrade with other values fails no request and loses no key',
  timeoutMs: 300_000,
  long: true,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, {}, async (release) => {
      await writeKeys(release.client)
      const before = await release.kube.uids()
      const options = { maxKeys: 2_000, listed: null, host: release.host }
      const checked = await whileChecking(settings.ingressUrl, options, () =>
        underLoad(context, sideReads('GET, helm upgrade', release.host), async () => {
          const startedAt = performance.now()
          await release.upgrade([
            'maxMemoryBytes=200MiB',
            'options.evictionPolicy=allkeys-lru',
            'podAnnotations.e2e=upgraded',
          ])
          note('seconds of helm upgrade with other values', ((performance.now() - startedAt) / 1000).toFixed(1))
        }),
      )
      if ((await release.kube.uids()).some((uid) => before.includes(uid))) throw new Error('a pod was not replaced')
      note('checked during helm upgrade', `${checked.writes} writes and ${checked.reads} reads`)
      note('keys checked after helm upgrade', await requireKeys(release.client, 'after helm upgrade'))
    })
  },
}

/**
 * The guarantees of docs/decisions/cluster.md#feature-level, from this build to the same build
 * with the next feature level.
 */
export const upgradedVersion: Scenario = {
  name: 'helm upgrade raises the feature level after the last pod, can be rolled back until then, and fails no request',
  timeoutMs: 700_000,
  leftOut: ({ nextImage }) => (nextImage === null ? 'E2E_NEXT_IMAGE is not set: there is nothing to upgrade to' : null),
  async run(context) {
    const { settings, note } = context
    if (settings.nextImage === null) return
    const next = imageTag(settings.nextImage)
    await withRelease(context, NAMESPACE, {}, async (release) => {
      const { kube, client } = release
      await writeKeys(client)
      const options = { maxKeys: 2_000, listed: null, host: release.host }
      const checked = await whileChecking(settings.ingressUrl, options, () =>
        underLoad(context, sideReads('GET, other version', release.host), async () => {
          await release.upgrade([...next, 'updatePartition=1'])
          await kube.settled(WITHIN_MS / 1000)
          await requireSteady('the level stays while one pod is not updated', () => allUse(kube, FEATURE_LEVEL))
          await release.rollback()
          note('keys checked after the rollback', await requireKeys(client, 'after the rollback'))

          const startedAt = performance.now()
          await release.upgrade([...next, 'updatePartition=0'])
          note('seconds of the upgrade', ((performance.now() - startedAt) / 1000).toFixed(1))
          await requireSteady('the level rises after the last pod', () => allUse(kube, FEATURE_LEVEL + 1))

          const updated = await kube.uids()
          await release.beginRollback()
          await requireSteady('a late rollback stops at its first pod', () => isTooOld(kube, `${kube.name}-2`))
          const replaced = (await kube.uids()).filter((uid) => !updated.includes(uid)).length
          if (replaced !== 1) throw new Error(`the late rollback has replaced ${replaced} pods`)
          note('keys checked during the late rollback', await requireKeys(client, 'during the late rollback'))

          await release.upgrade([...next, 'updatePartition=0'])
          note('keys checked after the upgrade', await requireKeys(client, 'after the upgrade'))
        }),
      )
      note('checked during the upgrades and rollbacks', `${checked.writes} writes and ${checked.reads} reads`)
    })
  },
}

/** Whether all pods use this feature level. */
export async function allUse(kube: Kube, level: number): Promise<boolean> {
  const metrics = await Promise.all((await kube.pods()).map((pod) => kube.metrics(pod)))
  return metrics.every((text) => metricOf(text, 'jackdaw_feature_level') === level)
}

/** Whether the pod is not ready because it does not support the feature level. */
async function isTooOld(kube: Kube, pod: string): Promise<boolean> {
  const { status, body } = await kube.readiness(pod)
  return status === 503 && body.includes('feature level of a later release')
}

/** Waits until `holds` returns true, and requires the same after `STEADY_MS`. */
export async function requireSteady(rule: string, holds: () => Promise<boolean>): Promise<void> {
  const giveUpAt = performance.now() + WITHIN_MS
  // A pod that is being replaced does not respond.
  while (!(await holds().catch(() => false))) {
    if (performance.now() > giveUpAt) throw new Error(`not true within ${WITHIN_MS} ms: ${rule}`)
    await sleep(POLL_MS)
  }
  await sleep(STEADY_MS)
  if (!(await holds())) throw new Error(`no longer true after ${STEADY_MS} ms: ${rule}`)
}

export const badImage: Scenario = {
  name: 'a rollout of an image that does not exist stops at one pod, the others serve, and helm rollback ends it',
  timeoutMs: 300_000,
  long: true,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, {}, async (release) => {
      const { kube } = release
      await writeKeys(release.client)
      const options = { maxKeys: 2_000, listed: null, host: release.host }
      const checked = await whileChecking(settings.ingressUrl, options, async () => {
        await release.beginUpgrade([`image.tag=${NO_SUCH_TAG}`])
        await kube.kubectl(
          ['wait', '--for=jsonpath={.status.readyReplicas}=2', `statefulset/${kube.name}`, '--timeout=60s'],
          {
            timeoutMs: 65_000,
          },
        )
        await sleep(BROKEN_MS)
        const images = await kube.kubectl([
          'get',
          'pods',
          '--selector',
          kube.selector,
          '--output',
          'jsonpath={.items[*].spec.containers[0].image}',
        ])
        const broken = images.split(' ').filter((image) => image.endsWith(NO_SUCH_TAG)).length
        if (broken !== 1) throw new Error(`${broken} pods have the image that does not exist: ${images}`)
        note(
          'keys checked while the rollout was broken',
          await requireKeys(release.client, 'while the rollout was broken'),
        )
        const startedAt = performance.now()
        await release.rollback()
        note('seconds of helm rollback', ((performance.now() - startedAt) / 1000).toFixed(1))
      })
      note('checked during the broken rollout', `${checked.writes} writes and ${checked.reads} reads`)
      note('keys checked after helm rollback', await requireKeys(release.client, 'after helm rollback'))
    })
  },
}
