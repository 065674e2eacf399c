/** Commands on a part of a string: members and disks get the change, and not the whole value. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/random.ts'
import { Entry } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import { hashTag, tagStamp } from '../../src/model/tags.ts'
import type { Store } from '../../src/store/index.ts'
import { FakeDisk } from '../persistence/fake-disk.ts'
import { Process } from '../persistence/process.ts'
import type { ClusterOptions, Instance } from '../support/cluster.ts'
import { type Say, SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: large strings')

const KEY = Buffer.from('k')
const LARGE = 'x'.repeat(100_000)

interface Scene {
  readonly resp: SimulatedResp
  readonly primary: Store
  readonly replica: Store
  /** Sends a command through the replica, which forwards it. */
  readonly say: Say
}

function scene(name: string, check: (scene: Scene) => Promise<void>, node: ClusterOptions['node'] = {}): void {
  test(name, async () => {
    const resp = new SimulatedResp({ nodes: 2, seed: 1, node: { maxMemoryBytes: 8 * 2 ** 20, ...node } })
    try {
      await resp.advance(10_000)
      const all = [...resp.run.instances.values()]
      const primary = all.find((one) => one.node.internals.replication.isPrimary(slotOf(KEY))) as Instance
      const replica = all.find((one) => one !== primary) as Instance
      await check({
        resp,
        primary: primary.node.store,
        replica: replica.node.store,
        say: await resp.connect(replica.name),
      })
    } finally {
      await resp.close()
    }
  })
}

function stored(store: Store): Entry {
  const entry = new Entry()
  assert.ok(store.peek(KEY, 0, KEY.length, entry))
  return entry
}

function assertSame(one: Store, other: Store): void {
  const [a, b] = [stored(one), stored(other)]
  assert.equal([a.kind, a.expiresAtMs, a.copyOfTags()], [b.kind, b.expiresAtMs, b.copyOfTags()])
  assert.ok(a.valueBytes().equals(b.valueBytes()), 'the values differ')
}

scene(
  'a command on a few bytes sends a few bytes, and leaves both copies equal',
  async ({ resp, primary, replica, say }) => {
    let bytes = 0
    resp.run.network.tap = (kind, _from, _to, message) => {
      if (kind === 'message') bytes += message.length
    }
    const check = async (setup: string, replies: Record<string, string>): Promise<void> => {
      await say('DEL k')
      await say(setup)
      await resp.advance(100)
      for (const [command, reply] of Object.entries(replies)) {
        bytes = 0
        assert.is(await say(command), reply, command)
        await resp.advance(20)
        assert.ok(bytes < 2000, `${command}: ${bytes} bytes`)
        assertSame(primary, replica)
      }
    }
    await check(`SETJSON k "${LARGE}" TAGS 1 t`, {
      'EXPIRE k 100': ':1',
      'APPEND k abc': ':100005',
      'SETRANGE k 1 yz': ':100005',
      'SETBIT k 900000 1': ':0',
      'BITFIELD k SET u8 0 64 INCRBY u4 4 1': '*2 :34 :1',
      'PERSIST k': ':1',
      'GETRANGE k 0 3': '$4 Ayzx',
      'GETBIT k 900000': ':1',
      'BITCOUNT k 100005 -1': ':1',
      'BITPOS k 1 100005': ':900000',
      'BITFIELD_RO k GET u8 0': '*1 :65',
      'OBJECT ENCODING k': '$3 raw',
    })
    await check(`PFADD k ${Array.from({ length: 3000 }, (_, i) => i).join(' ')}`, {
      'PFADD k a b c': ':1',
      'PFADD k a': ':0',
    })
    await check(`HSET k f ${LARGE}`, { 'HEXISTS k f': ':1', 'HSTRLEN k f': ':100000' })
  },
)

scene('a string stays in place when its expiry changes, and mostly when it grows', async ({ primary, say }) => {
  await say('SET k', LARGE)
  let moves = 0
  for (let i = 0; i < 60; i++) {
    const before = stored(primary)
    await say(['EXPIRE k 100', 'PERSIST k', `APPEND k ${'y'.repeat(1000)}`][i % 3] as string)
    const after = stored(primary)
    if (after.value !== before.value || after.valueStart !== before.valueStart) moves++
  }
  assert.ok(moves <= 3, `${moves} moves`)
})

