/**
 * Ack waiters: waiting for one replica, for all, or for a number of them, while replicas fall
 * behind, leave, join or restart.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AtomicUnit } from '../../../src/model/atomic-unit.ts'
import { HybridClock } from '../../../src/model/hybrid-clock.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { SILENT_MS, VOTE_MS } from '../../../src/replication/options.ts'
import { AckWaiters } from '../../../src/replication/replicas/ack-waiters.ts'
import { ReplicationReceiver } from '../../../src/replication/stream/receiver.ts'
import { ReplicaState, ReplicationSender } from '../../../src/replication/stream/sender.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { bringTo, entry, FakeLink, IGNORED_EVENTS, NO_SETS, peer, Recorder, term } from '../fakes.ts'

const test = suite('ack waiters')

const SLOT = 7
const OTHER_SLOT = 8
const TIMEOUT_MS = 1000
const MIB = 1024 * 1024

/** A replica, its stream, and a link that the test controls. */
class Replica {
  readonly sender: ReplicationSender
  readonly #clock: FakeClock
  readonly #receivers: ReplicationReceiver
  readonly #recorder = new Recorder()
  #links: readonly FakeLink[] = []

  constructor(name: string, clock: FakeClock, hybrid: HybridClock) {
    let epoch = 0
    this.#clock = clock
    this.sender = new ReplicationSender(peer(name), clock, hybrid, new AtomicUnit(), {
      ...IGNORED_EVENTS,
      nextEpoch: () => ++epoch,
    })
    this.#receivers = new ReplicationReceiver(peer('primary'), clock, this.#recorder)
    this.connect()
  }

