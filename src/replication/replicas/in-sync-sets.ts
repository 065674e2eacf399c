/**
 * In-sync sets: records at all members which copies of a slot have every confirmed write. A
 * failover reads these records (`ownership/in-sync-rule.ts`). A cache without volumes keeps none.
 *
 * The primary changes the set of a slot in three steps:
 *
 * 1. It proposes the replicas that are in sync and respond. From now on, a store confirms a write
 *    only if that is right under both the old set and the proposed one.
 * 2. It waits until the proposed replicas have acknowledged all earlier writes.
 * 3. It sends the set to all members. When a quorum has stored it, the primary stores it too, and
 *    the old set no longer counts. A cache does not wait for the quorum.
 *
 * A member stores no set of a history that a ballot has ended (`ownership/failover.ts`). So either
 * the failover sees the new set, or the set gets no quorum. A planned transfer keeps the set.
 *
 * A set also records the number of voters. If that is one, the only pod of a store confirms its own
 * writes. Members that are only absent remain voters (`node/voter-list.ts`).
 */
import { CallKind } from '../../generated/peer.ts'
import { coalesced } from '../../lib/clock.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { filterRanges, forEachRange, type RangeEnd, sameUntil } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps } from '../../model/version.ts'
import { sameHistory, type Term } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import {
  decodeInSyncSets,
  decodeSlotSet,
  encodeInSyncSets,
  encodeSlotSet,
  type InSyncSet,
  type Since,
} from '../core/messages.ts'
import { addToGroup } from '../core/slot-table.ts'
import { CALL_TIMEOUT_MS } from '../options.ts'
import { mayConfirm, mustSync } from '../ownership/in-sync-rule.ts'
import type { MajorityLease } from '../ownership/majority-lease.ts'
import type { ReplicationSender } from '../stream/sender.ts'
import type { Replicas } from './replicas.ts'

/** Another member, which stores the sets of this one. */
interface Witness {
  /** The slots whose latest set it has stored. */
  readonly stored: SlotSet
  isCalled: boolean
}

type Lease = Pick<MajorityLease, 'isQuorum' | 'isOnlyVoter' | 'isNeededBy' | 'refusesWrites'>

const NONE: readonly InSyncSet[] = []

export class InSyncSets {
  /** Functions to call whenever sets or their replicas may have changed. */
  readonly listeners = new Set<() => void>()
  /** Calls `review` at the end of this turn. */
  readonly reviewSoon: () => void
  readonly #context: Context
  readonly #replicas: Replicas
  readonly #lease: Lease
  readonly #recorded = new Array<InSyncSet | null>(SLOT_COUNT).fill(null)
  readonly #since = new Array<Since>(SLOT_COUNT).fill('running')
  /** By slot: the sets that this member has proposed since the recorded one, oldest first. */
  readonly #proposed = new Array<readonly InSyncSet[]>(SLOT_COUNT).fill(NONE)
  /** The proposals whose replicas have not acknowledged all earlier writes (step 2). */
  readonly #unsynced = new WeakMap<InSyncSet, 'waiting' | 'failed'>()
  readonly #witnesses = new WeakMap<ReplicationSender, Witness>()
  readonly #advanceSoon: () => void
  #closed = false

