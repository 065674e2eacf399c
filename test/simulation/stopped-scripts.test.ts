/**
 * A script that is stopped leaves nothing behind: in memory, at replicas, on disk or for listeners.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import type { Entry } from '../../src/model/entry.ts'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import type { Instance } from '../support/cluster.ts'
import { pick } from '../support/pick.ts'
import { commandsOf } from '../support/pipeline-scene.ts'
import { rounds } from '../support/rounds.ts'
import { type Command, SimulatedConnection } from '../support/simulated-connection.ts'
import { StoreScene } from '../support/store-scene.ts'
import { multi, TransactionScene } from '../support/transaction-scene.ts'

const test = suite('simulation: stopped scripts')

const STOP = "return string.rep('x', 2^30)"
const NO_MEMORY = /^-ERR .*not enough memory/
const script = (code: string, ...keys: string[]): string[] => ['EVAL', code, String(keys.length), ...keys]

class ScriptScene extends StoreScene {
  ask(via: Instance, ...commands: Command[]): string[] {
    for (const member of this.members) commandsOf(member)
    const connection = new SimulatedConnection(commandsOf(via))
    connection.send(commands)
    this.runUntil(() => connection.replies.length >= commands.length, 10_000, 'the replies', 1)
    return connection.replies
  }

  /** Each entry of a member, with its version and all bytes of its value. */
  entries({ node }: Instance): string[] {
    const all: string[] = []
    node.internals.store.scanSlot(UNSHARDED_SLOT, null, (entry: Entry) => {
      const { tombstone, kind, expiresAtMs, ms, counter, writer } = entry
      const head = [entry.keyBytes(), kind, expiresAtMs, ms, counter, writer].join(' ')
      if (!tombstone) all.push(`${head} ${entry.valueBytes().toString('base64')}`)
      return true
    })
    return all.sort()
  }
}

/** Returns Lua statements that change small and large values of all types in random ways. */
function randomWrites(random: SeededRandom): string {
  const below = (limit: number): number => randomBelow(random, limit)
  const key = (type: string): string => `'${type}${below(3)}'`
  const any = (): string => key(pick(random, ['s', 'l', 'h', 'z', 'e', 'x']))
  const text = (): string => `string.rep('${below(10)}', ${pick(random, [1, 20, 3000, 100_000])})`
  const item = (): string => `'item-number-' .. (i + ${below(500)})`
  const often = (words: string): string => `for i = 1, ${pick(random, [1, 3, 400])} do call(${words}) end`
  const statements = [
    () => `call('SET', ${key('s')}, ${text()})`,
    () => `call('APPEND', ${key('s')}, ${text()})`,
    () => `call('SETRANGE', ${key('s')}, ${below(5000)}, ${text()})`,
    () => often(`'SETBIT', ${key('s')}, i * ${below(3000)}, ${below(2)}`),
    () => often(`'INCR', 'n' .. i % ${1 + below(500)}`),
    () => often(`'PFADD', 'p', ${item()}`),
    () => often(`'${pick(random, ['LPUSH', 'RPUSH'])}', ${key('l')}, ${item()}`),
    () => often(`'LMOVE', ${key('l')}, ${key('l')}, 'LEFT', 'RIGHT'`),
    () => often(`'LINSERT', ${key('l')}, 'BEFORE', ${item()}, 'inserted'`),
    () => `call('LTRIM', ${key('l')}, ${below(50)}, ${below(1000)})`,
    () => often(`'HSET', ${key('h')}, ${item()}, string.rep('v', i % 90)`),
    () => often(`'HDEL', ${key('h')}, ${item()}`),
    () => often(`'ZADD', ${key('z')}, i * ${below(100)} % 97, ${item()}`),
    () => often(`'ZPOPMIN', ${key('z')}`),
    () => often(`'SADD', ${key('e')}, ${item()}`),
    () => often(`'SPOP', ${key('e')}`),
    () => `call('SUNIONSTORE', ${key('e')}, ${key('e')}, ${key('e')})`,
    () => often(`'XADD', ${key('x')}, 'MAXLEN', ${1 + below(900)}, '*', 'field', ${item()}`),
    () =>
      `call('XGROUP', 'CREATE', ${key('x')}, 'g', 0) call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 9, 'STREAMS', ${key('x')}, '>')`,
    () => `call('${pick(random, ['DEL', 'PERSIST'])}', ${any()})`,
    () => `call('EXPIRE', ${any()}, ${pick(random, [0, 100_000, 200_000])})`,
    () => `call('RENAME', ${key('l')}, ${key('l')}) call('COPY', ${key('h')}, ${key('h')}, 'REPLACE')`,
  ]
  return `local call = redis.pcall ${Array.from({ length: 1 + below(12) }, () => pick(random, statements)()).join(' ')}`
}

