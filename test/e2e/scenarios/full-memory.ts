/**
 * Writes more data than fits into the cache. No pod may be killed or declared dead, entries must be
 * evicted, remaining values must be correct, and full pods can be updated: a new pod becomes ready
 * although it evicts while it copies data.
 */
import { whileChecking } from '../checking-client.ts'
import { balanced, converged } from '../convergence.ts'
import { fill, fullness, requireFull } from '../full-pods.ts'
import { withRelease } from '../helm.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-full'
/** Memory limit of each pod. The store uses its default share of it. */
const LIMIT = '512Mi'
const VALUES = [`resources.limits.memory=${LIMIT}`, `resources.requests.memory=${LIMIT}`]
/** Ratio of the written data to the data that fits. */
const OVERFILL = 2
/** Few keys, so that they are not the least recently used ones. */
const CHECKED_KEYS = 200
const ROLL_SECONDS = 240

export const memoryFilled: Scenario = {
  name: 'writing twice what fits evicts entries, kills no pod, and full pods can be updated',
  timeoutMs: 600_000,
  long: true,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, { values: VALUES }, async ({ kube, client, host }) => {
      await balanced(kube, 3, 30_000)
      const before = await fullness(kube)
      const uids = await kube.uids()
      const options = { maxKeys: CHECKED_KEYS, listed: null, host, mayMiss: true }
      const checked = await whileChecking(settings.ingressUrl, options, async () => {
        await fill(context, client, before, OVERFILL)
        const full = await requireFull(context, kube, 'when they were full')
        if (full.some(({ changes }, i) => changes !== before[i]?.changes))
          throw new Error(`the members changed: ${JSON.stringify(full)}`)
        if ((await kube.uids()).join() !== uids.join()) throw new Error('a pod was replaced before the rolling update')
        const startedAt = performance.now()
        await kube.roll(ROLL_SECONDS)
        note('seconds of the rolling update of full pods', ((performance.now() - startedAt) / 1000).toFixed(1))
        await converged(kube, 3, 60_000)
        const rolled = await requireFull(context, kube, 'after the rolling update', false)
        const [had, have] = [full, rolled].map((all) => all.reduce((sum, { entries }) => sum + entries, 0)) as [
          number,
          number,
        ]
        note('entries, including replicas, before and after the rolling update of full pods', `${had} and ${have}`)
        if (have < had / 2) throw new Error(`after the rolling update, ${have} of ${had} entries are left`)
      })
      note(
        'checked with full pods',
        `${checked.writes} writes and ${checked.reads} reads, ${checked.missed} of evicted keys`,
      )
    })
  },
}
