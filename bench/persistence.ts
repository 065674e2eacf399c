/**
 * The cost of a data directory: SET with and without it, compared to Valkey with `appendonly`
 * and `appendfsync everysec`.
 */
import { redisBenchmark, type Sample } from './load.ts'
import { decimals, ratioText, type Section, thousands } from './report.ts'
import { measureInTurn, type Plan, Samples } from './rounds.ts'
import type { Subject } from './server-process.ts'

const LOAD = { command: 'SET', pipeline: 16, connections: 50, keys: 100_000, valueBytes: 100 } as const
const REQUESTS = 3_000_000
const QUICK_REQUESTS = 500_000
const WHAT = 'SET'

/** `pairs`: each server without and with its data on disk. */
export async function measurePersistence(
  plan: Plan,
  pairs: readonly (readonly [Subject, Subject])[],
  notes: readonly string[],
): Promise<Section> {
  const samples = new Samples<Sample>()
  const requests = plan.quick ? QUICK_REQUESTS : REQUESTS
  const subjects = pairs.flat() as [Subject, ...Subject[]]
  await measureInTurn('persistence', plan, subjects, async (server, { name }) => {
    await redisBenchmark(server, { ...LOAD, requests: requests / 4 })
    samples.add(WHAT, name, await redisBenchmark(server, { ...LOAD, requests }))
  })
  const perSecond = (sample: Sample): number => sample.perSecond
  return {
    title: 'Data on disk: SET, pipeline 16',
    text: 'Requests per second in memory and with data on disk, synced once a second, the ratio of both, and CPU time in µs per request.',
    head: ['', 'in memory', 'on disk', 'ratio', 'CPU in memory', 'CPU on disk'],
    rows: pairs.map(([memory, disk]) => [
      memory.name,
      thousands(samples.median(WHAT, memory.name, perSecond)),
      thousands(samples.median(WHAT, disk.name, perSecond)),
      ratioText(samples.ratio(WHAT, disk.name, memory.name, perSecond)),
      decimals(
        samples.median(WHAT, memory.name, (sample) => sample.cpuMicros),
        2,
      ),
      decimals(
        samples.median(WHAT, disk.name, (sample) => sample.cpuMicros),
        2,
      ),
    ]),
    notes,
  }
}
