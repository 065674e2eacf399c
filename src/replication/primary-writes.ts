/**
 * Primary writes: passes each change of an entry to the parts that must know of it. These are the
 * streams to the replicas, the write log (`conflicts/write-log.ts`), the listeners for changes
 * (`core/change-stream.ts`), and the check for memory pressure.
 */

import type { Delta } from '../model/delta.ts'
import type { Entry } from '../model/entry.ts'
import type { EntryHandle } from '../model/entry-handle.ts'
import type { InvalidationRule } from '../model/invalidation-rule.ts'
import { EventCode } from '../model/key-event.ts'
import { KeySampler } from '../model/key-sampler.ts'
import { isSharded, SLOT_COUNT, UNSHARDED_SLOT } from '../model/slot.ts'
import type { ApplyOutcome } from '../store/index.ts'
import type { WriteLog } from './conflicts/write-log.ts'
import type { ChangeStream } from './core/change-stream.ts'
import type { Context } from './core/context.ts'
import { Role, type SlotTable } from './core/slot-table.ts'
import { HeldOutputs } from './held-outputs.ts'
import type { MemoryPressure } from './memory/memory-pressure.ts'
import type { RoutingTableBroadcast } from './ownership/routing-table.ts'
import type { Stability } from './ownership/stability.ts'
import type { Replicas } from './replicas/replicas.ts'
import type { ReplicationSender } from './stream/sender.ts'
import type { SlotStreams } from './stream/slot-streams.ts'

export interface PrimaryWriteParts {
  readonly replicas: Replicas
  readonly streams: SlotStreams
  readonly pressure: MemoryPressure
  readonly log: WriteLog
  readonly stability: Stability
  readonly routingTables: RoutingTableBroadcast
}

export class PrimaryWrites {
  /** Samples the keys that this member writes, to find the hot keys. */
  readonly sampler: KeySampler = new KeySampler()
  readonly #context: Context
  readonly #parts: PrimaryWriteParts
  readonly #table: SlotTable
  readonly #changes: ChangeStream
  readonly #replicas: Replicas
  readonly #held: HeldOutputs

  constructor(context: Context, parts: PrimaryWriteParts) {
    this.#context = context
    this.#parts = parts
    this.#table = context.table
    this.#changes = context.changes
    this.#replicas = parts.replicas
    this.#held = new HeldOutputs(context, parts.replicas, () => this.#checkPressure())
    context.store.undo.output = this.#held
  }

