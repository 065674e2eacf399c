/**
 * A second update begins while pod 0 stops for the first one, so the StatefulSet deletes pod 2 at
 * once. The pods are three quarters full, so pod 1 alone has no memory for all keys.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { converged } from '../convergence.ts'
import { fill, fullness } from '../full-pods.ts'
import { withRelease } from '../helm.ts'
import type { IngressClient } from '../ingress-client.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-overlap'
const VALUES = ['maxMemoryBytes=64MiB']
const PODS = 3
const FULL_SHARE = 0.75
/** More than the number of keys. */
const LIST_LIMIT = 10_000
const ROLL_SECONDS = 240
const CONVERGED_MS = 60_000
const PAUSE_MS = 200

export const updatesOverlap: Scenario = {
  name: 'a second update during the first loses no key and fails no request',
  timeoutMs: 600_000,
  async run(context) {
    await withRelease(context, NAMESPACE, { values: VALUES }, async ({ kube, client }) => {
      const [first, last] = [`${kube.name}-0`, `${kube.name}-${PODS - 1}`]
      const restart = () => kube.kubectl(['rollout', 'restart', `statefulset/${kube.name}`])
      const untilDeleted = (pod: string) =>
        kube.kubectl(
          ['wait', `pod/${pod}`, '--for=jsonpath={.metadata.deletionTimestamp}', `--timeout=${ROLL_SECONDS}s`],
          { timeoutMs: (ROLL_SECONDS + 5) * 1000 },
        )
      await converged(kube, PODS, CONVERGED_MS)
      await fill(context, client, await fullness(kube), FULL_SHARE)
      const before = await countKeys(client)
      let isOver = false
      const update = async (): Promise<string> => {
        await restart()
        await untilDeleted(first)
        await restart()
        await untilDeleted(last)
        const log = await kube.kubectl(['logs', '--follow', last], { timeoutMs: ROLL_SECONDS * 1000 })
        await kube.settled(ROLL_SECONDS)
        return log
      }
      const request = async (): Promise<void> => {
        for (let count = 0; !isOver; count++) {
          const { status, body } = await client.set({ [`small-${count % 100}`]: count })
          if (status !== 200) throw new Error(`POST /set: ${status} ${body}`)
          const keys = await countKeys(client)
          if (keys !== before) throw new Error(`${keys} of ${before} keys are left`)
          await sleep(PAUSE_MS)
        }
      }
      const [log] = await Promise.all([update().finally(() => (isOver = true)), request()])
      if (!log.includes('deleted: serving until other pods are back')) throw new Error(`${last} did not wait:\n${log}`)
      await converged(kube, PODS, CONVERGED_MS)
      const after = await countKeys(client)
      context.note('keys before and after overlapping updates', `${before}, ${after}`)
      if (after !== before) throw new Error(`${after} of ${before} keys are left`)
    })
  },
}

/** Counts the keys that `fill` has written. */
async function countKeys(client: IngressClient): Promise<number> {
  const { status, body } = await client.get(`search?prefix=filling-&limit=${LIST_LIMIT}`)
  if (status !== 200) throw new Error(`GET /search: ${status} ${body}`)
  return (JSON.parse(body) as string[]).length
}
