/** Requests over several slots behave as on one server, also at limits and in pipelines. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_LOCKED_KEYS } from '../../src/cache/options.ts'
import { AFTER_REFUSAL } from '../../src/commands/execute/limit-errors.ts'
import { MAX_BACKLOG_BYTES } from '../../src/replication/options.ts'
import type { Command } from '../support/simulated-connection.ts'
import { multi, numbersOf, TransactionScene } from '../support/transaction-scene.ts'

const test = suite('simulation: several slots')

const range = (length: number): number[] => Array.from({ length }, (_, i) => i)

test('a command that a limit refuses stops the later writes to other slots', () => {
  const scene = new TransactionScene('cache')
  const [via, first, second] = scene.members
  const { maxValueBytes } = via.node.cache.limits
  // The last primary gets its parts with its lock, and the others afterwards.
  for (const [from, to] of [
    [first, second],
    [second, first],
    [via, second],
  ] as const) {
    const [inbox, text] = [scene.keyAt(from, 'inbox'), scene.keyAt(to, 'text')]
    scene.last(
      via,
      `DEL ${inbox}`,
      `RPUSH ${inbox} item`,
      `SETRANGE ${text} ${maxValueBytes - 1} x`,
      `MSET {${inbox}} 1 {${text}} 1`,
    )
    for (const refused of [`APPEND ${text} y`, `SETRANGE {${text}}new ${maxValueBytes} y`]) {
      const reply = scene.last(via, ...multi(refused, `LPOP ${inbox}`, `LLEN ${inbox}`))
      assert.ok(reply.startsWith('*3 -OVERLIMIT') && reply.endsWith(`-${AFTER_REFUSAL} :1`), reply)
    }
  }
  scene.run.close()
})

test('a full backlog refuses no part of a transaction whose other parts are executed', () => {
  const limits = { maxKeyBytes: 100, maxValueBytes: 20e6 }
  const scene = new TransactionScene('cache', 1, { maxMemoryBytes: 200e6, limits })
  const [via, first, second] = scene.members
  const [inbox, text] = [scene.keyAt(first, 'inbox'), scene.keyAt(second, 'text')]
  scene.last(via, `RPUSH ${inbox} item`, `SETRANGE ${text} 15000000 x`)
  const copies = range(Math.ceil(MAX_BACKLOG_BYTES / 15e6) + 1).map(() => `COPY ${text} {${text}}copy REPLACE`)
  const reply = scene.last(via, ...multi(...copies, `LPOP ${inbox}`))
  assert.is(reply, `*${copies.length + 1} ${':1 '.repeat(copies.length)}$4 item`)
  scene.run.untilAgreed()
  scene.run.close()
})

test('the size limit of a transaction does not depend on a command with two keys of one slot', () => {
  const scene = new TransactionScene('cache')
  const sets = range(MAX_LOCKED_KEYS + 1).map((i) => `SET key${i} 1`)
  const reply = scene.last(
    scene.members[0],
    'RPUSH {l}a x',
    ...multi('LMOVE {l}a {l}b LEFT LEFT', 'OBJECT ENCODING {l}b', ...sets),
  )
  assert.match(reply, /^\*10003 \$1 x \$\d+ \w+( \+OK){10001}$/)
  scene.run.close()
})

test('an MSET with too many pairs is refused at once', () => {
  const scene = new TransactionScene('cache')
  const connection = scene.connect(scene.members[0])
  const [reply] = scene.ask(connection, [['MSET', ...range(140_000).flatMap((i) => [`k${i}`, '1'])]])
  assert.match(reply as string, /^-OVERLIMIT/)
  assert.is(scene.last(scene.members[1], 'DBSIZE'), ':0')
  scene.run.close()
})

test('a script without keys does not split its transaction, unless it lists keys', () => {
  const scene = new TransactionScene('cache')
  const [via, first, second] = scene.members
  const [a, b] = [scene.keyAt(first), scene.keyAt(second)]
  const torn: string[] = []
  scene.setRoundTrip(4)
  scene.last(via, `MSET ${a} 0 ${b} 0`)
  scene.repeat(0, () => multi(`INCR ${a}`, ['EVAL', "return redis.call('INCR', ARGV[1])", '0', b]))
  scene.repeat(
    1,
    () => [`MGET ${a} ${b}`],
    (reply) => new Set(numbersOf(reply)).size > 1 && torn.push(reply),
  )
  scene.run.clock.advance(1000)
  scene.finish()
  assert.equal([torn, scene.errors], [[], []])
  assert.ok((numbersOf(scene.last(via, `GET ${b}`))[0] as number) > 10)
  scene.run.close()
})

test('XREAD sees all entries of a transaction or none, and XREADGROUP too', () => {
  for (const read of ['XREAD', 'XREADGROUP GROUP g c']) {
    const scene = new TransactionScene('cache')
    const { members, run } = scene
    const [a, b] = [scene.keyAt(members[1]), scene.keyAt(members[2])]
    const id = read === 'XREAD' ? '0' : '>'
    const counts = new Set<number>()
    run.network.options = { ...run.network.options, minDelayMs: 0.2, maxDelayMs: 8 }
    scene.last(members[0], `XGROUP CREATE ${a} g 0 MKSTREAM`, `XGROUP CREATE ${b} g 0 MKSTREAM`)
    scene.repeat(0, () => multi(`XADD ${a} * n left`, `XADD ${b} * n right`))
    for (const ordinal of range(3))
      scene.repeat(
        ordinal,
        () => [`${read} STREAMS ${a} ${b} ${id} ${id}`],
        (reply) => counts.add(reply.split('left').length - reply.split('right').length),
      )
    run.clock.advance(1500)
    scene.finish()
    assert.equal([[...counts], scene.errors], [[0], []], read)
    run.close()
  }
})

/** Sends a pipeline, and returns whether each key exists while the primary of `slow` is paused. */
function existing(pipelineOf: (slow: string, fast: string) => [commands: Command[], keys: string[]]): number[] {
  const scene = new TransactionScene('cache')
  const [via, paused, other] = scene.members
  const [commands, keys] = pipelineOf(scene.keyAt(paused), scene.keyAt(other))
  const connection = scene.connect(via)
  paused.clock.pause()
  connection.send(commands)
  scene.run.clock.advance(300)
  const found = keys.flatMap((key) => numbersOf(scene.last(other, `EXISTS ${key}`)))
  paused.clock.resume()
  scene.run.runUntil(() => connection.replies.length === commands.length, 5000, 'the replies')
  assert.is(scene.last(via, ['EXISTS', ...keys]), `:${keys.length}`)
  scene.run.close()
  return found
}