  /**
   * Stores a write in a slot that this member is primary of, and streams it to the slot's replicas.
   * The caller must already have set the entry's version.
   */
  write(entry: Entry, slot: number, handle?: EntryHandle, delta?: Delta): ApplyOutcome {
    this.sampler.note(entry.key, entry.keyStart, entry.keyEnd)
    this.#context.loans.changed(entry, slot)
    this.#table.changedMs[slot] = this.#context.clock.cachedNow()
    const result = this.#replicas.write(entry, slot, handle, delta)
    if (result === 'applied') this.logWrite(entry.key, entry.keyStart, entry.keyEnd, slot)
    this.#checkPressure()
    if (this.#changes.isObserved && result === 'applied') this.#held.report(entry, entry.event)
    return result
  }

  /** The check may delete old copies, which an undo must not make the log forget. */
  #checkPressure(): void {
    if (this.#table.primaries < SLOT_COUNT && !this.#context.store.undo.isOpen) this.#parts.pressure.onWrite()
  }

  /** See `SlotOwnership.writeMark`. */
  writeMark(mark: Buffer, slots: Iterable<number>): void {
    const senders = new Set<ReplicationSender>()
    for (const slot of slots) for (const sender of this.#replicas.of(slot)) senders.add(sender)
    for (const sender of senders) sender.write((frames) => frames.commitMark(mark))
    this.#context.marks.add(mark)
  }

  /** See `SlotOwnership.haveSameReplicas`. */
  haveSameReplicas(slots: ArrayLike<number>): boolean {
    const first = this.#replicas.of(slots[0] ?? 0)
    for (let i = 1; i < slots.length; i++) {
      const replicas = this.#replicas.of(slots[i] as number)
      if (replicas !== first && !(replicas.length === first.length && replicas.every((one) => first.includes(one))))
        return false
    }
    return true
  }

  /**
   * Logs that a key was written, so that this member can report the key to the new primary if it is
   * deposed. This is also called for writes that have left the value unchanged.
   */
  logWrite(key: Buffer, start: number, end: number, slot: number): void {
    if (this.#parts.stability.mayBeDeposed) this.#parts.log.add(key, start, end, slot, this.#context.hybrid.last)
  }

  /**
   * Applies a client's invalidation of a database or key prefix on this member, and schedules it to
   * be passed on to the other members.
   */
  invalidate(rule: InvalidationRule): void {
    this.#parts.routingTables.invalidate(rule, true)
    if (rule.scope !== 'database' || isSharded(rule.database)) return
    // The flush of an unsharded database is also sent in the replication stream, so that replicas
    // apply it in order with the writes. If it arrived after newer writes, a replica would have to
    // scan the whole slot to find the entries from before the flush.
    for (const sender of this.#replicas.of(UNSHARDED_SLOT)) sender.write((frames) => frames.rule(rule))
  }

  /**
   * Reports a read of the entry to the other members that have a copy of its slot, so that all of
   * them agree on which entries are hot.
   */
  onEntryRead(entry: Entry, slot: number, accessMark: number): void {
    const { hybrid, store } = this.#context
    const isUrgent = store.epochs.areShort(hybrid.physicalMs())
    if (!this.#table.isPrimary(slot)) this.#parts.streams.of(slot)?.reportRead(entry, isUrgent)
    else for (const replica of this.#replicas.of(slot)) replica.writeAccess(entry, accessMark, isUrgent)
  }

  /**
   * Called when the store has evicted or expired an entry. If this member is primary of the slot,
   * it tells the replicas to remove the entry too.
   */
  onEntryDropped(entry: Entry, slot: number, evicted: boolean): void {
    if (!this.#table.isPrimary(slot)) return
    this.#context.loans.changed(entry, slot)
    if (!entry.tombstone && this.#changes.isObserved && !entry.isTagInvalidated)
      this.#held.report(entry, evicted ? EventCode.Evicted : EventCode.Expired)
    this.#replicas.writeDrop(entry, slot)
  }

  /**
   * Tells the listeners for key changes that a tag invalidation has removed the entry. This causes
   * no keyspace notification.
   */
  onEntryInvalidated(entry: Entry, slot: number): void {
    // The change is reported even if this member is in the middle of transferring the slot. A
    // completed transfer tells listeners that any key may have changed, but a reverted transfer may
    // not. Without this report, they would then never hear of the change.
    if (this.#changes.isObserved && this.#table.role(slot) !== Role.None)
      this.#changes.report(entry, EventCode.PlainDelete)
  }

  /**
   * Evicts an entry on this member and on the slot's replicas. Called when a deposed primary has
   * also written the key, so that the value here may be outdated.
   */
  evictConflict(entry: Entry, slot: number): void {
    const { conflicted, loans, store } = this.#context
    // The lookup fills `entry` with the size and the version of the stored entry, which the calls
    // below need.
    if (!store.peek(entry.key, entry.keyStart, entry.keyEnd, entry, slot)) return
    conflicted(entry)
    const reported = entry.copy(false)
    loans.recallAll(() => this.#changes.report(reported, EventCode.Evicted))
    if (this.#changes.isObserved) this.#changes.report(entry, EventCode.Evicted)
    this.#replicas.writeDrop(entry, slot, true)
    store.drop(entry.key, entry.keyStart, entry.keyEnd, entry)
  }
}
