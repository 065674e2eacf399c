/**
 * Purge watermarks: keep deleted keys deleted after their tombstones were purged.
 *
 * The watermark of a slot is the highest version of its purged tombstones. An entry above it cannot
 * have been deleted by one of them. An entry at or below it can, unless its copy has been in sync
 * since. A copy that was last in sync below the watermark therefore discards these entries before
 * it follows a primary, sends entries, or takes over. It keeps its tombstones, and the entries that
 * its present stream has brought: a temporary replica has confirmed them.
 *
 * While another member may have entries to merge, an entry that the primary evicts counts as a
 * purged tombstone. If its primary has to give up the slot instead, see `evicted-keys.ts`.
 *
 * The other side of a partition may also have changed a value after its deletion. A copy from there
 * discards the entries that were created at or below the watermark. If the owner may never have
 * seen such an entry, a tombstone takes its place, so that the value that it replaced does not
 * stay.
 *
 * The primary raises the watermark when it purges a tombstone, and so does each replica that
 * removes the same tombstone. The primary also sends it before comparisons and transfers. A
 * candidate takes the highest one it receives. A deposed primary and its replicas count as in sync
 * until they last heard the new primary. Clocks differ, so a copy has certainly seen only the
 * tombstones that are `VERSION_LAG_MS` older than that.
 */
import type { Entry } from '../../model/entry.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { forEachRun, type RunEnd, sameNumberUntil } from '../../model/slot-runs.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps, type Stamp } from '../../model/version.ts'
import type { Context } from '../core/context.ts'
import type { PeerIdentity } from '../core/peers.ts'
import { Role } from '../core/slot-table.ts'
import { CONTACT_GAP_MS, VERSION_LAG_MS } from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { ReplicationSender } from '../stream/sender.ts'
import type { SlotStreams } from '../stream/slot-streams.ts'
import { tombstoneOf } from './tombstone-of.ts'

/** The routing tables that other members have published. */
export interface RoutingTables {
  /** Fetches the slots of a member. Calls `done` once, with true if they are known. */
  fetch(peer: PeerIdentity, done: (isRead: boolean) => void): void
}

export class PurgeWatermarks {
  /** Entries discarded because their copy had missed the watermark. */
  staleEntriesDiscardedTotal = 0
  readonly #context: Context
  readonly #replicas: Pick<Replicas, 'all' | 'inSyncForMs'>
  readonly #streams: Pick<SlotStreams, 'of' | 'runEnd' | 'currentFromMs'>
  readonly #routingTables: RoutingTables
  /** By slot: this copy has seen every tombstone with fewer ms. 0 if it was never in sync. */
  readonly #syncedMs = new Float64Array(SLOT_COUNT)
  /**
   * Slots that this member took over with an incomplete copy, until all replicas have its
   * entries. Until then it counts as in sync only as far as that copy was.
   */
  readonly #unproven = new SlotSet()
  /**
   * By slot: the last contact with an owner that this copy has not been merged into yet, in ms
   * since 1970.
   */
  readonly #dividedMs = new Map<number, number>()
  /** By member: its last acknowledgement in ms of the clock, and in stamp time. */
  readonly #contacts = new Map<string, { readonly ackMs: number; readonly ms: number }>()

  constructor(
    context: Context,
    replicas: Pick<Replicas, 'all' | 'inSyncForMs'>,
    streams: Pick<SlotStreams, 'of' | 'runEnd' | 'currentFromMs'>,
    routingTables: RoutingTables,
  ) {
    this.#context = context
    this.#replicas = replicas
    this.#streams = streams
    this.#routingTables = routingTables
  }

  /**
   * Whether old tombstones of the slot may be purged: only after all replicas have them, and only
   * by a member that sees a majority. In a minority partition, other members may have the only
   * copies. Under a minority term, an earlier owner may return, own the slot again, and need the
   * tombstones.
   */
  mayPurge(slot: number): boolean {
    const { clock, table, view } = this.#context
    if (!table.isPrimary(slot) || table.term(slot)?.hasQuorum !== true || view().quorum() !== 'most') return false
    return this.#replicas.inSyncForMs(slot, clock.now()) >= 0
  }

