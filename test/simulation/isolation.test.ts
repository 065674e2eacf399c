/** No client sees half of a transaction, an MSET or a script, whatever their slots. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LOCK_MS, MAX_LOCKED_KEYS } from '../../src/cache/options.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { rounds } from '../support/rounds.ts'
import type { Command } from '../support/simulated-connection.ts'
import { multi, numbersOf, TransactionScene } from '../support/transaction-scene.ts'

const test = suite('simulation: isolation')

const MOVE = `local from, to = redis.call('MGET', ARGV[1], ARGV[2]), nil
  redis.call('SET', ARGV[1], from[1] - 1)
  return redis.call('SET', ARGV[2], from[2] + 1)`
const sumOf = (reply: string): number => numbersOf(reply).reduce((sum, one) => sum + one, 0)
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)

/** Starts clients that move money and overwrite keys together. Returns what their readers saw. */
function startBank(scene: TransactionScene, seed: number): { torn: string[]; reads: number } {
  const random = new SeededRandom(seed)
  const { members, run } = scene
  const accounts = members.flatMap((one) => [scene.keyAt(one, 'alice'), scene.keyAt(one, 'bob')])
  const twins = members.flatMap((one) => [scene.keyAt(one, 'left'), scene.keyAt(one, 'right')])
  const seen = { torn: [] as string[], reads: 0 }
  const pair = (): string[] => {
    const from = randomBelow(random, accounts.length)
    return [from, from + 1 + randomBelow(random, accounts.length - 1)].map(
      (i) => accounts[i % accounts.length] as string,
    )
  }
  const setAll = (keys: string[], value: number): Command => ['MSET', ...keys.flatMap((key) => [key, `${value}`])]
  const writes = [
    ([from, to] = pair()) => multi(`DECR ${from}`, `INCR ${to}`),
    ([from, to] = pair()) => multi(`DECR ${from}`, `INCR ${to}`).concat(multi(`DECR ${to}`, `INCR ${from}`)),
    () => [['EVAL', MOVE, '0', ...pair()]],
    () => [setAll(twins, randomBelow(random, 1000))],
    (value = randomBelow(random, 1000)) => multi(...twins.map((key) => `SET ${key} ${value}`)),
  ]
  const read = (ordinal: number, commands: Command[], isWhole: (reply: string) => boolean): void =>
    scene.repeat(
      ordinal,
      () => commands,
      (reply) => {
        seen.reads++
        if (!isWhole(reply)) seen.torn.push(`${commands[0]}: ${reply}`)
      },
    )
  scene.last(members[0], setAll(accounts, 0), setAll(twins, 0))
  run.network.options = { ...run.network.options, minDelayMs: 0.2, maxDelayMs: 8 }
  scene.pauseMs = () => random.next() * 600
  for (const ordinal of range(3)) {
    for (const write of writes) scene.repeat(ordinal, write)
    read(ordinal, [['MGET', ...accounts]], (reply) => sumOf(reply) === 0)
    read(ordinal, multi(...accounts.map((key) => `GET ${key}`)), (reply) => sumOf(reply) === 0)
    read(ordinal, [['MGET', ...twins]], (reply) => new Set(numbersOf(reply)).size === 1)
  }
  return seen
}

test('readers see whole transactions, and no request fails, in a rolling update', () => {
  for (let seed = 1; seed <= rounds(1, 10); seed++) {
    const scene = new TransactionScene('cache', seed)
    const seen = startBank(scene, seed)
    let isRolled = false
    scene.run.clock.advance(5000)
    scene.run.roll(() => (isRolled = true))
    scene.run.runUntil(() => isRolled, 200_000, 'the update')
    scene.finish()
    assert.equal([seen.torn.slice(0, 3), scene.errors.slice(0, 3)], [[], []], `seed ${seed}`)
    assert.ok(seen.reads > 500, `${seen.reads} reads`)
    scene.run.close()
  }
})

