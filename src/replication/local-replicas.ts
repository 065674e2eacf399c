/**
 * Local replicas: the copies that this member keeps of other members' slots, and the streams that
 * update them.
 *
 * A stream covers a slot from the primary's follow frame until a gap. What the primary says about
 * in-sync copies counts only for slots that the stream has covered without a gap under the term
 * known here. A copy whose primary is alive but silent is no longer in sync.
 *
 * The primary sends digests of its slots: before a copy becomes in sync, and from then on in the
 * background (anti-entropy). A copy that differs is not in sync, and the primary sends a snapshot.
 * Entries that the copy still has in addition were removed by the primary, or belong to a former
 * owner. `sync/copy-merge.ts` sends both kinds to the primary, which decides.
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
import type { ApplyResult } from './core/slot-store.ts'
import { Role } from './core/slot-table.ts'
import type { PurgeWatermarksBySlot } from './core/watermark-table.ts'
import { CALL_TIMEOUT_MS, ENTRY_CHECK_MS, EVICTING_MS, PRIMARY_SILENCE_MS } from './options.ts'
import type { RoutingTableBroadcast } from './ownership/routing-table.ts'
import type { OwnershipTransfer } from './ownership/transfer.ts'
import type { Replicas } from './replicas/replicas.ts'
import type { DigestCheck, ReplicaStatus } from './stream/frames.ts'
import { closeOnMalformed } from './stream/link-guard.ts'
import { type ReceiverEvents, ReplicationReceiver } from './stream/receiver.ts'
import type { SlotStreams } from './stream/slot-streams.ts'
import { SnapshotKind } from './stream/snapshot.ts'
import type { EvictedKeys } from './tombstones/evicted-keys.ts'
import type { PurgeWatermarks } from './tombstones/purge-watermark.ts'

export interface LocalReplicaParts {
  readonly replicas: Replicas
  readonly streams: SlotStreams
  readonly transfer: OwnershipTransfer
  readonly watermarks: Pick<PurgeWatermarks, 'onDeposed' | 'onEvicted' | 'onPurged' | 'discardBelowWatermark'>
  readonly evictedKeys: Pick<EvictedKeys, 'add' | 'mayBeReplaced'>
  readonly rules: Pick<RoutingTableBroadcast, 'invalidate'>
}

/** A request for a whole entry. */
interface EntryRequest {
  readonly receiver: ReplicationReceiver
  readonly slot: number
  readonly atMs: number
}

export class LocalReplicas implements ReceiverEvents {
  /** Entries of another primary that were older than the ones here. */
  conflictsTotal = 0
  /** Entries of other members that did not fit into memory. Each attempt counts. */
  refusedTotal = 0
  /** Copies that were in sync and differed from their primary. */
  differedTotal = 0
  readonly #context: Context
  readonly #parts: LocalReplicaParts
  readonly #streams: SlotStreams
  readonly #receivers = new Map<string, ReplicationReceiver>()
  #evictedMs = Number.NEGATIVE_INFINITY
  readonly #found = new Entry()
  readonly #handle = new EntryHandle()
  readonly #commands = new CommandRunner()
  /** By key, as latin1. */
  readonly #requested = new Map<string, EntryRequest>()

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
    let outcome = this.apply(entry, slot, this.#handle)
    if (isLate) this.#noteLate(slot, outcome)
    else if (outcome === 'stale' && this.#dropRemoved(entry, slot)) outcome = this.apply(entry, slot)
    this.#endRequest(entry)
    // The owner of a slot does not acknowledge an entry of a deposed primary that it discards.
    return outcome === 'full' || (outcome === 'stale' && table.isPrimary(slot)) ? slot : -1
  }

  /** The owner may lack an entry of a former primary, which may end before its own merge. */
  #noteLate(slot: number, outcome: ApplyResult): void {
    const { table } = this.#context
    if (outcome === 'applied' && !table.holds(slot)) table.markMerged(slot, 'none')
  }

  /**
   * Drops the entry that wins against `streamed`, if the primary has had it. It has evicted that
   * entry, and written the key again with a stamp that loses.
   */
  #dropRemoved(streamed: Entry, slot: number): boolean {
    const { store, table } = this.#context
    const { key, keyStart, keyEnd } = streamed
    const found = this.#found
    return (
      table.isInSync(slot) &&
      !table.needsMerge(slot) &&
      store.peek(key, keyStart, keyEnd, found, slot) &&
      compareEntries(found, streamed) > 0 &&
      store.drop(key, keyStart, keyEnd, found)
    )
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
    if (!isKnown || compareVersions(found, delta) !== 0 || !this.#commands.follow(delta, found)) {
      // The copy was evicted, or comes from another primary.
      this.#requestEntry(receiver, key.subarray(keyStart, keyEnd), slot)
      return -1
    }
    delta.growthBytes = collection.growthBytes
    entry.kind = collection.kind
    entry.setValue(collection.buffer, collection.start, collection.end)
    // An entry that is sent on must not refer to the store.
    if (table.role(slot) !== Role.None) entry.setValue(Buffer.from(entry.valueBytes()))
    const outcome = this.apply(entry, slot, this.#handle, delta)
    if (isLate) this.#noteLate(slot, outcome)
    return outcome === 'full' ? slot : -1
  }

