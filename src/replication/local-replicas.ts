/**
 * Local replicas: the copies that this member keeps of other members' slots, and the streams that
 * update them.
 *
 * A stream covers a slot from the primary's follow frame until a gap. What the primary says about
 * in-sync copies counts only for slots that the stream has covered without a gap under the term
 * known here. A copy whose primary is alive but silent is no longer in sync.
 *
 * The primary sends digests of its slots: before a copy becomes in sync, and from then on in the
 * background (anti-entropy). A copy is in sync only if it is equal. Otherwise the primary sends a
 * snapshot, which replaces the copy. A copy with entries of a former owner is merged first
 * (`sync/copy-merge.ts`).
 */
import { CommandRunner } from '../collections/index.ts'
import { ByteWriter } from '../lib/bytes.ts'
import { CallKind } from '../model/call-kind.ts'
import { compareEntries } from '../model/creation.ts'
import type { Delta } from '../model/delta.ts'
import { Entry } from '../model/entry.ts'
import { EntryHandle } from '../model/entry-handle.ts'
import { MAX_SKEW_MS } from '../model/hybrid-clock.ts'
import type { InvalidationRule } from '../model/invalidation-rule.ts'
import { EventCode } from '../model/key-event.ts'
import type { RequestBatch } from '../model/request-batch.ts'
import { LARGE_SLOT_ENTRIES, SLOT_COUNT, slotOf } from '../model/slot.ts'
import { filterRuns } from '../model/slot-runs.ts'
import { SlotSet } from '../model/slot-set.ts'
import { compareStamps, compareVersions, type Stamp } from '../model/version.ts'
import { sameTerm, type Term } from '../placement/index.ts'
import type { Context } from './core/context.ts'
import { encodeTerms } from './core/messages.ts'
import { type PeerIdentity, type PeerLink, type PeerLinkEvents, sameProcess } from './core/peers.ts'
import { type ApplyResult, digestOf } from './core/slot-store.ts'
import { Role } from './core/slot-table.ts'
import type { PurgeWatermarksBySlot } from './core/watermark-table.ts'
import type { MemoryPressure } from './memory/memory-pressure.ts'
import { PRIMARY_SILENCE_MS } from './options.ts'
import type { RoutingTableBroadcast } from './ownership/routing-table.ts'
import type { OwnershipTransfer } from './ownership/transfer.ts'
import type { Replicas } from './replicas/replicas.ts'
import type { DigestCheck, ReplicaStatus } from './stream/frames.ts'
import { closeOnMalformed } from './stream/link-guard.ts'
import { type ReceiverEvents, ReplicationReceiver } from './stream/receiver.ts'
import type { SlotStreams } from './stream/slot-streams.ts'
import type { EvictedKeys } from './tombstones/evicted-keys.ts'
import type { PurgeWatermarks } from './tombstones/purge-watermark.ts'

export interface LocalReplicaParts {
  readonly replicas: Replicas
  readonly streams: SlotStreams
  readonly pressure: MemoryPressure
  readonly transfer: OwnershipTransfer
  readonly watermarks: Pick<PurgeWatermarks, 'onDeposed' | 'onEvicted' | 'onPurged' | 'discardBelowWatermark'>
  readonly evictedKeys: Pick<EvictedKeys, 'add' | 'mayBeReplaced'>
  readonly rules: Pick<RoutingTableBroadcast, 'invalidate'>
}

export class LocalReplicas implements ReceiverEvents {
  /** Entries of another primary that were older than the ones here. */
  conflictsTotal = 0
  /** Copies that were in sync and differed from their primary. */
  differedTotal = 0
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

  /** A connection over which another member streams its slots. */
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

  // Frames of the streams.

  lookUpBatch(batch: RequestBatch): void {
    this.#context.store.lookUpBatch(batch)
  }

