/**
 * Scan buffer: holds the next keys of a scan through a large slot, so that not every page has to
 * examine the whole slot.
 *
 * The store keeps a slot's entries in an order that differs on every member. So finding the keys of
 * a few cursor positions means examining all entries of the slot. One such pass fills the buffer
 * with the keys of many pages, and is spread over several event-loop turns. A scan of n keys thus
 * examines n * (1 + n / `BUFFERED_KEYS`) entries in total, instead of n for each page. Two scans at
 * distant positions of one slot slow each other down.
 *
 * A buffer must not be older than the scan that uses it, or it could lack keys that the scan must
 * return. So a scan that enters a slot gets a new buffer. A scan in the middle of a slot may use
 * the existing buffer, because its previous page came from that buffer or an older one. All buffers
 * are dropped when this member's set of primary slots changes, because the previous page may then
 * have come from another member.
 */

import { coalesced } from '../../lib/clock.ts'
import type { Entry } from '../../model/entry.ts'
import { DATABASES, databaseOf } from '../../model/stored-key.ts'
import type { Context } from '../context.ts'
import { BUFFERED_BYTES, BUFFERED_KEYS, BUFFERED_SLOTS } from '../options.ts'
import { CURSORS_PER_SLOT, cursorOf, slotOfCursor } from './cursor.ts'

/** An unused buffer is dropped after this time. */
const IDLE_MS = 30_000
/**
 * Limit for the page requests that wait for a scan buffer. They queue because only one buffer is
 * built at a time.
 */
const MAX_WAITING = 64
/**
 * While a buffer is built, each event-loop turn examines `SCANNED_PER_TURN` entries of the slot. A
 * turn examines more if the slot would otherwise take more than `MAX_TURNS` turns.
 */
export const SCANNED_PER_TURN = 2000
const MAX_TURNS = 1000

/**
 * The buffered keys from the requested cursor position to the position `end`, in cursor order. The
 * keys must not be modified.
 */
export interface BufferedKeys {
  readonly keys: readonly Buffer[]
  readonly end: number
}

export type TakenDone = (taken: BufferedKeys | null) => void

interface Waiting {
  readonly from: number
  readonly parts: number
  readonly database: number | null
  readonly done: TakenDone
}

export class ScanBuffer {
  readonly #context: Context
  /** The buffers by slot and database, oldest first. */
  readonly #kept = new Map<string, BufferedRange>()
  /**
   * The version of this member's set of primary slots when the buffers were built. The buffers are
   * dropped when it changes.
   */
  #primaryVersion: number | null = null
  readonly #waiting: Waiting[] = []
  /**
   * The slot whose buffer is being built, or `null`. `#isOutdated` is set if `invalidate` was
   * called for that slot meanwhile. The new buffer then serves only the page that requested it, and
   * is not kept.
   */
  #looking: number | null = null
  #isOutdated = false
  readonly #sweepLater: () => void

  constructor(context: Context) {
    this.#context = context
    this.#sweepLater = coalesced(context.clock, IDLE_MS, () => {
      for (const [id, { usedMs }] of this.#kept) if (usedMs <= context.clock.now() - IDLE_MS) this.#kept.delete(id)
      if (this.#kept.size > 0) this.#sweepLater()
    })
  }

