/**
 * Purge watermarks: the highest version of the purged tombstones of each slot, as this member knows
 * it. `tombstones/purge-watermark.ts` explains their use.
 */
import type { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { creationCounter, creationMs } from '../../model/creation.ts'
import type { Entry } from '../../model/entry.ts'
import { MAX_SKEW_MS } from '../../model/hybrid-clock.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { decodeStamp, encodeStamp } from '../../model/stamp-codec.ts'
import { compareStamps, type Stamp, ZERO_STAMP } from '../../model/version.ts'

/** By slot. Slots without a watermark are absent. */
export type PurgeWatermarksBySlot = ReadonlyMap<number, Stamp>

export class WatermarkTable {
  /** The time of the highest watermark of all slots. */
  highestMs = 0
  readonly #ms = new Float64Array(SLOT_COUNT)
  readonly #counters = new Uint16Array(SLOT_COUNT)

  of(slot: number): Stamp {
    const ms = this.#ms[slot] as number
    return ms === 0 ? ZERO_STAMP : { ms, counter: this.#counters[slot] as number }
  }

  /** The watermarks of the slots that have one. */
  forSlots(slots: Iterable<number>): Map<number, Stamp> {
    const watermarks = new Map<number, Stamp>()
    for (const slot of slots) if (this.#ms[slot] !== 0) watermarks.set(slot, this.of(slot))
    return watermarks
  }

  /** Returns false if the known watermark is as high. */
  raise(slot: number, { ms, counter }: Stamp): boolean {
    if (compareStamps({ ms, counter }, this.of(slot)) <= 0) return false
    this.#ms[slot] = ms
    this.#counters[slot] = counter
    this.highestMs = Math.max(this.highestMs, ms)
    return true
  }

  raiseAll(watermarks: PurgeWatermarksBySlot): void {
    for (const [slot, watermark] of watermarks) this.raise(slot, watermark)
  }

  /**
   * Whether the entry may have been deleted by a tombstone that was purged. `writerMayLack`: its
   * primary may never have seen that tombstone, so that it has changed a deleted value.
   */
  mayBeDeleted(entry: Entry, slot: number, writerMayLack: boolean): boolean {
    const createdMs = creationMs(entry)
    // A guess loses against any tombstone, also against one from a slower clock.
    const ms = !writerMayLack ? entry.ms : createdMs < 0 ? -createdMs - MAX_SKEW_MS : createdMs
    const purgedMs = this.#ms[slot] as number
    if (entry.tombstone || ms > purgedMs || purgedMs === 0) return false
    const counter = writerMayLack ? creationCounter(entry) : entry.counter
    return ms < purgedMs || counter <= (this.#counters[slot] as number)
  }
}

export function encodePurgeWatermarks(writer: ByteWriter, watermarks: PurgeWatermarksBySlot): void {
  writer.u16(watermarks.size)
  for (const [slot, watermark] of watermarks) encodeStamp(writer.u16(slot), watermark)
}

/** Throws `MalformedError`. */
export function decodePurgeWatermarks(reader: ByteReader): Map<number, Stamp> {
  const watermarks = new Map<number, Stamp>()
  const count = Math.min(reader.u16(), SLOT_COUNT)
  for (let i = 0; i < count; i++) watermarks.set(reader.u16() % SLOT_COUNT, decodeStamp(reader))
  return watermarks
}
