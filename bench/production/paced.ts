/**
 * The cost of an ordinary load. A saturated server handles many requests in each turn and message.
 * At this pace it handles one or two, so a request costs several times as much.
 */
import type { Profile } from '../../src/config/profiles.ts'
import { BOTH_CORES } from '../machine.ts'
import type { Section } from '../report.ts'
import type { Plan } from '../rounds.ts'
import { cpuMicrosOf, type ServerProcess } from '../server-process.ts'
import { replicatedValkey } from '../servers.ts'
import { Clients, cacheAside, fill, VALUE } from './clients.ts'
import { DEFAULT_STORE_MIB, Pods } from './pods.ts'

const RATES = [500, 2000, 5000]
const WARM_UP_RATE = 3000

export async function measurePaced({ quick }: Plan): Promise<Section> {
  const [keys, measuredMs] = quick ? [10_000, 1000] : [300_000, 12_000]
  const measure = async (all: ServerProcess[], asked: ServerProcess[], warmUpMs: number): Promise<string[]> => {
    const cellOf = async (rate: number, ms: number): Promise<string> => {
      using clients = new Clients(asked, rate, cacheAside(keys))
      await clients.report(1000)
      const before = cpuMicrosOf(all)
      const { p50Ms, p99Ms, failed, text } = await clients.report(ms)
      if (failed > 0) throw new Error(text)
      return `${((cpuMicrosOf(all) - before) / 1000 / ms).toFixed(2)} (${p50Ms.toFixed(1)}, ${p99Ms.toFixed(0)})`
    }
    await fill(asked, keys)
    if (!quick) await cellOf(WARM_UP_RATE, warmUpMs)
    const cells: string[] = []
    for (const rate of RATES) cells.push(await cellOf(rate, measuredMs))
    return cells
  }
  const valkey = async (): Promise<string[]> => {
    const pair = await replicatedValkey()
    for (const server of pair) server.moveTo(BOTH_CORES)
    return measure(pair, [pair[0]], 1000).finally(() => Promise.all(pair.map((server) => server.end())))
  }
  const members = async (
    count: number,
    profile: Profile = 'cache',
    flags: { ack?: string } = {},
  ): Promise<string[]> => {
    const isPersistent = profile === 'store'
    await using pods = await Pods.start(count, DEFAULT_STORE_MIB, { isPersistent }, { profile, ...flags })
    const asked = profile === 'store' ? [await pods.primary()] : pods.all
    return await measure(pods.all, asked, asked.length * 20_000)
  }
  return {
    title: 'An ordinary load',
    text:
      `Cores of all processes together, and p50 and p99 in ms. Clients read ${keys.toLocaleString('en')} keys of ` +
      `${VALUE.length} B by Zipf's law, at their own pace, and one request in twenty is a write. The three members ` +
      'run as in the chart, with TLS between them. Servers and load share two cores.',
    head: ['requests per second', ...RATES.map((rate) => rate.toLocaleString('en'))],
    rows: [
      ['Valkey with a replica', ...(await valkey())],
      ['one member', ...(await members(1))],
      ['three members, `cache`', ...(await members(3))],
      ['three members, `read-heavy`', ...(await members(3, 'read-heavy'))],
      ['three members, `read-heavy` with `ack=all`', ...(await members(3, 'read-heavy', { ack: 'all' }))],
      ['three members, `store`, at the primary', ...(await members(3, 'store'))],
    ],
    notes: [],
  }
}
