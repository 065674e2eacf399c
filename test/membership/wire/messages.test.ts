/** Reactions of one member to single messages. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { MemberRecord } from '../../../src/membership/record.ts'
import { encodeMeta } from '../../../src/membership/wire/record-codec.ts'
import { record } from '../samples.ts'
import { ScriptedNode } from '../scripted-node.ts'
import { SwimCluster, type SwimNode } from '../swim-cluster.ts'

const test = suite('messages')

interface Scene {
  readonly cluster: SwimCluster
  readonly node: SwimNode
  readonly scripted: ScriptedNode
}

/**
 * A member that has joined through a scripted node and sees it alive. The scripted node responds to
 * pings only on request.
 */
function scene(uid?: string): Scene {
  const cluster = new SwimCluster(1)
  const node = cluster.start('a-0', { seeds: [] })
  const scripted = new ScriptedNode(cluster, 'p-0', uid)
  cluster.clock.advance(1)
  scripted.pushPull(node, [scripted.record])
  assert.ok(node.swim.joined)
  assert.is(node.swim.member('p-0')?.state, 'alive')
  scripted.packets.length = 0
  return { cluster, node, scripted }
}

function own({ swim }: SwimNode): MemberRecord {
  return swim.self() as MemberRecord
}

test('a ping for this process is acknowledged', () => {
  const { cluster, node, scripted } = scene()
  scripted.say(node, { type: 'ping', sequence: 42, target: own(node), source: scripted.record })
  cluster.clock.advance(10)
  assert.equal(scripted.heard('ack'), [
    { type: 'ack', sequence: 42, from: { name: 'a-0', generation: own(node).generation } },
  ])
})

test('a ping for another process gets the current record instead of an ack', () => {
  const { cluster, node, scripted } = scene()
  cluster.clock.advance(1_000)
  const target = { name: 'a-0', generation: own(node).generation - 1 }
  scripted.packets.length = 0
  scripted.say(node, { type: 'ping', sequence: 42, target, source: scripted.record })
  cluster.clock.advance(4)
  assert.is(scripted.heard('ack').length, 0)
  assert.ok(scripted.heard('member').some(({ record }) => record.name === 'a-0' && record.state === 'alive'))
  assert.is(scripted.exchange(node, { type: 'ping', sequence: 1, target, source: scripted.record })?.type, 'push-pull')
  assert.is(
    scripted.exchange(node, { type: 'ping', sequence: 1, target: own(node), source: scripted.record })?.type,
    'ack',
  )
})

test('an ack of another process of the target does not count', () => {
  const { cluster, node, scripted } = scene()
  scripted.ackPings(node, { ...scripted.record, generation: 499 })
  cluster.clock.runUntilTrue(() => node.swim.member('p-0')?.state === 'suspect', 1_200, 'suspected')
})

test('a suspect learns of its suspicion with the next ping', () => {
  const { cluster, node, scripted } = scene()
  scripted.tell(node, { ...scripted.record, state: 'suspect', suspectedBy: 'x-0' })
  cluster.clock.advance(1_000)
  const packet = scripted.packets.find((messages) => messages.some(({ type }) => type === 'ping'))
  const first = packet?.[0]
  assert.ok(first?.type === 'member' && first.record.name === 'p-0' && first.record.state === 'suspect')
})

test('a member that is declared dead is informed directly, once', () => {
  const { cluster, node, scripted } = scene()
  cluster.clock.runUntilTrue(() => node.swim.member('p-0')?.state === 'dead', 4_000, 'dead')
  cluster.clock.advance(5)
  const obituaries = scripted.packets.filter((messages) =>
    messages.some(
      (message) => message.type === 'member' && message.record.name === 'p-0' && message.record.state === 'dead',
    ),
  )
  assert.is(obituaries.length, 1)
})

test('a member that pings although it was declared dead learns of it with the ack, and returns with a higher incarnation', () => {
  const { cluster, node, scripted } = scene()
  cluster.clock.runUntilTrue(() => node.swim.member('p-0')?.state === 'dead', 4_000, 'dead')
  // After this, gossip no longer sends the update.
  for (let sequence = 0; sequence < 12; sequence++) {
    scripted.packets.length = 0
    scripted.say(node, { type: 'ping', sequence, target: own(node), source: scripted.record })
    cluster.clock.advance(5)
  }
  assert.is(scripted.heard('ack').length, 1)
  assert.ok(scripted.heard('member').some(({ record }) => record.name === 'p-0' && record.state === 'dead'))
  scripted.tell(node, scripted.record)
  assert.is(node.swim.member('p-0')?.state, 'dead', 'the same incarnation revives nobody')
  scripted.tell(node, { ...scripted.record, incarnation: 2 })
  assert.is(node.swim.member('p-0')?.state, 'alive')
})

