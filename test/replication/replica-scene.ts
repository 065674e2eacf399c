/**
 * A member with a copy of one slot, and two others, `one` and `other`, that stream the slot to it
 * over links on which a message takes a millisecond.
 */

import { CallKind } from '../../src/generated/peer.ts'
import { AtomicUnit } from '../../src/model/atomic-unit.ts'
import type { Entry } from '../../src/model/entry.ts'
import { HybridClock } from '../../src/model/hybrid-clock.ts'
import { slotOf } from '../../src/model/slot.ts'
import { SlotSet } from '../../src/model/slot-set.ts'
import { ClusterView, type Term } from '../../src/placement/index.ts'
import type { Context } from '../../src/replication/core/context.ts'
import { encodeSlotSet } from '../../src/replication/core/messages.ts'
import { LocalReplicas } from '../../src/replication/local-replicas.ts'
import { Evictions } from '../../src/replication/memory/evictions.ts'
import { MemoryPressure } from '../../src/replication/memory/memory-pressure.ts'
import { OwnershipTransfer } from '../../src/replication/ownership/transfer.ts'
import { AckWaiters } from '../../src/replication/replicas/ack-waiters.ts'
import { Replicas } from '../../src/replication/replicas/replicas.ts'
import { ReplicaState, ReplicationSender } from '../../src/replication/stream/sender.ts'
import { SlotStreams } from '../../src/replication/stream/slot-streams.ts'
import { UnassignedCopies } from '../../src/replication/unassigned-copies.ts'
import type { Store } from '../../src/store/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import {
  contextOf,
  entry,
  FakeLink,
  FakeNetwork,
  IGNORED_EVENTS,
  NO_SETS,
  newStore,
  newTable,
  peer,
  term,
} from './fakes.ts'

export const KEY = 'k'
export const SLOT = slotOf(Buffer.from(KEY))
export const EARLIER = term('one', 100)
export const LATER = term('other', 200)

export class Scene {
  readonly clock: FakeClock
  readonly hybrid: HybridClock
  readonly store: Store
  readonly context: Context
  readonly network: FakeNetwork
  readonly table = newTable()
  readonly localReplicas: LocalReplicas
  readonly streams: SlotStreams
  readonly unassigned: UnassignedCopies
  isAssigned = false
  /** Whether this member may take the slot over with its copy. */
  isClaimed = false
  /** Whether the owner allows to delete the copy. */
  isDeletable = true
  readonly #primaries = new Map<string, ReplicationSender>()

  constructor(given: Partial<Context> & { clock?: FakeClock; store?: Store } = {}) {
    this.clock = given.clock ?? new FakeClock()
    this.store = given.store ?? newStore()
    this.hybrid = new HybridClock(this.clock)
    this.network = new FakeNetwork(this.clock)
    const context = contextOf({
      ...given,
      self: () => peer('me'),
      clock: this.clock,
      hybrid: this.hybrid,
      store: this.store,
      calls: this.network.join(peer('me')),
      table: this.table,
      view: () =>
        new ClusterView({
          ringNames: this.isAssigned ? ['me', 'one'] : ['one'],
          present: [],
          confirmedGone: [],
          replicas: 1,
        }),
    })
    const evictions = new Evictions(context)
    const replicas = new Replicas(context, evictions)
    const streams = new SlotStreams(context)
    const pressure = new MemoryPressure(context, streams, evictions)
    const transfer = new OwnershipTransfer(context, replicas, streams, NO_SETS)
    const rules = { invalidate: () => {} }
    const isClaimed = (): boolean => this.isClaimed
    this.streams = streams
    this.context = context
    const ackWaiters = new AckWaiters(this.clock, replicas, this.table, NO_SETS)
    this.unassigned = new UnassignedCopies(context, { streams, replicas, sets: NO_SETS, ackWaiters, isClaimed })
    // The tests call `review` themselves.
    const unassigned = { reviewSoon: () => {} }
    const parts = { replicas, streams, pressure, transfer, unassigned, rules, isClaimed }
    this.localReplicas = new LocalReplicas(context, parts)
    for (const name of ['one', 'other'])
      this.network
        .join(peer(name))
        .handle(CallKind.MAY_DELETE_COPY, (_from, _body, respond) =>
          respond?.(encodeSlotSet(SlotSet.of(this.isDeletable ? [SLOT] : []))),
        )
  }

  /** The stream of a primary. */
  of(name: string): ReplicationSender {
    const known = this.#primaries.get(name)
    if (known !== undefined) return known
    const sender = new ReplicationSender(peer('me'), this.clock, this.hybrid, new AtomicUnit(), IGNORED_EVENTS)
    const back = new FakeLink(this.clock, peer(name), (message) => sender.received(message))
    const handlers = this.localReplicas.accepted(back)
    sender.opened(new FakeLink(this.clock, peer('me'), (message) => handlers.message(message)))
    this.#primaries.set(name, sender)
    this.clock.advance(10)
    return sender
  }

  /** The owner, whose copy differs, streams the slot to this member, and a write to it. */
  streamed(under: Term, value: string): this {
    const sender = this.of(under.name)
    sender.setState(SLOT, ReplicaState.Streaming)
    sender.noteStateFrame(SlotSet.of([SLOT]))
    sender.write((frames) => frames.follow(under, [{ slot: SLOT, digest: { high: 1, low: 2 } }], false))
    sender.writeEntry(entry(KEY, value, under.ms + 1, 0, under.name))
    return this.pass(10)
  }

  /** The owner sends the digest of its copy, which is equal to the one here or not. */
  compared(under: Term, isEqual: boolean): this {
    const digest = isEqual ? this.store.slotDigest(SLOT) : { high: 1, low: 2 }
    this.of(under.name).write((frames) => frames.check(under, [{ slot: SLOT, digest }]))
    return this.pass(10)
  }

  /** The owner sends a snapshot with these entries. */
  copied(under: Term, entries: readonly Entry[]): this {
    this.of(under.name).write((frames) => {
      frames.beginSnapshot(SLOT, true)
      for (const copied of entries) frames.snapshotEntry(copied, 0)
      frames.endSnapshot()
    })
    return this.pass(10)
  }

  /** The owner has sent a snapshot, and its digest, which is equal to the one here or not. */
  filled(under: Term, isEqual: boolean): this {
    const digest = isEqual ? this.store.slotDigest(SLOT) : { high: 1, low: 2 }
    this.of(under.name).write((frames) => frames.complete(under, [{ slot: SLOT, digest }]))
    return this.pass(10)
  }

  pass(ms: number): this {
    this.clock.advance(ms)
    return this
  }

  /** Reviews the copies `times` times, a second apart. */
  review(times: number): this {
    for (let i = 0; i < times; i++) {
      this.unassigned.review()
      this.pass(1000)
    }
    return this
  }

  get hasCopy(): boolean {
    return this.store.slotEntries(SLOT) > 0
  }
}
