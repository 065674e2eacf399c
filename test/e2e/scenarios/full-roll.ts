/**
 * A rolling update of pods that are full and evict, with the checks of `support/full-cache.ts`.
 * The short set has time for one update: two pods are replaced without writes, and the last one
 * under writes. The full set has a whole update of each kind.
 */
import { FULL_MEMORY, FullCache } from '../../support/full-cache.ts'
import { converged } from '../convergence.ts'
import { withRelease } from '../helm.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-full-roll'
const VALUES = [`maxMemoryBytes=${FULL_MEMORY}`]
const PODS = 3
const ROLL_SECONDS = 180
const CONVERGED_MS = 60_000

export const rolledWhenFull: Scenario = {
  name: 'a rolling update of a full cache loses no key without writes, no hot key under writes, and no deletion',
  timeoutMs: 600_000,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, { values: VALUES }, async (release) => {
      const { kube, client } = release
      /** Brings the pods from number `partition` on to a revision. `pods` of them lack it. */
      const update = async (revision: string, partition: number, pods: number): Promise<void> => {
        const before = await kube.uids()
        await release.upgrade([`podAnnotations.e2e=${revision}`, `updatePartition=${partition}`])
        await kube.settled(ROLL_SECONDS)
        await converged(kube, PODS, CONVERGED_MS)
        const replaced = (await kube.uids()).filter((uid) => !before.includes(uid)).length
        if (replaced !== pods) throw new Error(`${replaced} pods were replaced, not ${pods}`)
      }
      const cache = new FullCache((path, body) => (body === undefined ? client.get(path) : client.post(path, body)))
      await converged(kube, PODS, CONVERGED_MS)
      await cache.fill()
      const kept = await cache.keepsAllKeys(() =>
        settings.full ? update('first', 0, PODS) : update('first', 1, PODS - 1),
      )
      note('keys of a full cache checked after an update without writes', kept)
      const written = await cache.keepsHotKeys(() =>
        settings.full ? update('second', 0, PODS) : update('first', 0, 1),
      )
      note('keys written during an update of a full cache', written)
    })
  },
}