test('a dead state from a peer becomes a suspicion if there was none, but a confirmed deletion is accepted', () => {
  for (const [change, by, becomes] of [
    [{ state: 'dead' }, 'push-pull', 'suspect'],
    [{ state: 'dead' }, 'gossip', 'suspect'],
    [{ state: 'dead', confirmedGone: true }, 'push-pull', 'dead'],
    [{ state: 'left' }, 'push-pull', 'left'],
    [{ state: 'dead', incarnation: 6 }, 'push-pull', 'alive'],
  ] as const) {
    const { node, scripted } = scene()
    const other = record({ name: 'b-0', address: 'b-0:7946' })
    scripted.tell(node, other)
    if (by === 'gossip') scripted.tell(node, { ...other, ...change })
    else scripted.pushPull(node, [scripted.record, { ...other, ...change }])
    assert.is(node.swim.member('b-0')?.state, becomes, `${JSON.stringify(change)} by ${by}`)
  }
})

test('a dead state by gossip is accepted after half of the minimum suspicion, and by push/pull never', () => {
  for (const [lastedMs, by, becomes] of [
    [700, 'gossip', 'suspect'],
    [760, 'gossip', 'dead'],
    [760, 'push-pull', 'suspect'],
  ] as const) {
    const { cluster, node, scripted } = scene()
    const other = record({ name: 'b-0', address: 'b-0:7946' })
    scripted.tell(node, other)
    scripted.tell(node, { ...other, state: 'suspect', suspectedBy: 'p-0' })
    cluster.clock.advance(lastedMs - 3)
    if (by === 'gossip') scripted.tell(node, { ...other, state: 'dead', suspectedBy: 'p-0' })
    else scripted.pushPull(node, [scripted.record, { ...other, state: 'dead' }])
    assert.is(node.swim.member('b-0')?.state, becomes, `${by} after ${lastedMs} ms`)
  }
})

test('a name that is first seen as dead in a push/pull is stored as dead', () => {
  const { node, scripted } = scene()
  scripted.pushPull(node, [scripted.record, record({ name: 'b-0', state: 'dead' })])
  assert.is(node.swim.member('b-0')?.state, 'dead')
  scripted.tell(node, record({ name: 'b-0' }))
  assert.is(node.swim.member('b-0')?.state, 'dead', 'late news does not revive it')
  scripted.tell(node, record({ name: 'b-0', generation: 1 }))
  assert.is(node.swim.member('b-0')?.generation, record().generation)
})

for (const state of ['suspect', 'dead', 'left'] as const) {
  test(`a member that learns that it is ${state} raises its incarnation and announces this immediately`, () => {
    const { cluster, node, scripted } = scene()
    cluster.clock.advance(1_000)
    scripted.packets.length = 0
    scripted.tell(node, { ...own(node), state, incarnation: 17, suspectedBy: 'x-0' })
    assert.is(own(node).incarnation, 18)
    assert.is(own(node).state, 'alive')
    cluster.clock.advance(5)
    assert.ok(scripted.heard('member').some(({ record }) => record.name === 'a-0' && record.incarnation === 18))
    assert.is(node.events.filter((line) => line.endsWith('declared dead')).length, state === 'suspect' ? 0 : 1)
    scripted.tell(node, { ...own(node), state, incarnation: 17, suspectedBy: 'x-0' })
    assert.is(own(node).incarnation, 18, 'refuted already')
    assert.is(node.events.filter((line) => line.endsWith('declared dead')).length, state === 'suspect' ? 0 : 1)
  })
}

test('a member also refutes a dead state with a much earlier incarnation', () => {
  const { cluster, node, scripted } = scene()
  scripted.ackPings(node)
  const before = own(node)
  node.swim.updateMeta({ zone: 'b' })
  node.swim.updateMeta({ zone: 'c' })
  cluster.clock.advance(3_000)
  scripted.packets.length = 0
  scripted.tell(node, { ...before, state: 'dead' })
  assert.is(own(node).incarnation, before.incarnation + 2)
  assert.is(node.events.filter((line) => line.endsWith('declared dead')).length, 1)
  cluster.clock.advance(200)
  assert.ok(
    scripted
      .heard('member')
      .some(({ record }) => record.name === 'a-0' && record.incarnation === own(node).incarnation),
  )
})

