/**
 * Cluster start: which members may take slots that never had a primary. Members that see each other
 * by gossip never serve separate caches, even if their streams fail. A member whose peers do not
 * run serves alone.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { startServer } from '../protocols/resp/harness.ts'
import type { Cluster, Instance } from '../support/cluster.ts'
import { cluster, get, set } from '../support/cluster.ts'

const test = suite('simulation: starts')

const HOSTS = ['10.0.0.1', '10.0.0.2', '10.0.0.3', '10.0.0.4']

function primarySlots(run: Cluster): number[] {
  return [...run.instances.values()].map(({ node }) => node.stats().replication.primarySlots)
}

/** Stores a key through one member and reads it through another. */
function assertRoundTrip(run: Cluster, from: Instance, to: Instance): void {
  let read: string | undefined
  set(from, 'key', from.name, (error) => {
    assert.is(error, null)
    get(to, 'key', (_error, value) => {
      read = value
    })
  })
  run.runUntil(() => read !== undefined, 5000, 'the key to be read')
  assert.is(read, from.name)
}

test('if gossip works and all streams are blocked, no member is ready or takes a slot until the port is open', () => {
  const run = cluster({ nodes: 3, seed: 1 })
  for (const from of HOSTS) for (const to of HOSTS) if (from !== to) run.network.blockStreams(from, to)
  run.startAll()
  run.clock.advance(120_000)
  assert.equal(primarySlots(run), [0, 0, 0])
  for (const { node, host } of run.instances.values()) {
    const { ok, reason } = node.ready()
    assert.not.ok(ok)
    for (const other of HOSTS.slice(0, 3)) if (other !== host) assert.match(reason, `${other}:7947`)
    assert.is(node.stats().unreachedMembers, 2)
  }
  run.network.joinAll()
  run.untilReady(15_000)
  run.untilAgreed()
  for (const { node } of run.instances.values()) {
    assert.is(node.stats().replication.deposedTotal, 0)
    assert.is(node.stats().unreachedMembers, 0)
  }
  run.close()
})

const BROKEN = { 'to it': [false, true], 'from it': [true, false], 'in both directions': [true, true] } as const

for (const [direction, [out, back]] of Object.entries(BROKEN)) {
  test(`a member whose streams fail ${direction} owns no slot and is not ready, and the others start without it`, () => {
    const run = cluster({ nodes: 3, seed: 2 })
    const [broken = '', ...others] = HOSTS.slice(0, 3)
    for (const other of others) {
      if (out) run.network.blockStreams(broken, other)
      if (back) run.network.blockStreams(other, broken)
    }
    run.startAll()
    const healthy = [run.instance('jackdaw-1'), run.instance('jackdaw-2')] as const
    run.runUntil(() => healthy.every(({ node }) => node.ready().ok), 45_000, 'the two others to be ready')
    run.clock.advance(60_000)
    const [alone = -1, ...otherCounts] = primarySlots(run)
    assert.is(alone, 0)
    assert.is(
      otherCounts.reduce((sum, slots) => sum + slots, 0),
      SLOT_COUNT,
    )
    assert.not.ok(run.instance('jackdaw-0').node.ready().ok)
    assertRoundTrip(run, healthy[0], healthy[1])
    run.network.joinAll()
    run.untilReady(30_000)
    run.untilAgreed()
    run.close()
  })
}

const WRONG = ['169.254.0.1', '169.254.0.2']

for (const wrong of [1, 2]) {
  test(`two members of which ${wrong} advertise a wrong address never become ready, and name the address`, () => {
    for (const seed of [1, 2, 3]) {
      const run = cluster({ nodes: 2, seed, node: { usesKubernetes: false } })
      const members = HOSTS.slice(0, 2).map((host, i) =>
        run.start(`jackdaw-${i}`, { advertised: i < wrong ? (WRONG[i] as string) : host }),
      )
      run.clock.advance(180_000)
      assert.equal(primarySlots(run), [0, 0])
      for (const [i, { node }] of members.entries()) {
        const { ok, reason } = node.ready()
        assert.not.ok(ok)
        assert.match(reason, `${WRONG[0]}:7947`)
        assert.is(reason.includes('no member reaches this one at its advertised address'), i < wrong)
      }
      run.close()
    }
  })
}

test('two members serve without a third one that advertises a wrong address', () => {
  const run = cluster({ nodes: 3, seed: 1, node: { usesKubernetes: false } })
  const wrong = run.start('jackdaw-0', { advertised: WRONG[0] as string })
  const healthy = [run.start('jackdaw-1'), run.start('jackdaw-2')] as const
  run.clock.advance(180_000)
  assert.equal(
    [wrong, ...healthy].map(({ node }) => node.ready().ok),
    [false, true, true],
  )
  assert.is(primarySlots(run)[0], 0)
  assertRoundTrip(run, healthy[0], healthy[1])
  run.close()
})

test('a member with a wrong address that has started alone is not ready once the others have its slots', () => {
  const run = cluster({ nodes: 3, seed: 1, node: { usesKubernetes: false } })
  const wrong = run.start('jackdaw-0', { advertised: WRONG[0] as string })
  run.untilReady(60_000)
  const healthy = [run.start('jackdaw-1'), run.start('jackdaw-2')] as const
  run.clock.advance(90_000)
  for (let second = 0; second < 60; second++) {
    assert.not.ok(wrong.node.ready().ok)
    run.clock.advance(1000)
  }
  assert.match(wrong.node.ready().reason, 'no member reaches this one at its advertised address')
  assertRoundTrip(run, healthy[0], healthy[1])
  run.close()
})

