/** Scripts, transactions and commands on several keys in a full store that may not evict. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Random, randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import type { Store } from '../../../src/store/index.ts'
import { OVERDRAWN_BYTES } from '../../../src/store/options.ts'
import { localCache } from '../../support/local-cache.ts'
import { ask, setOf } from '../../support/operations.ts'
import { encodeCommand, RawClient } from '../../support/raw-resp.ts'
import { rounds } from '../../support/rounds.ts'
import { type Running, startServer } from './harness.ts'

const test = suite('protocols/resp/full-store')

const LIMIT_BYTES = 2 * 1024 * 1024
const KEYS = ['s0', 's1', 's2', 's3', 'l0', 'l1', 'l2'] as const
/** Executes the commands of its first argument. `call` is `call` or `pcall`. */
const scriptOf = (call: string): string =>
  `for _, command in ipairs(cjson.decode(ARGV[1])) do redis.${call}(unpack(command)) end`

type Command = readonly string[]

interface Member {
  readonly client: RawClient
  readonly store: Store
  /** Stores further values until none fits. */
  readonly fill: () => void
}

const running: [Running, RawClient][] = []
test.after.each(async () => {
  for (const [server, client] of running.splice(0)) {
    client.close()
    await server.close()
    assert.equal(server.errors, [])
  }
})

async function member(maxMemoryBytes: number): Promise<Member> {
  const { cache, store } = localCache({ maxMemoryBytes, evictionPolicy: 'noeviction' })
  const server = await startServer({ cache })
  const client = await RawClient.connect({ host: '127.0.0.1', port: server.port })
  running.push([server, client])
  let filled = 0
  const fill = (): void => {
    while (ask(cache, setOf(`filler-${filled}`, 'f'.repeat(1000))).state === 'done') filled++
  }
  return { client, store, fill }
}

async function send({ client }: Member, commands: readonly Command[]): Promise<string> {
  const replies = await client.exchange([Buffer.concat(commands.map(encodeCommand))], commands.length)
  return replies.join('')
}

/** Counts units that have written, and writes outside units. */
function countChanges(store: Store): () => number {
  let changes = 0
  const count = (): void => void changes++
  const apply = store.apply.bind(store)
  store.apply = (...args) => {
    if (store.unit.isOpen) store.unit.atEnd(count)
    else count()
    return apply(...args)
  }
  return () => changes
}

function contentsOf(at: Member): Promise<string> {
  return send(
    at,
    KEYS.map((key) => (key.startsWith('s') ? ['GET', key] : ['LRANGE', key, '0', '-1'])),
  )
}

/** None of these commands fails for another reason than memory. */
function randomCommand(random: Random): Command {
  const string = (): string => `s${randomBelow(random, 4)}`
  const list = (): string => `l${randomBelow(random, 3)}`
  const value = (): string => `${randomBelow(random, 1e6)}`.padEnd(2 ** (3 + 14 * random.next()), 'v')
  const choices: (() => Command)[] = [
    () => ['SET', string(), value()],
    () => ['APPEND', string(), value().slice(0, 3000)],
    () => ['DEL', string()],
    () => ['DEL', list()],
    () => ['RPUSH', list(), value()],
    () => ['LPOP', list()],
    () => ['LMOVE', list(), list(), 'LEFT', 'RIGHT'],
    () => ['MSETNX', 's0', value(), 's1', value()],
    () => ['MSET', string(), value().slice(0, 8), string(), value(), string(), value()],
    () => ['DEL', string(), list()],
    () => ['COPY', 's2', 's3', 'REPLACE'],
  ]
  return (choices[randomBelow(random, choices.length)] as () => Command)()
}

function evalOf(random: Random, commands: readonly Command[]): Command {
  const script = scriptOf(random.next() < 0.5 ? 'call' : 'pcall')
  return ['EVAL', script, `${KEYS.length}`, ...KEYS, JSON.stringify(commands)]
}

