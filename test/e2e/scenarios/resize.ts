/**
 * Grows and shrinks the pods of a full cache in place, with the command of the guide. The full pods
 * use more than the lower limit, so the kubelet applies it only after the stores have shrunk.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { balanced, converged } from '../convergence.ts'
import { type Fullness, fill, fullness, requireFull } from '../full-pods.ts'
import { withRelease } from '../helm.ts'
import type { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { HOT_PAIRS, hotKeysAndWrites } from '../targets.ts'
import { underLoad } from '../under-load.ts'

const NAMESPACE = 'jackdaw-e2e-resize'
const PODS = 3
const SMALL_MIB = 512
const LARGE_MIB = 1024
/** Ratio of the written data to the data that fits. */
const OVERFILL = 1.1
/** A store grows within this time after the kubelet has raised the limit. */
const GROWN_MS = 15_000
/** The kubelet tries again about once a minute. */
const APPLIED_MS = 240_000
const POLL_MS = 1000
/** A store that has shrunk is still this full. */
const LEAST_USE = 0.85

export const resized: Scenario = {
  name: 'the pods of a full cache grow and shrink in place, without a restart or a failed request',
  timeoutMs: 900_000,
  async run(context) {
    const { note } = context
    const values = [`resources.limits.memory=${SMALL_MIB}Mi`]
    await withRelease(context, NAMESPACE, { values }, async ({ kube, client, host }) => {
      await balanced(kube, PODS, 30_000)
      const uids = await kube.uids()
      await fill(context, client, await fullness(kube), OVERFILL)
      const small = await requireFull(context, kube, 'before the resize')
      const smallBytes = small[0]?.limitBytes ?? 0
      await client.set(HOT_PAIRS)
      await underLoad(context, hotKeysAndWrites('GET and POST, resized in place', host), async () => {
        note('seconds until the kubelet had raised the limits', await resize(kube, LARGE_MIB))
        const grown = await limitsAre(kube, (bytes) => bytes > smallBytes, GROWN_MS)
        await fill(context, client, grown, OVERFILL)
        const large = await requireFull(context, kube, 'after they grew')
        requireAll(large, 'use more than the lower limit', ({ residentBytes }) => residentBytes > SMALL_MIB * 2 ** 20)

        note('seconds until the kubelet had lowered the limits', await resize(kube, SMALL_MIB))
        const shrunk = await limitsAre(kube, (bytes) => bytes === smallBytes, APPLIED_MS)
        requireAll(shrunk, 'keep what fits', ({ bytes }) => bytes > LEAST_USE * smallBytes)
      })
      const after = await requireFull(context, kube, 'after they shrank')
      requireAll(after, 'keep its view of the members', ({ changes }, i) => changes === small[i]?.changes)
      await converged(kube, PODS, 30_000)
      if ((await kube.uids()).join() !== uids.join()) throw new Error('a pod was replaced')
    })
  },
}

/** Returns the seconds until all containers have the limit. */
async function resize(kube: Kube, mib: number): Promise<number> {
  const memory = mib % 1024 === 0 ? `${mib / 1024}Gi` : `${mib}Mi`
  const patch = { spec: { containers: [{ name: 'jackdaw', resources: { requests: { memory }, limits: { memory } } }] } }
  const pods = await kube.pods()
  const startedAt = performance.now()
  await kube.kubectl(['patch', 'pod', ...pods, '--subresource', 'resize', '-p', JSON.stringify(patch)])
  const isApplied = `--for=jsonpath={.status.containerStatuses[0].resources.limits.memory}=${memory}`
  await kube.kubectl(['wait', 'pod', ...pods, isApplied, `--timeout=${APPLIED_MS}ms`], { timeoutMs: PODS * APPLIED_MS })
  return Math.round((performance.now() - startedAt) / 1000)
}

/** Waits until the limit of every store is as expected. */
async function limitsAre(
  kube: Kube,
  isExpected: (bytes: number) => boolean,
  withinMs: number,
): Promise<readonly Fullness[]> {
  const giveUpAt = performance.now() + withinMs
  for (;;) {
    const pods = await fullness(kube)
    if (pods.every(({ limitBytes }) => isExpected(limitBytes))) return pods
    if (performance.now() > giveUpAt) throw new Error(`not resized after ${withinMs} ms: ${JSON.stringify(pods)}`)
    await sleep(POLL_MS)
  }
}

function requireAll(pods: readonly Fullness[], what: string, holds: (pod: Fullness, index: number) => boolean): void {
  if (!pods.every(holds)) throw new Error(`a pod does not ${what}: ${JSON.stringify(pods)}`)
}
