/**
 * `helm upgrade` with other values, with another version, and with an image that does not start.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { whileChecking } from '../checking-client.ts'
import { imageTag, withRelease } from '../helm.ts'
import { requireKeys, writeKeys } from '../key-set.ts'
import type { Scenario } from '../scenario.ts'
import { sideReads } from '../targets.ts'
import { underLoad } from '../under-load.ts'

const NAMESPACE = 'jackdaw-e2e-upgrade'
/** How long the broken update is observed. */
const BROKEN_MS = 20_000
const NO_SUCH_TAG = 'no-such-tag'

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
            'options.evictionPolicy=allkeys-lfu',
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

export const upgradedVersion: Scenario = {
  name: 'helm upgrade from an earlier version, back before the last pod, and on again fails no request and loses no key',
  timeoutMs: 700_000,
  leftOut: ({ previousImage }) =>
    previousImage === null ? 'E2E_PREVIOUS_IMAGE is not set: there is nothing to upgrade from' : null,
  async run(context) {
    const { settings, note } = context
    const { previousImage, previousChart } = settings
    if (previousImage === null) return
    const from = previousChart === null ? { image: previousImage } : { image: previousImage, chart: previousChart }
    await withRelease(context, NAMESPACE, from, async (release) => {
      await writeKeys(release.client)
      const options = { maxKeys: 2_000, listed: null, host: release.host }
      const checked = await whileChecking(settings.ingressUrl, options, () =>
        underLoad(context, sideReads('GET, other version', release.host), async () => {
          const startedAt = performance.now()
          // A complete upgrade may have no rollback: docs/decisions/0025-feature-level.md.
          await release.upgrade([...imageTag(settings.image), 'updatePartition=1'])
          await release.rollback()
          note(
            'keys checked after the rollback',
            await requireKeys(release.client, 'after the rollback to the earlier version'),
          )
          await release.upgrade([...imageTag(settings.image), 'updatePartition=0'])
          note('seconds of the upgrade from an earlier version', ((performance.now() - startedAt) / 1000).toFixed(1))
          note(
            'keys checked after the upgrade',
            await requireKeys(release.client, 'after the upgrade from an earlier version'),
          )
        }),
      )
      note('checked during the upgrades and the rollback', `${checked.writes} writes and ${checked.reads} reads`)
    })
  },
}

export const badImage: Scenario = {
  name: 'a rollout of an image that does not exist stops at one pod, the others serve, and helm rollback ends it',
  timeoutMs: 300_000,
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