  entry(receiver: ReplicationReceiver, entry: Entry, batch: RequestBatch, i: number): number {
    const slot = batch.slot[i] as number
    const { hybrid, store, table, watermarks } = this.#context
    // A late entry of a former primary. It may have been deleted since. If not, the former primary
    // sends it again after it has received the purge watermark.
    const isKnown = store.handleAt(batch, i, hybrid.physicalMs(), this.#handle)
    const isLate = this.#streams.last(slot) !== receiver
    if (isLate && watermarks.mayBeDeleted(entry, slot, !isKnown)) return -1
    if (entry.tombstone && entry.writer === '') this.#noteExpiry(entry, slot)
    const outcome = this.#applyWrite(receiver, entry, slot)
    // The owner of a slot does not acknowledge an entry of a deposed primary that it discards.
    return outcome === 'full' || (outcome === 'stale' && table.isPrimary(slot)) ? slot : -1
  }

  /** Applies a write of a stream after the lookup of its key. */
  #applyWrite(receiver: ReplicationReceiver, entry: Entry, slot: number, delta?: Delta): ApplyResult {
    const { store, table } = this.#context
    const isLate = this.#streams.last(slot) !== receiver
    // The new owner of a migrating slot streams its writes to the other replicas itself.
    const passesOn = isLate && table.holds(slot)
    const outcome = passesOn ? this.merge(entry, slot, this.#handle) : this.#store(entry, slot, this.#handle, delta)
    this.#parts.pressure.onWrite()
    if (passesOn) return outcome
    if (isLate && outcome === 'applied') {
      // The owner may lack the entry, and the former primary may end before its own merge.
      if (!isPassedOn(receiver.peer, entry, table.term(slot))) table.markMerged(slot, 'none')
      this.#markStale(slot)
    } else if (!isLate && outcome === 'stale' && !store.isInvalidated(entry)) this.#markStale(slot)
    return outcome
  }

  /** The copy has an entry that its primary may lack. */
  #markStale(slot: number): void {
    this.#streams.stale.add(slot)
    if (this.#context.table.role(slot) === Role.None) this.#context.table.markOutOfSync(slot)
  }

  /** A tombstone without a writer does not say why its key is gone, but the old entry does. */
  #noteExpiry(tombstone: Entry, slot: number): void {
    const { replicaDropped, store } = this.#context
    const found = this.#found
    if (
      store.peek(tombstone.key, tombstone.keyStart, tombstone.keyEnd, found, slot) &&
      compareEntries(found, tombstone) < 0
    )
      replicaDropped(found)
  }

