/** Fills the pods of a release, and reads how full they are. */
import type { IngressClient } from './ingress-client.ts'
import { type Kube, metricOf } from './kube.ts'
import type { Context } from './scenario.ts'

/** One on the primary, one on a replica. */
const COPIES = 2
const VALUE_BYTES = 16 * 1024
const BATCH = 16
const IN_PARALLEL = 8

export interface Fullness {
  readonly pod: string
  readonly alive: number
  readonly changes: number
  readonly failedOver: number
  readonly entries: number
  readonly evictions: number
  readonly bytes: number
  readonly limitBytes: number
  readonly residentBytes: number
}

/**
 * Writes values of 16 KiB until they are `times` as large as the memory of the pods. Throws after
 * a response other than 200.
 */
export async function fill(
  { note }: Context,
  client: IngressClient,
  pods: readonly Fullness[],
  times: number,
): Promise<void> {
  const fits = pods.reduce((sum, { limitBytes }) => sum + limitBytes, 0) / COPIES
  const batches = Math.ceil((times * fits) / (BATCH * VALUE_BYTES))
  const startedAt = performance.now()
  const numbers = Array.from({ length: batches }, (_, i) => i).values()
  const writer = async () => {
    for (const batch of numbers) {
      const pairs = Object.fromEntries(
        Array.from({ length: BATCH }, (_, i) => [`filling-${batch * BATCH + i}`, fillingAt(batch * BATCH + i)]),
      )
      const { status, body } = await client.set(pairs)
      if (status !== 200) throw new Error(`writing batch ${batch} of ${batches}: ${status} ${body.slice(0, 300)}`)
    }
  }
  await Promise.all(Array.from({ length: IN_PARALLEL }, writer))
  const seconds = (performance.now() - startedAt) / 1000
  note(
    'megabytes written into full pods, and what fits',
    `${mega(batches * BATCH * VALUE_BYTES)} in ${seconds.toFixed(1)} s, ${mega(fits)}`,
  )
}

/**
 * Throws unless every pod still runs within its limit, sees all others, and has evicted entries if
 * `evicting`.
 */
export async function requireFull(
  { note }: Context,
  kube: Kube,
  when: string,
  evicting: boolean = true,
): Promise<readonly Fullness[]> {
  const all = await fullness(kube)
  note(
    `megabytes of the store and of the process, by pod, ${when}`,
    all.map((one) => `${mega(one.bytes)}/${mega(one.residentBytes)}`).join(', '),
  )
  note(`evictions ${when}`, all.map(({ evictions }) => evictions).join(', '))
  for (const { pod, alive, bytes, limitBytes, evictions } of all) {
    const restarts = await kube.restarts(pod)
    if (restarts !== 0) throw new Error(`${pod} was restarted ${restarts} times ${when}`)
    if (alive !== all.length) throw new Error(`${pod} sees ${alive} live members ${when}`)
    if (bytes > limitBytes) throw new Error(`${pod} uses ${bytes} bytes ${when}, but its limit is ${limitBytes}`)
    if (evicting && evictions === 0) throw new Error(`${pod} evicted nothing ${when}`)
  }
  return all
}

export async function fullness(kube: Kube): Promise<readonly Fullness[]> {
  return Promise.all(
    (await kube.pods()).map(async (pod) => {
      const metrics = await kube.metrics(pod)
      const figure = (name: string, labels?: string) => {
        const value = metricOf(metrics, name, labels)
        if (value === null) throw new Error(`${pod} has no metric ${name}`)
        return value
      }
      return {
        pod,
        alive: figure('jackdaw_members', 'state="alive"'),
        changes: figure('jackdaw_member_changes_total'),
        failedOver: figure('jackdaw_slots_failed_over_total'),
        entries: figure('jackdaw_entries'),
        evictions: figure('jackdaw_evictions_total'),
        bytes: figure('jackdaw_memory_bytes'),
        limitBytes: figure('jackdaw_memory_limit_bytes'),
        residentBytes: figure('process_resident_memory_bytes'),
      }
    }),
  )
}

function fillingAt(i: number): string {
  return `${i}:`.padEnd(VALUE_BYTES, `${i.toString(36)} abcdefghij`)
}

function mega(bytes: number): number {
  return Math.round(bytes / 1_000_000)
}
