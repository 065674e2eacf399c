/**
 * Ownership transfer between two members, with real replicas, streams and slot tables. The test
 * delays or cuts their links and calls. The rest of replication is reduced to a minimal frame
 * handler.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as proto from '../../../src/generated/peer.ts'
import { CallKind } from '../../../src/generated/peer.ts'
import { decode, encode } from '../../../src/lib/protobuf.ts'
import { HybridClock } from '../../../src/model/hybrid-clock.ts'
import { slotsFromProto } from '../../../src/model/proto-values.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { ClusterView, compareTerms, sameHistory, type Term } from '../../../src/placement/index.ts'
import { decodeSlotSet, encodeSlotSet } from '../../../src/replication/core/messages.ts'
import { Role } from '../../../src/replication/core/slot-table.ts'
import { Evictions } from '../../../src/replication/memory/evictions.ts'
import { OwnershipTransfer } from '../../../src/replication/ownership/transfer.ts'
import { Replicas } from '../../../src/replication/replicas/replicas.ts'
import type { DigestCheck } from '../../../src/replication/stream/frames.ts'
import { type ReceiverEvents, ReplicationReceiver } from '../../../src/replication/stream/receiver.ts'
import { UNLIMITED } from '../../../src/replication/stream/replica-memory.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import {
  contextOf,
  entry,
  type FakeCalls,
  FakeLink,
  FakeNetwork,
  NO_SETS,
  newStore,
  newTable,
  peer,
  term,
} from '../fakes.ts'

const test = suite('ownership transfer')

const TICK_MS = 50
const BEAT_MS = 100
const HOUR_MS = 3_600_000

/** `OF_A` and `OF_B` are slots whose preferred primary is `a` and `b`. */
const RING = new ClusterView({ ringNames: ['a', 'b'], present: [], confirmedGone: [], replicas: 1 }).ring
const OF_A = firstSlots('a', 5)
const OF_B = firstSlots('b', 5)

function firstSlots(name: string, count: number): number[] {
  const slots: number[] = []
  for (let slot = 0; slots.length < count; slot++) if (RING.at(slot, 0) === name) slots.push(slot)
  return slots
}

class Member {
  readonly name: string
  readonly calls: FakeCalls
  readonly store = newStore()
  readonly hybrid: HybridClock
  readonly replicas: Replicas
  readonly transfer: OwnershipTransfer
  readonly table = newTable()
  view = new ClusterView({ ringNames: ['a', 'b'], present: [], confirmedGone: [], replicas: 1 })
  leaving = false
  /** The slots that the member took in a transfer, as it would publish them. */
  readonly announced: { readonly slot: number; readonly under: Term }[] = []
  readonly #clock: FakeClock
  readonly #covered = new Set<number>()

  constructor(name: string, clock: FakeClock, network: FakeNetwork) {
    this.name = name
    this.#clock = clock
    this.hybrid = new HybridClock(clock)
    this.calls = network.join(peer(name))
    const context = contextOf({
      self: () => peer(name),
      clock,
      hybrid: this.hybrid,
      store: this.store,
      calls: this.calls,
      table: this.table,
      view: () => this.view,
      leaving: () => this.leaving,
    })
    this.replicas = new Replicas(context, new Evictions(context))
    this.transfer = new OwnershipTransfer(context, this.replicas, new SlotStreams(context), NO_SETS)
  }

  tick(): void {
    const nowMs = this.#clock.now()
    if (Math.floor(nowMs / BEAT_MS) !== Math.floor((nowMs - TICK_MS) / BEAT_MS))
      for (const sender of this.replicas.all()) sender.sendHeartbeat()
    this.replicas.tick(nowMs)
    this.transfer.checkPending(nowMs)
    this.transfer.offer(nowMs)
  }

  write(key: string, value: string): void {
    const { ms, counter } = this.hybrid.next()
    const written = entry(key, value, ms, counter, this.name)
    this.store.apply(written, 0)
    this.replicas.append(written, slotOf(Buffer.from(key)))
  }

