/** Transactions over several slots that share their locks must behave as if each ran alone. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GROUP_WAIT_MS } from '../../src/cache/options.ts'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { slotOf } from '../../src/model/slot.ts'
import type { Instance } from '../support/cluster.ts'
import { localCache } from '../support/local-cache.ts'
import { PipelineScene } from '../support/pipeline-scene.ts'
import { respClient } from '../support/resp-server.ts'
import { rounds } from '../support/rounds.ts'
import { type Command, SimulatedConnection } from '../support/simulated-connection.ts'

const test = suite('simulation: transaction groups')

const ROUND_TRIP_MS = 20

/** Returns keys in different slots, of which `instance` is the primary. */
function keysAt({ node }: Instance, name: string, count: number): string[] {
  const keys = new Map<number, string>()
  for (let i = 0; keys.size < count; i++) {
    const slot = slotOf(Buffer.from(name + i))
    if (node.isPrimary(slot)) keys.set(slot, name + i)
  }
  return [...keys.values()]
}

/** A scene with four keys at each of the two members that `via` has to call. */
function start() {
  const scene = new PipelineScene('cache')
  const [via, first, second] = scene.membersFor('n')
  const [a, b] = [keysAt(first, 'a', 4), keysAt(second, 'b', 4)]
  const ask = (...commands: Command[]) => scene.ask(scene.connect(via), commands)
  /** Sends each list on its own connection, in the same turn. Returns the last reply of each. */
  const together = (...lists: Command[][]) => {
    const connections = lists.map((commands) => {
      const connection = scene.connect(via)
      connection.send(commands)
      return connection
    })
    const isDone = () => connections.every(({ replies }, i) => replies.length === lists[i]?.length)
    scene.run.runUntil(isDone, 60_000, 'the replies', 1)
    return connections.map(({ replies }) => replies.at(-1) as string)
  }
  return { scene, via, first, second, a: a as Four, b: b as Four, ask, together }
}
type Four = [string, string, string, string]

/** Mostly commands on two slots. Some lists grow too large to be copied for a lock. */
function randomCommand(random: Random): string {
  const pick = (name: string) => () => `${name}${randomBelow(random, 5)}`
  const [key, list, set] = [pick('s'), pick('l'), pick('t')]
  const value = `${randomBelow(random, 1e6)}`.padEnd(randomBelow(random, 4) === 0 ? 3000 : 0, '.')
  const spanning = [
    `COPY ${key()} ${key()} REPLACE`,
    `RENAME ${key()} ${key()}`,
    `RENAME ${list()} ${list()}`,
    `COPY ${list()} ${list()} REPLACE`,
    `LMOVE ${list()} ${list()} LEFT RIGHT`,
    `LMOVE ${list()} ${list()} RIGHT RIGHT`,
    `SMOVE ${set()} ${set()} ${randomBelow(random, 4)}`,
    `SUNIONSTORE ${set()} ${set()} ${set()}`,
    `SINTERCARD 2 ${set()} ${set()}`,
    `EVAL return(redis.call('RPUSH',KEYS[1],ARGV[1])+redis.call('APPEND',KEYS[2],'x')) 2 ${list()} ${key()} ${value}`,
    `EVAL_RO return({redis.call('GET',KEYS[1]),redis.call('LRANGE',KEYS[2],0,-1)}) 2 ${key()} ${list()}`,
    `COPY ${key()} ${key()} nonsense`,
  ]
  const others = [
    `SET ${key()} ${value} GET`,
    `MGET ${key()} ${key()}`,
    `MSETNX ${key()} 1 ${key()} 2`,
    `LPOP ${list()}`,
    `SADD ${set()} ${randomBelow(random, 4)}`,
    `EVAL return(redis.call('PUBLISH','c',redis.call('APPEND',KEYS[1],'y'))) 2 ${key()} ${key()}`,
  ]
  const choice = random.next() < 0.85 ? spanning : others
  return choice[randomBelow(random, choice.length)] as string
}

test('random pipelines get the replies of one member, while slots move and memory is short', () => {
  for (let seed = 1; seed <= rounds(1, 10); seed++) {
    const scene = new PipelineScene('cache', seed)
    const { run } = scene
    const random = new SeededRandom(seed)
    const model = new SimulatedConnection(respClient({ cache: localCache().cache, clock: run.clock }).commands)
    const [stopping, ...others] = scene.membersFor('l0')
    let isStopped = false
    for (let round = 0; !isStopped; round++) {
      if (round === 15) run.stop(stopping.name, () => (isStopped = true))
      const connection = scene.connect(others[round % 2] as Instance, round % 5 === 0 ? 100_000 : 2 ** 26)
      connection.commandsPerTurn = 1 + randomBelow(random, 50)
      const commands = Array.from({ length: 60 }, () => randomCommand(random))
      const expected = scene.ask(model, commands)
      for (const [i, reply] of scene.ask(connection, commands).entries())
        assert.is(reply, expected[i], `seed ${seed}, round ${round}: ${commands[i]?.slice(0, 80)}`)
      assert.equal([connection.account.reservedBytes, connection.account.rooms], [0, 0])
      if (round > 15) run.clock.advance(200)
    }
    run.close()
  }
})

