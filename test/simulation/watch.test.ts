/** A key that came and went has changed, however its value has disappeared. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { slotOf } from '../../src/model/slot.ts'
import { setOf } from '../support/operations.ts'
import { rounds } from '../support/rounds.ts'
import { type Say, SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: watch')

const TOMBSTONE_MS = 2000
const MAX_MEMORY_BYTES = 64 * 1024 * 1024

/** Each writes the key and makes it disappear. */
const VISITS: Record<string, (say: Say, key: string, scene: SimulatedResp) => Promise<unknown>> = {
  expired: (say, key, scene) => say(`SET ${key} v PX 50`).then(() => scene.advance(1500)),
  deleted: (say, key) => say(`SET ${key} v`).then(() => say(`DEL ${key}`)),
  purged: async (say, key, scene) => {
    await say(`RPUSH ${key} v`)
    await say(`LPOP ${key}`)
    await scene.advance(3 * TOMBSTONE_MS)
  },
  flushed: (say, key) => say(`SET ${key} v`).then(() => say('FLUSHALL')),
  'prefix invalidated': (say, key) => say(`INCR ${key}`).then(() => say(`INVALIDATE PREFIX ${key}`)),
  'tag invalidated': async (say, key, scene) => {
    assert.is(await say(`SET ${key} v TAGS 1 t`), '+OK')
    await say('INVALIDATE TAG t')
    await scene.advance(3 * TOMBSTONE_MS)
  },
  evicted: async (say, key, scene) => {
    await say(`SET ${key} v`)
    for (const bytes of [1, MAX_MEMORY_BYTES]) {
      for (const { node } of scene.run.instances.values()) node.setMaxMemory(bytes)
      await scene.advance(1500)
    }
  },
}

/** One for each way in which EXEC is executed. */
const QUEUES: readonly ((key: string) => string)[] = [
  () => 'PING',
  (key) => `GET ${key}`,
  () => 'MGET x y z',
  (key) => `SMOVE {${key}}a {${key}}b m`,
  () => 'SMOVE x y m',
]

async function executes(say: Say, command: string): Promise<boolean> {
  await say('MULTI')
  await say(command)
  const reply = await say('EXEC')
  assert.match(reply, /^\*/)
  return reply !== '*-1'
}

for (const nodes of [1, 3]) {
  test(`on ${nodes} members, EXEC is aborted if and only if the missing key has had a value`, async () => {
    const scene = new SimulatedResp({ nodes, seed: 1, node: { tombstoneMs: TOMBSTONE_MS } })
    const random = new SeededRandom(nodes)
    const pick = <T>(items: readonly T[]): T => items[randomBelow(random, items.length)] as T
    const connect = (): Promise<Say> => scene.connect(pick(scene.names))
    try {
      for (let round = 0; round < rounds(1, 4); round++) {
        for (const [name, visit] of Object.entries(VISITS)) {
          const key = `k${randomBelow(random, 5)}`
          // In the same slot. It may have a tombstone from an earlier round.
          const neighbour = `{${key}}n`
          const writer = await connect()
          if (random.next() < 0.5) await VISITS['deleted']?.(writer, neighbour, scene)
          const watchers: { say: Say; watched: string; command: string }[] = []
          for (const queue of QUEUES)
            for (const watched of [key, neighbour])
              watchers.push({ say: await connect(), watched, command: queue(key) })
          for (const { say, watched } of watchers) assert.is(await say(`WATCH ${watched}`), '+OK')
          await visit(writer, key, scene)
          assert.is(await writer(`EXISTS ${key}`), ':0', name)
          // This must not renew the earlier watches.
          await writer(`WATCH ${key}`)
          for (const { say, watched, command } of watchers)
            assert.is(await executes(say, command), watched !== key, `${name}, WATCH ${watched}, ${command}`)
          assert.ok(await executes(writer, 'PING'), `${name}, watched afterwards`)
        }
      }
    } finally {
      await scene.close()
    }
  })
}

test('a value that came and went at another primary aborts EXEC, also after the slot has returned', async () => {
  const scene = new SimulatedResp({ nodes: 2, seed: 2, replicas: 0 })
  const { run } = scene
  try {
    const keys = Array.from({ length: 12 }, (_, i) => `key-${i}`)
    const watchers = new Map<string, Say>()
    for (const key of keys) watchers.set(key, await scene.connect('jackdaw-0'))
    for (const [key, say] of watchers) await say(`WATCH ${key}`)
    run.platform.scale(3)
    const { node } = run.start('jackdaw-2')
    await scene.advance(20_000)
    const moved = keys.filter((key) => node.isPrimary(slotOf(Buffer.from(key))))
    assert.ok(moved.length > 0 && moved.length < keys.length)
    const writer = await scene.connect('jackdaw-2')
    for (const key of moved) await writer(`SET ${key} v PX 50`)
    await scene.advance(2000)
    run.platform.scale(2)
    run.stop('jackdaw-2', () => {})
    await scene.advance(10_000)
    for (const [key, say] of watchers) assert.is(await executes(say, 'PING'), !moved.includes(key), key)
  } finally {
    await scene.close()
  }
})

test('a key stays watched in its database after SELECT, whichever way EXEC is executed', async () => {
  const scene = new SimulatedResp({ nodes: 3, seed: 4 })
  try {
    const [say, writer] = [await scene.connect('jackdaw-0'), await scene.connect('jackdaw-1')]
    for (const queue of QUEUES) {
      for (const [before, isChanged] of [
        ['DEL k', false],
        ['SET k v', false],
        ['DEL k', true],
      ] as const) {
        await writer(before)
        for (const command of ['SELECT 0', 'WATCH k', 'SELECT 1']) await say(command)
        if (isChanged) await writer('SET k v')
        assert.is(await executes(say, queue('k')), !isChanged, `${before}, ${queue('k')}`)
      }
    }
  } finally {
    await scene.close()
  }
})

test('a SET that is repeated does not replace a later value that has expired', async () => {
  const scene = new SimulatedResp({ nodes: 1, seed: 3 })
  try {
    const { cache } = scene.run.instance('jackdaw-0').node
    const say = await scene.connect('jackdaw-0')
    const repeat = (key: string, firstSentMs: number): string => {
      let code = 'written'
      cache.execute(Object.assign(setOf(key, 'first'), { firstSentMs }), (error, _) => (code = error?.code ?? code))
      return code
    }
    await say('SET earlier v PX 50')
    await scene.advance(5000)
    const sentMs = cache.nowMs
    await say('SET later v PX 50')
    await scene.advance(1500)
    assert.equal([repeat('earlier', sentMs), repeat('later', sentMs)], ['written', 'OUTCOME_UNKNOWN'])
  } finally {
    await scene.close()
  }
})

test.run()