/** A command of a transaction, perhaps in a script or after commands without keys. */
function queuedForm(random: Random, command: Command): Command[] {
  const choices: Command[][] = [
    [command],
    [command],
    [evalOf(random, [command])],
    [['PING'], command],
    [['PUBLISH', 'channel', 'message'], command],
    [['SELECT', '1'], ['DEL', 'elsewhere'], ['SELECT', '0'], command],
  ]
  return choices[randomBelow(random, choices.length)] as Command[]
}

function randomUnit(random: Random): Command[] {
  const commands = Array.from({ length: 2 + randomBelow(random, 4) }, () => randomCommand(random))
  const form = randomBelow(random, 4)
  if (form === 0) return commands.slice(0, 1)
  if (form === 1) return [evalOf(random, commands)]
  return [['MULTI'], ...commands.flatMap((command) => (form === 2 ? [command] : queuedForm(random, command))), ['EXEC']]
}

test('random scripts and transactions in a full store do what they do with ample memory, or nothing', async () => {
  const counts = { all: 0, nothing: 0 }
  for (let seed = 1; seed <= rounds(3, 30); seed++) {
    const random = new SeededRandom(seed)
    const [full, ample] = [await member(LIMIT_BYTES), await member(64 * LIMIT_BYTES)]
    let before = await contentsOf(full)
    for (let step = 0; step < 150; step++) {
      // A few kB stay free in some steps, so that small writes fit and large ones do not.
      if (step > 5) full.fill()
      if (random.next() < 0.5) await send(full, [['DEL', ...[0, 1, 2, 3].map((i) => `filler-${4 * step + i}`)]])
      const unit = randomUnit(random)
      await send(full, unit)
      const after = await contentsOf(full)
      counts[after === before ? 'nothing' : 'all']++
      if (after === before) continue
      await send(ample, unit)
      const what = JSON.stringify(unit).replaceAll(/v{9,}/g, (run) => `<${run.length}>`)
      assert.ok(after === (await contentsOf(ample)), `seed ${seed}, step ${step}: a part of ${what}`)
      before = after
    }
  }
  assert.ok(counts.all > 50 && counts.nothing > 50, JSON.stringify(counts))
})

test('the writes of a random request are one unit for replicas and for the disk', async () => {
  for (let seed = 1; seed <= rounds(2, 20); seed++) {
    const random = new SeededRandom(seed)
    const at = await member(64 * LIMIT_BYTES)
    const changes = countChanges(at.store)
    for (let step = 0; step < 300; step++) {
      const unit = randomUnit(random)
      const before = changes()
      await send(at, unit)
      assert.ok(changes() - before <= 1, `seed ${seed}, step ${step}: ${unit.map(([name]) => name)}`)
    }
    assert.ok(changes() > 150)
  }
})

test('MSET and DEL are one unit with any number of keys, also with one that needs a prefix', async () => {
  const at = await member(64 * LIMIT_BYTES)
  const changes = countChanges(at.store)
  for (const count of [2, 33, 1024, 1025, 5000]) {
    for (const last of ['last', '\0last']) {
      const keys = [...Array.from({ length: count - 1 }, (_, i) => `key-${i}`), last]
      const before = changes()
      const replies = await send(at, [
        ['MSET', ...keys.flatMap((key) => [key, 'value'])],
        ['DEL', ...keys],
      ])
      assert.equal([replies, changes() - before], [`+OK\r\n:${count}\r\n`, 2])
    }
  }
})

const ADD = "redis.call('SET', KEYS[1], string.rep('x', 3e5)) redis.call('LPUSH', 'queue', KEYS[1])"
const TAKE = "return redis.call('DEL', redis.call('RPOPLPUSH', KEYS[1], 'active'))"

