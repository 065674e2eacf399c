/**
 * A process is killed in the instant in which a client gets the reply to its write. The write must
 * be on the replica, or in the log.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_BATCHED_BYTES } from '../../src/cache/options.ts'
import type { Instance } from '../support/cluster.ts'
import { Disks } from '../support/disks.ts'
import { RECEIVE_WINDOW_BYTES } from '../support/memory-network.ts'
import { commandsOf } from '../support/pipeline-scene.ts'
import { rounds } from '../support/rounds.ts'
import { partOf, Scene, tagWhere } from '../support/scene.ts'
import { type Command, SimulatedConnection } from '../support/simulated-connection.ts'

const test = suite('simulation: killed process')

const SEEDS = rounds(1, 10)
const SCRIPT = 'redis.call("SET", KEYS[1], "new") return 1'

interface Keys {
  /** Has the value `old`, on the primary that is killed. */
  readonly key: string
  /** Has the items `a` and `b`, in the slot of `key`. */
  readonly list: string
  /** Belongs to another primary. */
  readonly far: string
}

/** The commands of a write, and a read with its reply after the write. */
type Case = (keys: Keys) => readonly [write: readonly Command[], read: Command, reply: string]

const WRITES: Readonly<Record<string, Case>> = {
  SET: ({ key }) => [[`SET ${key} new`], `GET ${key}`, '$3 new'],
  DEL: ({ key }) => [[`DEL ${key}`], `EXISTS ${key}`, ':0'],
  APPEND: ({ key }) => [[`APPEND ${key} er`], `GET ${key}`, '$5 older'],
  'a large SET': ({ key }) => [
    [`SET ${key} ${'v'.repeat(MAX_BATCHED_BYTES)}`],
    `STRLEN ${key}`,
    `:${MAX_BATCHED_BYTES}`,
  ],
  'a pipeline': ({ key }) => [[`GET ${key}`, `SET ${key} new`, `GET ${key}`], `GET ${key}`, '$3 new'],
  'a transaction': ({ key }) => [['MULTI', `SET ${key} new`, 'EXEC'], `GET ${key}`, '$3 new'],
  'a watched transaction': ({ key }) => [[`WATCH ${key}`, 'MULTI', `SET ${key} new`, 'EXEC'], `GET ${key}`, '$3 new'],
  'a script': ({ key }) => [[['EVAL', SCRIPT, '1', key]], `GET ${key}`, '$3 new'],
  'a script on two primaries': ({ key, far }) => [[['EVAL', SCRIPT, '2', key, far]], `GET ${key}`, '$3 new'],
  MSET: ({ key, far }) => [[`MSET ${key} new ${far} new`], `GET ${key}`, '$3 new'],
  RENAME: ({ key, far }) => [[`RENAME ${key} ${far}`], `EXISTS ${key}`, ':0'],
  LMPOP: ({ list }) => [[`LMPOP 1 ${list} LEFT`], `LLEN ${list}`, ':1'],
}

/** Sends the commands, and calls `then` in the instant of the last reply. Returns the replies. */
function say(scene: Scene, via: Instance, commands: readonly Command[], then: () => void = () => {}): string[] {
  for (const member of scene.members) commandsOf(member)
  const connection = new SimulatedConnection(commandsOf(via))
  const { replies } = connection
  connection.onReply = () => replies.length === commands.length && then()
  connection.send(commands)
  scene.runUntil(() => replies.length === commands.length, 10_000, `the replies to ${commands.length} commands`, 0.1)
  assert.not.ok(
    replies.some((reply) => reply.startsWith('-')),
    replies.join(),
  )
  return replies
}

/** Writes the old values. The streams are then busy, so that they collect further writes. */
function prepare(scene: Scene, primary: Instance): Keys {
  const near = tagWhere((tag) => partOf(primary, tag) === 'primary')
  const far = tagWhere((tag) => partOf(primary, tag) !== 'primary')
  const keys = { key: `${near}key`, list: `${near}list`, far }
  say(scene, primary, [`SET ${keys.key} old`, `RPUSH ${keys.list} a b`])
  scene.clock.advance(2000)
  say(scene, primary, [`SET ${near}busy 1`])
  return keys
}

function withVolumes(seed: number): Scene {
  const scene = new Scene({ nodes: 3, seed }, 'with volumes')
  assert.instance(scene.watcher, Disks)
  ;(scene.watcher as Disks).cutsPower = false
  return scene
}

function restartAll(scene: Scene): Instance {
  scene.startAll()
  scene.untilAgreed()
  return scene.members[0] as Instance
}

