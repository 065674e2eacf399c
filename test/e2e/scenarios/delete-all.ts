/**
 * All pods are deleted at the same time. Without volumes, the entries may be lost. The new pods
 * must serve, must return no wrong values, and must report the loss.
 */
import { countMissingKeys, KEY_COUNT, requireKeys, writeKeys } from '../key-set.ts'
import type { Scenario } from '../scenario.ts'

export const allDeleted: Scenario = {
  name: 'deleting all pods at once empties the cache, and the new pods serve',
  timeoutMs: 300_000,
  long: true,
  async run({ kube, client, note }) {
    const pods = await kube.pods()
    const logs = Promise.all(
      pods.map((pod) => kube.kubectl(['logs', '--follow', '--tail=0', pod], { timeoutMs: 200_000 })),
    )
    logs.catch(() => undefined)
    const startedAt = performance.now()
    await kube.deletePods(pods)
    await kube.settled(90)
    note(
      'seconds until all pods were replaced after all were deleted at once',
      ((performance.now() - startedAt) / 1000).toFixed(1),
    )
    const missing = await countMissingKeys(client, 'after all pods were deleted')
    note('keys lost when all pods were deleted at once', `${missing} of ${KEY_COUNT}`)
    const said = (await logs).join('').match(/stopped: [^"]+/g) ?? []
    note('log messages of the stopping pods', said.join('; '))
    if (said.length !== pods.length) throw new Error(`${said.length} of ${pods.length} pods logged how they stopped`)
    await writeKeys(client)
    note(
      'keys checked after they were written again',
      await requireKeys(client, 'after all pods were deleted and the keys written again'),
    )
  },
}