test('a leaving member does not refute', () => {
  const { cluster, node, scripted } = scene()
  node.swim.leave(2_000, () => {})
  cluster.clock.advance(20)
  const { incarnation } = own(node)
  scripted.tell(node, { ...own(node), state: 'dead', incarnation: incarnation + 5 })
  assert.is(own(node).incarnation, incarnation)
  assert.not(node.events.some((line) => line.endsWith('declared dead')))
})

test('a process that has not joined learns of no member from a packet, because its generation may still change', () => {
  const cluster = new SwimCluster(1)
  const node = cluster.start('a-0', { seeds: [] })
  const scripted = new ScriptedNode(cluster, 'p-0')
  scripted.tell(node, scripted.record)
  assert.equal(node.swim.members(), [])
  scripted.pushPull(node, [scripted.record])
  assert.is(node.swim.members().length, 1)
})

test('an earlier process with our name is informed about this one', () => {
  const { cluster, node, scripted } = scene()
  cluster.clock.advance(2_000)
  scripted.packets.length = 0
  scripted.tell(node, { ...own(node), generation: 1, incarnation: 99 })
  cluster.clock.advance(200)
  assert.ok(
    scripted.heard('member').some(({ record }) => record.name === 'a-0' && record.generation === own(node).generation),
  )
  assert.not(node.events.some((line) => line.endsWith('replaced')))
})

test('a deletion with another UID of this generation is ignored', () => {
  const { node, scripted } = scene()
  scripted.tell(
    node,
    record({
      ...own(node),
      confirmedGone: true,
      state: 'dead',
      metaBytes: scripted.record.metaBytes,
      meta: scripted.record.meta,
    }),
  )
  assert.not(node.events.some((line) => line.endsWith('replaced')))
})

test('a deletion requires a UID', () => {
  const { node } = scene('')
  node.swim.confirmGone('p-0', '')
  assert.is(node.swim.member('p-0')?.state, 'alive')
})

test('a member that was only declared dead is still contacted, and a confirmed deleted one is not', () => {
  for (const [confirmedGone, announced] of [
    [true, false],
    [false, true],
  ] as const) {
    const { cluster, node, scripted } = scene()
    scripted.tell(node, { ...scripted.record, state: 'dead', confirmedGone })
    scripted.exchanges.length = 0
    cluster.clock.advance(60_000)
    assert.is(scripted.exchanges.length > 0, announced)
  }
})

test('after a pause, a member declares nobody dead for missing responses, and reduces its own health', () => {
  const { cluster, node, scripted } = scene()
  cluster.clock.runUntilTrue(() => scripted.heard('ping').length > 0, 600, 'a probe to be in flight', 1)
  node.clock.pause()
  cluster.clock.advance(8_000)
  node.clock.resume()
  cluster.clock.advance(20)
  assert.is(node.swim.stats().suspicionsTotal, 0, 'the probe had no chance')
  assert.ok(node.swim.stats().localHealth > 0)
})

test('after a pause, suspicions get their minimum duration again', () => {
  const { cluster, node, scripted } = scene()
  scripted.tell(node, { ...scripted.record, state: 'suspect', suspectedBy: 'x-0' })
  node.clock.pause()
  cluster.clock.advance(60_000)
  node.clock.resume()
  cluster.clock.advance(1_400)
  assert.is(node.swim.member('p-0')?.state, 'suspect')
  scripted.tell(node, { ...scripted.record, incarnation: 2 })
  assert.is(node.swim.member('p-0')?.state, 'alive')
})

for (const nacks of [true, false]) {
  test(`a failed probe ${nacks ? 'with nacks does not affect' : 'without nacks reduces'} local health`, () => {
    const { cluster, node, scripted } = scene()
    const relay = new ScriptedNode(cluster, 'r-0')
    scripted.tell(node, relay.record)
    relay.onMessages = (messages) => {
      for (const message of messages) {
        if (message.type === 'ping') relay.say(node, { type: 'ack', sequence: message.sequence, from: relay.record })
        if (message.type === 'ping-request' && nacks)
          relay.say(node, { type: 'nack', sequence: message.sequence, isPortClosed: false })
      }
    }
    let health = 0
    cluster.clock.runUntilTrue(
      () => {
        health = Math.max(health, node.swim.stats().localHealth)
        return node.swim.stats().probeFailuresTotal > 0
      },
      3_000,
      'a probe failed',
      1,
    )
    assert.is(node.swim.member('p-0')?.state, 'suspect')
    assert.is(health > 0, !nacks)
  })
}