  /**
   * Passes buffered keys to `done`: those of at most `parts` cursor positions, starting at `from`.
   * Expired keys are included. `done` is called synchronously if the keys are already buffered, and
   * otherwise after the slot has been read. `done` gets `null` if this member's primary slots have
   * changed, or if too many pages are waiting.
   */
  take(from: number, parts: number, database: number | null, done: TakenDone): void {
    this.#forgetOld()
    const kept = this.#kept.get(`${slotOfCursor(from)} ${database}`)
    if (kept !== undefined && from % CURSORS_PER_SLOT !== 0 && from >= kept.from && from < kept.to) {
      this.#give(kept, from, parts, done)
    } else if (this.#waiting.length >= MAX_WAITING) {
      done(null)
    } else {
      this.#waiting.push({ from, parts, database, done })
      if (this.#looking === null) this.#lookNext()
    }
  }

  /**
   * Drops the buffers of a slot. Called when a scan has read the first page of the slot directly
   * from the store. Its next pages must not use a buffer that is older than the scan, because that
   * buffer could lack newer keys.
   */
  invalidate(slot: number): void {
    for (const [id, { from }] of this.#kept) if (slotOfCursor(from) === slot) this.#kept.delete(id)
    if (this.#looking === slot) this.#isOutdated = true
  }

  #forgetOld(): void {
    const { primaryVersion } = this.#context.ownership
    if (primaryVersion === this.#primaryVersion) return
    this.#primaryVersion = primaryVersion
    this.#kept.clear()
  }

  #lookNext(): void {
    const next = this.#waiting.shift()
    this.#looking = next === undefined ? null : slotOfCursor(next.from)
    this.#isOutdated = false
    if (next !== undefined) this.#look(next)
  }

  /**
   * Builds a buffer: reads the whole slot over several event-loop turns, and keeps the keys of as
   * many cursor positions, starting at `from`, as the buffer's limits allow.
   */
  #look({ from, parts, database, done }: Waiting): void {
    const { primaryVersion } = this.#context.ownership
    const slot = slotOfCursor(from)
    const entries = this.#context.store.slotEntries(slot)
    const keys = keysOf(this.#context.store, slot, database)
    const piece = Math.max(SCANNED_PER_TURN, Math.ceil(entries / MAX_TURNS))
    const slotEnd = (slot + 1) * CURSORS_PER_SLOT
    const wanted = Math.max(parts, Math.floor((CURSORS_PER_SLOT * BUFFERED_KEYS) / Math.max(keys, 1)))
    const range = new BufferedRange(from, Math.min(slotEnd, from + wanted))
    let position: number | null = null
    const step = (): void => {
      if (primaryVersion !== this.#context.ownership.primaryVersion) {
        this.#lookNext()
        done(null)
        return
      }
      let looked = 0
      const add = ({ key, keyStart, keyEnd, tombstone }: Entry): boolean => {
        if (!tombstone && isOf(key, keyStart, database))
          range.add(cursorOf(slot, key, keyStart, keyEnd), key, keyStart, keyEnd)
        return ++looked < piece
      }
      position = this.#context.store.scanSlot(slot, position, add, piece)
      if (position !== null) {
        this.#context.clock.queue.add(step)
        return
      }
      this.#forgetOld()
      if (!this.#isOutdated) this.#keep(`${slot} ${database}`, range)
      this.#give(range, from, parts, done)
      this.#lookNext()
    }
    step()
  }

  #give(kept: BufferedRange, from: number, parts: number, done: TakenDone): void {
    kept.usedMs = this.#context.clock.now()
    const end = Math.min(from + parts, kept.to)
    done({ keys: kept.keys(from, end), end })
  }

  #keep(id: string, kept: BufferedRange): void {
    this.#kept.delete(id)
    this.#kept.set(id, kept)
    if (this.#kept.size > BUFFERED_SLOTS) this.#kept.delete(this.#kept.keys().next().value as string)
    this.#sweepLater()
  }
}

/** Whether a stored key is in `database`. `null` matches every database that clients can select. */
export function isOf(key: Buffer, start: number, database: number | null): boolean {
  const own = databaseOf(key, start)
  return database === null ? own < DATABASES : own === database
}

/**
 * An upper bound for the number of the slot's keys in `database`, or in all databases for `null`.
 */
export function keysOf(store: Context['store'], slot: number, database: number | null): number {
  return database === null ? store.slotEntries(slot) : store.slotLive(slot, database)
}

/**
 * The buffered keys for a range of cursor positions in one slot. If there are too many keys, the
 * upper half of the range is dropped.
 */
class BufferedRange {
  readonly from: number
  to: number
  usedMs = 0
  /**
   * The keys as latin1, indexed by position minus `from`. Strings cost less memory than buffers.
   */
  readonly #keys: string[][]
  #count = 0
  #bytes = 0

  constructor(from: number, to: number) {
    this.from = from
    this.to = to
    this.#keys = Array.from({ length: to - from }, () => [])
  }

  add(position: number, key: Buffer, start: number, end: number): void {
    if (position < this.from || position >= this.to) return
    this.#keys[position - this.from]?.push(key.toString('latin1', start, end))
    this.#count++
    this.#bytes += end - start
    while ((this.#bytes > BUFFERED_BYTES || this.#count > 2 * BUFFERED_KEYS) && this.to > this.from + 1) this.#halve()
  }

  /**
   * Returns the keys from the cursor position `from` to the position before `to`, in cursor order.
   */
  keys(from: number, to: number): Buffer[] {
    const names = this.#keys.slice(from - this.from, to - this.from).flat()
    return names.map((name) => Buffer.from(name, 'latin1'))
  }

  #halve(): void {
    this.to = this.from + ((this.to - this.from) >> 1)
    for (const name of this.#keys.splice(this.to - this.from).flat()) {
      this.#count--
      this.#bytes -= name.length
    }
  }
}
