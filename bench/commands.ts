/**
 * The cost of every command that has a key, on a value of 1 kB and on one of 1 MB.
 *
 *     node bench/commands.ts [--only REGEXP] [--rounds 5] [--exceptions]
 *
 * Two members keep two copies, and Valkey has a replica. Each case (`command-cases.ts`) is sent in
 * pipelines: to Valkey, to the primary, and to the other member, which forwards it. A cell has the
 * medians for 1 kB and for 1 MB: the CPU time of both processes, or the bytes between them. The
 * last column names the costs that grow more than threefold while Valkey's time does not double.
 * `--exceptions` prints only such rows.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { formatVersion } from '../src/model/version.ts'
import { encodeCommand, RawClient } from '../test/support/raw-resp.ts'
import { checkCoverage, LUA, TYPES } from './command-cases.ts'
import { HOST } from './machine.ts'
import { printTable } from './report.ts'
import { median } from './rounds.ts'
import type { ServerProcess } from './server-process.ts'
import { jackdawMembers, replicatedValkey } from './servers.ts'

const SIZES = [1000, 1_000_000]
/** A pipeline grows until it has this many repetitions, or takes this much CPU time. */
const MAX_DEPTH = 1024
const ENOUGH_MICROS = 10_000
const MAX_COPIES = 16
const MAX_GROWTH = 3
const MAX_VALKEY_GROWTH = 2
/** Fewer bytes for each command than this may be heartbeats and gossip. */
const NOISE_BYTES = 100
/** The time after a start in which slots move to their preferred primaries. */
const SETTLE_MS = 5000
/** The time that the replica gets after a pipeline. WAIT would cost more than some pipelines. */
const REPLICATION_MS = 8
const ERROR = 0x2d

interface Target {
  readonly servers: readonly ServerProcess[]
  readonly client: RawClient
}

interface Cost {
  readonly micros: number
  readonly bytes: number
}

class ErrorReply extends Error {}

const { values: options } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    rounds: { type: 'string', default: '5' },
    exceptions: { type: 'boolean', default: false },
  },
})
/** The words of a case that stand for longer arguments. */
const placeholders: Record<string, string> = { LUA, VERSION: formatVersion({ ms: 1, counter: 0, writer: 'a' }) }
let repetition = 0

async function send({ client }: Target, commands: readonly string[]): Promise<Buffer[]> {
  const argumentOf = (word: string): string =>
    /^[KST](\d*|:\d+)$/.test(word) ? `{slot}${word}` : (placeholders[word] ?? word)
  const request = Buffer.concat(commands.map((command) => encodeCommand(command.split(' ').map(argumentOf))))
  const replies = await client.exchange([request], commands.length)
  const refused = replies.findIndex((reply) => reply[0] === ERROR)
  if (refused >= 0) throw new ErrorReply(`${commands[refused]}: ${replies[refused]}`)
  return replies
}

async function bulkOf(target: Target, command: string): Promise<string> {
  const [reply] = (await send(target, [command])) as [Buffer]
  return reply.toString('latin1', reply.indexOf('\n') + 1, reply.length - 2)
}

/** The CPU time and the written bytes so far. The ticks of `cpuMicros` would be too coarse. */
function totalsOf({ servers }: Target): Cost {
  let [micros, bytes] = [0, 0]
  for (const { pid } of servers) {
    for (const task of readdirSync(`/proc/${pid}/task`))
      micros += Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'latin1'), 10) / 1000
    bytes += Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))?.[1])
  }
  return { micros, bytes }
}

/** Sends commands and waits until the replica has their writes. */
async function replicate(target: Target, commands: readonly string[]): Promise<void> {
  await send(target, [...commands, 'WAIT 1 0'])
}

async function runRound(target: Target, text: string, depth: number): Promise<Cost> {
  const numbers = Array.from({ length: depth }, () => String(++repetition))
  const copies = text.includes('K#') ? numbers.map((number) => `K${number}`) : []
  if (copies.length > 0)
    await replicate(
      target,
      copies.map((key) => `COPY K ${key}`),
    )
  const commands = numbers.flatMap((number) => text.replaceAll('#', number).split('; '))
  const before = totalsOf(target)
  const replyBytes = (await send(target, commands)).reduce((sum, { length }) => sum + length, 0)
  await pause(REPLICATION_MS)
  const after = totalsOf(target)
  return {
    micros: (after.micros - before.micros) / depth,
    bytes: Math.max(0, after.bytes - before.bytes - replyBytes) / depth,
  }
}

