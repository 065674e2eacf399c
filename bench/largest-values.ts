/**
 * Every command that has a key, on the largest values: no member may end, stall or be deposed.
 *
 *     node bench/largest-values.ts [--only REGEXP] [--ways REGEXP] [--members 2] [--small]
 *
 * Members with volumes run in pods of 768 MiB. Each has a copy of every key, and a nearly
 * full store that evicts nothing. The cases are in `largest/cases.ts`. If one with a count is
 * refused, it is repeated with lower counts, to find a slow command that succeeds. A line has the
 * worst member's longest wait of another client, its CPU time in that wait, and its memory. After
 * each value of smallest items, all members are killed and start from their volumes. With three
 * members, one then gets the values again in a snapshot.
 *
 * A wait of over a second for each command fails, unless it is under twice that at Valkey.
 *
 * `--only` selects by "value: case". `--small` uses small values and a small heap, needs no root,
 * and ignores what depends on the speed of the machine.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { formatVersion } from '../src/model/version.ts'
import { casesOf, checkCases, expand, mostRepetitions } from './largest/cases.ts'
import { LUA, TYPES } from './largest/light-cases.ts'
import { Pod } from './largest/pods.ts'
import { waitAtValkey } from './largest/rival.ts'
import { largestDump, largestValue, type Shape, shapesOf } from './largest/values.ts'
import { BOTH_CORES } from './machine.ts'
import { jackdawMembers } from './servers.ts'
import { temporaryFolder } from './temporary-folder.ts'

const { values: options } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    ways: { type: 'string', default: '' },
    members: { type: 'string', default: '2' },
    small: { type: 'boolean', default: false },
  },
})

const MIB = 2 ** 20
const SCALE = options.small ? 1 / 96 : 1
const POD_BYTES = 768 * MIB
const HEAP_MIB = options.small ? 72 : 192
/** The other keys leave room for three of the largest values in a store of 373 MiB. */
const FILLER = { keys: SCALE * 22_000, value: 'x'.repeat(8000) }
const STALL_MS = 1000
const CLIENTS = 6
/** The log on disk has a write after this time. */
const LOGGED_MS = 2000
const RETRY_MS = 200
const MAX_RETRIES = 300
const VALUE_FILE = join(temporaryFolder('value'), 'value')
/** This write is confirmed when the replicas have applied all earlier ones. */
const SETTLE = 'SET {0}settled 1'
const IN_SCRIPT = 'return redis.call(unpack(ARGV))'
const LENGTH_COMMANDS: Readonly<Record<string, string>> = {
  string: 'STRLEN',
  list: 'LLEN',
  set: 'SCARD',
  hash: 'HLEN',
  zset: 'ZCARD',
  stream: 'XLEN',
}

