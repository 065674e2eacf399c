/**
 * Measures the miss ratio of three full members with two copies, and of one member that holds the
 * same number of entries. The difference is what it costs that a cluster evicts in three places.
 *
 * The number of entries in the cluster is known only after its replay. A first replay on one member
 * then shows how much memory that number needs, and a second replay gives the miss ratio.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { RawClient } from '../../test/support/raw-resp.ts'
import { BOTH_CORES, HOST } from '../machine.ts'
import type { Section } from '../report.ts'
import type { Plan } from '../rounds.ts'
import type { ServerProcess } from '../server-process.ts'
import { jackdawMembers } from '../servers.ts'
import { limitMemory, MIB, points, SMALLEST_SHARE } from './index.ts'
import { replay, resp } from './replay.ts'
import { dataBytesOf, generatedTraces, type Trace, tracesIn } from './traces.ts'

const MEMBERS = 3
const COPIES = 2
/** Longer traces are left out, so that the benchmark takes a few minutes. */
const MAX_READS = 100_000
/** Until slots have moved to their members. */
const SETTLE_MS = 15_000

interface Result {
  readonly missRatio: number
  /** Different keys at the end of the replay. */
  readonly entries: number
  readonly tookMs: number
}

/** `folder` has further traces. Traces with times to live are left out: they may not stay full. */
export async function measureFullMembers({ quick }: Plan, folder: string | undefined): Promise<Section> {
  const rows: string[][] = []
  const generated = quick ? generatedTraces(50_000).slice(0, 1) : generatedTraces(MAX_READS)
  for (const traces of [generated, folder === undefined ? [] : tracesIn(folder)]) {
    for (const trace of traces) {
      if (trace.reads.length > MAX_READS || trace.reads.some(({ ttl }) => ttl > 0)) continue
      console.error(`full: ${trace.name}`)
      rows.push(await rowOf(trace))
    }
  }
  return {
    title: 'Three full members against one',
    text:
      'Three members keep two copies of each entry, and get the requests in turn. The single member has the memory ' +
      'for the same number of entries, and replays the trace at the same speed. "Entries" are the different keys at ' +
      'the end. "Difference" is the relative change of the misses with three members.',
    head: [
      'trace',
      'MiB of each of three',
      'entries, three',
      'entries, one',
      'misses in %, three',
      'misses in %, one',
      'difference',
    ],
    rows,
    notes: [],
  }
}

async function rowOf(trace: Trace): Promise<string[]> {
  const mib = Math.ceil((dataBytesOf(trace) * SMALLEST_SHARE * COPIES) / MEMBERS / MIB)
  const three = await onMembers(MEMBERS, trace, mib, 0)
  const guessMib = (mib * MEMBERS) / COPIES
  const guess = await onMembers(1, trace, guessMib, 0)
  const one = await onMembers(1, trace, (guessMib * three.entries) / guess.entries, three.tookMs)
  return [
    trace.name,
    String(mib),
    ...[three, one].map(({ entries }) => entries.toLocaleString('en-US')),
    ...[three, one].map(({ missRatio }) => points(missRatio)),
    `${points(three.missRatio / one.missRatio - 1)} %`,
  ]
}

/** Each member has `mib` above its empty state. A `durationMs` of 0 replays at full speed. */
async function onMembers(count: number, trace: Trace, mib: number, durationMs: number): Promise<Result> {
  const servers = await jackdawMembers(count, { 'max-memory-bytes': `${Math.ceil(mib) + 1}MiB` }, { cores: BOTH_CORES })
  const [first] = servers as [ServerProcess]
  try {
    if (count > 1) await pause(SETTLE_MS)
    // CONFIG SET applies to all members.
    await limitMemory(first, mib)
    const ports = servers.map(({ port }) => port)
    const startMs = performance.now()
    const missRatio = await replay(trace, ports, resp(1000), durationMs)
    const tookMs = performance.now() - startMs
    return { missRatio, tookMs, entries: await entriesOf(first) }
  } finally {
    await Promise.all(servers.map((server) => server.end()))
  }
}

async function entriesOf({ port }: ServerProcess): Promise<number> {
  const client = await RawClient.connect({ host: HOST, port })
  const reply = (await client.ask('DBSIZE')).toString()
  client.close()
  if (!reply.startsWith(':')) throw new Error(`cannot count the entries: ${reply}`)
  return Number(reply.slice(1))
}