  /** Whether this copy may have entries that a purged tombstone has deleted. */
  hasMissedWatermark(slot: number): boolean {
    const { table, watermarks } = this.#context
    const purged = watermarks.of(slot)
    if (purged.ms < Math.max(this.#inSyncMs(slot), this.#syncedMs[slot] as number) || purged.ms === 0) return false
    // The eviction of the last entry of the stream may have raised the watermark.
    const position = table.isInSync(slot) ? this.#streams.of(slot)?.position : undefined
    return position === undefined || compareStamps(purged, position) > 0
  }

  /**
   * Discards the entries that this copy must not send. Called before the copy follows or is filled
   * from another one. O(entries of the slot) if the copy was out of sync when the watermark was
   * raised, else O(1).
   */
  discardBelowWatermark(slot: number): void {
    if (!this.hasMissedWatermark(slot)) return
    const { discards, hybrid, store, table, watermarks } = this.#context
    const watermark = watermarks.of(slot)
    const dividedMs = this.#dividedMs.get(slot) ?? Number.POSITIVE_INFINITY
    const wasDivided = watermark.ms >= dividedMs
    const currentMs = this.#streams.currentFromMs(slot, watermark.ms)
    const needsMerge = table.needsMerge(slot)
    const removed = (entry: Entry): void => {
      this.staleEntriesDiscardedTotal++
      if (entry.ms >= dividedMs && needsMerge) store.apply(tombstoneOf(entry), hybrid.physicalMs(), slot)
    }
    discards.begin(slot, (entry) => entry.ms < currentMs && watermarks.mayBeDeleted(entry, slot, wasDivided), removed)
    this.#syncedMs[slot] = watermark.ms + 1
  }

  /**
   * This copy has removed a tombstone, or an entry that counts as one. Returns whether the
   * watermark rose.
   */
  onPurged(version: Stamp, slot: number): boolean {
    this.#context.checkpoints.onPurged(slot, version)
    return this.#context.watermarks.raise(slot, version)
  }

  /** The primary has evicted an entry. Called on all copies. */
  onEvicted(version: Stamp, slot: number): void {
    const { checkpoints, store } = this.#context
    if (store.log !== null) checkpoints.onEvicted(slot, version, this.#inSyncMs(slot))
  }

  /** Restored copies have seen the tombstones up to their checkpoints. */
  restore(): void {
    const { checkpoints, table } = this.#context
    for (const slot of table.restored) this.#syncedMs[slot] = checkpoints.restoredMs(slot)
  }

  /** This member is about to take over the slot, after `discardBelowWatermark`. */
  beforeTakeover(slot: number): void {
    if (this.#context.table.isInSync(slot)) this.#unproven.delete(slot)
    else this.#unproven.add(slot)
  }

  /**
   * Another member owns a slot that this one owned or replicated. It may have purged tombstones
   * that this member has not seen since their last contact.
   */
  onDeposed(slot: number, by: PeerIdentity): void {
    const contactMs = this.contactMs(by)
    this.#syncedMs[slot] = Math.min(this.#inSyncMs(slot), contactMs)
    this.#dividedMs.set(slot, Math.min(this.#dividedMs.get(slot) ?? contactMs, contactMs))
  }

  /** This member and the other one have seen each other's writes with fewer ms. */
  contactMs({ name }: PeerIdentity): number {
    return Math.max(0, (this.#contacts.get(name)?.ms ?? 0) - VERSION_LAG_MS)
  }

  /** A member was declared dead. Stores the exact time of the last contact. */
  onMemberGone(name: string): void {
    for (const sender of this.#replicas.all()) if (sender.peer.name === name) this.#contact(sender)
  }

  /**
   * Runs once a second: updates how far each copy is in sync, and forgets old invalidation rules.
   * `isMerging`: another member may lack these rules.
   */
  review(isMerging: boolean): void {
    const { hybrid, table } = this.#context
    this.#forgetRules(isMerging)
    for (const sender of this.#replicas.all()) this.#contact(sender)
    const inSync = table.inSyncSet()
    for (const slot of this.#dividedMs.keys())
      if (inSync.has(slot) && !table.needsMerge(slot)) this.#dividedMs.delete(slot)
    for (const slot of this.#unproven)
      if (inSync.has(slot) && (table.role(slot) === Role.None || this.mayPurge(slot))) this.#unproven.delete(slot)
    const ownMs = hybrid.stampMs()
    const endOf: RunEnd = (from, to) =>
      sameNumberUntil(this.#syncedMs, from, this.#unproven.sameUntil(from, this.#streams.runEnd(from, to)))
    forEachRun(inSync, endOf, (from, to) => {
      const syncedMs = Math.max(this.#syncedMs[from] as number, this.#inSyncMs(from, ownMs) - VERSION_LAG_MS)
      this.#syncedMs.fill(syncedMs, from, to)
    })
  }

  /**
   * An invalidation rule ends like a tombstone in every slot. Not in a minority partition, because
   * the other members may not have the rule. Not before all slots have had an owner either: after
   * a start from disk, no copy is in sync, and all would discard their older entries.
   */
  #forgetRules(isMerging: boolean): void {
    const { checkpoints, hybrid, store, table, view, watermarks } = this.#context
    if (table.unowned.size > 0) return
    const forgotten =
      view().quorum() === 'most' ? store.forgetRules(hybrid.physicalMs(), isMerging || checkpoints.expectsMerge) : null
    if (forgotten !== null) for (let slot = 0; slot < SLOT_COUNT; slot++) watermarks.raise(slot, forgotten)
  }

  /**
   * A member acknowledged something at `lastAckMs`. After a silence, it may own slots of this
   * member and have purged tombstones.
   */
  #contact({ peer, lastAckMs, quietMs }: ReplicationSender): void {
    const knownMs = this.#contacts.get(peer.name)?.ackMs ?? Number.NEGATIVE_INFINITY
    if (lastAckMs <= knownMs) return
    const contact = { ackMs: lastAckMs, ms: Math.floor(lastAckMs + this.#context.hybrid.stampOffsetMs) }
    if (lastAckMs - knownMs < CONTACT_GAP_MS + quietMs) this.#contacts.set(peer.name, contact)
    else this.#routingTables.fetch(peer, (isRead) => isRead && this.#contacts.set(peer.name, contact))
  }

  /** A loop over many slots passes the time, which is the same for all. */
  #inSyncMs(slot: number, ownMs = this.#context.hybrid.stampMs()): number {
    const { table } = this.#context
    const holds = table.holds(slot)
    if (!table.isInSync(slot) || (holds && this.#unproven.has(slot))) return this.#syncedMs[slot] as number
    return holds ? ownMs : (this.#streams.of(slot)?.position.ms ?? (this.#syncedMs[slot] as number))
  }
}