test('a pipeline of transactions, or as many clients, need the round trips of a few', () => {
  const { scene, a, b, ask, together } = start()
  ask(`SET ${a[0]} 1`)
  scene.setRoundTrip(ROUND_TRIP_MS)
  const copies = Array.from({ length: 40 }, (_, i) => `COPY ${a[0]} {${b[i % 4]}}${i} REPLACE`)
  for (const send of [() => ask(...copies), () => together(...copies.slice(0, 30).map((one) => [one]))]) {
    const startedMs = scene.run.clock.now()
    assert.equal([...new Set(send())], [':1'])
    assert.ok(scene.run.clock.now() - startedMs < 5 * ROUND_TRIP_MS)
  }
  scene.run.close()
})

test('a script gets the same reply if another transaction of its group has declared its further key', () => {
  const { scene, a, b, ask, together } = start()
  const script = `EVAL return(redis.call('SET','{${a[0]}}other',1)) 2 ${a[0]} ${b[1]}`
  const [alone] = ask(script)
  assert.is(alone, '+OK')
  assert.is(together([`COPY {${a[0]}}other ${b[0]}`], [script])[1], alone)
  scene.run.close()
})

test('a large list is changed after an earlier transaction of the group has replaced it', () => {
  const { scene, a, b, ask } = start()
  ask(['RPUSH', b[0], 'x'.repeat(10_000)], `RPUSH ${a[0]} 1`, `RPUSH ${a[1]} 2`)
  assert.equal(ask(`COPY ${a[0]} ${b[0]} REPLACE`, `LMOVE ${a[1]} ${b[0]} LEFT RIGHT`), [':1', '$1 2'])
  assert.equal(ask(`LRANGE ${b[0]} 0 -1`), ['*2 $1 1 $1 2'])
  scene.run.close()
})

test('WATCH notices that earlier transactions of the group have created and deleted its key', () => {
  const { scene, via, a, b, ask } = start()
  ask(`SET ${a[0]} 1`)
  const watcher = scene.connect(via)
  scene.ask(watcher, [`WATCH ${b[0]}`, 'MULTI', `SET ${a[1]} 1`])
  scene.connect(via).send([`RENAME ${a[0]} ${b[0]}`, `RENAME ${b[0]} ${a[0]}`])
  const [reply] = scene.ask(watcher, ['EXEC'])
  assert.equal([reply, ...ask(`EXISTS ${a[1]}`)], ['*-1', ':0'])
  scene.run.close()
})

test('a silent primary delays the transactions that do not need it only for a moment', () => {
  const { scene, via, first, a, b, ask } = start()
  ask(`SET ${b[0]} 1`)
  scene.run.network.cut(via.host, first.host)
  scene.connect(via).send([`COPY ${b[1]} ${a[0]}`])
  const startedMs = scene.run.clock.now()
  assert.equal(ask(`COPY ${b[0]} ${b[2]}`), [':1'])
  assert.ok(scene.run.clock.now() - startedMs < 2 * GROUP_WAIT_MS)
  scene.run.close()
})

test('transactions whose values are too large for one lock succeed one by one, in order', () => {
  const { scene, a, b, ask } = start()
  const keys = Array.from({ length: 16 }, (_, i) => `{${a[i % 4]}}${i}`)
  for (const [i, key] of keys.entries()) ask(['SET', key, 'x'.repeat(1_000_000 + i)])
  assert.equal([...new Set(ask(...keys.map((key) => `COPY ${key} ${b[0]} REPLACE`)))], [':1'])
  assert.equal(ask(`STRLEN ${b[0]}`), [':1000015'])
  scene.run.close()
})

for (const event of ['CLIENT PAUSE', 'the loss of a permission']) {
  test(`after ${event}, the waiting writes of a chain do not begin`, () => {
    const { scene, via, a, b, ask } = start()
    ask(`RPUSH ${a[0]} ${'x '.repeat(20)}x`)
    scene.setRoundTrip(ROUND_TRIP_MS)
    const mover = scene.connect(via)
    mover.send(new Array(20).fill(`LMOVE ${a[0]} ${b[0]} LEFT RIGHT`))
    scene.run.clock.advance(ROUND_TRIP_MS / 2)
    if (event === 'CLIENT PAUSE') ask('CLIENT PAUSE 9000 WRITE')
    else mover.session.order.abandon()
    scene.run.clock.advance(2000)
    assert.equal(ask(`LLEN ${b[0]}`), [':1'])
    ask('CLIENT UNPAUSE')
    scene.run.runUntil(() => mover.replies.length === 20, 60_000, 'the replies', 1)
    assert.equal(ask(`LLEN ${b[0]}`), [event === 'CLIENT PAUSE' ? ':20' : ':1'])
    scene.run.close()
  })
}

test.run()
