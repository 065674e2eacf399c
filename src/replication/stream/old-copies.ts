/**
 * Old copies: a replica of a store (`partition=refuse`) keeps its last complete copy of a slot
 * while it receives a new one. If the primary is lost meanwhile, a failover can put the old copy
 * back.
 *
 * An old copy is kept in two places, and exists as long as one of them has it:
 *
 * - On disk, the files already have the entries. The log only marks where the new copy begins
 *   (`persistence/holds.ts`).
 * - In memory, the discard that empties the slot encodes each entry into a buffer. These buffers
 *   use only the part of the memory limit that the store has not allocated, and are dropped when
 *   the store grows. So they never cause an eviction or a refusal.
 *
 * Nothing reads or changes an old copy. The store applies flushes and invalidations when the
 * entries are put back, and keeps the rules until then.
 */
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { garbage } from '../../lib/garbage.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry, encodeEntry } from '../../model/entry-codec.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps, type Stamp } from '../../model/version.ts'
import type { Context } from '../core/context.ts'
import type { Copy } from '../core/messages.ts'
import { GIVE_UP_LOG_MS, OLD_COPY_PART_BYTES, RETRY_MS } from '../options.ts'

export type OldCopyContext = Pick<Context, 'clock' | 'discards' | 'hybrid' | 'logger' | 'store' | 'table'>

/** The state of an old copy whose entries are still moving from the store into buffers. */
interface Move {
  readonly writer: ByteWriter
  /** No old entry has a later stamp. */
  readonly until: Stamp
  /**
   * The keys of new entries whose stamps are not later, because the new primary's clock is behind.
   */
  readonly newKeys: Set<string>
}

export class OldCopies {
  /** The slots whose old copy is being put back. Nothing else may change their entries. */
  readonly returning = new SlotSet()
  readonly #context: OldCopyContext
  readonly #streams: { end(slot: number, position: Stamp): void }
  readonly #copies = new Map<number, Copy>()
  /** The encoded entries of the old copies that are in memory. */
  readonly #parts = new Map<number, Buffer[]>()
  readonly #moves = new Map<number, Move>()
  readonly #entry = new Entry()
  #bytes = 0
  #loggedMs = Number.NEGATIVE_INFINITY

  constructor(context: OldCopyContext, streams: { end(slot: number, position: Stamp): void }) {
    this.#context = context
    this.#streams = streams
  }

  of(slot: number): Copy | undefined {
    return this.#copies.get(slot)
  }

