/** A request over several slots ends up whole or absent, whenever one member fails. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ValueKind } from '../../src/model/entry.ts'
import type { Instance } from '../support/cluster.ts'
import { rounds } from '../support/rounds.ts'
import type { Command } from '../support/simulated-connection.ts'
import { multi, numbersOf, TransactionScene } from '../support/transaction-scene.ts'

const test = suite('simulation: commit')

const ROUND_TRIP_MS = 4
/** A new request begins at each of these intervals, so the fault meets one at each of its steps. */
const STEP_MS = ROUND_TRIP_MS / 4
const STEPS = 24
const INCREMENT_ALL = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1"
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)

/** Each makes all keys 1, and would make them 2 if a part ran twice. */
const REQUESTS: Record<string, (keys: string[]) => Command[]> = {
  'a transaction in parts': (keys) => multi(...keys.map((key) => `INCR ${key}`)),
  'a script on working copies': (keys) => [['EVAL', INCREMENT_ALL, `${keys.length}`, ...keys]],
  'a transaction of several calls': (keys) =>
    multi(...keys.flatMap((key) => [`INCR ${key}`, ['SET', `{${key}}pad`, 'x'.repeat(70_000)]])),
}
/** The members whose keys a request uses, by their place in the order of locking. */
const SPREADS = [[0, 1, 2], [0, 1], [1, 2], [0, 2], [0], [1], [2]]

function keysOf(scene: TransactionScene, spread: readonly number[], name: string): string[] {
  return spread.flatMap((at) => range(4).map((i) => scene.keyAt(scene.members[at] as Instance, `${name}-${at}-${i}-`)))
}

function strike(scene: TransactionScene, victim: Instance, fault: string): void {
  if (fault === 'kill') scene.run.kill(victim.name)
  else {
    victim.clock.pause()
    scene.run.clock.after(fault === 'short pause' ? 1500 : 6000, () => victim.clock.resume())
  }
}

for (const [name, commandsOf] of Object.entries(REQUESTS)) {
  for (const fault of ['kill', 'short pause', 'long pause']) {
    test(`${name} is whole or absent after a ${fault}, and runs once`, () => {
      const isLarge = name.endsWith('calls')
      let interrupted = 0
      for (const place of range(3).slice(0, isLarge || fault !== 'kill' ? rounds(1, 3) : 3)) {
        const scene = new TransactionScene('cache', place + 1)
        const { members, run } = scene
        const victim = members[(place + 1) % 3] as Instance
        const sent: { keys: string[]; replies: string[]; length: number; label: string }[] = []
        scene.setRoundTrip(ROUND_TRIP_MS)
        for (const step of range(STEPS)) {
          for (const [holder, via] of members.entries()) {
            for (const spread of isLarge ? SPREADS.filter((_, i) => i === (step + holder) % 7) : SPREADS) {
              const label = `holder ${holder}, keys at ${spread}, step ${step}, victim ${victim.name}`
              const keys = keysOf(scene, spread, `${sent.length}`)
              const [connection, commands] = [scene.connect(via), commandsOf(keys)]
              connection.send(commands)
              sent.push({ keys, replies: connection.replies, length: commands.length, label })
            }
          }
          run.clock.advance(STEP_MS)
        }
        interrupted += sent.filter(({ replies, length }) => replies.length < length).length
        strike(scene, victim, fault)
        run.clock.advance(12_000)
        const reader = scene.connect(members[place] as Instance)
        for (const { keys, replies, length, label } of sent) {
          const values = numbersOf(scene.ask(reader, [['MGET', ...keys]])[0] as string)
          const reply = replies[length - 1]
          const whole = keys.map(() => 1)
          // A primary that was deposed makes its successor evict the keys that it wrote last.
          if (fault === 'long pause')
            assert.not(
              values.some((value) => value !== 1),
              label,
            )
          else if (reply === undefined || reply.startsWith('-'))
            assert.equal(values, values.length === 0 ? [] : whole, label)
          else assert.equal(values, whole, `${label}: ${reply}`)
          assert.not(reply?.startsWith('-TRYAGAIN') && values.length > 0, label)
        }
        run.close()
      }
      assert.ok(interrupted > 20)
    })
  }
}

test('a write that was acknowledged after a failover is not replaced by a late completion', () => {
  const scene = new TransactionScene('cache')
  const [dead, ...others] = scene.members
  const pairs = range(STEPS).map((step) => [dead, others[0]].map((one) => scene.keyAt(one, `${step}-`)))
  scene.setRoundTrip(ROUND_TRIP_MS)
  for (const [a, b] of pairs) scene.last(dead, `MSET ${a} 0 ${b} 0`)
  for (const [a, b] of pairs) {
    scene.connect(dead).send([`MSET ${a} 1 ${b} 1`])
    scene.run.clock.advance(STEP_MS)
  }
  scene.run.kill(dead.name)
  scene.run.clock.advance(ROUND_TRIP_MS)
  for (const [a] of pairs) for (const via of others) scene.connect(via).send([`INCRBY ${a} 10`])
  scene.run.clock.advance(5000)
  const values = pairs.map((keys) => numbersOf(scene.last(others[0], ['MGET', ...keys])).join())
  assert.equal([...new Set(values)], ['21,1'])
  scene.run.close()
})

test('a primary that is killed between the messages to two replicas leaves a request whole or absent', () => {
  const scene = new TransactionScene('cache')
  const { members, run } = scene
  const [dead, other, unreached] = members
  const keys = keysOf(scene, [0], 'key').concat(keysOf(scene, [0], 'more'))
  scene.setRoundTrip(ROUND_TRIP_MS)
  run.network.cut(dead.host, unreached.host)
  scene.connect(dead).send([['EVAL', INCREMENT_ALL, `${keys.length}`, ...keys]])
  run.clock.advance(3 * ROUND_TRIP_MS)
  run.kill(dead.name)
  run.clock.advance(5000)
  const { length } = numbersOf(scene.last(other, ['MGET', ...keys]))
  assert.ok(length === 0 || length === keys.length, `${length} of ${keys.length} keys`)
  run.close()
})

test('pairs that need no result succeed although their primary is killed during the commit', () => {
  const scene = new TransactionScene('cache')
  const { members, run } = scene
  const [, , victim] = members
  const errors: (string | undefined)[] = []
  const all: string[] = []
  scene.setRoundTrip(ROUND_TRIP_MS)
  for (const step of range(STEPS)) {
    for (const [holder, via] of members.slice(0, 2).entries()) {
      const keys = keysOf(scene, [0, 1, 2], `${step}-${holder}`)
      const value = Buffer.from('1')
      const pairs = keys.map((text) => ({
        ...{ key: Buffer.from(text), keyStart: 0, keyEnd: text.length },
        ...{ value, valueStart: 0, valueEnd: 1, kind: ValueKind.Json, ttlMs: null },
      }))
      via.node.cache.setMany(pairs, (error, result) => errors.push((error ?? result?.error)?.code))
      all.push(...keys)
    }
    run.clock.advance(STEP_MS)
  }
  run.kill(victim.name)
  run.clock.advance(3000)
  assert.equal(errors, new Array(2 * STEPS).fill(undefined))
  assert.is(numbersOf(scene.last(members[0], ['MGET', ...all])).length, all.length)
  run.close()
})

test.run()