test('a relay forwards the ack, or sends a nack after the timeout', () => {
  for (const responds of [true, false]) {
    const { cluster, node, scripted } = scene()
    const target = new ScriptedNode(cluster, 't-0')
    if (responds) target.ackPings(node)
    scripted.say(node, {
      type: 'ping-request',
      triesPort: false,
      sequence: 99,
      target: target.record,
      address: target.record.address,
      nackAfterMs: 80,
    })
    cluster.clock.advance(70)
    assert.is(scripted.heard('nack').length, 0)
    cluster.clock.advance(30)
    assert.equal(
      scripted.heard('ack'),
      responds ? [{ type: 'ack', sequence: 99, from: { name: 't-0', generation: 500 } }] : [],
    )
    assert.equal(scripted.heard('nack'), responds ? [] : [{ type: 'nack', sequence: 99, isPortClosed: false }])
  }
})

test('fast changes are gossiped every 20 ms, including the last one', () => {
  const { cluster, node, scripted } = scene()
  scripted.ackPings(node)
  cluster.clock.advance(3_000)
  scripted.packets.length = 0
  for (let i = 0; i < 50; i++) {
    node.swim.updateMeta({ zone: `zone-${i}` })
    cluster.clock.advance(2)
  }
  cluster.clock.advance(25)
  const count = scripted.packets.length
  assert.ok(count >= 5 && count <= 10, `${count} packets for 50 changes in 100 ms`)
  assert.ok(scripted.heard('member').some(({ record }) => record.meta.zone === 'zone-49'))
})

test('changes before the start are sent from the start', () => {
  const cluster = new SwimCluster(1)
  const node = cluster.start('a-0', { seeds: [], started: false })
  node.swim.updateMeta({ tableVersion: 1 })
  node.swim.updateMeta({ tableVersion: 2 })
  node.swim.start()
  cluster.clock.advance(100)
  assert.is(own(node).meta.tableVersion, 2)
})

test('a second call of leave does not restart it', () => {
  const { cluster, node } = scene()
  let done = 0
  node.swim.leave(400, () => done++)
  const { incarnation } = own(node)
  cluster.clock.advance(200)
  node.swim.leave(400, () => done++)
  cluster.clock.advance(220)
  assert.is(done, 2)
  assert.is(own(node).incarnation, incarnation)
})

test('a member that closes during an event ignores the rest of the packet', () => {
  const { cluster, node, scripted } = scene()
  node.events.push = (line: string): number => {
    node.swim.close()
    return Array.prototype.push.call(node.events, line)
  }
  const before = node.events.length
  scripted.say(
    node,
    { type: 'member', record: record({ name: 'b-0' }) },
    { type: 'member', record: record({ name: 'b-1' }) },
  )
  cluster.clock.advance(5)
  assert.is(node.events.length, before + 1)
})

test('a refutation is not reported as a change, and a new address is', () => {
  const { node, scripted } = scene()
  const events = node.events.length
  scripted.tell(node, { ...scripted.record, incarnation: 5 })
  assert.is(node.events.length, events)
  scripted.tell(node, { ...scripted.record, incarnation: 6, address: 'p-9:7946' })
  assert.is(node.events.length, events + 1)
})

test('the largest records, which do not fit into a packet with a ping, are sent separately', () => {
  const cluster = new SwimCluster(1)
  const node = cluster.start('a'.repeat(128), { seeds: [] })
  const scripted = new ScriptedNode(cluster, 'p'.repeat(128))
  cluster.clock.advance(1)
  const metaBytes = Buffer.concat([encodeMeta(scripted.record.meta), Buffer.alloc(300)])
  const large = { ...scripted.record, metaBytes, extra: Buffer.alloc(256), suspectedBy: 'x'.repeat(128) }
  scripted.pushPull(node, [large])
  scripted.tell(node, { ...large, state: 'suspect' })
  scripted.packets.length = 0
  cluster.clock.advance(1_000)
  const withPing = scripted.packets.findIndex((messages) => messages.some(({ type }) => type === 'ping'))
  assert.ok(withPing > 0)
  const before = scripted.packets[withPing - 1]?.[0]
  assert.ok(before?.type === 'member' && before.record.name === large.name && before.record.state === 'suspect')
})

test.run()