  /** Empties the slot, and keeps its entries as the old copy. `copy` must be complete. */
  keep(slot: number, copy: Copy): void {
    const { discards, store, table } = this.#context
    const move = { writer: new ByteWriter(0), until: store.highestStamp, newKeys: new Set<string>() }
    this.#copies.set(slot, copy)
    this.#parts.set(slot, [])
    this.#moves.set(slot, move)
    store.keepsRules = true
    table.copyIncomplete(slot)
    store.log?.hold(slot)
    discards.begin(slot, null, {
      visit: (entry) => this.#save(slot, move, entry),
      done: () => {
        if (this.#moves.get(slot) !== move) return
        this.#endPart(slot, move)
        this.#moves.delete(slot)
      },
    })
  }

  /**
   * Must be called before the stream changes a key in a slot that is still being emptied. Moves the
   * old entry of the key out of the store.
   */
  beforeChange(slot: number, change: Entry): void {
    const move = this.#moves.get(slot)
    if (move === undefined) return
    const { store } = this.#context
    const { key, keyStart, keyEnd } = change
    const found = this.#entry
    if (store.peek(key, keyStart, keyEnd, found, slot) && this.#save(slot, move, found))
      store.drop(key, keyStart, keyEnd, found)
    if (compareStamps(change, move.until) <= 0) move.newKeys.add(keyOf(change))
  }

  /** Deletes the old copy, after the slot's current copy has become complete or was deleted. */
  release(slot: number): void {
    if (!this.#copies.has(slot)) return
    this.#dropFromDisk(slot)
    this.#dropFromMemory(slot)
  }

  /** Drops old copies from memory if the store may soon need that memory. O(1) otherwise. */
  yieldMemory(): void {
    if (this.#parts.size === 0 || this.#fits()) return
    const { clock, logger, store } = this.#context
    for (const slot of this.#parts.keys()) {
      if (this.#fits()) return
      if (this.returning.has(slot)) continue
      this.#dropFromMemory(slot)
      if (clock.now() - this.#loggedMs < GIVE_UP_LOG_MS) continue
      this.#loggedMs = clock.now()
      logger.warn({ isOnDisk: this.#copies.has(slot), hasManyRules: store.hasManyRules }, NOT_IN_MEMORY)
    }
  }

  /** Gives up the old copies for which the memory or the disk has no more space. */
  tick(): void {
    const { logger, store } = this.#context
    this.yieldMemory()
    if (this.#copies.size === 0 || this.returning.size > 0 || !store.log?.needsRelease) return
    logger.warn({ slots: store.log.held.size }, NOT_ON_DISK)
    for (const slot of store.log.held.copy()) this.#dropFromDisk(slot)
    // A failed log writes no batch, but its next snapshot must already describe the partial copies.
    store.log.beforeBatch()
  }

  /**
   * Replaces the slot's partial copy by its old copy, in the background. Call this until it returns
   * true. The slot then has a complete copy, unless there was no old copy or it could not be
   * loaded.
   */
  putBack(slot: number): boolean {
    const { clock, discards, table } = this.#context
    const copy = this.#copies.get(slot)
    if (copy === undefined) return true
    if (this.returning.has(slot) || discards.slots.has(slot)) return false
    if (this.returning.size === 0) clock.soon(this.#continue)
    this.returning.add(slot)
    this.#streams.end(slot, copy.position)
    table.copyDeleted(slot)
    discards.begin(slot)
    return false
  }

  close(): void {
    this.returning.clear()
  }

  #fits(): boolean {
    const { store } = this.#context
    return this.#bytes + store.headroomBytes <= store.unallocatedBytes && !store.hasManyRules
  }

  /** Adds the entry to the old copy in memory. Returns false if it does not belong there. */
  #save(slot: number, move: Move, entry: Entry): boolean {
    const { writer, until, newKeys } = move
    const isNew = compareStamps(entry, until) > 0 || (newKeys.size > 0 && newKeys.has(keyOf(entry)))
    if (isNew || this.#moves.get(slot) !== move) return false
    encodeEntry(writer, entry)
    if (writer.length >= OLD_COPY_PART_BYTES) this.#endPart(slot, move)
    return true
  }

  #endPart(slot: number, { writer }: Move): void {
    this.#parts.get(slot)?.push(writer.toBuffer())
    this.#bytes += writer.length
    writer.recycle()
    this.yieldMemory()
  }

  #dropFromMemory(slot: number): void {
    const { store } = this.#context
    const bytes = (this.#parts.get(slot) ?? []).splice(0).reduce((sum, part) => sum + part.length, 0)
    this.#parts.delete(slot)
    this.#moves.delete(slot)
    this.#bytes -= bytes
    garbage.report(bytes)
    store.keepsRules = this.#parts.size > 0
    if (!store.log?.held.has(slot)) this.#copies.delete(slot)
  }

  #dropFromDisk(slot: number): void {
    // The record of the current copy must reach the disk in the same batch as the release.
    this.#context.table.changedCopies.add(slot)
    this.#context.store.log?.release(slot)
    if (!this.#parts.has(slot)) this.#copies.delete(slot)
  }

  /** Takes the next step of putting old copies back: first those in memory, then all others. */
  readonly #continue = (): void => {
    const { clock, discards, store } = this.#context
    if (this.returning.size === 0) return
    if (store.log?.isBehind || this.returning.copy().retainAll(discards.slots).size > 0) {
      clock.after(RETRY_MS, this.#continue)
      return
    }
    const endBytes = this.#bytes - OLD_COPY_PART_BYTES
    for (const slot of this.returning.copy()) {
      while (this.#parts.has(slot) && this.#bytes > endBytes) this.#loadPart(slot)
      if (!this.#parts.has(slot)) continue
      clock.soon(this.#continue)
      return
    }
    const slots = this.returning.copy()
    if (slots.size === 0) return
    store.log?.loadHeld(slots, (error) => {
      for (const slot of slots.retainAll(this.returning)) this.#returned(slot, error)
      this.#continue()
    })
  }

  #loadPart(slot: number): void {
    const { hybrid, store } = this.#context
    const part = this.#parts.get(slot)?.pop()
    if (part === undefined) {
      this.#returned(slot, null)
      return
    }
    this.#bytes -= part.length
    garbage.report(part.length)
    for (const reader = new ByteReader(part); reader.remaining > 0; ) {
      if (store.apply(decodeEntry(reader, this.#entry), hybrid.physicalMs(), slot) !== 'full') continue
      this.#returned(slot, new Error('the entries do not fit into memory'))
      return
    }
  }

  #returned(slot: number, error: Error | null): void {
    const { discards, logger, table } = this.#context
    this.returning.delete(slot)
    if (error === null) table.copyRestored(slot, (this.#copies.get(slot) as Copy).term, true)
    else {
      logger.error({ slot, error: error.message }, 'the old copy of a slot could not be restored, and is lost')
      discards.begin(slot)
    }
    this.release(slot)
  }
}

const NOT_IN_MEMORY = 'old copies of slots were dropped from memory before the new copies were complete'
const NOT_ON_DISK = 'the disk is nearly full or has failed: it no longer keeps the old copies of slots'

function keyOf({ key, keyStart, keyEnd }: Entry): string {
  return key.toString('latin1', keyStart, keyEnd)
}
