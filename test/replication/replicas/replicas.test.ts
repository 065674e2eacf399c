/** Replicas: when they get a transfer record or a copy, and the release of a slot. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { slotOf } from '../../../src/model/slot.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { Evictions } from '../../../src/replication/memory/evictions.ts'
import { IN_SYNC_MS, SETTLE_MS, SNAPSHOT_MESSAGE_BYTES, TRANSFER_SYNC_MS } from '../../../src/replication/options.ts'
import { Replicas } from '../../../src/replication/replicas/replicas.ts'
import { ReplicationReceiver } from '../../../src/replication/stream/receiver.ts'
import { ReplicaState, type ReplicationSender } from '../../../src/replication/stream/sender.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { bringTo, contextOf, entry, FakeLink, FakeNetwork, newTable, peer, Recorder, term } from '../fakes.ts'

const test = suite('replicas')

const SLOT = slotOf(Buffer.from('k'))
const NAMES = ['me', 'target', 'slow']

/** A primary whose last write has not reached the replica `slow`. */
function behind(isLeaving: boolean = false) {
  const clock = new FakeClock()
  const present = NAMES.map((name) => ({ ...peer(name), leaving: isLeaving && name === 'me' }))
  const view = new ClusterView({ ringNames: NAMES, present, confirmedGone: [], replicas: 2 })
  const [calls, table] = [new FakeNetwork(clock).join(peer('me')), newTable()]
  const context = contextOf({ self: () => peer('me'), clock, calls, table, view: () => view, leaving: () => isLeaving })
  const replicas = new Replicas(context, new Evictions(context))
  const connect = (name: string) => {
    replicas.memberPresent(peer(name))
    const sender = replicas.sender(peer(name)) as ReplicationSender
    const recorder = new Recorder()
    const receiver = new ReplicationReceiver(peer('me'), clock, recorder)
    const link = new FakeLink(clock, peer(name), (message) => receiver.received(message))
    sender.opened(link)
    receiver.opened(new FakeLink(clock, peer('me'), (message) => sender.received(message)))
    return { link, records: () => recorder.events.filter((event) => event.startsWith('transfer')).length }
  }
  const [target, slow] = [connect('target'), connect('slow')]
  clock.advance(10)
  table.take(SLOT, term('me', 1))
  replicas.ownershipTaken(term('me', 1), SlotSet.of([SLOT]))
  clock.advance(50)
  slow.link.hold()
  replicas.append(entry('k', 'v', 2), SLOT)
  const transferTo = (name: string): void => {
    replicas.writeTransfer(1, term(name, 3), SlotSet.of([SLOT]))
    clock.advance(10)
  }
  return { clock, context, replicas, target, slow, transferTo }
}

test('the target gets the transfer record once, when all replicas have the last writes', () => {
  const { clock, target, slow, transferTo } = behind()
  transferTo('target')
  assert.is(target.records(), 0)
  slow.link.release()
  clock.advance(10)
  assert.equal([target.records(), slow.records()], [1, 1])
  clock.advance(TRANSFER_SYNC_MS)
  assert.equal([target.records(), slow.records()], [1, 1])
})

test('a replica that does not respond delays a transfer only for a limited time', () => {
  const { clock, target, transferTo } = behind()
  transferTo('target')
  clock.advance(TRANSFER_SYNC_MS)
  assert.is(target.records(), 1)
})

test('a new term of the same member does not wait, and a replica that is already late is not waited for', () => {
  const own = behind()
  own.transferTo('me')
  const late = behind()
  late.clock.advance(IN_SYNC_MS + 100)
  late.transferTo('target')
  assert.equal([own.target.records(), late.target.records()], [1, 1])
})

test('a leaving primary sends a copy only if no replica is ready to take the slot over', () => {
  for (const hasSuccessor of [false, true]) {
    const { clock, replicas, slow } = behind(true)
    const senderTo = (name: string): ReplicationSender => replicas.sender(peer(name)) as ReplicationSender
    slow.link.release()
    clock.advance(SETTLE_MS)
    if (hasSuccessor) senderTo('target').setState(SLOT, ReplicaState.InSync)
    replicas.tick(clock.now())
    assert.is(senderTo('slow').state(SLOT), hasSuccessor ? ReplicaState.Streaming : ReplicaState.Comparing)
  }
})

test('a slot that was released and taken again does not wait for the backoff of earlier snapshots', () => {
  const { replicas } = behind()
  const sender = replicas.sender(peer('target')) as ReplicationSender
  const waitMs = (): number => sender.compareAtMs(SLOT) - sender.sinceMs.get(SLOT)
  for (let i = 0; i < 9; i++) {
    sender.setState(SLOT, ReplicaState.Comparing)
    sender.setState(SLOT, ReplicaState.SendingSnapshot)
    sender.snapshotFailed(SLOT)
  }
  assert.ok(waitMs() > 60_000)
  replicas.release(SLOT)
  replicas.ownershipTaken(term('me', 1), SlotSet.of([SLOT]))
  assert.is(sender.state(SLOT), ReplicaState.Streaming)
  assert.is(waitMs(), SETTLE_MS)
})

test('beside an in-sync replica, only a confirmation by all needs a new one', () => {
  const { replicas } = behind()
  const needsAfter = (name: string): boolean[] => {
    bringTo(replicas.sender(peer(name)) as ReplicationSender, SLOT, ReplicaState.InSync)
    return [false, true].map((all) => replicas.needsNewCopy(SLOT, all))
  }
  assert.equal(needsAfter('target'), [false, true])
  assert.equal(needsAfter('slow'), [false, false])
})

test('a write waits for a new replica that lacks its large values, if the stream has no room for all of them', () => {
  const { context, replicas } = behind()
  const sender = replicas.sender(peer('slow')) as ReplicationSender
  const large = 'v'.repeat(SNAPSHOT_MESSAGE_BYTES)
  const entries = ['{k}1', '{k}2', '{k}3', 'other slot'].map((key) => entry(key, large, 3))
  entries.push(entry('{k}small', 'v', 3))
  for (const one of entries) context.store.apply(one, 3, slotOf(one.keyBytes()))
  sender.largeValues.of(SLOT).add('{k}3')
  const asked: number[] = []
  sender.hasSpaceFor = (bytes) => asked.push(Math.floor(bytes / large.length)) === 0
  const takes = (keys: string[], mayUseOthers: boolean = false, slot: number = SLOT): boolean =>
    replicas.newCopiesTake(
      [slot],
      keys.map((key) => Buffer.from(key)),
      mayUseOthers,
    )
  const harmless = ['{k}3', '{k}missing', '{k}small', 'other slot']
  assert.equal([takes(harmless), takes([], true), takes(['{k}1', '{k}2', '{k}1'])], [true, false, false])
  assert.equal(asked, [0, 2])
  sender.hasSpaceFor = () => true
  assert.ok(takes(['{k}1']))
  sender.hasReadStateFrame = () => false
  assert.not.ok(takes(['{k}1']))
  sender.hasSpaceFor = () => false
  assert.ok(takes([], true, SLOT + 1), 'no replica copies that slot')
  Object.defineProperty(sender, 'isReachable', { value: false, configurable: true })
  assert.ok(takes(['{k}1']))
  Reflect.deleteProperty(sender, 'isReachable')
  bringTo(sender, SLOT, ReplicaState.InSync)
  assert.ok(takes(['{k}1']))
})

test.run()
