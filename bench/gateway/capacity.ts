/**
 * What more pods bring to HTTP clients behind a Service. The control is as many members that are no
 * cluster, whose capacity is their number. A cluster is limited by its busiest member, so its
 * capacity follows from that member's CPU time for each request.
 */
import { SeededRandom } from '../../src/lib/random.ts'
import { DEFAULT_STORE_MIB, Pods } from '../production/pods.ts'
import type { Section } from '../report.ts'
import { median, type Plan } from '../rounds.ts'
import { throughputChart } from '../throughput-chart.ts'
import { fill, keyOf, pairsOf, setOf, Traffic } from './traffic.ts'

const KEYS = 100_000
/** The requests repeat. With fewer, every key would be hot enough for a loan. */
const REQUESTS = 300_000
const CONNECTIONS = 64
/** For each member. */
const WARM_SECONDS = 5
/** Reads come first, because members that have stopped borrowing are slow to try it again. */
const WORKLOADS = { 'only reads': 0, '5 % writes': 0.05 }
const SIZES = [
  [3, ['cache', 'read-heavy', 'store']],
  [6, ['cache', 'read-heavy']],
] as const

export async function measureCapacity({ rounds, quick }: Plan): Promise<Section> {
  const workloads = Object.values(WORKLOADS).map(trafficOf) as [Traffic, Traffic]
  const results: { title: string; capacities: number[]; messages: number[] }[] = []
  for (const [count, profiles] of SIZES) {
    await using started = new AsyncDisposableStack()
    const singles = await Array.fromAsync({ length: count }, async () =>
      started.use(await Pods.start(1, DEFAULT_STORE_MIB)).at(0),
    )
    await Promise.all(singles.map((single) => fill(single, KEYS)))
    await workloads[1].run(singles, CONNECTIONS, quick ? 1 : 2 * count)
    for (const profile of profiles) {
      await using pods = await Pods.start(count, DEFAULT_STORE_MIB, { isPersistent: profile === 'store' }, { profile })
      await fill(pods.at(0), KEYS)
      const [capacities, messages]: [number[], number[]] = [[], []]
      for (const traffic of workloads) {
        await traffic.run(pods.all, CONNECTIONS, quick ? 1 : WARM_SECONDS * count)
        const pairs = await Array.fromAsync({ length: rounds }, async () => ({
          own: await traffic.run(pods.all, CONNECTIONS, 2),
          control: await traffic.run(singles, CONNECTIONS, 2),
        }))
        capacities.push(median(pairs.map(({ own, control }) => (count * control.busiestMicros) / own.busiestMicros)))
        messages.push(median(pairs.map(({ own, control }) => Math.max(0, own.writes - control.writes))))
      }
      results.push({ title: `${count} pods, \`${profile}\``, capacities, messages })
    }
  }
  const names = Object.keys(WORKLOADS)
  const bars = results.map(({ title, capacities }) => ({ title, perSecond: capacities }))
  const name = 'Capacity, in multiples of one pod'
  return {
    title: 'Capacity of each profile',
    text:
      `Capacity in multiples of a single pod. Each member has ${CONNECTIONS} saturated HTTP connections, which use 100,000 keys ` +
      "by Zipf's law. In parentheses: the system calls that write to other members or the volume, for each request. " +
      'The figures are estimates from CPU time, and rather low, because all members share two cores.',
    head: ['', ...names],
    rows: results.map(({ title, capacities, messages }) => [
      title,
      ...capacities.map((capacity, i) => `${capacity.toFixed(1)} (${messages[i]?.toFixed(2)})`),
    ]),
    notes: [],
    chart: { name, file: 'capacity.svg', svg: throughputChart(names, bars, { name, most: 6 }) },
  }
}

function trafficOf(writeShare: number): Traffic {
  const random = new SeededRandom(1)
  const request = (): string => {
    const i = Math.floor(KEYS ** random.next()) - 1
    return random.next() < writeShare ? setOf(pairsOf(1, i)) : `/get/${keyOf(i)}`
  }
  return new Traffic(Array.from({ length: REQUESTS }, request))
}