for (const [name, describe] of Object.entries(WRITES)) {
  for (const [via, way] of ['at its primary', 'through another member'].entries()) {
    test(`${name} ${way} survives the kill of that primary`, () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const scene = new Scene({ nodes: 3, seed, network: { minDelayMs: 0.05, maxDelayMs: 0.3 } })
        const [primary, other] = scene.members as [Instance, Instance]
        const [write, read, reply] = describe(prepare(scene, primary))
        say(scene, via === 0 ? primary : other, write, () => scene.kill(primary.name))
        assert.equal(say(scene, other, [read]), [reply], `seed ${seed}`)
        scene.close()
      }
    })

    test(`${name} ${way} survives the kill of all members with volumes`, () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const scene = withVolumes(seed)
        const [write, read, reply] = describe(prepare(scene, scene.members[0] as Instance))
        say(scene, scene.members[via] as Instance, write, () => scene.close())
        assert.equal(say(scene, restartAll(scene), [read]), [reply], `seed ${seed}`)
        scene.close()
      }
    })
  }
}

test('the kill of a primary during a short pause of its replica loses no acknowledged write', () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const scene = new Scene({ nodes: 3, seed })
    const [primary, ...others] = scene.members as [Instance, Instance, Instance]
    const { key } = prepare(scene, primary)
    const value = 'v'.repeat(RECEIVE_WINDOW_BYTES / 10)
    const writer = new SimulatedConnection(commandsOf(primary))
    for (const { clock } of others) clock.pause()
    for (let ms = 0; ms < 50; ms++) {
      writer.send([`SET ${key}${ms} ${value}`])
      scene.clock.advance(1)
    }
    const acknowledged = writer.replies.map((_, i) => `${key}${i}`)
    assert.ok(acknowledged.length > 0, 'replies wait for no acknowledgement')
    scene.kill(primary.name)
    scene.clock.advance(10)
    for (const { clock } of others) clock.resume()
    assert.equal(
      say(scene, others[0], [`EXISTS ${acknowledged.join(' ')}`]),
      [`:${acknowledged.length}`],
      `seed ${seed}`,
    )
    scene.close()
  }
})

test('a frozen replica pauses the replies to large writes once', () => {
  const scene = new Scene({ nodes: 3, seed: 1 })
  const [primary, ...others] = scene.members as [Instance, Instance, Instance]
  const { key } = prepare(scene, primary)
  others.find((member) => partOf(member, key) === 'replica')?.clock.pause()
  const waitsMs = Array.from({ length: 10 }, () => {
    const beganMs = scene.clock.now()
    say(scene, primary, [`SET ${key} ${'v'.repeat(RECEIVE_WINDOW_BYTES / 2)}`])
    return scene.clock.now() - beganMs
  })
  const pausesMs = waitsMs.filter((ms) => ms > 1)
  assert.ok(pausesMs.length === 1 && pausesMs.every((ms) => ms <= 250), waitsMs.join())
  scene.close()
})

test('an invalidation is in the log of every member when it is acknowledged', () => {
  for (const command of ['FLUSHALL', 'INVALIDATE PREFIX a', 'INVALIDATE TAG t']) {
    const scene = withVolumes(1)
    const [first] = scene.members as [Instance]
    say(scene, first, ['SET a old TAGS 1 t'])
    scene.clock.advance(2000)
    say(scene, first, [command], () => {
      const behind = scene.members.filter(({ node }) => node.store.log?.outlet.isBehind)
      assert.equal(behind.length, 0, command)
      scene.close()
    })
    assert.equal(say(scene, restartAll(scene), ['EXISTS a']), [':0'], command)
    scene.close()
  }
})

test('a hung volume pauses the replies to writes once, and no read of another connection', () => {
  const scene = withVolumes(1)
  const [primary, other] = scene.members as [Instance, Instance]
  const { key } = prepare(scene, primary)
  const disk = (scene.watcher as Disks).volumes.get(primary.name)
  assert.ok(disk)
  disk.fault = () => 60_000
  const beganMs = scene.clock.now()
  const writers = [primary, other].map((via) => new SimulatedConnection(commandsOf(via)))
  for (const writer of writers) writer.send([`SET ${key} new`])
  const answered = (): number => writers.flatMap(({ replies }) => replies).length
  for (const via of [other, other, other, primary]) say(scene, via, [`GET ${key}`])
  assert.is(answered(), 0, 'the reads have overtaken the writes')
  scene.runUntil(() => answered() === 2, 250 - (scene.clock.now() - beganMs), 'the replies to the writes', 1)
  const resumedMs = scene.clock.now()
  for (let i = 0; i < 5; i++) say(scene, primary, [`SET ${key} ${i}`])
  assert.ok(scene.clock.now() - resumedMs < 20, 'later writes do not wait')
  scene.close()
})

test.run()
