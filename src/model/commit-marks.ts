/**
 * Commit marks: how far primaries have executed their shares of recent requests over several slots.
 *
 * A primary sends a mark to its replicas in the same atomic unit as the writes that it describes.
 * So a replica that takes over a slot knows exactly which parts its copy lacks, and no part runs
 * twice (`cache/locks/primary/recovery.ts`).
 *
 * Marks are written all the time, and read only after a failure. So they stay encoded:
 *
 *     block name of the share | u32 number of executed parts
 */
import { ByteWriter, NO_BYTES } from '../lib/bytes.ts'
import type { Clock } from '../lib/clock.ts'

/** A mark is kept for at least this long. Must exceed `RECORD_MS` of the cache. */
const KEPT_MS = 15_000

/** The number of executed parts once a share is complete. */
export const ALL_PARTS = 0xffffffff

export function encodeMark(share: string, executed: number): Buffer {
  return new ByteWriter(share.length + 8).block(Buffer.from(share)).u32(executed).view()
}

/** Returns the number of executed parts of a share, by the latest of these marks. O(marks). */
export function executedIn(marks: Buffer, share: string): number {
  const name = encodeMark(share, 0).subarray(0, -4)
  const at = marks.lastIndexOf(name)
  return at < 0 || at + name.length + 4 > marks.length ? 0 : marks.readUInt32BE(at + name.length)
}

export class CommitMarks {
  readonly #clock: Clock
  #older: Buffer = NO_BYTES
  #newer = new ByteWriter(0)
  #newerSinceMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Copies the mark in `bytes[start, end)`. */
  add(bytes: Buffer, start: number = 0, end: number = bytes.length): void {
    const nowMs = this.#clock.cachedNow()
    if (nowMs - this.#newerSinceMs > KEPT_MS) {
      this.#older = this.#newer.toBuffer()
      this.#newer = new ByteWriter(0)
      this.#newerSinceMs = nowMs
    }
    this.#newer.raw(bytes, start, end)
  }

  executed(share: string): number {
    return executedIn(this.#newer.view(), share) || executedIn(this.#older, share)
  }

  /** Returns a copy of all marks, for `executedIn`. */
  toBuffer(): Buffer {
    return Buffer.concat([this.#older, this.#newer.view()])
  }
}

/** Slots that this member has just taken over from one failed primary. */
export interface Takeover {
  readonly primary: string
  /** By slot: since when this member has received the marks of that primary, by `Clock.now`. */
  readonly followedMs: ReadonlyMap<number, number>
}