  connect(): void {
    const out = new FakeLink(this.#clock, peer('replica'), (message) => this.#receivers.received(message))
    const back = new FakeLink(this.#clock, peer('primary'), (message) => this.sender.received(message))
    this.#links = [out, back]
    this.sender.opened(out)
    this.#receivers.opened(back)
  }

  disconnect(): void {
    for (const link of this.#links) link.close()
    this.sender.linkClosed(this.#links[0] as FakeLink)
  }

  /** Delays the stream until `release`. */
  hold(): void {
    this.#links[0]?.hold()
  }

  release(): void {
    this.#links[0]?.release()
  }

  is(state: ReplicaState, slot: number = SLOT): this {
    bringTo(this.sender, slot, state)
    return this
  }

  /** Overflows the backlog, so that the stream is reset. */
  fallBehind(): void {
    for (let i = 0; i < 70; i++) {
      this.sender.writeEntry(entry(`big-${i}`, 'v'.repeat(MIB), 1))
      this.sender.flush()
    }
  }

  vote(): void {
    this.#receivers.holdAcknowledgements()
  }

  /** The replica reports that it had no memory for a write. */
  refuse(slot: number): void {
    this.#receivers.refuse(slot)
  }

  /** The replica reports that these slots are in sync. */
  reportInSync(...slots: number[]): void {
    this.#recorder.confirmed = SlotSet.of(slots)
    this.#receivers.statusChanged()
  }
}

class Primary {
  readonly clock = new FakeClock()
  readonly #hybrid = new HybridClock(this.clock)
  replicas: Replica[] = []
  /** The replicas of slots other than `SLOT`. */
  readonly others = new Map<number, Replica[]>()
  isPrimary = true
  readonly sets = { ...NO_SETS, listeners: new Set<() => void>() }
  readonly ackWaiters = new AckWaiters(
    this.clock,
    { of: (slot) => this.of(slot).map(({ sender }) => sender) },
    { isPrimary: () => this.isPrimary, knownTerm: () => term('me', 1) },
    this.sets,
  )

  /** The replicas start in sync, with open links. */
  constructor(replicas: number) {
    for (let i = 0; i < replicas; i++) this.replicas.push(this.replica(`f${i}`))
    this.clock.advance(10)
  }

  replica(name: string): Replica {
    return new Replica(name, this.clock, this.#hybrid).is(ReplicaState.InSync)
  }

  of(slot: number): Replica[] {
    return slot === SLOT ? this.replicas : (this.others.get(slot) ?? [])
  }

  write(slot: number = SLOT): void {
    const { ms, counter } = this.#hybrid.next()
    for (const { sender } of this.of(slot)) sender.writeEntry(entry('k', 'v', ms, counter))
  }

  await(all: boolean): { readonly results: boolean[] } {
    const results: boolean[] = []
    this.ackWaiters.waitForAck(SLOT, all, TIMEOUT_MS, (confirmed) => results.push(confirmed))
    return { results }
  }

  /** Counts the replicas that have all writes of the last `ageMs`. -1 after a loss of the slot. */
  count(wanted: number, slots: readonly number[] = [SLOT], ageMs: number = Infinity): { readonly results: number[] } {
    const results: number[] = []
    const sinceMs = this.clock.now() - ageMs
    this.ackWaiters.spans(slots, wanted, ageMs, TIMEOUT_MS, (spansMs) =>
      results.push(spansMs?.filter((spanMs) => spanMs >= this.clock.now() - sinceMs).length ?? -1),
    )
    return { results }
  }
}

test('a write is confirmed when one replica has applied it, and not before', () => {
  const primary = new Primary(2)
  const [near, far] = primary.replicas as [Replica, Replica]
  far.hold()
  near.hold()
  primary.write()
  const one = primary.await(false)
  const all = primary.await(true)
  primary.clock.advance(100)
  assert.equal([one.results, all.results], [[], []])
  near.release()
  primary.clock.advance(10)
  assert.equal([one.results, all.results], [[true], []])
  far.release()
  primary.clock.advance(10)
  assert.equal([one.results, all.results], [[true], [true]])
})

test('a write that is already applied is confirmed immediately', () => {
  const primary = new Primary(2)
  primary.write()
  primary.clock.advance(50)
  assert.equal(primary.await(false).results, [true])
  assert.equal(primary.await(true).results, [true])
})

test('a write of this turn that has not been sent yet is waited for', () => {
  const primary = new Primary(1)
  primary.write()
  const { results } = primary.await(false)
  assert.equal(results, [])
  primary.clock.advance(10)
  assert.equal(results, [true])
})

test('a hinted-handoff replica, which receives every write but is not in sync, confirms too', () => {
  const primary = new Primary(1)
  primary.replicas[0]?.is(ReplicaState.Streaming)
  assert.ok(primary.ackWaiters.canAcknowledge(SLOT))
  primary.write()
  const one = primary.await(false)
  const all = primary.await(true)
  primary.clock.advance(10)
  assert.equal([one.results, all.results], [[true], [true]])
})

test('a partial copy does not confirm a write that the complete copy lacks', () => {
  for (const [end, results] of [
    ['release', [true]],
    ['fallBehind', [false]],
  ] as const) {
    const primary = new Primary(2)
    const [complete, partial] = primary.replicas as [Replica, Replica]
    partial.is(ReplicaState.Streaming)
    complete.hold()
    primary.write()
    const one = primary.await(false)
    primary.clock.advance(100)
    assert.equal(one.results, [])
    complete[end]()
    primary.clock.advance(100)
    assert.equal(one.results, results, end)
  }
})

test('a partial copy confirms a write alone if the complete copy is silent or gone', () => {
  for (const isSilent of [true, false]) {
    const primary = new Primary(2)
    const [complete, partial] = primary.replicas as [Replica, Replica]
    partial.is(ReplicaState.Streaming)
    complete.hold()
    primary.write()
    primary.clock.advance(SILENT_MS + 100)
    if (isSilent) complete.sender.noteSilence(primary.clock.now())
    const { results } = primary.await(false)
    if (!isSilent) complete.sender.close()
    primary.clock.advance(10)
    assert.equal(results, [true])
  }
})

test('a replica that has voted for a failover confirms nothing for a while', () => {
  const primary = new Primary(1)
  primary.replicas[0]?.vote()
  primary.write()
  const { results } = primary.await(false)
  primary.clock.advance(VOTE_MS - 1)
  assert.equal(results, [])
  primary.clock.advance(50)
  assert.equal(results, [true])
})

test('canAcknowledge is true while a replica of the slot is reachable', () => {
  const primary = new Primary(2)
  const [first, second] = primary.replicas as [Replica, Replica]
  assert.ok(primary.ackWaiters.canAcknowledge(SLOT))
  assert.not(primary.ackWaiters.canAcknowledge(OTHER_SLOT))
  first.disconnect()
  assert.ok(primary.ackWaiters.canAcknowledge(SLOT))
  second.disconnect()
  assert.not(primary.ackWaiters.canAcknowledge(SLOT))
  first.connect()
  assert.not(primary.ackWaiters.canAcknowledge(SLOT), 'the replica has not reported its position yet')
  primary.clock.advance(10)
  assert.ok(primary.ackWaiters.canAcknowledge(SLOT))
  first.is(ReplicaState.NotReplicated)
  assert.not(primary.ackWaiters.canAcknowledge(SLOT))
})

test('canAcknowledge is true for a new member whose stream is being opened, but not for long', () => {
  const primary = new Primary(0)
  const replica = primary.replica('new')
  replica.disconnect()
  primary.replicas = [replica]
  assert.ok(primary.ackWaiters.canAcknowledge(SLOT))
  primary.clock.advance(SILENT_MS)
  assert.not(primary.ackWaiters.canAcknowledge(SLOT))
})

test('a replica that is leaving admits no write, and confirms one only if there is no other replica', () => {
  const primary = new Primary(2)
  const [leaving, staying] = primary.replicas as [Replica, Replica]
  leaving.sender.isLeaving = true
  staying.hold()
  primary.write()
  const both = primary.await(false)
  primary.replicas = [leaving]
  const alone = primary.await(false)
  primary.clock.advance(10)
  assert.equal([both.results, alone.results], [[], [true]])
  assert.not(primary.ackWaiters.canAcknowledge(SLOT))
})

test('without a replica, nothing is confirmed', () => {
  const primary = new Primary(0)
  assert.equal(primary.await(false).results, [false])
  assert.equal(primary.await(true).results, [false])
})

test('a write is not confirmed after the timeout, and a late acknowledgement changes nothing', () => {
  const primary = new Primary(1)
  primary.replicas[0]?.hold()
  primary.write()
  const { results } = primary.await(false)
  primary.clock.advance(TIMEOUT_MS - 1)
  assert.equal(results, [])
  primary.clock.advance(2)
  assert.equal(results, [false])
  primary.replicas[0]?.release()
  primary.clock.advance(100)
  assert.equal(results, [false])
})

test('a write is confirmed if a broken link resumes in time', () => {
  const primary = new Primary(1)
  const [replica] = primary.replicas as [Replica]
  replica.hold()
  primary.write()
  const { results } = primary.await(false)
  replica.disconnect()
  primary.clock.advance(300)
  assert.equal(results, [])
  replica.connect()
  primary.clock.advance(10)
  assert.equal(results, [true])
})

test('a replica that leaves is no longer waited for', () => {
  const primary = new Primary(2)
  const [near, far] = primary.replicas as [Replica, Replica]
  near.hold()
  far.hold()
  primary.write()
  const one = primary.await(false)
  const all = primary.await(true)
  far.sender.close()
  assert.equal([one.results, all.results], [[], []])
  near.release()
  primary.clock.advance(10)
  assert.equal([one.results, all.results], [[true], [true]])
})

test('when the last replica leaves, the waiters fail immediately', () => {
  const primary = new Primary(2)
  for (const replica of primary.replicas) replica.hold()
  primary.write()
  const one = primary.await(false)
  const all = primary.await(true)
  for (const { sender } of primary.replicas) sender.close()
  primary.clock.advance(0)
  assert.equal([one.results, all.results], [[false], [false]])
  assert.equal(
    [primary.await(false).results, primary.await(true).results],
    [[false], [false]],
    'later waiters fail too',
  )
})

test('if the stream of a replica is reset, `all` fails, and another replica can still confirm', () => {
  const primary = new Primary(2)
  const [near, far] = primary.replicas as [Replica, Replica]
  near.hold()
  far.hold()
  primary.write()
  const one = primary.await(false)
  const all = primary.await(true)
  far.fallBehind()
  assert.is(far.sender.state(SLOT), ReplicaState.NotReplicated)
  primary.clock.advance(0)
  assert.equal([one.results, all.results], [[], [false]])
  near.release()
  primary.clock.advance(10)
  assert.equal([one.results, all.results], [[true], [false]])
})

test('the write of a deposed primary is not confirmed although the replica reads it, but a write before a transfer is', () => {
  for (const isTransferred of [false, true]) {
    const primary = new Primary(1)
    const [replica] = primary.replicas as [Replica]
    replica.hold()
    primary.write()
    const { results } = primary.await(false)
    if (isTransferred) replica.sender.keepWaiters(SlotSet.of([SLOT]))
    replica.sender.stopReplicating(SLOT)
    replica.release()
    primary.clock.advance(10)
    assert.equal(results, [isTransferred])
  }
})

test('if a slot is lost and taken again, only later writes are confirmed', () => {
  const primary = new Primary(1)
  const [replica] = primary.replicas as [Replica]
  replica.hold()
  primary.write()
  const before = primary.await(false)
  replica.sender.stopReplicating(SLOT)
  replica.is(ReplicaState.Streaming)
  primary.write()
  const after = primary.await(false)
  replica.release()
  primary.clock.advance(10)
  assert.equal([before.results, after.results], [[false], [true]])
})

test('the write that overflows the backlog is not confirmed', () => {
  const primary = new Primary(1)
  const [replica] = primary.replicas as [Replica]
  replica.hold()
  replica.fallBehind()
  replica.is(ReplicaState.InSync)
  // Each entry is large enough to be sent immediately, so the reset happens inside the write.
  while (replica.sender.state(SLOT) === ReplicaState.InSync) replica.sender.writeEntry(entry('big', 'v'.repeat(MIB), 1))
  assert.is(replica.sender.backlogBytes, 0)
  assert.equal(primary.await(false).results, [false])
  assert.equal(primary.await(true).results, [false])
  assert.not(primary.ackWaiters.canAcknowledge(SLOT))
})

test('waiters for a silent replica are removed at their timeout', () => {
  const primary = new Primary(1)
  const [replica] = primary.replicas as [Replica]
  replica.hold()
  primary.write()
  const { sender } = replica
  const whenApplied = sender.onAllAcknowledged.bind(sender)
  let waiting = 0
  let late = 0
  sender.onAllAcknowledged = (done) => {
    waiting++
    const cancel = whenApplied((arrival) => {
      late++
      done(arrival)
    })
    return () => {
      waiting--
      cancel()
    }
  }
  const results = Array.from({ length: 100 }, () => [primary.await(false).results, primary.count(1).results])
  assert.is(waiting, 200)
  primary.clock.advance(TIMEOUT_MS + 100)
  assert.ok(results.every(([awaited, counted]) => awaited?.[0] === false && counted?.[0] === 0))
  assert.is(waiting, 0)
  replica.release()
  primary.clock.advance(100)
  assert.is(late, 0)
})

test('the count is the minimum over the slots, returned when enough replicas have all writes', () => {
  const primary = new Primary(3)
  const [, second, third] = primary.replicas as [Replica, Replica, Replica]
  primary.others.set(OTHER_SLOT, [
    second.is(ReplicaState.InSync, OTHER_SLOT),
    third.is(ReplicaState.InSync, OTHER_SLOT),
  ])
  second.hold()
  third.hold()
  primary.write()
  const one = primary.count(1)
  const both = primary.count(1, [SLOT, OTHER_SLOT])
  const three = primary.count(3)
  primary.clock.advance(10)
  assert.equal([one.results, both.results, three.results], [[1], [], []])
  second.release()
  primary.clock.advance(10)
  assert.equal([both.results, three.results], [[1], []])
  third.release()
  primary.clock.advance(10)
  assert.equal(three.results, [3])
  assert.equal(primary.count(2, [SLOT, OTHER_SLOT]).results, [2])
})

test('a confirmed slot does not count for an unconfirmed one', () => {
  const primary = new Primary(1)
  const slow = primary.replica('slow').is(ReplicaState.NotReplicated).is(ReplicaState.InSync, OTHER_SLOT)
  primary.others.set(OTHER_SLOT, [slow])
  primary.clock.advance(10)
  slow.hold()
  primary.write(OTHER_SLOT)
  const { results } = primary.count(1, [SLOT, OTHER_SLOT])
  primary.clock.advance(100)
  assert.equal(results, [])
  slow.release()
  primary.clock.advance(10)
  assert.equal(results, [1])
})

test('a count that is already reached, or zero, is returned immediately', () => {
  const primary = new Primary(2)
  assert.equal(primary.count(0).results, [2])
  assert.equal(primary.count(2).results, [2])
  assert.equal(primary.count(1, []).results, [0])
  primary.replicas[0]?.hold()
  primary.write()
  assert.equal(primary.count(0).results, [0])
})

test('if there are too few replicas, their number is returned at the timeout', () => {
  const primary = new Primary(2)
  primary.write()
  const { results } = primary.count(5)
  primary.clock.advance(TIMEOUT_MS - 1)
  assert.equal(results, [])
  primary.clock.advance(2)
  assert.equal(results, [2])
  assert.equal(new Primary(0).count(1).results, [])
})

test('a replica that lacks earlier writes counts only when it is in sync', () => {
  const primary = new Primary(1)
  const [replica] = primary.replicas as [Replica]
  replica.is(ReplicaState.Streaming)
  primary.write()
  primary.clock.advance(50)
  assert.equal(primary.await(false).results, [true], 'it has the recent write')
  const { results } = primary.count(1)
  primary.clock.advance(500)
  assert.equal(results, [])
  replica.reportInSync(SLOT)
  primary.clock.advance(100)
  assert.equal(results, [1])
})

test('a replica that is not in sync counts for later writes, until it has no memory for one', () => {
  const primary = new Primary(1)
  const [replica] = primary.replicas as [Replica]
  replica.is(ReplicaState.Streaming)
  primary.clock.advance(100)
  primary.write()
  const [later, earlier] = [primary.count(1, [SLOT], 90), primary.count(1, [SLOT], 110)]
  primary.clock.advance(10)
  assert.equal([later.results, earlier.results], [[1], []])
  primary.write()
  replica.refuse(SLOT)
  const refused = primary.count(1, [SLOT], 50)
  primary.clock.advance(TIMEOUT_MS + 1)
  assert.equal([earlier.results, refused.results], [[0], [0]])
})

test('the count ends when the slot is no longer owned', () => {
  const primary = new Primary(0)
  const { results } = primary.count(1)
  primary.isPrimary = false
  primary.clock.advance(100)
  assert.equal(results, [-1])
})

test('a replica whose stream was reset counts when it is in sync again, and one that left does not', () => {
  const primary = new Primary(2)
  const [behind, gone] = primary.replicas as [Replica, Replica]
  behind.hold()
  gone.hold()
  primary.write()
  const { results } = primary.count(1)
  behind.fallBehind()
  gone.sender.close()
  primary.clock.advance(100)
  assert.equal(results, [])
  behind.is(ReplicaState.InSync)
  primary.clock.advance(100)
  assert.equal(results, [1])
})

test('a replica that joins during the wait counts too', () => {
  const primary = new Primary(0)
  const { results } = primary.count(1)
  primary.clock.advance(200)
  primary.replicas = [primary.replica('late')]
  primary.clock.advance(100)
  assert.equal(results, [1])
})

test('a write that the set confirms waits for one sync, which a single pod leaves to its disk', () => {
  const [primary, alone] = [new Primary(2), new Primary(0)]
  const syncs: ((isDurable: boolean) => void)[] = []
  for (const { sets } of [primary, alone]) sets.whenDurable = (_slot, _timeoutMs, done) => void syncs.push(done)
  alone.sets.isOnlyPod = true
  primary.sets.confirms = () => false
  primary.write()
  const results = [primary.await(false).results, alone.await(false).results]
  primary.clock.advance(10)
  assert.is(syncs.length, 0)
  primary.sets.confirms = () => true
  Object.assign(alone.sets, { confirms: () => false, confirmsAlone: () => true })
  for (const { sets } of [primary, primary, alone]) for (const listener of sets.listeners) listener()
  assert.equal([results, syncs.length], [[[], [true]], 1])
  syncs[0]?.(false)
  assert.equal(results[0], [false])
})

test.run()
