/**
 * Local replicas: the copies that this member keeps of other members' slots, and the streams that
 * update them.
 *
 * A copy takes entries only from the one stream that covers its slot. A primary starts to stream a
 * slot by sending a follow frame, which has the digest (checksum) of the slot's entries. If this
 * member's copy has the same digest, it is in sync at once. Any other copy is emptied and gets a
 * snapshot. The primary also sends digests in the background (anti-entropy).
 * A store keeps a complete copy until the snapshot has replaced it (`stream/old-copies.ts`).
 *
 * A copy whose primary is alive but silent is no longer in sync, but stays complete.
 */

import { CommandRunner } from '../collections/index.ts'
import { CallKind } from '../generated/peer.ts'
import { garbage } from '../lib/garbage.ts'
import type { Delta } from '../model/delta.ts'
import { Entry } from '../model/entry.ts'
import { EntryHandle } from '../model/entry-handle.ts'
import { MAX_SKEW_MS } from '../model/hybrid-clock.ts'
import type { InvalidationRule } from '../model/invalidation-rule.ts'
import type { RequestBatch } from '../model/request-batch.ts'
import { SLOT_COUNT, slotOf } from '../model/slot.ts'
import { filterRanges } from '../model/slot-ranges.ts'
import { SlotSet } from '../model/slot-set.ts'
import { compareStamps } from '../model/version.ts'
import { sameHistory, sameTerm, type Term } from '../placement/index.ts'
import type { Context } from './core/context.ts'
import { type Copy, encodeTerms } from './core/messages.ts'
import { type PeerIdentity, type PeerLink, type PeerLinkEvents, sameProcess } from './core/peers.ts'
import { digestOf } from './core/slot-store.ts'
import { Role } from './core/slot-table.ts'
import type { MemoryPressure } from './memory/memory-pressure.ts'
import { PRIMARY_SILENCE_MS } from './options.ts'
import type { RoutingTableBroadcast } from './ownership/routing-table.ts'
import type { OwnershipTransfer } from './ownership/transfer.ts'
import type { Replicas } from './replicas/replicas.ts'
import type { DigestCheck, ReplicaStatus } from './stream/frames.ts'
import { closeOnMalformed } from './stream/link-guard.ts'
import { type ReceiverEvents, ReplicationReceiver } from './stream/receiver.ts'
import type { SlotStreams } from './stream/slot-streams.ts'
import type { UnassignedCopies } from './unassigned-copies.ts'

export interface LocalReplicaParts {
  readonly replicas: Replicas
  readonly streams: SlotStreams
  readonly pressure: MemoryPressure
  readonly transfer: OwnershipTransfer
  readonly unassigned: Pick<UnassignedCopies, 'reviewSoon'>
  readonly rules: Pick<RoutingTableBroadcast, 'invalidate'>
  /**
   * Whether this member may still use its copy of the slot to become the slot's primary. If so, it
   * must not accept the replication stream of another primary, whose data would replace the copy.
   */
  readonly isClaimed: (slot: number) => boolean
}

export class LocalReplicas implements ReceiverEvents {
  /**
   * The number of entries that this replica has removed because its copy of their slot differed
   * from the primary's copy.
   */
  replacedEntriesTotal = 0
  /**
   * Counts how often a copy on this member differed from its primary's copy, although it had
   * received the replication stream without a gap.
   */
  differedTotal = 0
  /**
   * Counts the copies from the volume that were replaced because they had diverged from the
   * primary, or because their slot has started empty.
   */
  divergedTotal = 0
  readonly #context: Context
  readonly #parts: LocalReplicaParts
  readonly #streams: SlotStreams
  readonly #receivers = new Map<string, ReplicationReceiver>()
  readonly #found = new Entry()
  readonly #handle = new EntryHandle()
  readonly #commands = new CommandRunner()

  constructor(context: Context, parts: LocalReplicaParts) {
    this.#context = context
    this.#parts = parts
    this.#streams = parts.streams
  }

  /**
   * Returns the handlers for a connection over which another member streams its slots to this one.
   */
  accepted(link: PeerLink): PeerLinkEvents {
    let receiver = this.#receivers.get(link.peer.name)
    if (receiver === undefined || receiver.peer.generation < link.peer.generation) {
      receiver = new ReplicationReceiver(link.peer, this.#context.clock, this)
      this.#receivers.set(link.peer.name, receiver)
    } else if (receiver.peer.generation > link.peer.generation) {
      link.close()
      return { message: () => {}, closed: () => {} }
    }
    const current = receiver
    current.opened(link)
    return closeOnMalformed(link, this.#context.logger, {
      message: (message) => {
        current.received(message)
        this.#context.hybrid.observe(current.position)
      },
      closed: () => current.linkClosed(link),
    })
  }