test('a member starts alone once the only other one, which it never reached, has ended', () => {
  const run = cluster({ nodes: 2, seed: 1, node: { usesKubernetes: false } })
  run.start('jackdaw-0', { advertised: WRONG[0] as string })
  run.start('jackdaw-1')
  run.clock.advance(60_000)
  run.kill('jackdaw-0')
  run.untilReady(60_000)
  run.close()
})

test('a new member whose streams fail takes no slots from a running cluster', () => {
  const run = cluster({ nodes: 2, seed: 3 })
  run.startAll()
  run.untilReady()
  assertRoundTrip(run, run.instance('jackdaw-0'), run.instance('jackdaw-1'))
  run.platform.scale(3)
  for (const other of HOSTS.slice(0, 2)) run.network.blockStreams(other, '10.0.0.3')
  for (const other of HOSTS.slice(0, 2)) run.network.blockStreams('10.0.0.3', other)
  run.start('jackdaw-2')
  run.clock.advance(60_000)
  assert.is(primarySlots(run)[2], 0)
  assert.not.ok(run.instance('jackdaw-2').node.ready().ok)
  run.close()
})

test('a running member whose port is blocked transfers its slots, and gets them back when the port is open', () => {
  const run = cluster({ nodes: 3, seed: 8 })
  run.startAll()
  run.untilReady()
  run.untilAgreed()
  const [blocked, one, other] = [run.instance('jackdaw-0'), run.instance('jackdaw-1'), run.instance('jackdaw-2')]
  assert.ok(primarySlots(run).every((slots) => slots > 0))
  for (const instance of [one, other]) run.network.blockStreams(instance.host, blocked.host)
  run.runUntil(() => primarySlots(run)[0] === 0, 20_000, 'the slots to be transferred')
  assert.is(blocked.node.stats().unreachedMembers, 2)
  assert.match(blocked.node.ready().reason, `${blocked.host}:7947`)
  assertRoundTrip(run, one, other)
  assertRoundTrip(run, blocked, other)
  run.network.joinAll()
  run.runUntil(() => (primarySlots(run)[0] as number) > 0, 60_000, 'the slots to be back')
  run.untilAgreed()
  run.close()
})

test('one of three expected members serves alone after 30 s, with minority terms, and the others join it later', () => {
  const run = cluster({ nodes: 3, seed: 4, node: { usesKubernetes: false } })
  run.start('jackdaw-1')
  run.clock.advance(28_000)
  assert.equal(primarySlots(run), [0])
  run.untilReady(6_000)
  const alone = run.instance('jackdaw-1')
  assertRoundTrip(run, alone, alone)
  run.clock.advance(60_000)
  const { replication } = alone.node.internals
  for (let slot = 0; slot < SLOT_COUNT; slot++) assert.is(replication.term(slot)?.hasQuorum, false)
  run.start('jackdaw-0')
  run.start('jackdaw-2')
  run.untilReady(30_000)
  run.untilAgreed()
  get(run.instance('jackdaw-0'), 'key', (_error, value) => assert.is(value, 'jackdaw-1'))
  run.clock.advance(1000)
  run.close()
})

test('two of three expected members serve collections, databases, tags and invalidations', async () => {
  const run = cluster({ nodes: 3, seed: 9, node: { usesKubernetes: false } })
  const { node } = run.start('jackdaw-0')
  run.start('jackdaw-1')
  run.untilReady(40_000)
  const server = await startServer({ cache: node.cache })
  // The client is on a real socket, and the members need virtual time to respond.
  const stepping = setInterval(() => run.clock.advance(10), 1)
  try {
    const client = await server.client()
    await client.ask('HSET hash field value\nHGET hash field', ':1\r\n$5\r\nvalue\r\n')
    await client.ask('SELECT 1\nEXISTS hash', '+OK\r\n:0\r\n')
    await client.ask('SET tagged value TAGS 1 red\nSET user:1 value', '+OK\r\n+OK\r\n')
    // An invalidation takes effect, and its reply names the missing member.
    const invalidated = '+OK unreached: jackdaw-2\r\n'
    await client.ask('INVALIDATE TAG red\nEXISTS tagged', `${invalidated}:0\r\n`)
    await client.ask('INVALIDATE PREFIX user:\nEXISTS user:1', `${invalidated}:0\r\n`)
    await client.ask('FLUSHALL', '+OK\r\n')
  } finally {
    clearInterval(stepping)
    await server.close()
    run.close()
  }
})

test('with partition=refuse, a member that starts alone refuses requests', () => {
  const run = cluster({ nodes: 3, seed: 5, node: { usesKubernetes: false, partition: 'refuse' } })
  run.start('jackdaw-1')
  run.untilReady(40_000)
  const answers: (string | undefined)[] = []
  set(run.instance('jackdaw-1'), 'key', 'value', (error) => answers.push(error?.code))
  get(run.instance('jackdaw-1'), 'key', (error) => answers.push(error?.code))
  run.clock.advance(100)
  assert.equal(answers, ['PARTITIONED', 'PARTITIONED'])
  run.close()
})

for (const started of [1, 2]) {
  test(`${started} of three members start within seconds if Kubernetes reports that no others run`, () => {
    const run = cluster({ nodes: 3, seed: 6 })
    for (let ordinal = 0; ordinal < started; ordinal++) run.start(run.platform.nameOf(ordinal))
    run.untilReady(8_000)
    run.close()
  })
}

test('two members that start together and learn of each other late do not both serve alone', () => {
  const run = cluster({ nodes: 2, seed: 7 })
  run.platform.lags = true
  run.startAll()
  run.clock.advance(3000)
  run.platform.lags = false
  run.untilReady()
  run.untilAgreed()
  for (const { node } of run.instances.values()) assert.is(node.stats().replication.deposedTotal, 0)
  run.close()
})

test.run()