scene(
  'random changes give the same string at the primary, at the replica and after recovery',
  async ({ resp, primary, replica, say }) => {
    const { clock } = resp.run
    const logger = await resp.during(Process.start(clock, new FakeDisk(clock)))
    replica.log = logger.log
    const random = new SeededRandom(1)
    const below = (end: number): number => Math.floor(random.next() * end)
    let expected = ''
    for (let i = 0; i < 200; i++) {
      if (i % 100 === 0) {
        expected = 'first'
        await say(`SET k first${i === 0 ? '' : ' TAGS 2 t u'}`)
      }
      const offset = below(2) === 0 ? below(expected.length) : expected.length + below(expected.length / 3)
      const text = `<${i}>`
      expected = expected.slice(0, offset).padEnd(offset, '\0') + text + expected.slice(offset + text.length)
      await say(`SETRANGE k ${offset} ${text}`)
      // The other keys block growth in place, and leave bytes in freed memory that are not zero.
      await say(
        ['EXPIRE k 1000', 'PERSIST k', `SET {k}${below(3)} ${LARGE.slice(0, 1 + 2 * offset)}`][below(3)] as string,
      )
      await resp.advance(10)
      assert.ok(stored(primary).valueBytes().toString() === expected, `step ${i}`)
      assertSame(primary, replica)
    }
    assert.ok(expected.length > 20_000, `only ${expected.length} bytes`)
    replica.log = null
    assert.ok(logger.stop())
    assertSame(primary, (await resp.during(Process.start(clock, new FakeDisk(clock, logger.disk.files)))).store)
  },
)

scene(
  'a write for which memory is missing changes no byte',
  async ({ resp, primary, replica, say }) => {
    await say('SET k', LARGE)
    for (let i = 0; (await say(`SET {k}${i}`, LARGE)) === '+OK'; i++);
    assert.match(await say('BITFIELD k SET u8 0 1 SET u8 4000000 1'), '-OOM')
    assert.match(await say('SETRANGE k 0', 'y'.repeat(500_000)), '-OOM')
    assert.is(await say('SETRANGE k 1 z'), ':100000')
    assert.is(await say('GETRANGE k 0 2'), '$3 xzx')
    await resp.advance(100)
    assertSame(primary, replica)
  },
  { maxMemoryBytes: 2 * 2 ** 20, evictionPolicy: 'noeviction' },
)

scene(
  'a replica with another version does not patch it, and gets the whole string',
  async ({ resp, primary, replica, say }) => {
    await say('SET k', LARGE)
    await resp.advance(100)
    const other = stored(replica).copy().setValue(Buffer.from('other'))
    replica.apply(other.setVersion(other.ms + 1, 0, 'a'), other.ms)
    await say('APPEND k y')
    await resp.advance(1000)
    assertSame(primary, replica)
  },
)

scene(
  'a patch does not revive a value whose tag only the replica has invalidated yet',
  async ({ resp, replica, say }) => {
    await say('SET k', LARGE, 'TAGS', '1', 't')
    await resp.advance(100)
    const stamp = tagStamp(stored(replica))
    const apply = replica.apply.bind(replica)
    const live: boolean[] = []
    replica.apply = (...args) => {
      const outcome = apply(...args)
      live.push(stored(replica).isLive(stamp.ms))
      return outcome
    }
    replica.invalidateTags([{ ...stamp, hash: hashTag(0, Buffer.from('t')) }], stamp.ms)
    assert.is(await say('APPEND k y'), ':100001')
    await resp.advance(20)
    assert.equal(live, [false])
  },
)

scene('a script over several slots reads its own patches', async ({ resp, primary, replica, say }) => {
  await say('SET k', LARGE)
  const script = `redis.call('APPEND', 'k', 'ab') redis.call('EXPIRE', 'k', 100)
    redis.call('SETRANGE', 'k', 100001, 'c') return redis.call('GETRANGE', 'k', -3, -1)`
  assert.is(await say('EVAL', script, '5', 'k', 'a', 'b', 'c', 'd'), '$3 xac')
  await resp.advance(100)
  assert.ok(stored(primary).valueBytes().toString() === `${LARGE}ac`)
  assertSame(primary, replica)
})

test.run()