/** Returns the cost of a case for each size. */
async function measure(target: Target, text: string): Promise<Cost[]> {
  const costs: Cost[] = []
  const maxDepth = text.includes('K#') ? MAX_COPIES : MAX_DEPTH
  // The large value comes first, so that code that is not yet optimized cannot hide any growth.
  for (const size of SIZES.toReversed()) {
    await replicate(target, [`COPY K:${size} K REPLACE`, 'COPY K:1 S REPLACE', 'DEL T'])
    const isShort = async (depth: number): Promise<boolean> =>
      (await runRound(target, text, depth)).micros * depth < ENOUGH_MICROS
    let depth = 1
    // A second attempt keeps one compilation or garbage collection from deciding the depth.
    while (((await isShort(depth)) || (await isShort(depth))) && depth < maxDepth) depth *= 4
    const rounds: Cost[] = []
    while (rounds.length < Number(options.rounds)) rounds.push(await runRound(target, text, depth))
    costs.unshift({
      micros: median(rounds.map(({ micros }) => micros)),
      bytes: median(rounds.map(({ bytes }) => bytes)),
    })
  }
  return costs
}

function rowOf(valkey: readonly Cost[], primary: readonly Cost[], forwarded: readonly Cost[]): Record<string, string> {
  const growthOf = ([small, large]: readonly Cost[], of: keyof Cost): number =>
    (large?.[of] ?? 0) / Math.max(small?.[of] ?? 1, of === 'bytes' ? NOISE_BYTES : 0)
  const columns = [
    ['Valkey, µs', valkey, 'micros'],
    ['primary, µs', primary, 'micros'],
    ['forwarded, µs', forwarded, 'micros'],
    ['primary, bytes', primary, 'bytes'],
    ['forwarded, bytes', forwarded, 'bytes'],
  ] as const
  const row: Record<string, string> = {}
  const growing = new Set<string>()
  for (const [name, costs, of] of columns) {
    row[name] = costs.map((cost) => cost[of].toFixed(of === 'micros' ? 1 : 0)).join(' → ') || '-'
    if (growthOf(costs, of) > MAX_GROWTH) growing.add(of === 'micros' ? 'time' : 'bytes')
  }
  const isValkeyFlat = valkey.length > 0 && growthOf(valkey, 'micros') < MAX_VALKEY_GROWTH
  return { ...row, grows: isValkeyFlat ? [...growing].join(', ') : '' }
}

async function connect(servers: readonly ServerProcess[], i: number): Promise<Target> {
  return { servers, client: await RawClient.connect({ host: HOST, port: (servers[i] as ServerProcess).port }) }
}

/** Returns the primary of the keys first: the member through which a read moves fewer bytes. */
async function byRole(one: Target, other: Target): Promise<[Target, Target]> {
  const bytesOf = async (target: Target): Promise<number> => (await runRound(target, 'GET T', MAX_DEPTH)).bytes
  return (await bytesOf(one)) < (await bytesOf(other)) ? [one, other] : [other, one]
}

const table: Record<string, object> = {}
checkCoverage(Object.values(TYPES).flatMap(({ cases }) => cases))
const rivals = await replicatedValkey()
const members = await jackdawMembers(2, {})
try {
  await pause(SETTLE_MS)
  const valkey = await connect(rivals, 0)
  const [primary, forwarder] = await byRole(await connect(members, 0), await connect(members, 1))
  for (const target of [valkey, primary]) placeholders['SHA'] = await bulkOf(target, 'SCRIPT LOAD LUA')
  await send(primary, ['SET T v'])
  placeholders['PAYLOAD'] = await bulkOf(primary, 'DUMP T')
  for (const [type, { fill, cases }] of Object.entries(TYPES)) {
    const chosen = cases.filter((text) => new RegExp(options.only).test(`${type}: ${text}`))
    if (chosen.length === 0) continue
    for (const target of [valkey, primary])
      for (const size of [1, ...SIZES]) await replicate(target, ['DEL K', ...fill(size), `RENAME K K:${size}`])
    // V8 first optimizes the code that the cases of this type share.
    for (const target of [primary, forwarder, primary, forwarder]) await measure(target, chosen[0] as string)
    for (const text of chosen) {
      // Valkey lacks some of the commands.
      const rival = await measure(valkey, text).catch((error) =>
        error instanceof ErrorReply ? [] : Promise.reject(error),
      )
      const attempt = async (): Promise<Record<string, string>> =>
        rowOf(rival, await measure(primary, text), await measure(forwarder, text))
      let row = await attempt()
      // The first attempt may have included the work of V8's compiler.
      if (row['grows'] === 'time') row = await attempt()
      if (!options.exceptions || row['grows'] !== '') table[`${type}: \`${text}\``] = row
    }
  }
} finally {
  printTable(table)
  for (const server of [...rivals, ...members]) await server.end()
}