for (const [name, write] of [
  ['MSET', (a: string, b: string) => [`MSET ${a} 1 ${b} 1`]],
  ['MSETNX', (a: string, b: string) => [`MSETNX ${a} 1 ${b} 1`]],
] as const) {
  test(`a read that ${name} overtakes on one link is repeated, and not after a later write`, () => {
    for (const reads of [
      (a: string, b: string) => [`EXISTS ${a} ${b}`],
      (a: string, b: string) => multi(`EXISTS ${a}`, `EXISTS ${b}`),
    ]) {
      const scene = new TransactionScene('cache')
      const [reader, far, near] = scene.members
      const [a, b] = [scene.keyAt(near), scene.keyAt(far)]
      const connection = scene.connect(reader)
      const commands = [...reads(a, b), `DEL ${a}`]
      scene.run.network.cut(reader.host, far.host)
      connection.send(commands)
      scene.run.clock.advance(50)
      scene.last(near, ...write(a, b))
      scene.run.network.joinAll()
      scene.run.runUntil(() => connection.replies.length === commands.length, 5000, 'the replies')
      assert.equal(connection.replies.slice(-2).map(sumOf), [2, 1])
      scene.run.close()
    }
  })
}

test('a transaction may be larger than the limits for copied entries', () => {
  const scene = new TransactionScene('cache')
  const [via, other] = scene.members
  const keys = range(MAX_LOCKED_KEYS + 1).map((i) => `key${i}`)
  const values = range(keys.length)
  assert.is(sumOf(scene.last(via, ...multi(...keys.map((key) => `INCR ${key}`)))), keys.length)
  assert.is(scene.last(other, ['MSET', ...keys.flatMap((key, i) => [key, `${i}`])]), '+OK')
  assert.equal(numbersOf(scene.last(via, ...multi(['DEL', 'none', 'nothing'], ['MGET', ...keys]))), [0, ...values])
  const large = range(16).map((i) => scene.keyAt(i === 0 ? via : other, `large${i}-`))
  scene.ask(
    scene.connect(via),
    large.map((key) => ['SETRANGE', key, '999999', 'x']),
  )
  assert.is(sumOf(scene.last(via, ...multi(...large.map((key) => `APPEND ${key} y`)))), 16 * 1_000_001)
  const read = scene.last(via, ...multi('INCR n', ...large.slice(0, 7).map((key) => `GET ${key}`)))
  assert.is(read.split('$1000001 ').length - 1, 7)
  scene.run.close()
})

test('a long MGET sees no half of an MSET between its parts', () => {
  const scene = new TransactionScene('cache')
  const [via, first, last] = scene.members
  const [a, b] = [scene.keyAt(first), scene.keyAt(last)]
  const connection = scene.connect(via)
  scene.setRoundTrip(2)
  connection.send([['MGET', a, ...range(9000).map((i) => `none${i}`), b]])
  scene.run.clock.advance(5)
  scene.last(first, `MSET ${a} 1 ${b} 2`)
  scene.run.runUntil(() => connection.replies.length === 1, 5000, 'the reply')
  assert.equal(numbersOf(connection.replies[0] as string), [1, 2])
  scene.run.close()
})

test('a primary without memory fails the whole transaction, unless that stores nothing there', () => {
  const scene = new TransactionScene('cache')
  const [via, free, full] = scene.members
  const [a, b] = [scene.keyAt(free), scene.keyAt(full)]
  scene.last(via, `MSET ${a} 1 ${b} 1`)
  full.node.internals.store.hasSpace = () => false
  assert.match(scene.last(via, ...multi(`INCR ${a}`, `INCR ${b}`)), /^-EXECABORT .*OOM/)
  assert.match(scene.last(via, `MSET ${a} 5 ${b} 5`), /^-OOM/)
  const script = (code: string): string[] => ['EVAL', `return redis.call(${code})`, '1', b]
  assert.match(scene.last(via, ...multi(`GET ${a}`, script("'SET', KEYS[1], 5"))), /-OOM/)
  assert.equal(numbersOf(scene.last(via, ...multi(`INCR ${a}`, `GET ${b}`, script("'DEL', KEYS[1]")))), [2, 1, 1])
  scene.run.close()
})