  // The following methods handle the frames of a replication stream. The interface `ReceiverEvents`
  // documents them.

  marked(buffer: Buffer, start: number, end: number): void {
    this.#context.marks.add(buffer, start, end)
  }

  lookUpBatch(batch: RequestBatch): void {
    this.#context.store.lookUpBatch(batch)
  }

  entry(receiver: ReplicationReceiver, entry: Entry, batch: RequestBatch, i: number): number {
    const slot = batch.slot[i] as number
    const { discards, hybrid, store } = this.#context
    if (this.#streams.last(slot) !== receiver) return slot
    if (!discards.finish(slot)) this.#streams.old.beforeChange(slot, entry)
    store.handleAt(batch, i, hybrid.physicalMs(), this.#handle)
    return this.#applyWrite(entry, slot)
  }

  delta(receiver: ReplicationReceiver, entry: Entry, delta: Delta): number {
    const { key, keyStart, keyEnd } = entry
    const slot = slotOf(key, keyStart, keyEnd)
    const { discards, store, table } = this.#context
    if (this.#streams.last(slot) !== receiver) return slot
    if (!discards.finish(slot)) this.#streams.old.beforeChange(slot, entry)
    const found = this.#found
    const isKnown = store.peek(key, keyStart, keyEnd, found, slot, this.#handle)
    // A flush or invalidation has already made the resulting entry invalid, so the delta need not
    // be applied to compute its value.
    if (store.isInvalidated(entry)) return this.#applyWrite(entry, slot)
    if (!isKnown || !this.#commands.follow(delta, found, entry)) {
      // The delta cannot be applied, because this replica lacks the version of the key that the
      // delta is based on. If the replica has another version of the key, that version is now
      // outdated and is removed. The copy of the slot is marked as incomplete.
      if (isKnown) store.drop(key, keyStart, keyEnd, found)
      table.copyIncomplete(slot)
      return slot
    }
    return this.#applyWrite(entry, slot, delta)
  }

  /**
   * Stores a write from the primary. The entry's key must already have been looked up, with the
   * result in `#handle`. Returns -1 on success, or the slot number if the write did not fit into
   * memory.
   */
  #applyWrite(entry: Entry, slot: number, delta?: Delta): number {
    const isStored = this.#store(entry, slot, this.#handle, delta)
    this.#parts.pressure.onWrite()
    return isStored ? -1 : slot
  }

  /**
   * Stores an entry in this member's copy of the slot. If the entry does not fit into memory, the
   * whole copy is emptied, and the result is false.
   */
  #store(entry: Entry, slot: number, handle?: EntryHandle, delta?: Delta, accessMark?: number): boolean {
    const { hybrid, store } = this.#context
    const { key, keyStart, keyEnd } = entry
    garbage.freeRetired()
    hybrid.observe(entry)
    let outcome = store.apply(entry, hybrid.physicalMs(), slot, handle, delta, accessMark)
    // The store has rejected the primary's entry, because it has a newer version of the key. That
    // version can be a leftover from a former primary, because emptying a large copy takes several
    // turns of the event loop. The current primary's entry must win, so the leftover is removed.
    if (outcome === 'stale' && store.peek(key, keyStart, keyEnd, this.#found, slot)) {
      store.drop(key, keyStart, keyEnd, this.#found)
      outcome = store.apply(entry, hybrid.physicalMs(), slot, undefined, undefined, accessMark)
    }
    if (outcome === 'full') this.#parts.pressure.giveUp(slot)
    return outcome !== 'full'
  }

  unit(apply: () => void): void {
    this.#context.store.unit.run('admitted', apply)
  }

  dropped(receiver: ReplicationReceiver, entry: Entry, isConflict: boolean): void {
    const { conflicted, hybrid, store, replicaDropped } = this.#context
    const { key, keyStart, keyEnd } = entry
    const slot = slotOf(key, keyStart, keyEnd)
    const found = this.#found
    if (this.#streams.last(slot) !== receiver) return
    this.#streams.old.beforeChange(slot, entry)
    if (!store.peek(key, keyStart, keyEnd, found, slot)) return
    if (isConflict) conflicted(found)
    else replicaDropped(found)
    // The primary does not say whether it removed the entry by eviction or by expiry. If the entry
    // is about to expire here, it is assumed to have expired, because the primary's clock may be
    // slightly ahead.
    const isEvicted = !isConflict && found.isLive(hybrid.physicalMs() + MAX_SKEW_MS)
    store.drop(key, keyStart, keyEnd, found, isEvicted ? hybrid.physicalMs() : undefined)
  }

  accessed(buffer: Buffer, start: number, end: number, accessMark: number): void {
    this.#context.store.setAccessMark(buffer, start, end, accessMark)
  }

  snapshot(receiver: ReplicationReceiver, slot: number, isFirst: boolean): boolean {
    const { discards, table } = this.#context
    const streams = this.#streams
    // The snapshot is skipped if the copy is already in sync. That can happen if a slot transfer
    // has put the copy in sync, and the primary does not know it yet.
    if (streams.of(slot) !== receiver || table.isInSync(slot)) return false
    if (isFirst) streams.declined.delete(slot)
    else if (streams.declined.has(slot)) return false
    if (discards.finish(slot) && this.#parts.pressure.admitsSnapshot(slot)) return true
    streams.decline(slot)
    return false
  }

  snapshotEntry(entry: Entry, slot: number, accessMark: number): boolean {
    if (!this.#store(entry, slot, undefined, undefined, accessMark)) return false
    this.#parts.pressure.onSnapshot()
    return true
  }

  invalidated(rule: InvalidationRule): void {
    this.#parts.rules.invalidate(rule)
  }

  keepIndexes(indexes: number): void {
    this.#context.store.keepIndexes(indexes, this.#context.hybrid.physicalMs())
  }

  unfollow(receiver: ReplicationReceiver, slots: SlotSet): void {
    const { table } = this.#context
    receiver.streamedSlots.removeAll(slots)
    table.batch(() => {
      for (const slot of slots) if (this.#streams.last(slot) === receiver) this.#uncover(slot)
    })
    this.#parts.unassigned.reviewSoon()
  }

  get observes(): boolean {
    return this.#context.changes.observes
  }

  get memory(): ReceiverEvents['memory'] {
    return this.#parts.pressure.report
  }

  changed(buffer: Buffer, start: number, end: number, event: number, origin: string): void {
    this.#context.changes.received(buffer, start, end, event, origin)
  }

  /**
   * Returns the time up to which this member has received all key changes from the given primary,
   * in monotonic ms. Returns `-Infinity` if that primary does not report its key changes to this
   * member.
   */
  changesUntilMs(owner: PeerIdentity): number {
    const receiver = this.#receivers.get(owner.name)
    return receiver?.peer.generation === owner.generation ? receiver.changesUntilMs : Number.NEGATIVE_INFINITY
  }

  gap(receiver: ReplicationReceiver): void {
    this.#context.changes.reset()
    receiver.streamedSlots.clear()
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (this.#streams.last(slot) === receiver) this.#uncover(slot)
    receiver.statusChanged()
  }

  follow(receiver: ReplicationReceiver, term: Term, checks: readonly DigestCheck[], fresh: boolean): void {
    const { calls, table } = this.#context
    const slots = SlotSet.of(checks.map(({ slot }) => slot))
    receiver.streamedSlots.addAll(slots)
    this.#compare(receiver, term, checks, fresh)
    const others = filterRanges(slots, table.termRangeEnd, (slot) => table.knownTerm(slot).name !== receiver.peer.name)
    if (others.size > 0) calls.tell(receiver.peer.name, CallKind.TERMS, encodeTerms(table.byTerm(others)))
    receiver.statusChanged()
  }

  /**
   * Handles a frame in which the primary sends the digests (checksums) of some slots for
   * comparison. If this member has ignored the primary's earlier request to replicate these slots,
   * it starts to replicate them now.
   */
  check(receiver: ReplicationReceiver, term: Term, checks: readonly DigestCheck[]): void {
    const isAwaited = checks.some(({ slot }) => !this.#context.table.isInSync(slot))
    this.#compare(receiver, term, checks, false)
    if (isAwaited) receiver.statusChanged()
  }

  /**
   * Compares this member's copies of slots with the digests (checksums) that the primary has sent,
   * and accepts that primary's stream for these slots from now on. A copy with an equal digest is
   * marked as in sync. A copy that differs is emptied. The exception is a partial copy that has
   * missed no write of the stream, because such a copy is expected to differ.
   */
  #compare(receiver: ReplicationReceiver, term: Term, checks: readonly DigestCheck[], fresh: boolean): void {
    const { logger, table } = this.#context
    const streams = this.#streams
    let unrelated = 0
    if (table.migrating > 0) this.#parts.transfer.onTaken(SlotSet.of(checks.map(({ slot }) => slot)), term)
    table.batch(() => {
      for (const check of checks) {
        const { slot } = check
        const isCovered = streams.covers(slot, receiver, term)
        if (!isCovered) table.adopt(slot, term)
        if (!isCovered && (!sameTerm(table.term(slot), term) || this.#parts.isClaimed(slot))) continue
        // Whether the copy has received every write of the primary since the copy was last compared
        // or emptied.
        const isContinued = isCovered || (fresh && sameTerm(table.copyTerm(slot), term))
        const isEqual = this.#isEqual(check) ?? (isContinued && table.isCopyComplete(slot))
        const before = isEqual ? null : streams.currentCopyOf(slot)
        if (!isCovered) streams.cover(slot, receiver, term)
        if (isEqual) this.#markEqual(term, slot)
        else if (!isContinued || table.isCopyComplete(slot)) {
          if (isContinued) this.differedTotal++
          if (before?.isComplete && !sameHistory(before.term, term)) {
            const hasDiverged = before.isRestored && compareStamps(before.term.history, term.history.fork) > 0
            // The replica counts this loss, because a primary with a new volume cannot see it.
            const isEmptied =
              before.isRestored && term.history.source === null && this.#context.store.slotEntries(slot) > 0
            if (hasDiverged || isEmptied) this.divergedTotal++
            if (hasDiverged || term.history.source === null) unrelated++
          }
          this.#replace(slot, before)
        }
      }
    })
    if (unrelated > 0)
      logger.warn(
        { primary: term.name, slots: unrelated },
        'copies discarded: their slots have started empty or from older copies meanwhile',
      )
  }

  /**
   * Handles the frame that ends the snapshots of some slots, and that carries the primary's digest
   * (checksum) of each slot. A copy with the same digest is marked as in sync. A copy that differs
   * is emptied, and the primary will send the snapshot again.
   */
  complete(receiver: ReplicationReceiver, term: Term, checks: readonly DigestCheck[]): void {
    const streams = this.#streams
    for (const check of checks) {
      const { slot } = check
      if (!streams.covers(slot, receiver, term) || streams.declined.has(slot)) continue
      if (this.#isEqual(check) ?? true) this.#markEqual(term, slot)
      else if (!this.#context.table.isInSync(slot)) this.#replace(slot, streams.currentCopyOf(slot))
    }
    receiver.statusChanged()
  }

  #markEqual(term: Term, slot: number): void {
    this.#streams.declined.delete(slot)
    this.#context.table.markInSync(slot, term)
    this.#streams.old.release(slot)
  }

  /** Empties the slot for a snapshot. `copy` describes the entries that it has now. */
  #replace(slot: number, copy: Copy | null): void {
    this.replacedEntriesTotal += this.#context.store.slotEntries(slot)
    if (copy?.isComplete && this.#context.partition === 'refuse') this.#streams.old.keep(slot, copy)
    else this.#streams.empty(slot)
  }

  /**
   * Whether this member's copy of the slot has the same digest (checksum) as the primary's copy.
   * Returns `null` if one of the two members could not compute its digest, because it is still
   * removing invalidated entries.
   */
  #isEqual({ slot, digest }: DigestCheck): boolean | null {
    if (this.#context.discards.slots.has(slot)) return false
    const own = digestOf(this.#context.store, slot)
    return own === null || digest === null ? null : own.high === digest.high && own.low === digest.low
  }

  /**
   * Handles the record in a primary's stream that transfers slots to a new owner. If this member is
   * the new owner and still accepts the transfer, it becomes primary. Otherwise its copies stay in
   * sync under the new term.
   */
  transfer(receiver: ReplicationReceiver, number: number, term: Term, slots: SlotSet): void {
    const { clock, self } = this.#context
    const nowMs = clock.now()
    const isTarget = sameProcess(term, self())
    const taken = isTarget ? this.#parts.transfer.acceptTransfer(receiver.peer, number, nowMs) : null
    this.#context.hybrid.observe(term)
    this.#context.table.batch(() => this.#followTransfer(receiver, term, slots, taken))
    if (taken !== null && taken.size > 0) {
      this.#context.logger.info({ from: receiver.peer.name, slots: taken.size }, 'became primary of slots')
      this.#parts.replicas.ownershipTaken(term, taken)
    }
    this.statusChanged()
  }

  /**
   * Applies a slot transfer to this member's copies, which continue under the new `term`. If this
   * member is the new primary and has accepted the transfer, it takes the slots over and adds them
   * to the set `taken`. In all other cases, `taken` is null.
   */
  #followTransfer(receiver: ReplicationReceiver, term: Term, slots: SlotSet, taken: SlotSet | null): void {
    const { clock, self, table } = this.#context
    for (const slot of slots.copy().retainAll(receiver.streamedSlots)) {
      if (this.#streams.last(slot) !== receiver) continue
      table.adopt(slot, term)
      if (!sameTerm(table.term(slot), term)) continue
      // The slot stays attached to the old primary's stream until the new owner begins its own
      // stream, because the old primary may still revert the transfer in its stream.
      this.#streams.cover(slot, receiver, term)
      if (!table.isCopyComplete(slot)) continue
      if (taken === null) {
        table.markInSync(slot, term)
        if (!sameProcess(term, self())) this.#streams.transferred([slot], clock.now())
      } else {
        this.#streams.end(slot)
        // This member is now the slot's primary, so it forgets that the old primary streams the
        // slot. Otherwise its next acknowledgement would report that the slot has another primary.
        // The old primary would then fail the writes from before the transfer that still wait for
        // that acknowledgement.
        receiver.streamedSlots.delete(slot)
        table.take(slot, term)
        taken.add(slot)
      }
    }
  }

  statusFor(receiver: ReplicationReceiver): ReplicaStatus {
    const { table } = this.#context
    const { name, generation } = receiver.peer
    const theirs = table.ownedBy(name, generation)
    const otherPrimary = new SlotSet()
    for (const slot of receiver.streamedSlots.copy().removeAll(theirs)) {
      const term = table.term(slot)
      if (term !== null && !this.#streams.covers(slot, receiver, term)) otherPrimary.add(slot)
    }
    return { complete: table.inSyncSet().retainAll(theirs), otherPrimary }
  }

  #uncover(slot: number): void {
    this.#streams.end(slot)
    if (this.#context.table.role(slot) === Role.None) this.#context.table.markOutOfSync(slot)
  }

  /**
   * Called when the set of this member's in-sync copies may have changed. Each primary whose slots
   * are affected is told the new state in an acknowledgement.
   */
  statusChanged(): void {
    for (const receiver of this.#receivers.values()) receiver.statusMayHaveChanged()
  }

  /** Marks every copy of another member's slot as out of sync, and tells the primaries. */
  markAllOutOfSync(): void {
    const { table } = this.#context
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (table.role(slot) === Role.None) table.markOutOfSync(slot)
    this.statusChanged()
  }

  /** Sends an acknowledgement to every primary. */
  acknowledge(): void {
    for (const receiver of this.#receivers.values()) receiver.statusChanged()
  }

  /**
   * Marks this member's copies as out of sync if their primary is alive, but has sent nothing for
   * `PRIMARY_SILENCE_MS`. Runs once a second, and for each new cluster view.
   */
  markSilentOutOfSync(nowMs: number): void {
    const { members, table } = this.#context
    const isSilent = (slot: number): boolean => {
      if (table.holds(slot) || nowMs - this.#streams.lastHeardMs(slot) <= PRIMARY_SILENCE_MS) return false
      const term = table.knownTerm(slot)
      return !members.isGone(term.name, term.generation)
    }
    const copies = table.inSyncSet().removeAll(table.primarySet())
    const silent = filterRanges(copies, (from, to) => this.#streams.rangeEnd(from, to), isSilent)
    for (const slot of silent) table.markOutOfSync(slot)
    if (silent.size > 0) this.statusChanged()
  }

  /**
   * Returns an upper bound for the staleness of this member's copy of the slot, in ms. The copy has
   * every write that its primary made longer ago than that. Writes of another primary can be
   * missing only during a network partition. Returns `Infinity` if the copy is not in sync.
   */
  staleMs(slot: number, nowMs: number): number {
    const { table } = this.#context
    if (table.role(slot) !== Role.None || !table.isInSync(slot)) return Number.POSITIVE_INFINITY
    return nowMs - (this.#streams.of(slot)?.upToDateAtMs ?? Number.NEGATIVE_INFINITY)
  }

  /** Asks the primary of the slot to confirm that the copy is current. */
  refresh(slot: number): void {
    this.#streams.of(slot)?.refresh()
  }
}