test('producers fill a store by scripts, and a worker takes all their jobs', async () => {
  for (const first of ["'INCR', 'id'", "'HINCRBY', 'ids', 'id', 1", "'MSET', 'id', 1", "'SUNIONSTORE', 'ids', 'set'"]) {
    const full = await member(LIMIT_BYTES)
    await send(full, [['SADD', 'set', 'a']])
    const script = `redis.call(${first}) ${ADD}`
    const added = await send(
      full,
      Array.from({ length: 10 }, (_, i) => ['EVAL', script, '1', `job-${i}`]),
    )
    assert.match(added, /^(\$-1\r\n)+(-OOM .*\r\n)+$/, added)
    const jobs = added.split('$').length - 1
    assert.is(await send(full, new Array(jobs).fill(['EVAL', TAKE, '1', 'queue'])), ':1\r\n'.repeat(jobs))
  }
})

test('a full store lets a script overwrite a value after a removal, or with the flag allow-oom', async () => {
  const full = await member(LIMIT_BYTES)
  const run = (script: string): Promise<string> => send(full, [['EVAL', script, '1', 'id']])
  await send(full, [['MSET', 'id', '1', 'lock', '1']])
  full.fill()
  await run("redis.call('DEL', 'filler-0') redis.call('SET', 'other', string.rep('x', 1e6))")
  const increment = "return redis.call('INCR', 'id')"
  assert.match(await run(increment), /^-OOM/)
  assert.is(await run(`#!lua flags=allow-oom\n${increment}`), ':2\r\n')
  assert.is(await run(`redis.call('DEL', 'lock') ${increment}`), ':3\r\n')
})

test('a transaction that has used up the overdraft refuses its later writes', async () => {
  for (const first of [
    ['SET', '{k}first', 'v'],
    ['EVAL', "redis.call('SET', KEYS[1], 'v')", '1', '{k}first'],
  ]) {
    const at = await member(LIMIT_BYTES)
    await send(at, [['SET', '{k}source', 'v']])
    const apply = at.store.apply.bind(at.store)
    at.store.apply = (entry, ...rest) => (String(entry.keyBytes()) === '{k}target' ? 'full' : apply(entry, ...rest))
    const replies = await send(at, [['MULTI'], first, ['SET', '{k}target', 'v'], ['DEL', '{k}source'], ['EXEC']])
    assert.match(replies, /-OOM .*\r\n-OVERLIMIT /, replies)
    assert.is(await send(at, [['EXISTS', '{k}source']]), ':1\r\n')
  }
})

test('scripts that free a little and store more stop within the overdraft, and a pop still works then', async () => {
  const full = await member(LIMIT_BYTES)
  const jobs = Array.from({ length: 200 }, (_, i) => `${i}`)
  await send(full, [['RPUSH', 'todo', ...jobs]])
  full.fill()
  const script = "redis.call('SET', KEYS[2], redis.call('LPOP', KEYS[1]) .. string.rep('x', 400000))"
  const replies = await send(
    full,
    jobs.map((job) => ['EVAL', script, '2', 'todo', `job-${job}`]),
  )
  const begun = jobs.length - (replies.match(/-OOM/g)?.length ?? 0)
  assert.ok(begun > 0, 'a full store runs scripts that begin with a pop')
  assert.is(await send(full, [['EXISTS', ...jobs.map((job) => `job-${job}`)]]), `:${begun}\r\n`)
  assert.is(await send(full, [['LLEN', 'todo']]), `:${jobs.length - begun}\r\n`)
  assert.ok(full.store.stats().bytes < LIMIT_BYTES + OVERDRAWN_BYTES + 800_000)
  assert.match(await send(full, [['BLPOP', 'todo', '1']]), /^\*2/)

  const fillers = Array.from({ length: 1000 }, (_, i) => `filler-${i}`)
  await send(full, [['DEL', ...fillers, ...jobs.map((job) => `job-${job}`)]])
  for (let steps = 0; steps < 1000 && full.store.sweep(Date.now(), 100, () => true); steps++);
  assert.ok(full.store.stats().allocatedBytes <= LIMIT_BYTES, 'the memory above the limit is released')
})

test.run()