  delta(receiver: ReplicationReceiver, entry: Entry, delta: Delta): number {
    const { key, keyStart, keyEnd } = entry
    const slot = slotOf(key, keyStart, keyEnd)
    const { store, table, watermarks } = this.#context
    const found = this.#found
    const isKnown = store.peek(key, keyStart, keyEnd, found, slot, this.#handle)
    const isLate = this.#streams.last(slot) !== receiver
    if (isLate && watermarks.mayBeDeleted(entry, slot, !isKnown)) return -1
    if (isKnown && compareEntries(found, entry) >= 0) return table.isPrimary(slot) ? slot : -1
    const { collection } = this.#commands
    // The store needs no value to hide the entry.
    if (store.isInvalidated(entry)) return this.#applyWrite(receiver, entry, slot) === 'full' ? slot : -1
    if (!isKnown || compareVersions(found, delta) !== 0 || !this.#commands.follow(delta, found)) {
      // The previous version is missing: the copy was given up, or has missed writes.
      if (!isLate) this.#markStale(slot)
      return slot
    }
    delta.growthBytes = collection.growthBytes
    entry.kind = collection.kind
    entry.setValue(collection.buffer, collection.start, collection.end)
    // An entry that is sent on must not refer to the store.
    if (table.role(slot) !== Role.None) entry.setValue(Buffer.from(entry.valueBytes()))
    return this.#applyWrite(receiver, entry, slot, delta) === 'full' ? slot : -1
  }

  unit(apply: () => void): void {
    this.#context.store.unit.run('admitted', apply)
  }

  dropped(receiver: ReplicationReceiver, entry: Entry, mayBeMissed: boolean): void {
    const { hybrid, store, table, replicaDropped } = this.#context
    const { key, keyStart, keyEnd } = entry
    const slot = slotOf(key, keyStart, keyEnd)
    const found = this.#found
    const isSame = store.peek(key, keyStart, keyEnd, found, slot) && compareVersions(found, entry) === 0
    // The primary may crash before it reports its new watermark.
    if (isSame && found.tombstone) this.#parts.watermarks.onPurged(entry, slot)
    if (mayBeMissed) this.#parts.evictedKeys.add(entry, slot)
    // A former primary removes nothing from a copy that is equal to that of the present one.
    if (!isSame || (this.#streams.last(slot) !== receiver && table.isInSync(slot))) return
    if (found.isLive(hybrid.physicalMs())) this.#parts.watermarks.onEvicted(entry, slot)
    replicaDropped(found)
    // The entry may have expired by the clock of the primary.
    const isEvicted = found.isLive(hybrid.physicalMs() + MAX_SKEW_MS)
    store.drop(key, keyStart, keyEnd, entry, isEvicted ? hybrid.physicalMs() : undefined)
  }

  accessed(buffer: Buffer, start: number, end: number, accessMark: number): void {
    this.#context.store.setAccessMark(buffer, start, end, accessMark)
  }

  snapshot(receiver: ReplicationReceiver, slot: number, isFirst: boolean): boolean {
    const { discards, store, table } = this.#context
    const streams = this.#streams
    // A copy can be in sync through a transfer that its primary has not heard of.
    if (streams.of(slot) !== receiver || table.isInSync(slot)) return false
    if (isFirst) streams.declined.delete(slot)
    else if (streams.declined.has(slot)) return false
    if (table.role(slot) === Role.None && this.#parts.pressure.admitsSnapshot(slot)) {
      if (isFirst) this.#discardReplaced(slot)
      // A full store cannot keep the outdated entries beside the new ones.
      if (streams.stale.has(slot) && store.freeBytes <= 0) streams.differing.add(slot)
      if (!discards.isPending(slot) && !streams.differing.has(slot)) return true
    }
    streams.decline(slot)
    return false
  }

  /**
   * Discards the entries that the snapshot replaces. A large copy is kept for a first attempt: it
   * often only lacks entries, and it may be needed before the snapshot is complete.
   */
  #discardReplaced(slot: number): void {
    const { checkpoints, store, table } = this.#context
    const streams = this.#streams
    if (table.restored.has(slot)) {
      checkpoints.discardRestored(slot)
      this.#parts.watermarks.discardBelowWatermark(slot)
    }
    if (!streams.stale.has(slot) || table.needsMerge(slot)) return
    if (streams.differing.has(slot) || store.slotEntries(slot) <= LARGE_SLOT_ENTRIES) streams.discard(slot)
  }

  snapshotEntry(entry: Entry, slot: number, accessMark: number): boolean {
    if (this.#store(entry, slot) === 'full') return false
    this.#context.store.setAccessMark(entry.key, entry.keyStart, entry.keyEnd, accessMark)
    this.#parts.pressure.onSnapshot()
    return true
  }

  watermarks(watermarks: PurgeWatermarksBySlot): void {
    this.#context.watermarks.raiseAll(watermarks)
  }

  heldCheckpoints(held: ReadonlyMap<number, Stamp>): void {
    this.#context.checkpoints.hold(held)
  }

  invalidated(rule: InvalidationRule): void {
    this.#parts.rules.invalidate(rule)
  }

  unfollow(receiver: ReplicationReceiver, slots: SlotSet): void {
    const { table } = this.#context
    receiver.streamedSlots.removeAll(slots)
    table.batch(() => {
      for (const slot of slots) {
        // All replicas are in sync, so any later owner has these entries too. A rival of the owner
        // knows nothing about them.
        if (sameProcess(table.term(slot), receiver.peer) && !table.needsMerge(slot)) table.markMerged(slot, 'any')
        if (this.#streams.last(slot) === receiver) this.#uncover(slot)
      }
    })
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

  /** Until when this member has all changes of `owner`, in ms of the clock, or `-Infinity`. */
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

  /** Stores an entry of a copy. `handle` is the result of a lookup that was just made. */
  #store(entry: Entry, slot: number, handle?: EntryHandle, delta?: Delta): ApplyResult {
    const { hybrid, store, table } = this.#context
    hybrid.observe(entry)
    const outcome = store.apply(entry, hybrid.physicalMs(), slot, handle, delta)
    table.copyReceived(slot)
    if (outcome !== 'full') return outcome
    // An owner refuses the entry, and its sender tries again.
    if (table.holds(slot)) this.#parts.pressure.refusedTotal++
    else this.#parts.pressure.giveUp(slot)
    return outcome
  }

  /** Applies an entry that does not come from the slot's owner. An owner streams it on. */
  merge(entry: Entry, slot: number, handle?: EntryHandle): ApplyResult {
    const { changes, table } = this.#context
    const outcome = this.#store(entry, slot, handle)
    if (outcome === 'stale' && table.holds(slot)) this.conflictsTotal++
    if (outcome !== 'applied') return outcome
    if (!table.holds(slot)) this.#markStale(slot)
    else {
      this.#parts.replicas.append(entry, slot)
      if (changes.isObserved) changes.report(entry, entry.tombstone ? EventCode.MergedDelete : EventCode.Merged)
    }
    return outcome
  }

  /** `merge` for an entry of another copy. Ignores it if this member may have removed it. */
  mergeCopied(entry: Entry, slot: number): ApplyResult {
    const { hybrid, store, table } = this.#context
    // If this primary has removed the expired entry, it must not report its end again.
    const isOver = table.isPrimary(slot) && !entry.needsTombstone && entry.isExpired(hybrid.physicalMs())
    const mayBeRemoved = isOver || this.#parts.evictedKeys.mayBeReplaced(entry, slot)
    const isRemoved =
      mayBeRemoved &&
      compareStamps(entry, hybrid.current()) <= 0 &&
      !store.peek(entry.key, entry.keyStart, entry.keyEnd, this.#found, slot)
    return isRemoved ? 'stale' : this.merge(entry, slot)
  }

  follow(receiver: ReplicationReceiver, term: Term, slots: SlotSet, fresh: boolean): void {
    const { calls, table } = this.#context
    const others = new SlotSet()
    receiver.streamedSlots.addAll(slots)
    table.batch(() => {
      for (const slot of slots) {
        const wasCovered = this.#streams.covers(slot, receiver, term)
        if (!this.#cover(receiver, term, slot)) {
          if (table.term(slot)?.name !== receiver.peer.name) others.add(slot)
          // A copy that is in sync through a transfer has missed the writes before this stream
          // began.
        } else if (!fresh && !wasCovered && table.role(slot) === Role.None && table.isInSync(slot))
          this.#markStale(slot)
      }
    })
    if (others.size > 0)
      calls.tell(receiver.peer.name, CallKind.Terms, encodeTerms(new ByteWriter(256), table.byTerm(others)).toBuffer())
    receiver.statusChanged()
  }

  /**
   * The stream covers the slot under `term` from now on. Returns false if another term is higher.
   */
  #cover(receiver: ReplicationReceiver, term: Term, slot: number): boolean {
    const { store, table } = this.#context
    table.adopt(slot, term)
    if (!sameTerm(table.term(slot), term)) return false
    // A transfer passes on all entries, also if its record has not arrived yet.
    const [former, formerTerm] = [this.#streams.last(slot), this.#streams.lastTerm(slot)]
    if (former !== null && formerTerm !== null && isPassedOn(former.peer, formerTerm, term))
      table.copyTransferred(slot, former.peer, term, false)
    if (!table.needsMerge(slot) || store.slotEntries(slot) === 0) table.markMerged(slot, receiver.peer)
    else {
      this.#parts.watermarks.onDeposed(slot, receiver.peer)
      table.markMerged(slot, 'none')
    }
    this.#streams.cover(slot, receiver, term)
    if (table.isInSync(slot)) this.#streams.markCurrent(slot)
    table.copyReceived(slot)
    return true
  }

  /** Compares copies with their primary, at the same position of its stream. */
  check(receiver: ReplicationReceiver, term: Term, checks: readonly DigestCheck[]): void {
    const { table } = this.#context
    let isAwaited = false
    for (const check of checks) {
      const { slot } = check
      // The comparison replaces a follow frame that was ignored while the sender was thought to be
      // dead.
      if (!this.#streams.covers(slot, receiver, term) && !this.#cover(receiver, term, slot)) continue
      const wasInSync = table.isInSync(slot)
      isAwaited ||= !wasInSync
      const isEqual = this.#isEqual(check)
      if (isEqual === true) this.#markEqual(receiver, term, slot)
      else if (isEqual === false || !wasInSync) {
        if (wasInSync) this.differedTotal++
        if (wasInSync) this.#markStale(slot)
        // A snapshot follows. Entries here that it does not contain would be taken for newer ones.
        if (!table.restored.has(slot)) this.#parts.watermarks.discardBelowWatermark(slot)
      }
    }
    if (isAwaited) receiver.statusChanged()
  }

  /** Snapshots have ended. The primary repeats those that do not put a copy in sync. */
  complete(receiver: ReplicationReceiver, term: Term, checks: readonly DigestCheck[]): void {
    const streams = this.#streams
    for (const check of checks) {
      const { slot } = check
      if (!streams.covers(slot, receiver, term) || streams.declined.has(slot)) continue
      if (this.#isEqual(check) ?? !streams.stale.has(slot)) this.#markEqual(receiver, term, slot)
      else if (!this.#context.table.isInSync(slot)) {
        streams.stale.add(slot)
        streams.differing.add(slot)
      }
    }
    receiver.statusChanged()
  }

  #markEqual({ peer }: ReplicationReceiver, term: Term, slot: number): void {
    this.#streams.declined.delete(slot)
    this.#streams.markCurrent(slot)
    this.#context.table.markInSync(slot, term)
    this.#context.table.markMerged(slot, peer)
  }

  /** `null` if hidden entries make a digest useless. */
  #isEqual({ slot, digest }: DigestCheck): boolean | null {
    if (this.#context.discards.isPending(slot)) return false
    const own = digestOf(this.#context.store, slot)
    return own === null || digest === null ? null : own.high === digest.high && own.low === digest.low
  }

  /**
   * A transfer record in the stream keeps a replica in sync, and makes its target the primary if
   * the target still accepts it.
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
   * Follows a transfer to `term`. `taken` is the set of slots that this member takes over, or null.
   */
  #followTransfer(receiver: ReplicationReceiver, term: Term, slots: SlotSet, taken: SlotSet | null): void {
    const { clock, self, table } = this.#context
    for (const slot of slots.copy().retainAll(receiver.streamedSlots)) {
      const isStreamed = this.#streams.last(slot) === receiver
      table.copyTransferred(slot, receiver.peer, term, isStreamed)
      if (!isStreamed) continue
      const wasInSync = sameTerm(table.inSyncTerm(slot), this.#streams.lastTerm(slot))
      table.adopt(slot, term)
      if (!sameTerm(table.term(slot), term)) continue
      // The old stream still covers the slot until the new owner streams it, because the transfer
      // may be reverted in the same stream.
      this.#streams.cover(slot, receiver, term)
      if (!wasInSync) continue
      if (taken === null) {
        table.markInSync(slot, term)
        if (!sameProcess(term, self())) this.#streams.transferred([slot], clock.now())
      } else {
        this.#streams.release(slot)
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
    // Entries for slots that this member owns belong to their owner.
    for (const slot of receiver.streamedSlots.copy().removeAll(theirs).removeAll(table.activeSlots)) {
      const term = table.term(slot)
      if (term !== null && !this.#streams.covers(slot, receiver, term)) otherPrimary.add(slot)
    }
    return { complete: table.inSyncSet().retainAll(theirs), otherPrimary }
  }

  #uncover(slot: number): void {
    this.#streams.end(slot)
    if (this.#context.table.role(slot) === Role.None) this.#context.table.markOutOfSync(slot)
  }

  /** The set of in-sync copies may have changed. The primaries concerned learn of it soon. */
  statusChanged(): void {
    for (const receiver of this.#receivers.values()) receiver.statusMayHaveChanged()
  }

  /** Sends an acknowledgement to every primary. */
  acknowledge(): void {
    for (const receiver of this.#receivers.values()) receiver.statusChanged()
  }

  /**
   * Copies whose primary is alive but silent, or has never streamed, are no longer in sync. Runs
   * once a second, and when a member returns that was declared dead.
   */
  markSilentOutOfSync(nowMs: number): void {
    const { members, table } = this.#context
    const isSilent = (slot: number): boolean => {
      if (table.holds(slot) || nowMs - this.#streams.lastHeardMs(slot) <= PRIMARY_SILENCE_MS) return false
      const term = table.knownTerm(slot)
      return !members.isGone(term.name, term.generation)
    }
    const copies = table.inSyncSet().removeAll(table.primarySet())
    const silent = filterRuns(copies, (from, to) => this.#streams.runEnd(from, to), isSilent)
    for (const slot of silent) table.markSilent(slot)
    if (silent.size > 0) this.statusChanged()
  }

  /**
   * Maximum age of this member's copy in ms: it contains everything that its primary had written at
   * that time. Infinite without an in-sync copy, or if it may have entries that the primary lacks.
   * The slot had no other primary within that time, except during a network partition.
   */
  staleMs(slot: number, nowMs: number): number {
    const { table } = this.#context
    if (table.role(slot) !== Role.None || !table.isInSync(slot) || table.needsMerge(slot))
      return Number.POSITIVE_INFINITY
    return nowMs - (this.#streams.of(slot)?.upToDateAtMs ?? Number.NEGATIVE_INFINITY)
  }

  /** Asks the primary of the slot to confirm that the copy is current. */
  refresh(slot: number): void {
    this.#streams.of(slot)?.refresh()
  }
}

/** Whether the owner of `term` has what `former` had at `stamp`, because of a transfer. */
function isPassedOn(former: PeerIdentity, stamp: Stamp, term: Term | null): boolean {
  return term?.from !== undefined && sameProcess(term.from, former) && compareStamps(stamp, term) < 0
}
