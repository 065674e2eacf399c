/** Locks on several slots starve neither other requests nor a planned stop. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GROUP_WAIT_MS, MAX_BATCHED_BYTES } from '../../src/cache/options.ts'
import { MAX_QUEUED_COMMANDS } from '../../src/commands/execute/pipeline.ts'
import { slotOf } from '../../src/model/slot.ts'
import { type Instance, STOP_TIMEOUT_MS } from '../support/cluster.ts'
import { multi, numbersOf, TransactionScene } from '../support/transaction-scene.ts'

const test = suite('simulation: bystanders of locks')

/** Starts clients that keep nearly all slots locked. */
function busyScene(): TransactionScene {
  const scene = new TransactionScene('cache')
  const bulk = [['MSET', ...Array.from({ length: 1500 }, (_, i) => [`key${i}`, '1']).flat()]]
  scene.setRoundTrip(40)
  for (const ordinal of [0, 1, 2]) scene.repeat(ordinal, () => bulk)
  scene.run.clock.advance(500)
  return scene
}

test('a pipeline on one key succeeds beside bulk transactions', () => {
  const scene = busyScene()
  const [primary, , via] = scene.members
  const commands = Array.from({ length: MAX_QUEUED_COMMANDS / 2 }, () => `INCR ${scene.keyAt(primary)}`)
  const counts = scene.ask(scene.connect(via), commands).flatMap(numbersOf)
  assert.is(counts.length, commands.length)
  scene.finish()
  assert.equal(scene.errors, [])
  scene.run.close()
})

test('a bulk transaction holds up the requests for its keys, but not those for others in its slots', () => {
  const scene = new TransactionScene('cache')
  const [primary, via, silent] = scene.members
  const key = scene.keyAt(primary)
  const keys = Array.from({ length: 1500 }, (_, i) => `key${i}`)
  silent.clock.pause()
  scene.connect(via).send([['MSET', ...keys.flatMap((one) => [one, '1'])]])
  scene.run.clock.advance(50)
  for (const member of [primary, via]) {
    const [other, waiting, renaming] = [scene.connect(member), scene.connect(member), scene.connect(member)]
    other.send([`GET {${key}}other`, `SETRANGE {${key}}large 0 ${'x'.repeat(MAX_BATCHED_BYTES)}`])
    scene.run.clock.advance(50)
    assert.equal(other.replies, ['$-1', `:${MAX_BATCHED_BYTES}`])
    if (member === primary) continue
    renaming.send([`RENAME {${key}}large ${key}`])
    waiting.send([`GET ${scene.keyAt(primary, 'key1')}`])
    scene.run.clock.advance(50)
    assert.equal([waiting.replies, renaming.replies], [[], []])
  }
  scene.run.close()
})

test('a bulk transaction holds up no transaction or script on other keys of its slots', () => {
  const scene = new TransactionScene('cache')
  const [primary, via, silent] = scene.members
  const [a, b] = [scene.keyAt(primary), scene.keyAt(via)]
  const increment = "return redis.call('INCR', KEYS[1]) + redis.call('INCR', ARGV[1])"
  silent.clock.pause()
  scene.connect(via).send([['MSET', ...Array.from({ length: 1500 }, (_, i) => [`key${i}`, '1']).flat()]])
  scene.run.clock.advance(50)
  for (const [i, member] of [primary, via].entries()) {
    const [x, y, z] = [`{${a}}x${i}`, `{${b}}y${i}`, `{${a}}z${i}`]
    const startedMs = scene.run.clock.now()
    const commands = [
      [`MSET ${x} 1 ${y} 1`],
      multi(`INCR ${x}`, `INCR ${y}`),
      multi(`INCR ${x}`, `EXPIRE ${x} 60`),
      [`COPY ${y} ${z}`],
      [['EVAL', increment, '1', x, z]],
      [`MGET ${x} ${y} ${z}`],
      [`LMOVE {${a}}none {${a}}neither LEFT LEFT`],
    ]
    const replies = commands.map((one) => scene.last(member, ...one))
    assert.equal(replies, ['+OK', '*2 :2 :2', '*2 :3 :1', ':1', ':7', '*3 $1 4 $1 2 $1 3', '$-1'])
    assert.ok(scene.run.clock.now() - startedMs < 4 * GROUP_WAIT_MS)
  }
  const waiting = scene.connect(via)
  waiting.send([['EVAL', increment, '1', `{${a}}count`, a]])
  scene.run.clock.advance(50)
  assert.equal(waiting.replies, [])
  silent.clock.resume()
  scene.run.runUntil(() => waiting.replies.length > 0, 5000, 'the script')
  assert.is(scene.last(via, `GET {${a}}count`), '$1 1')
  scene.run.close()
})