test('a transaction that needs a dead primary writes nothing until that primary is replaced', () => {
  for (const isSilent of [false, true]) {
    const scene = new TransactionScene('cache')
    const [via, alive, dead] = scene.members
    const [a, b] = [scene.keyAt(alive), scene.keyAt(dead)]
    if (isSilent) dead.clock.pause()
    else scene.run.kill(dead.name)
    scene.repeat(
      1,
      () => [`MGET ${a} ${b}`],
      (reply) => assert.not(numbersOf(reply).length === 1, reply),
    )
    assert.equal(numbersOf(scene.last(via, ...multi(`INCR ${a}`, `INCR ${b}`))), [1, 1])
    scene.finish()
    scene.run.close()
  }
})

test('locks do not expire while the last primary is slow to respond', () => {
  const scene = new TransactionScene('cache')
  const [first, via, last] = scene.members
  const [a, b] = [scene.keyAt(first), scene.keyAt(last)]
  const connection = scene.connect(via)
  scene.last(via, `MSET ${a} 1 ${b} 1`)
  const { replyGate } = last.node.cache.cluster
  replyGate.after = (send) => void last.clock.after(1.3 * LOCK_MS, send)
  assert.equal(scene.ask(connection, [`MSET ${a} 2 ${b} 2`]), ['+OK'])
  scene.run.close()
})

test('a replica that is slow to confirm a long transaction does not make it lose its locks', () => {
  const scene = new TransactionScene('cache')
  const [via, other] = scene.members
  const { replication } = other.node.internals
  const waitForAck = replication.waitForAck.bind(replication)
  const connection = scene.connect(via)
  const keys = range(30).map((i) => scene.keyAt(i === 0 ? via : other, `key${i}-`))
  const commands = ['CLIENT ACK replica', ...multi(...keys.map((key) => ['SET', key, 'x'.repeat(50_000)]))]
  replication.waitForAck = (...call) => void other.clock.after(1.3 * LOCK_MS, () => waitForAck(...call))
  connection.send(commands)
  scene.run.clock.advance(LOCK_MS)
  assert.equal([replication.hasLockedSlots, connection.replies.length], [false, commands.length - 1])
  scene.run.clock.advance(LOCK_MS)
  assert.is(connection.replies.at(-1), `*30${' +OK'.repeat(30)}`)
  scene.run.close()
})

test('a holder that is too busy to renew its locks keeps them', () => {
  const scene = new TransactionScene('cache')
  const [first, via, last] = scene.members
  const [a, b] = [scene.keyAt(first), scene.keyAt(last)]
  const connection = scene.connect(via)
  scene.setRoundTrip(10)
  scene.last(via, `MSET ${a} 1 ${b} 1`)
  connection.send(multi(`INCR ${a}`, `INCR ${b}`))
  scene.run.clock.advance(12)
  via.clock.pause()
  scene.run.clock.advance(1.6 * LOCK_MS)
  via.clock.resume()
  scene.run.runUntil(() => connection.replies.length === 4, 10_000, 'the reply')
  assert.is(connection.replies[3], '*2 :2 :2')
  assert.equal(numbersOf(scene.last(first, `MGET ${a} ${b}`)), [2, 2])
  scene.run.close()
})

test('with a member of the previous version, transactions and scripts succeed and keep their order', () => {
  const scene = new TransactionScene('cache')
  scene.downgrade(scene.members[1])
  const [via, old, other] = scene.members
  const [a, b] = [scene.keyAt(old), scene.keyAt(other)]
  const counts = scene.ask(
    scene.connect(via),
    range(5).flatMap(() => multi(`INCR ${a}`, `INCR ${b}`)),
  )
  assert.equal(counts.flatMap(numbersOf), [1, 1, 2, 2, 3, 3, 4, 4, 5, 5])
  assert.is(scene.last(via, ['MSET', ...range(MAX_LOCKED_KEYS + 1).flatMap((i) => [`many${i}`, '1'])]), '+OK')
  const follow = `redis.call('SET', ARGV[2], 7) return redis.call('INCR', '{' .. ARGV[1] .. '}' .. redis.call('GET', ARGV[1]))`
  assert.equal([scene.last(via, ['EVAL', follow, '0', a, b]), scene.last(via, `GET {${a}}5`)], [':1', '$1 1'])
  scene.run.close()
})

test.run()