/** The cases that change much of `K`, but not its length. */
const KEEPS_LENGTH = /^(XCLAIM.*\(|XGROUP DE)/
const OVER_BUDGET = /limit for its work/
/** Errors that a fault of a member or a wrong case causes. */
const BROKEN = /internal error|^CLOSED $|syntax error|wrong number|unknown command|WRONGTYPE|Bad data/i
/** Errors that a busy machine can cause too. */
const TIMED_OUT = /^(TRYAGAIN|OUTCOMEUNKNOWN|NOTCONFIRMED|CLUSTERDOWN|NOREPLICAS)/

type Commands = readonly (readonly string[])[]

interface Way {
  readonly takes: (text: string) => boolean
  readonly send: (commands: Commands) => Promise<Buffer>
}

const needsMost = (text: string): boolean => text.startsWith('!')
const hasSeveralKeys = (text: string): boolean => /\b[KL]\b/.test(text) && /\b[ST]\b/.test(text)
const WAYS: Readonly<Record<string, Way>> = {
  primary: { takes: () => true, send: (commands) => primary().send(commands) },
  forwarded: { takes: () => pods.length > 1, send: (commands) => forwarder().send(commands) },
  slots: { takes: (text) => pods.length > 1 && hasSeveralKeys(text), send: (commands) => forwarder().send(commands) },
  script: {
    takes: needsMost,
    send: (commands) => primary().send(commands.map((words) => ['EVAL', IN_SCRIPT, '1', '{0}K', ...words])),
  },
  MULTI: { takes: needsMost, send: (commands) => forwarder().send([['MULTI'], ...commands, ...commands, ['EXEC']]) },
  HTTP: { takes: needsMost, send: ([words = []]) => primary().post(words) },
  clients: {
    takes: needsMost,
    send: async (commands) => {
      const send = async (i: number): Promise<Buffer> =>
        Buffer.from((await (pods[i % pods.length] as Pod).send(commands)).subarray(0, 200))
      const replies = await Promise.all(Array.from({ length: CLIENTS }, (_, i) => send(i)))
      return replies.find((reply) => errorIn(reply) !== '') ?? (replies[0] as Buffer)
    },
  },
}

const placeholders: Record<string, string> = {
  LUA,
  VERSION: formatVersion({ ms: 1, counter: 0, writer: 'a' }),
}
let passed = 0
let failed = 0
let pods: Pod[] = []
let primaryAt = 0
let failedOver = 0
let running = 'the start'
const primary = (): Pod => pods[primaryAt] as Pod
const forwarder = (): Pod => pods.at(primaryAt - 1) as Pod

/** Over several slots, `S` and `T` have the hash tag `{1}`. */
function resolver(way: string): (word: string) => string {
  return (word) => {
    if (!/^[KLST]#?$/.test(word)) return placeholders[word] ?? word
    return `{${way === 'slots' && /[ST]/.test(word) ? 1 : 0}}${word}`
  }
}

/** Returns the first error near the start or the end of some replies, or an empty string. */
function errorIn(replies: Buffer): string {
  const text = `${replies.toString('latin1', 0, 400)}\n${replies.subarray(-400).toString('latin1')}`
  return /^-([A-Z]{3,} .*)/m.exec(text)?.[1] ?? ''
}

/** Sends a command until it has not timed out. Returns the content of a string or number. */
async function ask(command: string): Promise<string> {
  for (let retries = 0; ; retries++) {
    const reply = (await primary().client.ask(...command.split(' ').map(resolver('')))).toString('latin1')
    if (!reply.startsWith('-')) return reply.slice(reply.startsWith('$') ? reply.indexOf('\n') + 1 : 1, -2)
    // To repeat a large write would only add to the backlog.
    if (reply.startsWith('-NOTCONFIRMED') && /^(LOAD|COPY)/.test(command)) return ask(SETTLE)
    const isTemporary = TIMED_OUT.test(reply.slice(1)) || reply.includes('Try again')
    if (!isTemporary || retries === MAX_RETRIES) throw new Error(`${command}: ${reply}`)
    if (retries % 10 === 0) console.log(`${command} is repeated: ${reply.trim()}`)
    await pause(RETRY_MS)
  }
}

async function lengthOf(key: string): Promise<number> {
  return Number(await ask(`${LENGTH_COMMANDS[await ask(`TYPE ${key}`)] ?? 'EXISTS'} ${key}`))
}

async function total(metric: string): Promise<number> {
  const values = options.small ? [] : await Promise.all(pods.map((pod) => pod.metric(metric)))
  return values.reduce((sum, value) => sum + value, 0)
}

async function start(): Promise<Pod[]> {
  const members = await jackdawMembers(
    Number(options.members),
    {
      replicas: 2,
      ack: options.members === '1' ? 'local' : 'all',
      partition: 'serve',
      'eviction-policy': 'noeviction',
      'max-memory-bytes': '373MiB',
    },
    {
      main: join(import.meta.dirname, 'largest/member.ts'),
      cores: BOTH_CORES,
      isPersistent: true,
      nodeFlags: [`--max-old-space-size=${HEAP_MIB}`],
    },
  )
  return Promise.all(members.map((member) => Pod.of(member, options.small ? null : POD_BYTES)))
}

async function findPrimary(): Promise<void> {
  const { primary } = JSON.parse(await ask('EXPLAIN S')) as { primary: string | null }
  primaryAt = Number(primary?.at(-1) ?? primaryAt)
}

function smallValues({ type }: Shape): string[] {
  return [...(TYPES[type]?.create ?? []), 'COPY K {1}S', 'COPY K S']
}

/** Whether a wait is under twice that at Valkey. */
async function isLikeValkey(shape: Shape, commands: Commands, waitMs: number): Promise<boolean> {
  const prepare = smallValues(shape).map((command) => command.split(' ').map(resolver('')))
  const keys = ['{0}K', '{0}L'].filter((key) => commands.some((words) => words.includes(key)))
  const rivalMs = await waitAtValkey(shape, prepare, keys, commands)
  console.log(`${rivalMs.toFixed(0).padStart(5)} ms at Valkey`)
  return waitMs < 2 * rivalMs
}

/** Creates `K`, `L`, `S` and `DUMPED`. */
async function fill(shape: Shape): Promise<void> {
  placeholders['DUMPED'] = largestDump(shape, SCALE).toString('latin1')
  const value = largestValue(shape, SCALE)
  writeFileSync(VALUE_FILE, value.valueBytes())
  await ask('DEL K L S T {1}S {1}T')
  for (const command of smallValues(shape)) await ask(command)
  await ask(`LOAD K ${value.kind} ${VALUE_FILE}`)
  await ask('COPY K L')
  if (Number(await ask('MEMORY USAGE L')) < value.valueBytes().length) throw new Error('the value was lost')
}

/** Sends a case once, prints its line, and returns its error. */
async function run(shape: Shape, text: string, way: string, count: number): Promise<string> {
  running = `${shape.name}: ${text}, ${way}${/\bN\b|\(/.test(text) ? `, N = ${count}` : ''}`
  const commands = text
    .replace('!', '')
    .split('; ')
    .map((command) => expand(command, shape.item, count, resolver(way)))
  await Promise.all(pods.map((pod) => pod.measure()))
  const error = errorIn(await (WAYS[way] as Way).send(commands))
  await ask(SETTLE)
  const measured = await Promise.all(pods.map((pod) => pod.measure()))
  const [waitMs = 0, busyMs = 0, bytes = 0] = (['waitMs', 'busyMs', 'bytes'] as const).map((of) =>
    Math.max(...measured.map((one) => one[of])),
  )
  const column = (value: number): string => value.toFixed(0).padStart(5)
  const line = `${column(waitMs)} ms ${column(busyMs)} ms CPU ${column(bytes / MIB)} MiB  ${running}  ${error.slice(0, 70)}`
  console.log(line)
  const stallMs = Math.min(waitMs, busyMs)
  const isSlow = async (): Promise<boolean> =>
    (TIMED_OUT.test(error) && !/64 MiB|hash tag/.test(error)) ||
    (stallMs > (way === 'MULTI' ? 2 : 1) * commands.length * STALL_MS &&
      !(await isLikeValkey(shape, commands, stallMs)))
  check(!BROKEN.test(error) && (options.small || way === 'clients' || !(await isSlow())), line)
  const before = failedOver
  failedOver = await total('slots_failed_over_total')
  if (failedOver > before) check(false, `${running}: a primary was deposed`)
  return error
}

function check(isMet: boolean, what: string): void {
  if (isMet) passed++
  else {
    failed++
    console.log(`FAIL ${what}`)
  }
}

async function walk(shape: Shape, cases: readonly string[]): Promise<void> {
  running = `${shape.name}: the fill`
  await fill(shape)
  const length = await lengthOf('L')
  console.log(`\n${shape.name}: length ${length}`)
  for (const text of cases) {
    let count = mostRepetitions(text, shape.item, SCALE) ?? length
    await findPrimary()
    for (const [way, { takes }] of Object.entries(WAYS)) {
      if (!takes(text) || !new RegExp(options.ways).test(way)) continue
      let error = await run(shape, text, way, count)
      while (/primary|forwarded/.test(way) && OVER_BUDGET.test(error) && /\bN\b|\(/.test(text) && count > 1) {
        count = Math.floor(count / (text.includes('(K)') ? 100 : 4)) || 1
        error = await run(shape, text, way, count)
      }
      if (text.includes('(T# ')) await primary().send([expand('DEL (T#)', shape.item, count, resolver(''))])
      if (/\bT\b/.test(text)) await ask('DEL T {1}T')
      const isChanged = KEEPS_LENGTH.test(text) ? error === '' : Math.abs((await lengthOf('K')) - length) > length / 5
      if (isChanged) await ask('COPY L K REPLACE')
    }
  }
  check((await total('anti_entropy_slots_total')) === 0, `${shape.name}: a replica differed`)
}

async function restart(): Promise<void> {
  running = 'a restart'
  const state = async (): Promise<string> => `${await lengthOf('K')} ${await lengthOf('L')} ${await ask('DBSIZE')}`
  const before = await state()
  await pause(LOGGED_MS)
  await Promise.all(pods.map((pod) => pod.end()))
  pods = await Promise.all(pods.map((pod) => pod.successor()))
  if (pods.length > 2) await replaceReplica()
  const after = await state()
  failedOver = await total('slots_failed_over_total')
  console.log(`restart: ${before} before, ${after} after`)
  check(after === before, `a restart has changed the lengths from ${before} to ${after}`)
}

/** A replica misses a write, and so needs a snapshot of the largest values to become ready. */
async function replaceReplica(): Promise<void> {
  running = 'a snapshot for a replica'
  await findPrimary()
  const replica = forwarder()
  await replica.end()
  await ask(SETTLE)
  pods[pods.indexOf(replica)] = await replica.successor()
}

process.on('uncaughtExceptionMonitor', () => console.log(`FAIL ${running}`))
checkCases()
pods = await start()
await ask('SET T v')
placeholders['PAYLOAD'] = await ask('DUMP T')
placeholders['SHA'] = await ask('SCRIPT LOAD LUA')
for (let first = 0; first < FILLER.keys; first += 100)
  await primary().send(Array.from({ length: 100 }, (_, i) => ['SET', `filler:${first + i}`, FILLER.value]))
failedOver = await total('slots_failed_over_total')
const chosen = shapesOf(SCALE)
  .map((shape) => ({
    shape,
    cases: casesOf(shape).filter((text) => new RegExp(options.only).test(`${shape.name}: ${text}`)),
  }))
  .filter(({ shape, cases }) => cases.length > 0 && !(options.small && /large|numbers/.test(shape.name)))
for (const [i, { shape, cases }] of chosen.entries()) {
  await findPrimary()
  await walk(shape, cases)
  const next = chosen[i + 1]?.shape
  if (next === undefined || (!options.small && shape.name.includes('smallest'))) await restart()
}
await Promise.all(pods.map((pod) => pod.end()))
console.log(`${passed} passed, ${failed} failed`)
process.exitCode = failed === 0 ? 0 : 1