test('a push waits for the earlier writes of its connection', () => {
  const pushesOf = (key: string): Command[][] => [
    [`LPUSH ${key} 1`],
    [`RPUSH ${key} 1`],
    [`XADD ${key} * n 1`],
    multi(`SADD {${key}}queues 1`, `LPUSH ${key} 1`),
    multi('SADD queues 1', `LPUSH ${key} 1`),
  ]
  for (const i of range(pushesOf('').length))
    assert.equal(
      existing((slow, fast) => [[`SET ${slow} 1`, ...(pushesOf(fast)[i] as Command[])], [fast]]),
      [0],
      `push ${i}`,
    )
  assert.equal(
    existing((slow, fast) => [[...multi(`SET ${slow} 1`, `LPUSH {${slow}}log 1`), `LPUSH ${fast} 1`], [fast]]),
    [0],
  )
})

test('pushes wait for no read and no other push, and other slots wait for no push', () => {
  assert.equal(
    existing((slow, fast) => [[`GET ${slow}`, `LPUSH ${slow} 1`, `LPUSH ${fast} 1`], [fast]]),
    [1],
  )
  assert.equal(
    existing((slow, fast) => [[`SET ${slow} 1`, `LPUSH {${slow}}list 1`, `SET ${fast} 1`], [fast]]),
    [1],
  )
})

test.run()