  constructor(context: Context, replicas: Replicas, lease: Lease) {
    this.#context = context
    this.#replicas = replicas
    this.#lease = lease
    this.reviewSoon = coalesced(context.clock, 'soon', () => this.review())
    this.#advanceSoon = coalesced(context.clock, 'soon', () => this.#advance())
    context.calls.handle(CallKind.RECORD_IN_SYNC, (_from, body, respond) =>
      respond?.(encodeSlotSet(this.#receive(decodeInSyncSets(body)))),
    )
  }

  of(slot: number): InSyncSet | null {
    return this.#recorded[slot] ?? null
  }

  since(slot: number): Since {
    return this.#since[slot] as Since
  }

  restored(slot: number, set: InSyncSet | null, since: Since): void {
    this.#recorded[slot] = set
    this.#since[slot] = since
  }

  /**
   * Whether a write that this member has executed under `term` may be confirmed to its client.
   * `replicas` are the in-sync replicas that have acknowledged it.
   */
  confirms(slot: number, term: Term, replicas: readonly string[]): boolean {
    if (this.#context.partition === 'serve') return true
    const set = this.of(slot)
    if (set === null || !sameHistory(set.term, term) || !mayConfirm(set, replicas)) return false
    return this.#proposals(slot).every((proposal) => mayConfirm(proposal, replicas))
  }

  /** Whether this is a store, and the slot's set, or a proposed one, lists no replica. */
  needsSync(slot: number): boolean {
    if (this.#context.partition === 'serve') return false
    const set = this.of(slot)
    return set === null || mustSync(set) || this.#proposals(slot).some(mustSync)
  }

  /** Calls `done` once a write that `confirms` allows would survive a crash of this member. */
  whenDurable(slot: number, timeoutMs: number, done: (isDurable: boolean) => void): void {
    const { log } = this.#context.store
    if (log !== null && this.needsSync(slot)) log.whenSynced(timeoutMs, done)
    else done(true)
  }

  /**
   * Whether this member is the only voter of a store on Kubernetes. No other kind of discovery can
   * tell a single member from one whose peers are absent.
   */
  get isOnlyPod(): boolean {
    return this.#lease.isOnlyVoter && this.#context.members.usesKubernetes
  }

  /** Whether the writes under `term` may be confirmed without a replica. O(1). */
  confirmsAlone(slot: number, term: Term): boolean {
    if (!this.isOnlyPod || this.#proposals(slot) !== NONE) return false
    // A new store records no in-sync set until it has its first entry. If it has never had an
    // entry, the request has written nothing, and is safe to confirm.
    if (!term.hasQuorum && this.#context.store.highestStamp.ms === 0) return true
    const set = this.of(slot)
    return set?.voters === 1 && set.members.length === 1 && sameHistory(set.term, term)
  }

  /** Whether a failover may count on the copy of this member, so that it must not be deleted. */
  lists(slot: number, name: string): boolean {
    return [this.of(slot), ...this.#proposals(slot)].some((set) => set?.members.includes(name))
  }

  /**
   * Whether this replica of a store must still wait for an in-sync set that lists it. It does not
   * wait without a quorum, or while its primary still has `partition=serve` in a rolling update,
   * because the primary may then record no set.
   */
  awaitsListing(slot: number): boolean {
    const { partition, self, table } = this.#context
    const [set, term] = [this.of(slot), table.knownTerm(slot)]
    if (partition === 'serve' || this.#lease.refusesWrites) return false
    const isListed = this.since(slot) === 'running' && set?.members.includes(self().name) && sameHistory(set.term, term)
    return !isListed && this.#lease.isNeededBy(term)
  }

  /** Whether the replica can continue with the recorded set if the slot is transferred to it. */
  mayTransfer(slot: number, to: ReplicationSender): boolean {
    if (!this.#isUsed) return true
    return this.#isSettled(slot) && this.lists(slot, to.peer.name) && this.#witness(to).stored.has(slot)
  }

  /**
   * Proposes sets for the slots whose replicas have changed, and repeats failed calls. O(slots).
   */
  review(): void {
    if (!this.#isUsed) return
    // A primary that hears nobody must not tell the others that its copy is the only one.
    if (!this.#context.isFenced() && this.#isQuorum([...this.#replicas.all()])) this.#propose()
    this.#advance()
  }

  close(): void {
    this.#closed = true
  }

  get #isUsed(): boolean {
    return this.#context.partition === 'refuse' || this.#context.store.log !== null
  }

  #propose(): void {
    const { hybrid, members, self, store, table, view } = this.#context
    const voters = members.voters().mayRun.size
    // If all members stop, the primary lists only itself. Its volume then needs no other at a
    // start.
    const isLast = store.log !== null && view().areAllLeaving
    const endOf: RangeEnd = (from, to) => this.#rangeEnd(from, this.#replicas.rangeEnd(from, to))
    // A single member without any write may have a new volume beside those of a stopped cluster. A
    // recorded set would let it start without waiting for them.
    const isUnused = view().size === 1 && store.highestStamp.ms === 0
    for (const [term, slots] of table.primariesByTerm()) {
      if (isUnused && !term.hasQuorum) continue
      const groups = new Map<string, { set: InSyncSet; replicas: ReplicationSender[]; slots: SlotSet }>()
      forEachRange(slots, endOf, (from, to) => {
        const last = this.#latest(from)
        const isListed = ({ peer }: ReplicationSender): boolean => last?.members.includes(peer.name) === true
        const heard = this.#replicas.of(from).filter(({ isSilent }) => !isSilent)
        // A new primary needs a round trip to learn which replicas are in sync.
        if (heard.some((one) => isListed(one) && !one.hasReadStateFrame(from))) return
        const replicas = heard.filter(
          (one) => one.inSyncSlots.has(from) && (!one.isLeaving || (isListed(one) && !isLast)),
        )
        const isSame =
          last?.members.length === replicas.length + 1 && replicas.every(isListed) && last.voters === voters
        if (isSame && sameHistory(last.term, term) && this.#unsynced.get(last) !== 'failed') return
        const names = [self().name, ...replicas.map(({ peer }) => peer.name)].sort()
        const id = names.join()
        const group = groups.get(id) ?? {
          set: { ...hybrid.nextAbove(term), term, members: names, voters },
          replicas,
          slots: new SlotSet(),
        }
        groups.set(id, group)
        group.slots.addRange(from, to)
        this.#proposed.fill([...this.#proposals(from), group.set], from, to)
      })
      for (const group of groups.values()) this.#sync(group.set, group.replicas, group.slots)
    }
  }

  #sync(set: InSyncSet, replicas: readonly ReplicationSender[], slots: SlotSet): void {
    this.#forget(slots)
    let open = replicas.length
    if (open > 0) this.#unsynced.set(set, 'waiting')
    for (const replica of replicas) {
      // The frame also moves the position of the replica's copy past the stamp of the set.
      replica.write((frames) => frames.noOp())
      replica.onAllAcknowledged((arrival) => {
        if (arrival !== 'held' || slots.copy().removeAll(replica.inSyncSlots).size > 0)
          this.#unsynced.set(set, 'failed')
        else if (--open === 0) this.#unsynced.delete(set)
        this.#advanceSoon()
      })
    }
  }

  /** Sends the sets to the members that lack them, and records those that a quorum has stored. */
  #advance(): void {
    if (this.#closed) return
    const { table } = this.#context
    const senders = [...this.#replicas.all()]
    const synced = filterRanges(table.primarySlots, this.#rangeEnd, (slot) => {
      const set = this.#latest(slot)
      return set !== null && sameHistory(set.term, table.knownTerm(slot)) && !this.#unsynced.has(set)
    })
    for (const sender of senders) this.#send(sender, synced)
    const endOf: RangeEnd = (from, to) =>
      senders.reduce((end, one) => this.#witness(one).stored.sameUntil(from, end), this.#rangeEnd(from, to))
    const accepted = filterRanges(
      synced,
      endOf,
      (slot) => !this.#isSettled(slot) && this.#isQuorum(senders.filter((one) => this.#witness(one).stored.has(slot))),
    )
    for (const slot of accepted) this.#record(slot, this.#latest(slot) as InSyncSet)
    for (const listener of [...this.listeners]) listener()
  }

  #send(sender: ReplicationSender, slots: SlotSet): void {
    const witness = this.#witness(sender)
    const sets = new Map<InSyncSet, SlotSet>()
    if (witness.isCalled) return
    forEachRange(slots.copy().removeAll(witness.stored), this.#rangeEnd, (from, to) =>
      addToGroup(sets, this.#latest(from) as InSyncSet, from, to),
    )
    if (sets.size === 0) return
    witness.isCalled = true
    const request = encodeInSyncSets(sets)
    this.#context.relayedCalls.call(
      sender.peer.name,
      CallKind.RECORD_IN_SYNC,
      request,
      CALL_TIMEOUT_MS,
      (_failure, body) => {
        witness.isCalled = false
        if (body === null) return
        const stored = decodeSlotSet(body)
        for (const [set, sent] of sets)
          for (const slot of sent.retainAll(stored)) if (this.#latest(slot) === set) witness.stored.add(slot)
        if (stored.size > 0) this.#advanceSoon()
      },
    )
  }

  /** Stores the sets of another primary. Returns the slots for which it has done so. */
  #receive(sets: ReadonlyMap<InSyncSet, SlotSet>): SlotSet {
    const { hybrid, table } = this.#context
    const stored = new SlotSet()
    for (const [set, slots] of sets) {
      hybrid.observe(set)
      for (const slot of slots.removeAll(table.primarySlots)) {
        const [term, known] = [table.term(slot), this.of(slot)]
        if (term === null || !sameHistory(term, set.term)) continue
        const order = known === null || !sameHistory(known.term, term) ? 1 : compareStamps(set, known)
        if (order < 0) continue
        // An equal set keeps its object, so that neighbouring slots stay one range.
        this.#record(slot, order === 0 ? (known as InSyncSet) : set)
        stored.add(slot)
      }
    }
    this.#forget(stored)
    return stored
  }

  #record(slot: number, set: InSyncSet): void {
    this.restored(slot, set, 'running')
    this.#proposed[slot] = NONE
    this.#context.table.changedCopies.add(slot)
  }

  /** Notes that no witness is known to have the latest set of these slots. */
  #forget(slots: SlotSet): void {
    for (const sender of this.#replicas.all()) this.#witness(sender).stored.removeAll(slots)
  }

  #isQuorum(others: readonly ReplicationSender[]): boolean {
    return this.#context.partition === 'serve' || this.#lease.isQuorum(others.map(({ peer }) => peer.name))
  }

  #isSettled(slot: number): boolean {
    const set = this.of(slot)
    return set !== null && this.#proposals(slot) === NONE && sameHistory(set.term, this.#context.table.knownTerm(slot))
  }

  #proposals(slot: number): readonly InSyncSet[] {
    return this.#proposed[slot] as readonly InSyncSet[]
  }

  #latest(slot: number): InSyncSet | null {
    return this.#proposals(slot).at(-1) ?? this.of(slot)
  }

  #witness(sender: ReplicationSender): Witness {
    return this.#witnesses.getOrInsertComputed(sender, () => ({ stored: new SlotSet(), isCalled: false }))
  }

  readonly #rangeEnd: RangeEnd = (from, to) =>
    sameUntil(this.#proposed, from, sameUntil(this.#recorded, from, this.#context.table.termRangeEnd(from, to)))
}