for (let seed = 1; seed <= rounds(1, 40); seed++)
  test(`a stopped script leaves no trace, also after a restart (seed ${seed})`, () => {
    const scene = new ScriptScene(3, seed)
    const random = new SeededRandom(seed)
    const changes: string[] = []
    const listener = { changed: (key: string) => changes.push(key), invalidated: () => {}, reset: () => {} }
    for (const { node } of scene.members) node.cache.cluster.observe(listener, () => {})
    scene.settle()
    for (let round = 0; round < 30; round++) {
      const via = pick(random, scene.members)
      assert.equal(scene.ask(via, script(randomWrites(random), 'key')), ['$-1'])
      scene.clock.advance(100)
      const [before, code] = [scene.entries(scene.primary), `${randomWrites(random)} ${STOP}`]
      changes.length = 0
      if (round % 3 > 0) assert.match(scene.ask(via, script(code, 'key'))[0] as string, NO_MEMORY)
      else assert.match(scene.ask(via, ...multi('RPUSH l0 a', script(code, 'key'))).at(-1) as string, /^-OVERLIMIT /)
      scene.clock.advance(100)
      assert.equal(changes, [])
      for (const member of scene.members) assert.ok(scene.entries(member).join() === before.join(), code)
    }
    const before = scene.entries(scene.primary)
    assert.ok(before.length > 10)
    scene.clock.advance(2000)
    for (const { name } of scene.members) scene.kill(name)
    scene.startAll()
    for (const member of scene.members) assert.ok(scene.entries(member).join() === before.join(), 'after the restart')
    scene.close()
  })

test('what a stopped script has evicted stays evicted on all members', () => {
  const scene = new ScriptScene(3, 1, { evictionPolicy: 'allkeys-lru', maxMemoryBytes: 4 * 1024 * 1024 })
  const fill = (prefix: string): string =>
    `for i = 1, 300 do redis.call('SET', '${prefix}' .. i, string.rep('v', 10000)) end`
  scene.ask(scene.primary, script(fill('old'), 'key'))
  scene.settle()
  const before = scene.entries(scene.primary)
  assert.match(scene.ask(scene.primary, script(`${fill('new')} ${STOP}`, 'key'))[0] as string, NO_MEMORY)
  scene.clock.advance(50)
  const after = scene.entries(scene.primary)
  assert.ok(after.length < before.length && after.every((entry) => before.includes(entry)))
  for (const member of scene.members) assert.ok(scene.entries(member).join() === after.join())
  scene.close()
})

test('a stopped script that has written more than a backlog costs no earlier write in a crash', () => {
  const scene = new TransactionScene('cache')
  const [primary, via] = scene.membersFor('{a}')
  const copies = `for i = 1, 80 do redis.call('COPY', '{a}large', '{a}copy', 'REPLACE') end ${STOP}`
  const client = scene.connect(primary)
  scene.ask(client, ['SETRANGE {a}large 999999 x'])
  assert.is(scene.ask(client, ['SET {a}small 1', script(copies, '{a}')])[0], '+OK')
  scene.run.kill(primary.name)
  assert.is(scene.last(via, 'GET {a}small'), '$1 1')
  scene.run.close()
})

test('a stopped script neither publishes nor aborts the transaction of a watcher', () => {
  const scene = new TransactionScene('cache')
  for (const keys of [['{a}1', '{a}2'], scene.members.slice(1).map((member) => scene.keyAt(member))]) {
    const [first, second] = keys as [string, string]
    const watcher = scene.connect(scene.members[0])
    let messages = 0
    scene.members[1].node.cache.cluster.subscribe(() => ++messages)
    scene.ask(watcher, [`SET ${first} 1`, `WATCH ${first} ${second}`])
    const code = `redis.call('MSET', KEYS[1], 2, KEYS[2], 2) redis.call('PUBLISH', 'news', 'x') ${STOP}`
    assert.match(scene.last(scene.members[2], script(code, ...keys)), NO_MEMORY)
    scene.run.clock.advance(100)
    assert.equal([scene.ask(watcher, multi(`MGET ${first} ${second}`)).at(-1), messages], ['*1 *2 $1 1 $-1', 0])
  }
  scene.run.close()
})

test('a script keeps its writes if it fails by itself, only invalidates, or has flushed', () => {
  const scene = new ScriptScene(3)
  const via = scene.primary
  const left = (code: string): string => {
    scene.ask(via, 'MSET a 1 b 1', 'SADD tag a', script(code, 'tag'))
    return scene.ask(via, 'EXISTS a b tag')[0] as string
  }
  const invalidate =
    "for _, key in ipairs(redis.call('SSCAN', 'tag', 0)[2]) do redis.call('DEL', key) redis.call('SREM', 'tag', key) end"
  assert.is(left("redis.call('DEL', 'a') error('mine')"), ':2')
  assert.is(left(`${invalidate} ${STOP}`), ':1')
  assert.is(left(`redis.call('GET', 'a') ${invalidate} ${STOP}`), ':3')
  assert.is(left(`redis.call('DEL', 'a') ${STOP}`), ':3')
  assert.is(left(`redis.call('DEL', 'a') redis.call('FLUSHDB') redis.call('SET', 'b', 1) ${STOP}`), ':1')
  scene.close()
})

test.run()
