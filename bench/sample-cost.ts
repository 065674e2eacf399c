/**
 * The cost of the samples for Top and `jackdaw_misses_total`: CPU time of a real member for each
 * pipelined GET hit, GET miss and SET.
 *
 * `node bench/sample-cost.ts [--requests 2000000] [--rounds 5]` measures two members in turns. One
 * of them runs with `without-samples.ts`. Figures are medians in ns, with their range.
 */
import { parseArgs } from 'node:util'
import { redisBenchmark } from './load.ts'
import { printTable } from './report.ts'
import { jackdaw } from './servers.ts'

const { values } = parseArgs({
  options: { requests: { type: 'string', default: '2000000' }, rounds: { type: 'string', default: '5' } },
})
const LOAD = { pipeline: 64, connections: 8, keys: 20_000, valueBytes: 64, requests: Number(values.requests) }
/** SET comes first, because it writes the keys for the hits. */
const COMMANDS = { SET: 'SET', 'GET hit': 'GET', 'GET miss': ['GET', 'none:__rand_int__'] }

const sampled = await jackdaw('resp').start()
process.env['NODE_OPTIONS'] = `--import=${new URL('without-samples.ts', import.meta.url)}`
const plain = await jackdaw('resp').start()
const rows: Record<string, object> = {}
for (const [name, command] of Object.entries(COMMANDS)) {
  const runs: number[][] = [[], []]
  // Round 0 warms up.
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const [i, server] of [plain, sampled].entries()) {
      const { cpuMicros } = await redisBenchmark(server, { ...LOAD, command })
      if (round > 0) runs[i]?.push(Math.round(cpuMicros * 1000))
    }
  }
  const [without, withSamples] = runs
    .map((ns) => ns.toSorted((a, b) => a - b))
    .map((ns) => `${ns[ns.length >> 1]} (${ns[0]} to ${ns.at(-1)})`)
  rows[name] = { 'without samples': without, 'with samples': withSamples }
}
printTable(rows)
await Promise.all([plain.end(), sampled.end()])