test('a frozen member delays no request that can do without it', () => {
  const requests = [
    (a: string, b: string) => [`MSET ${a} 1 ${b} 1`],
    (a: string, b: string) => multi(`INCR ${a}`, `INCR ${b}`),
    (a: string, b: string) => [`COPY ${a} ${b}`],
  ]
  for (const frozenAt of [0, 1, 2]) {
    const scene = new TransactionScene('cache')
    const frozen = scene.members[frozenAt] as Instance
    const [via, other] = scene.members.filter((one) => one !== frozen) as [Instance, Instance]
    scene.last(via, `MSET ${scene.keyAt(frozen)} 1 ${scene.keyAt(other)} 1`)
    frozen.clock.pause()
    const bystanders = requests.flatMap((commandsOf, i) => {
      scene.connect(via).send(commandsOf(scene.keyAt(frozen, `r${i}`), scene.keyAt(other, `r${i}`)))
      return [other, via].map((second) => {
        const [connection, commands] = [
          scene.connect(via),
          commandsOf(scene.keyAt(via, `a${i}${second.name}`), scene.keyAt(second, `b${i}`)),
        ]
        connection.send(commands)
        return () => connection.replies.length === commands.length
      })
    })
    // The reply gate waits once for the frozen replica.
    scene.run.clock.advance(450)
    assert.equal(
      bystanders.map((isAnswered) => isAnswered()),
      new Array(6).fill(true),
      frozen.name,
    )
    scene.run.close()
  }
})

test('a client that reads nothing holds up no transaction of others on its slots', () => {
  const scene = new TransactionScene('cache')
  const [via, other] = scene.members
  const [large, count] = [scene.keyAt(other), scene.keyAt(via)]
  const slow = scene.connect(via, 1_000_000)
  const [overdraft, unread] = [slow.account.newRoom(), slow.account.newRoom()]
  scene.last(via, `SETRANGE ${large} 599999 x`)
  scene.setRoundTrip(10)
  slow.send(Array.from({ length: 60 }, () => multi(`INCR ${count}`, `GET ${large}`)).flat())
  scene.run.clock.advance(5)
  assert.ok(overdraft.take(2_000_000))
  unread.collected(4_000_000)
  scene.run.clock.advance(1000)
  const [executed = 0] = numbersOf(scene.last(via, ...multi(`INCRBY ${count} 0`, `EXISTS ${large}`)))
  assert.ok(executed > 0 && executed < 60, `${executed} transactions`)
  unread.release()
  scene.run.runUntil(() => slow.replies.length === 4 * 60, 10_000, 'the replies')
  const counts = slow.replies.filter((reply) => reply.startsWith('*2 :') && reply.includes(' $600000 '))
  assert.equal(
    counts.map((reply) => numbersOf(reply.slice(0, 20))[0]),
    counts.map((_, i) => i + 1),
  )
  assert.is(counts.length, 60)
  scene.run.close()
})

test('a question for all members does not wait until no slot is locked', () => {
  const scene = new TransactionScene('cache')
  const [member] = scene.members
  scene.last(member, 'SET key 1')
  member.node.internals.replication.lockSlots([slotOf(Buffer.from(scene.keyAt(member)))])
  assert.is(scene.last(member, 'DBSIZE'), ':1')
  scene.run.close()
})

test('a member hands over all its slots beside bulk transactions, none of which fails', () => {
  const scene = busyScene()
  const [stopping] = scene.members
  const { replication } = stopping.node.internals
  scene.run.stop(stopping.name, () => {})
  scene.run.runUntil(() => replication.primarySlots.size === 0, STOP_TIMEOUT_MS / 5, 'the transfer')
  scene.finish()
  assert.equal(scene.errors, [])
  scene.run.close()
})

test('requests for single keys succeed after the holder of a lock was killed', () => {
  const scene = new TransactionScene('cache')
  const [primary, via, holder] = scene.members
  const key = scene.keyAt(primary)
  scene.setRoundTrip(10)
  scene.connect(holder).send([`MSET ${key} 5 ${scene.keyAt(via)} 5`])
  scene.run.runUntil(() => primary.node.internals.replication.hasLockedSlots, 100, 'the lock', 1)
  scene.run.kill(holder.name, true)
  assert.equal(scene.ask(scene.connect(via), [`INCR ${key}`, `INCR ${key}`]), [':1', ':2'])
  scene.run.close()
})

test('a transaction that waits stops only the commands of its connection that share a slot with it', () => {
  const scene = new TransactionScene('cache')
  const [via, alive, silent] = scene.members
  const [own, shared] = [scene.keyAt(via, 'own'), scene.keyAt(alive)]
  const connection = scene.connect(via)
  const far = scene.keyAt(silent)
  silent.clock.pause()
  const waits = multi(`INCR ${shared}`, `INCR ${far}`)
  connection.send([...waits, `INCR ${shared}`, `INCR ${own}`])
  scene.run.clock.advance(100)
  assert.is(scene.last(via, `GET ${own}`), '$1 1')
  scene.run.runUntil(() => connection.replies.length === 6, 10_000, 'the replies')
  assert.equal(connection.replies.slice(3), ['*2 :1 :1', ':2', ':1'])
  scene.run.close()
})

test.run()
