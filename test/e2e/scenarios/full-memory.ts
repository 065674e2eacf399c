/**
 * Writes more data than fits into the cache. No pod may be killed or declared dead, entries must be
 * evicted, remaining values must be correct, and full pods can be updated: a new pod becomes ready
 * although it evicts while it copies data.
 */
import { whileChecking } from '../checking-client.ts'
import { converged } from '../convergence.ts'
import { withRelease } from '../helm.ts'
import type { IngressClient } from '../ingress-client.ts'
import { type Kube, metricOf } from '../kube.ts'
import type { Context, Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-full'
/** Memory limit of each pod. The store uses its default share of it. */
const LIMIT = '512Mi'
const VALUES = [`resources.limits.memory=${LIMIT}`, `resources.requests.memory=${LIMIT}`]
/** Ratio of the written data to the data that fits. */
const OVERFILL = 2
/** One on the primary, one on a replica. */
const COPIES = 2
const VALUE_BYTES = 16 * 1024
const BATCH = 16
const IN_PARALLEL = 8
/** Few keys, so that they are not the least recently used ones. */
const CHECKED_KEYS = 200
const ROLL_SECONDS = 240

interface Fullness {
  readonly pod: string
  readonly alive: number
  readonly changes: number
  readonly entries: number
  readonly evictions: number
  readonly bytes: number
  readonly limitBytes: number
  readonly residentBytes: number
}

export const memoryFilled: Scenario = {
  name: 'writing twice what fits evicts entries, kills no pod, and full pods can be updated',
  timeoutMs: 600_000,
  long: true,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, { values: VALUES }, async ({ kube, client, host }) => {
      await converged(kube, 3, 30_000)
      const before = await fullness(kube)
      const uids = await kube.uids()
      const options = { maxKeys: CHECKED_KEYS, listed: null, host, mayMiss: true }
      const checked = await whileChecking(settings.ingressUrl, options, async () => {
        await fill(context, client, before)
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

/**
 * Writes values of 16 KiB until they are twice as large as the memory of the pods. Throws after a
 * response other than 200.
 */
async function fill({ note }: Context, client: IngressClient, pods: readonly Fullness[]): Promise<void> {
  const fits = pods.reduce((sum, { limitBytes }) => sum + limitBytes, 0) / COPIES
  const batches = Math.ceil((OVERFILL * fits) / (BATCH * VALUE_BYTES))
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
async function requireFull(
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

async function fullness(kube: Kube): Promise<readonly Fullness[]> {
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
        entries: figure('jackdaw_entries'),
        evictions: figure('jackdaw_evictions_total'),
        bytes: figure('jackdaw_memory_bytes'),
        limitBytes: figure('jackdaw_memory_limit_bytes'),
        residentBytes: figure('jackdaw_process_resident_memory_bytes'),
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