  /** The primary has admitted the unit. An overdrawn store takes only the entries that fit. */
  unit(apply: () => void): void {
    const { hybrid, store } = this.#context
    store.unit.run(store.isOverdrawn(hybrid.physicalMs()) ? 'undecided' : 'admitted', apply)
  }

  #requestEntry(receiver: ReplicationReceiver, key: Buffer, slot: number): void {
    const name = key.toString('latin1')
    if (this.#requested.has(name)) return
    this.#requested.set(name, { receiver, slot, atMs: this.#context.clock.now() })
    this.#context.calls.tell(receiver.peer.name, CallKind.ResendEntry, key)
  }

  #endRequest({ key, keyStart, keyEnd }: Entry): void {
    if (this.#requested.size > 0) this.#requested.delete(key.toString('latin1', keyStart, keyEnd))
  }

  get awaited(): SlotSet | null {
    if (this.#requested.size === 0) return null
    const slots = new SlotSet()
    for (const { slot } of this.#requested.values()) slots.add(slot)
    return slots
  }

  dropped(entry: Entry, mayBeMissed: boolean): void {
    const { hybrid, store, table, replicaDropped } = this.#context
    const { key, keyStart, keyEnd } = entry
    const slot = slotOf(key, keyStart, keyEnd)
    const isSame = store.peek(key, keyStart, keyEnd, this.#found) && compareVersions(this.#found, entry) === 0
    // The primary may crash before it reports its new watermark.
    if (isSame && this.#found.tombstone) this.#parts.watermarks.onPurged(entry, slot)
    if (mayBeMissed) this.#parts.evictedKeys.add(entry, slot)
    this.#endRequest(entry)
    // The primary also removes entries that it has only seen in another copy, before their merge.
    if (!isSame || table.needsMerge(slot)) return
    if (this.#found.isLive(hybrid.physicalMs())) this.#parts.watermarks.onEvicted(entry, slot)
    replicaDropped(this.#found)
    // The entry may have expired by the clock of the primary.
    const isEvicted = this.#found.isLive(hybrid.physicalMs() + MAX_SKEW_MS)
    store.drop(key, keyStart, keyEnd, entry, isEvicted ? hybrid.physicalMs() : undefined)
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
    return this.#context.store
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

  /**
   * Applies an entry of a stream or snapshot. `handle` is the result of a lookup that was just
   * made.
   */
  apply(entry: Entry, slot: number, handle?: EntryHandle, delta?: Delta): ApplyResult {
    this.#context.hybrid.observe(entry)
    const outcome = this.#context.store.apply(entry, this.#context.hybrid.physicalMs(), slot, handle, delta)
    this.#context.table.copyReceived(slot)
    if (this.#context.table.holds(slot)) {
      if (outcome === 'applied') {
        this.#parts.replicas.append(entry, slot)
        if (this.#context.changes.isObserved)
          this.#context.changes.report(entry, entry.tombstone ? EventCode.MergedDelete : EventCode.Merged)
      } else if (outcome === 'stale') this.conflictsTotal++
      // The sender keeps the entry and tries again.
      else if (outcome === 'full') this.refusedTotal++
    } else if (outcome === 'full') {
      // Without this entry, the copy must not take over.
      this.refusedTotal++
      this.#streams.refused.add(slot)
      this.#context.table.markOutOfSync(slot)
    }
    return outcome
  }

  /** Applies an entry of a snapshot. */
  snapshotEntry(from: PeerIdentity, entry: Entry, slot: number, kind: SnapshotKind): ApplyResult {
    const { hybrid, store, table, watermarks } = this.#context
    // A former primary has not discarded what may have been deleted.
    const isLate = kind === SnapshotKind.Fill && !sameProcess(this.#streams.last(slot)?.peer ?? null, from)
    const { key, keyStart, keyEnd } = entry
    if (isLate && watermarks.mayBeDeleted(entry, slot, !store.peek(key, keyStart, keyEnd, this.#found, slot)))
      return 'stale'
    // If this primary has removed the expired entry, it must not report its end again.
    const isOver = table.isPrimary(slot) && !entry.needsTombstone && entry.isExpired(hybrid.physicalMs())
    const isReplaced = kind === SnapshotKind.Merge && this.#parts.evictedKeys.mayBeReplaced(entry, slot)
    const mayBeRemoved = kind === SnapshotKind.Mirror || isOver || isReplaced
    const outcome = mayBeRemoved ? this.#applyUnlessRemoved(entry, slot) : this.apply(entry, slot)
    if (isLate) this.#noteLate(slot, outcome)
    return outcome
  }

  /**
   * Applies an entry that this member has had, or has replaced. If its key is missing here, this
   * member has removed it, and the replicas remove it as well.
   */
  #applyUnlessRemoved(entry: Entry, slot: number): ApplyResult {
    const { hybrid, store, table } = this.#context
    const isNewer = compareStamps(entry, hybrid.current()) > 0
    if (isNewer || store.peek(entry.key, entry.keyStart, entry.keyEnd, this.#found, slot))
      return this.apply(entry, slot)
    if (table.isPrimary(slot)) this.#parts.replicas.writeDrop(entry, slot)
    return 'stale'
  }

  /** The store had to evict an entry of a copy. */
  noteEviction(): void {
    this.#evictedMs = this.#context.clock.turn()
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
        } else if (!fresh && !wasCovered && table.role(slot) === Role.None) table.markOutOfSync(slot)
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
    if (!table.needsMerge(slot) || store.slotEntries(slot) === 0) table.markMerged(slot, receiver.peer)
    else {
      this.#parts.watermarks.onDeposed(slot, receiver.peer)
      table.markMerged(slot, 'none')
    }
    this.#streams.cover(slot, receiver, term)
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
      if (this.#isEqual(check)) {
        this.#streams.refused.delete(slot)
        table.markInSync(slot, term)
        table.markMerged(slot, receiver.peer)
      } else if (!wasInSync || !this.#mayDiffer(slot)) {
        if (wasInSync) this.differedTotal++
        this.#streams.refused.delete(slot)
        table.markOutOfSync(slot)
        // A snapshot follows. Entries here that it does not contain would be taken for newer ones.
        if (!table.restored.has(slot)) this.#parts.watermarks.discardBelowWatermark(slot)
      }
    }
    if (isAwaited) receiver.statusChanged()
  }

  /**
   * Entries of a snapshot are about to be applied. A restored copy keeps its own until now, because
   * discarding those of all slots in one turn would take seconds.
   */
  snapshotBegins(from: PeerIdentity, slot: number): void {
    const { checkpoints, table } = this.#context
    if (!table.restored.has(slot) || table.role(slot) !== Role.None || !sameProcess(table.term(slot), from)) return
    checkpoints.discardRestored(slot)
    this.#parts.watermarks.discardBelowWatermark(slot)
  }

  /** Snapshots were applied. */
  complete(receiver: ReplicationReceiver, term: Term, checks: readonly DigestCheck[]): void {
    const { table } = this.#context
    for (const check of checks) {
      const { slot } = check
      // If an entry did not fit, the copy is not in sync. The primary tries again later.
      if (!this.#streams.covers(slot, receiver, term) || this.#streams.refused.has(slot)) continue
      if (this.#context.discards.isPending(slot)) continue
      if (this.#isEqual(check)) table.markMerged(slot, receiver.peer)
      else if (!this.#mayDiffer(slot)) this.#streams.withRemovedEntries.add(slot)
      table.markInSync(slot, term)
    }
    receiver.statusChanged()
  }

  #isEqual({ slot, high, low }: DigestCheck): boolean {
    const digest = this.#context.store.slotDigest(slot)
    return digest.high === high && digest.low === low && !this.#context.discards.isPending(slot)
  }

  /**
   * Whether an in-sync copy may differ: it has entries to merge, its digest includes hidden
   * entries, or this member evicts entries.
   */
  #mayDiffer(slot: number): boolean {
    const { clock, store, table } = this.#context
    if (store.hasHiddenEntries && store.slotEntries(slot) > LARGE_SLOT_ENTRIES) return true
    return table.needsMerge(slot) || clock.turn() - this.#evictedMs < EVICTING_MS
  }

  /**
   * A transfer record in the stream keeps a replica in sync, and makes its target the primary if
   * the target still accepts it. The target first waits for the entries of these slots that it has
   * requested: as primary without them, it would take them for removed.
   */
  transfer(receiver: ReplicationReceiver, number: number, term: Term, slots: SlotSet): void {
    const { clock, self } = this.#context
    const nowMs = clock.now()
    const isTarget = sameProcess(term, self())
    if (isTarget && this.#parts.transfer.isAwaited(number, nowMs) && this.awaited?.retainAll(slots).size) {
      clock.after(ENTRY_CHECK_MS, () => this.transfer(receiver, number, term, slots))
      return
    }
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
    // Some requests or their responses may have been lost.
    for (const [name, { receiver, slot, atMs }] of this.#requested) {
      if (nowMs - atMs < CALL_TIMEOUT_MS) continue
      this.#requested.delete(name)
      receiver.refuse(slot)
    }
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
