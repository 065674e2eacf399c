/**
 * All pods are deleted at the same time. Without volumes, the entries may be lost. The new pods
 * must serve, must return no wrong values, and must report the loss. With volumes, no entry is
 * lost.
 */
import { withRelease } from '../helm.ts'
import { countMissingKeys, KEY_COUNT, requireKeys, writeKeys } from '../key-set.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-volumes'

export const allDeleted: Scenario = {
  name: 'deleting all pods at once empties the cache, and the new pods serve',
  timeoutMs: 300_000,
  long: true,
  async run({ kube, client, note }) {
    const pods = await kube.pods()
    const before = await kube.uids()
    const logs = Promise.all(pods.map((pod) => kube.kubectl(['logs', '--follow', '--tail=0', pod], { timeoutMs: 200_000 })))
    logs.catch(() => undefined)
    const startedAt = performance.now()
    await kube.kubectl(['delete', 'pod', '--selector', kube.selector, '--wait', '--timeout=150s'], { timeoutMs: 160_000 })
    await kube.settled(90)
    note('seconds until all pods were replaced after all were deleted at once', ((performance.now() - startedAt) / 1000).toFixed(1))
    const stayed = (await kube.uids()).filter((uid) => before.includes(uid))
    if (stayed.length > 0) throw new Error(`${stayed.length} pods were not replaced`)
    const missing = await countMissingKeys(client, 'after all pods were deleted')
    note('keys lost when all pods were deleted at once', `${missing} of ${KEY_COUNT}`)
    const said = (await logs).join('').match(/stopped: [^"]+/g) ?? []
    note('log messages of the stopping pods', said.join('; '))
    if (said.length !== pods.length) throw new Error(`${said.length} of ${pods.length} pods logged how they stopped`)
    await writeKeys(client)
    note('keys checked after they were written again', await requireKeys(client, 'after all pods were deleted and the keys written again'))
  },
}

export const allDeletedWithVolumes: Scenario = {
  name: 'deleting all pods at once loses no key if they have volumes',
  timeoutMs: 600_000,
  long: true,
  leftOut: ({ storageClass }) => (storageClass === null ? 'E2E_STORAGE_CLASS names no storage class' : null),
  async run(context) {
    const { settings, note } = context
    const values = ['enabled=true', 'size=1Gi', 'whenDeleted=Delete', `storageClass=${settings.storageClass}`]
    await withRelease(context, NAMESPACE, { values: values.map((value) => `persistence.${value}`) }, async (release) => {
      const { kube, client } = release
      await writeKeys(client)
      // In one second, a pod cannot stop in order.
      for (const grace of [[], ['--grace-period=1']]) {
        const startedAt = performance.now()
        await kube.kubectl(['delete', 'pod', '--selector', kube.selector, '--wait', '--timeout=150s', ...grace], { timeoutMs: 160_000 })
        await kube.settled(120)
        await release.reachable()
        const how = grace.length === 0 ? 'deleted at once' : 'killed at once'
        note(`seconds until all pods with volumes served after they were ${how}`, ((performance.now() - startedAt) / 1000).toFixed(1))
        note(`keys checked after all pods with volumes were ${how}`, await requireKeys(client, `after all pods were ${how}`))
      }
    })
  },
}