  /** A minimal replica. */
  localReplicas(): ReceiverEvents {
    const { table, store } = this
    return {
      lookUpBatch: () => {},
      entry: (_session, read) => {
        store.apply(read, 0)
        return -1
      },
      delta: () => -1,
      unit: (apply) => apply(),
      dropped: () => {},
      follow: (_session, under, checks) => {
        for (const { slot } of checks) {
          table.adopt(slot, under)
          this.#covered.add(slot)
        }
      },
      unfollow: (_session, slots) => {
        for (const slot of slots) this.#covered.delete(slot)
      },
      check: (session, under, checks: readonly DigestCheck[]) => {
        for (const { slot, digest: theirs } of checks) {
          const digest = store.slotDigest(slot)
          if (this.#covered.has(slot) && digest.high === theirs?.high && digest.low === theirs.low)
            table.markInSync(slot, under)
        }
        session.statusChanged()
      },
      invalidated: () => {},
      marked: () => {},
      keepIndexes: () => {},
      complete: (session, under, checks) => {
        for (const { slot } of checks) table.markInSync(slot, under)
        session.statusChanged()
      },
      transfer: (session, number, under, slots) => {
        const taken =
          under.name === this.name ? this.transfer.acceptTransfer(session.peer, number, this.#clock.now()) : null
        for (const slot of slots) {
          if (!this.#covered.has(slot) || !table.adopt(slot, under)) continue
          if (taken === null) table.markInSync(slot, under)
          else {
            table.take(slot, under)
            taken.add(slot)
            this.announced.push({ slot, under })
          }
        }
        session.statusChanged()
      },
      gap: () => {},
      snapshot: () => true,
      snapshotEntry: (read) => store.apply(read, 0) !== 'full',
      accessed: () => {},
      observes: false,
      changed: () => {},
      memory: UNLIMITED,
      statusFor: (session) => {
        const complete = new SlotSet()
        for (const slot of table.inSyncSet()) if (table.term(slot)?.name === session.peer.name) complete.add(slot)
        return { complete, otherPrimary: new SlotSet() }
      },
    }
  }
}

class Scene {
  readonly clock = new FakeClock()
  readonly network = new FakeNetwork(this.clock)
  readonly a = new Member('a', this.clock, this.network)
  readonly b = new Member('b', this.clock, this.network)
  /** From a to b, and back. */
  readonly out: FakeLink
  readonly back: FakeLink
  /** Whether a receives the announcements of b. */
  announces = true
  #announced = 0

  constructor() {
    this.see([])
    this.a.replicas.memberPresent(peer('b'))
    const sender = this.sender
    const receivers = new ReplicationReceiver(peer('a'), this.clock, this.b.localReplicas())
    this.out = new FakeLink(this.clock, peer('b'), (message) => receivers.received(message))
    this.back = new FakeLink(this.clock, peer('a'), (message) => sender.received(message))
    sender.opened(this.out)
    receivers.opened(this.back)
    const tick = (): void => {
      this.a.tick()
      this.b.tick()
      this.announce()
      this.clock.after(TICK_MS, tick)
    }
    tick()
    this.clock.observer = () => {
      for (const slot of [...OF_A, ...OF_B]) {
        assert.not(this.a.table.isPrimary(slot) && this.b.table.isPrimary(slot), `slot ${slot} has two primaries`)
      }
    }
  }

  get sender() {
    const sender = this.a.replicas.sender(peer('b'))
    assert.ok(sender)
    return sender as NonNullable<typeof sender>
  }

  see(leaving: readonly string[]): void {
    const present = ['a', 'b'].map((name) => ({ name, generation: 1, leaving: leaving.includes(name) }))
    for (const member of [this.a, this.b]) {
      member.view = new ClusterView({ ringNames: ['a', 'b'], present, confirmedGone: [], replicas: 1 })
      member.replicas.markDirty()
    }
  }

  announce(): void {
    if (!this.announces) return
    for (const { slot, under } of this.b.announced.slice(this.#announced))
      this.a.transfer.onTaken(SlotSet.of([slot]), under)
    this.#announced = this.b.announced.length
  }

  /** Makes `a` the primary of the slots, and `b` their replica in sync. */
  owning(slots: readonly number[], under: Term = term('a', this.a.hybrid.next().ms)): this {
    for (const slot of slots) this.a.table.take(slot, under)
    this.a.replicas.markDirty()
    this.clock.runUntilTrue(
      () => slots.every((slot) => this.sender.inSync(slot, this.clock.now())),
      3000,
      'b to be in sync',
      1,
    )
    return this
  }

  leave(): void {
    this.see(['a'])
    this.a.leaving = true
  }

  /** `a` leaves. Its transfer record is in flight, and `b` has not read it. */
  transferring(slots: readonly number[]): this {
    this.owning(slots)
    this.leave()
    this.clock.runUntilTrue(
      () => {
        if (this.network.log.some((line) => line === `a>b ${CallKind.TRANSFER_OFFER}`)) this.out.hold()
        return slots.every((slot) => this.a.table.role(slot) === Role.Migrating)
      },
      500,
      'a transfer record',
      0.25,
    )
    return this
  }

  roles(member: Member, slots: readonly number[]): number[] {
    return [...new Set(slots.map((slot) => member.table.role(slot)))]
  }

  count(kind: number): number {
    return this.network.log.filter((line) => line === `a>b ${kind}`).length
  }
}

/** Sends a transfer offer. Returns the transfer number and the accepted slots. */
function offer(scene: Scene, slots: SlotSet, from: 'a' | 'b' = 'a'): { number: number; accepted: number[] } {
  let response: { number: number; accepted: number[] } | null = null
  const [caller, callee] = from === 'a' ? [scene.a, 'b'] : [scene.b, 'a']
  caller.calls.call(callee, CallKind.TRANSFER_OFFER, encodeSlotSet(slots), 1000, (failure, body) => {
    assert.is(failure, null)
    const { number, accepted } = decode(proto.TransferOfferResponse, body as Buffer)
    response = { number, accepted: [...slotsFromProto(accepted)] }
  })
  scene.clock.advance(3)
  return response as unknown as { number: number; accepted: number[] }
}

function confirm(scene: Scene, number: number): number[] {
  let taken: number[] | null = null
  scene.a.calls.call(
    'b',
    CallKind.TRANSFER_STATUS,
    encode(proto.TransferStatusRequest, { number }),
    1000,
    (_failure, body) => {
      taken = [...decodeSlotSet(body as Buffer)]
    },
  )
  scene.clock.advance(3)
  return taken as unknown as number[]
}

test('a leaving member transfers all slots to its replica, with a short pause and under a higher quorum term', () => {
  const scene = new Scene().owning([...OF_A, ...OF_B])
  const before = scene.a.table.term(OF_A[0] as number)
  scene.leave()
  scene.clock.advance(200)
  for (const slot of [...OF_A, ...OF_B]) {
    assert.is(scene.b.table.role(slot), Role.Primary)
    assert.is(scene.a.table.role(slot), Role.None)
    const now = scene.b.table.term(slot)
    assert.is(now?.name, 'b')
    assert.ok(now?.hasQuorum)
    assert.ok(compareTerms(now, before) > 0)
    assert.is(compareTerms(scene.a.table.term(slot), now), 0)
    assert.ok(scene.a.table.isInSync(slot), 'the old primary is a replica in sync')
  }
  assert.is(scene.a.transfer.transferredTotal, 10)
  assert.is(scene.a.transfer.revertedTotal, 0)
  assert.ok(scene.a.transfer.longestPauseMs <= 2 * TICK_MS + 5, `${scene.a.transfer.longestPauseMs} ms`)
})

/** The numbers of slots that the target has, one after the other, while 512 slots move to it. */
function stepsOfTransfer(scene: Scene): number[] {
  scene.owning(Array.from({ length: 512 }, (_, slot) => slot)).leave()
  const taken = new Set<number>()
  for (let ms = 0; ms < 1500; ms++) {
    scene.clock.advance(1)
    taken.add(scene.b.table.primaries)
  }
  return [...taken]
}

test('many slots move in batches that double up to their limit', () => {
  const scene = new Scene()
  assert.equal(stepsOfTransfer(scene), [0, 16, 48, 112, 240, 368, 496, 512])
  assert.is(scene.b.table.primariesByTerm().size, 1, 'the batches share their term')
})

test('a member that is out of time moves larger batches', () => {
  const scene = new Scene()
  scene.a.transfer.hurry()
  assert.equal(stepsOfTransfer(scene), [0, 16, 48, 112, 240, 496, 512])
})

test('the target is importing until it reads the transfer record or the offer expires', () => {
  const scene = new Scene().owning(OF_A)
  const [slot, last] = [OF_A[0] as number, OF_A[4] as number]
  const isImporting = (of: number): boolean => scene.b.transfer.isImporting(of, scene.clock.now())
  assert.not(isImporting(slot))
  const { number } = offer(scene, SlotSet.of(OF_A.slice(0, 4)))
  assert.ok(isImporting(slot))
  assert.not(isImporting(last), 'it was not offered')
  scene.clock.advance(990)
  assert.ok(isImporting(slot))
  scene.clock.advance(20)
  assert.not(isImporting(slot), 'the offer has expired')
  assert.is(scene.b.transfer.acceptTransfer(peer('a'), number, scene.clock.now()), null)
  const again = offer(scene, SlotSet.of(OF_A))
  assert.ok(isImporting(slot))
  assert.equal(confirm(scene, again.number), [])
  assert.not(isImporting(slot), 'the target has reported that it will not take the slot')
  const third = offer(scene, SlotSet.of(OF_A))
  assert.ok(isImporting(slot))
  assert.ok(scene.b.transfer.acceptTransfer(peer('a'), third.number, scene.clock.now()) !== null)
  assert.not(isImporting(slot), 'the transfer record has been read')
})

test('the new term is higher than the old one, even if that came from a clock an hour ahead', () => {
  const scene = new Scene()
  const ahead = term('a', scene.a.hybrid.physicalMs() + HOUR_MS)
  scene.owning(OF_A, ahead)
  scene.leave()
  scene.clock.advance(1500)
  assert.equal(scene.roles(scene.b, OF_A), [Role.Primary])
  assert.equal(scene.roles(scene.a, OF_A), [Role.None])
  for (const slot of OF_A) assert.ok(compareTerms(scene.b.table.term(slot), ahead) > 0)
  assert.ok(scene.a.hybrid.physicalMs() < ahead.ms - HOUR_MS / 2, 'physical time has not jumped ahead')
})

test('a minority term from a clock an hour ahead is replaced by a higher quorum term, and the replicas adopt it', () => {
  const scene = new Scene()
  const ahead = term('a', scene.a.hybrid.physicalMs() + HOUR_MS, false)
  scene.owning(OF_A, ahead)
  scene.a.transfer.takeNewTerm(SlotSet.of(OF_A), { ...scene.a.table.knownTerm(OF_A[0] as number), hasQuorum: true })
  scene.clock.advance(20)
  for (const slot of OF_A) {
    const now = scene.a.table.term(slot) as Term
    assert.ok(now.hasQuorum && now.ms >= ahead.ms, `${now.ms}`)
    assert.is(compareTerms(scene.b.table.term(slot), now), 0)
    assert.ok(scene.b.table.isInSync(slot))
  }
})

test('the slots for one target move as one batch', () => {
  const scene = new Scene().owning([...OF_A, ...OF_B])
  scene.leave()
  scene.clock.advance(500)
  assert.is(scene.count(CallKind.TRANSFER_OFFER), 1)
  assert.is(new Set(scene.b.announced.map(({ under }) => under.ms * 65_536 + under.counter)).size, 1)
})

test('the target has every write from before the transfer record when it takes over', () => {
  const scene = new Scene()
  const key = 'some key'
  const slot = slotOf(Buffer.from(key))
  scene.owning([slot])
  scene.leave()
  let written = 0
  const writeOn = (): void => {
    if (!scene.a.table.isPrimary(slot)) return
    scene.a.write(key, String(++written))
    scene.clock.after(0.4, writeOn)
  }
  writeOn()
  let checks = 0
  scene.clock.observer = () => {
    if (!scene.b.table.isPrimary(slot)) return
    checks++
    const found = entry('', '', 0)
    assert.ok(scene.b.store.peek(Buffer.from(key), 0, key.length, found))
    assert.is(found.valueBytes().toString(), String(written))
  }
  scene.clock.advance(200)
  assert.ok(written > 10 && checks > 0)
  assert.ok(scene.b.table.isPrimary(slot))
})

test('the preferred primary gets only its own slots back, after 5 s in sync', () => {
  const scene = new Scene().owning([...OF_A, ...OF_B])
  const completeAt = scene.clock.now()
  scene.clock.advance(4900)
  assert.is(scene.count(CallKind.TRANSFER_OFFER), 0)
  scene.clock.runUntilTrue(() => scene.b.table.isPrimary(OF_B[0] as number), 1000, 'a return')
  assert.ok(scene.clock.now() - completeAt >= 4950)
  scene.clock.advance(3000)
  assert.equal(scene.roles(scene.b, OF_B), [Role.Primary])
  assert.equal(scene.roles(scene.a, OF_B), [Role.None])
  assert.equal(scene.roles(scene.a, OF_A), [Role.Primary], 'a keeps its own preferred slots')
})

test('nothing is offered to a member that leaves, or that is not in sync', () => {
  const scene = new Scene().owning(OF_B)
  scene.see(['b'])
  scene.clock.advance(8000)
  assert.is(scene.count(CallKind.TRANSFER_OFFER), 0)
  scene.a.leaving = true
  scene.see(['a', 'b'])
  scene.clock.advance(2000)
  assert.is(scene.count(CallKind.TRANSFER_OFFER), 0)
  scene.see(['a'])
  scene.back.hold()
  scene.clock.advance(1100)
  const before = scene.count(CallKind.TRANSFER_OFFER)
  scene.clock.advance(2000)
  assert.is(scene.count(CallKind.TRANSFER_OFFER), before, 'its acknowledgements do not arrive')
})

test('nothing is offered while the stream has a large backlog', () => {
  const scene = new Scene().owning(OF_A)
  scene.out.hold()
  scene.sender.write((frames) => frames.entry(entry('k', 'v'.repeat(17 * 1024 * 1024), 1)))
  scene.leave()
  scene.clock.advance(500)
  assert.is(scene.count(CallKind.TRANSFER_OFFER), 0)
  scene.out.release()
  scene.clock.advance(200)
  assert.equal(scene.roles(scene.b, OF_A), [Role.Primary])
})

test('an offer that gets no response transfers nothing, and is repeated', () => {
  const scene = new Scene().owning(OF_A)
  scene.network.cut.add('a>b')
  scene.leave()
  scene.clock.advance(5000)
  assert.equal(scene.roles(scene.a, OF_A), [Role.Primary])
  scene.network.cut.delete('a>b')
  scene.clock.advance(5000)
  assert.equal(scene.roles(scene.b, OF_A), [Role.Primary])
})

test('a target accepts only slots that are in sync under the term of the offering member, and none while it leaves', () => {
  const scene = new Scene().owning(OF_A)
  const [complete, partial, foreign, own] = OF_A as [number, number, number, number, number]
  scene.b.table.markOutOfSync(partial)
  scene.b.table.adopt(foreign, { ...term('c', scene.a.hybrid.current().ms + 10) })
  scene.b.table.markInSync(foreign, scene.b.table.term(foreign) as Term)
  const ofB = term('b', scene.a.hybrid.current().ms + 10)
  scene.a.table.adopt(own, ofB)
  scene.b.table.take(own, ofB)
  assert.equal(offer(scene, SlotSet.of([complete, partial, foreign, own, 16_000])).accepted, [complete])
  scene.b.leaving = true
  assert.equal(offer(scene, SlotSet.of([complete])).accepted, [])
})

test('every offer gets a response with a fresh number', () => {
  const scene = new Scene().owning(OF_A)
  const numbers = Array.from({ length: 5 }, () => offer(scene, SlotSet.of(OF_A)).number)
  assert.is(new Set(numbers).size, 5)
})

test('a transfer record is accepted once, from the process that offered, and only with the right number', () => {
  const scene = new Scene().owning(OF_A)
  const { number } = offer(scene, SlotSet.of(OF_A))
  const now = scene.clock.now()
  assert.is(scene.b.transfer.acceptTransfer(peer('c'), number, now), null, 'from another name')
  assert.is(scene.b.transfer.acceptTransfer(peer('a', 2), number, now), null, 'from another process')
  assert.is(scene.b.transfer.acceptTransfer(peer('a'), number + 1, now), null, 'under another number')
  assert.is(scene.b.transfer.acceptTransfer(peer('a'), 0, now), null, 'under no number')
  assert.is.not(scene.b.transfer.acceptTransfer(peer('a'), number, now), null)
  assert.is(scene.b.transfer.acceptTransfer(peer('a'), number, now), null, 'twice')
})

test('a transfer record is accepted only within a second of the offer', () => {
  for (const [afterMs, accepted] of [
    [900, true],
    [1001, false],
    [60_000, false],
  ] as const) {
    const scene = new Scene().owning(OF_A)
    const askedMs = scene.clock.now()
    const { number } = offer(scene, SlotSet.of(OF_A))
    assert.is(
      scene.b.transfer.acceptTransfer(peer('a'), number, askedMs + afterMs + 2) !== null,
      accepted,
      `after ${afterMs} ms`,
    )
  }
})

test('a target that is asked for the status before it has read the transfer record rejects the record later', () => {
  const scene = new Scene().owning(OF_A)
  const { number } = offer(scene, SlotSet.of(OF_A))
  assert.equal(confirm(scene, number), [])
  assert.is(scene.b.transfer.acceptTransfer(peer('a'), number, scene.clock.now()), null)
})

test('every status request returns the slots that the target took', () => {
  const scene = new Scene().owning(OF_A)
  const { number } = offer(scene, SlotSet.of(OF_A))
  const taken = scene.b.transfer.acceptTransfer(peer('a'), number, scene.clock.now())
  taken?.add(OF_A[0] as number)
  taken?.add(OF_A[3] as number)
  for (let i = 0; i < 3; i++) assert.equal(confirm(scene, number), [OF_A[0], OF_A[3]])
  assert.equal(confirm(scene, number + 1), [], 'an unknown number')
})

test('a late transfer record is rejected, and the old primary takes the slots back under a higher term after a status request', () => {
  const scene = new Scene().transferring(OF_A)
  const transferTerm = scene.a.table.term(OF_A[0] as number)
  scene.clock.advance(1050)
  scene.out.release()
  scene.clock.advance(20)
  assert.equal(scene.roles(scene.b, OF_A), [Role.None], 'too late')
  assert.equal(scene.roles(scene.a, OF_A), [Role.Migrating])
  // A leaving member would offer the slots again at once, so a stops leaving.
  scene.a.leaving = false
  scene.see(['b'])
  scene.clock.advance(800)
  assert.equal(scene.roles(scene.a, OF_A), [Role.Migrating], 'not before 2 s')
  assert.is(scene.count(CallKind.TRANSFER_STATUS), 0)
  scene.clock.advance(300)
  assert.is(scene.count(CallKind.TRANSFER_STATUS), 1)
  assert.equal(scene.roles(scene.a, OF_A), [Role.Primary])
  const now = scene.a.table.term(OF_A[0] as number)
  assert.is(now?.name, 'a')
  assert.ok(now?.hasQuorum)
  assert.ok(compareTerms(now, transferTerm) > 0)
  assert.is(scene.a.transfer.revertedTotal, OF_A.length)
  assert.is(scene.a.transfer.transferredTotal, 0)
  for (const slot of OF_A) {
    assert.is(compareTerms(scene.b.table.term(slot), now), 0)
    assert.ok(scene.b.table.isInSync(slot), 'the replica adopts the new term and stays in sync')
  }
})

test('a transfer record that arrives after a negative status is ignored', () => {
  const scene = new Scene().transferring(OF_A)
  scene.a.leaving = false
  scene.see(['b'])
  scene.clock.advance(2200)
  assert.is(scene.a.transfer.revertedTotal, OF_A.length)
  scene.out.release()
  scene.clock.advance(500)
  assert.equal(scene.roles(scene.b, OF_A), [Role.None])
  assert.equal(scene.roles(scene.a, OF_A), [Role.Primary])
})

test('no slot is taken back for as long as the target is unreachable', () => {
  const scene = new Scene().transferring(OF_A)
  scene.network.cut.add('a>b')
  scene.clock.advance(20_000)
  assert.equal(scene.roles(scene.a, OF_A), [Role.Migrating])
  assert.is(scene.a.transfer.revertedTotal, 0)
  assert.ok(scene.count(CallKind.TRANSFER_STATUS) >= 10, 'the old primary keeps asking')
  scene.network.cut.delete('a>b')
  scene.a.leaving = false
  scene.see(['b'])
  scene.clock.advance(1200)
  assert.equal(scene.roles(scene.a, OF_A), [Role.Primary])
})

test('no slot is taken back while the responses of the target are lost', () => {
  const scene = new Scene().transferring(OF_A)
  scene.network.cut.add('b>a')
  scene.clock.advance(10_000)
  assert.equal(scene.roles(scene.a, OF_A), [Role.Migrating])
  assert.is(scene.a.transfer.revertedTotal, 0)
})

test('if the announcement of the target is lost, the status request completes the transfer', () => {
  const scene = new Scene().owning(OF_A)
  scene.announces = false
  scene.leave()
  scene.clock.advance(1900)
  assert.equal(scene.roles(scene.b, OF_A), [Role.Primary])
  assert.equal(scene.roles(scene.a, OF_A), [Role.Migrating])
  scene.clock.advance(400)
  assert.equal(scene.roles(scene.a, OF_A), [Role.None])
  assert.is(scene.a.transfer.transferredTotal, OF_A.length)
  assert.is(scene.a.transfer.revertedTotal, 0)
  assert.ok(scene.a.transfer.longestPauseMs >= 2000)
})

test('if the target took a part of a batch, only the rest is taken back', () => {
  const scene = new Scene().transferring(OF_A)
  const [first, ...rest] = OF_A as [number, ...number[]]
  // The target can take only the first slot. The others have a higher term when it reads the
  // record.
  scene.announces = false
  for (const slot of rest) scene.b.table.adopt(slot, term('c', scene.a.hybrid.current().ms + 1_000_000))
  scene.out.release()
  scene.clock.advance(20)
  assert.is(scene.b.table.role(first), Role.Primary)
  scene.a.leaving = false
  scene.see(['b'])
  scene.clock.advance(2300)
  assert.is(scene.a.table.role(first), Role.None)
  assert.equal(scene.roles(scene.a, rest), [Role.Primary])
  assert.is(scene.a.transfer.revertedTotal, rest.length)
})

test('a slot that is lost before the target responds is not transferred', () => {
  const scene = new Scene().owning(OF_A)
  scene.leave()
  scene.clock.runUntilTrue(() => scene.count(CallKind.TRANSFER_OFFER) === 1, 500, 'an offer', 0.25)
  const [deposed, ...rest] = OF_A as [number, ...number[]]
  const rival = term('c', scene.a.hybrid.current().ms + 1_000_000)
  scene.a.table.adopt(deposed, rival)
  scene.clock.advance(200)
  assert.is(scene.a.table.role(deposed), Role.None)
  assert.is(compareTerms(scene.a.table.term(deposed), rival), 0)
  assert.is(scene.b.table.role(deposed), Role.None)
  assert.equal(scene.roles(scene.b, rest), [Role.Primary])
})

test('nothing is transferred to a target that has restarted since the offer', () => {
  const scene = new Scene().owning(OF_A)
  scene.leave()
  scene.clock.runUntilTrue(() => scene.count(CallKind.TRANSFER_OFFER) === 1, 500, 'an offer', 0.25)
  const present = [
    { name: 'a', generation: 1, leaving: true },
    { name: 'b', generation: 2, leaving: false },
  ]
  scene.a.view = new ClusterView({ ringNames: ['a', 'b'], present, confirmedGone: [], replicas: 1 })
  scene.clock.advance(20)
  assert.equal(scene.roles(scene.a, OF_A), [Role.Primary])
})

test('nothing is transferred to a target that has begun to leave since the offer', () => {
  const scene = new Scene().owning(OF_A)
  scene.leave()
  scene.clock.runUntilTrue(() => scene.count(CallKind.TRANSFER_OFFER) === 1, 500, 'an offer', 0.25)
  scene.see(['a', 'b'])
  scene.clock.advance(100)
  assert.equal(scene.roles(scene.a, OF_A), [Role.Primary])
  assert.equal(scene.roles(scene.b, OF_A), [Role.None])
})

test('only an announcement with exactly the transferred term ends the migration', () => {
  const scene = new Scene().transferring(OF_A)
  const slot = OF_A[0] as number
  const transferTerm = scene.a.table.term(slot) as Term
  scene.a.transfer.onTaken(SlotSet.of([slot]), { ...transferTerm, ms: transferTerm.ms + 1 })
  scene.a.transfer.onTaken(SlotSet.of([slot]), { ...transferTerm, generation: 2 })
  assert.is(scene.a.table.role(slot), Role.Migrating)
  scene.a.transfer.onTaken(SlotSet.of([slot]), { ...transferTerm })
  assert.is(scene.a.table.role(slot), Role.None)
  scene.a.transfer.onTaken(SlotSet.of([slot]), { ...transferTerm })
  assert.is(scene.a.transfer.transferredTotal, 1)
})

test('replicas stay in sync when a minority term becomes a quorum term', () => {
  const scene = new Scene().owning(OF_A, term('a', new FakeClock().wallMs(), false))
  scene.a.transfer.takeNewTerm(SlotSet.of(OF_A), { ...scene.a.table.knownTerm(OF_A[0] as number), hasQuorum: true })
  scene.clock.advance(20)
  for (const slot of OF_A) {
    assert.is(scene.a.table.role(slot), Role.Primary)
    const now = scene.a.table.term(slot)
    assert.ok(now?.hasQuorum && now.name === 'a')
    assert.is(compareTerms(scene.b.table.term(slot), now), 0)
    assert.ok(scene.b.table.isInSync(slot))
    assert.is(scene.b.table.role(slot), Role.None)
  }
})

test('locked slots are transferred after their locks have ended', () => {
  const scene = new Scene().owning(OF_A)
  const [locked] = OF_A as [number]
  scene.a.table.lockedSlots.add(locked)
  scene.leave()
  scene.clock.advance(500)
  assert.equal(scene.roles(scene.a, OF_A), [Role.Primary, Role.None])
  scene.a.table.lockedSlots.delete(locked)
  scene.clock.advance(500)
  assert.equal(scene.roles(scene.a, OF_A), [Role.None])
})

test('a transfer keeps the history and the rank of each slot', () => {
  const { ms } = new HybridClock(new FakeClock()).next()
  const terms = [term('a', ms), term('a', ms - 1), { ...term('a', ms), hasQuorum: false }]
  const scene = new Scene()
  for (const [i, before] of terms.entries()) scene.owning(OF_A.slice(i, i + 1), before)
  scene.leave()
  scene.clock.advance(1000)
  for (const [i, before] of terms.entries()) {
    const after = scene.b.table.knownTerm(OF_A[i] as number)
    assert.equal([after.name, sameHistory(after, before), after.hasQuorum], ['b', true, before.hasQuorum])
  }
})

test.run()
