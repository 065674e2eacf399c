/**
 * Segments: the memory of the arena outside the JavaScript heap, allocated and released as needed.
 *
 * An address has 32 bits: the number of a segment and a granule of 8 bytes in it. Words and bytes
 * are at `words[address >>> shift]` and `bytes[address >>> shift]`, with the offset
 * `address & mask`. A shared segment holds many blocks. All shared segments have the same length,
 * except for those that were cut short by the memory limit or by compaction. A segment with a
 * single block is as long as the block, in whole pages.
 */
import assert from 'node:assert/strict'
import { NO_BYTES } from '../../lib/bytes.ts'
import { garbage } from '../../lib/garbage.ts'

export const GRANULE_BYTES = 8
export const PAGE_GRANULES: number = 4096 / GRANULE_BYTES
const NO_WORDS = new Uint32Array(0)
/**
 * The number of the segment that holds a block temporarily while it is moved. This segment does not
 * count against the limit, and the operating system provides its pages only when they are written.
 */
const SCRATCH = 0

export class Segments {
  /** The memory of each segment, as 32-bit words and as bytes. Empty for unused segment numbers. */
  readonly words: Uint32Array[] = [NO_WORDS]
  readonly bytes: Buffer[] = [NO_BYTES]
  readonly shift: number
  readonly mask: number
  /** The full length of a shared segment, which is a segment that holds many blocks. */
  readonly segmentGranules: number
  /**
   * The memory limit. If it is lowered below `takenGranules`, no segment is added until enough are
   * released.
   */
  limitGranules: number
  /** For each segment, whether it belongs to a single block. */
  readonly #own: boolean[] = [true]
  readonly #buffers = new Set<ArrayBufferLike>()
  readonly #unused: number[] = []
  /** The total length of all segments. It exceeds the limit only after the limit was lowered. */
  takenGranules = 0

  /** `segmentBytes` is a power of two from 1 KiB to 16 MiB. */
  constructor(limitBytes: number, segmentBytes: number) {
    this.segmentGranules = segmentBytes / GRANULE_BYTES
    this.shift = Math.log2(this.segmentGranules)
    assert(Number.isInteger(this.shift), 'segments are a power of two')
    this.mask = this.segmentGranules - 1
    this.limitGranules = Math.floor(limitBytes / GRANULE_BYTES)
  }

  wordsOf(address: number): Uint32Array {
    return this.words[address >>> this.shift] as Uint32Array
  }

  /** Returns the index of a block's first word among the 32-bit words of its segment. */
  wordAt(address: number): number {
    return (address & this.mask) << 1
  }

  /**
   * Adds a segment and returns its number, or -1 if the limit or the range of addresses would be
   * exceeded.
   */
  protected addSegment(granules: number, own: boolean): number {
    if (this.takenGranules + granules > this.limitGranules) return -1
    const segment = this.#unused.pop() ?? this.words.length
    if ((segment + 1) * this.segmentGranules > 2 ** 32) {
      this.#unused.push(segment)
      return -1
    }
    this.#provide(segment, granules)
    this.#own[segment] = own
    this.takenGranules += granules
    return segment
  }

  /** Replaces a segment by a new, shorter buffer with a copy of its first `granules`. */
  protected shortenSegment(segment: number, granules: number): void {
    const words = this.words[segment] as Uint32Array
    this.takenGranules -= (words.length >>> 1) - granules
    this.#buffers.delete(words.buffer)
    this.#provide(segment, granules).set(words.subarray(0, 2 * granules))
    garbage.retire(words.buffer)
  }

  /**
   * The address of the only block of the scratch segment, which holds a block temporarily while it
   * is moved.
   */
  protected get scratchBlock(): number {
    if (this.words[SCRATCH] === NO_WORDS) this.#provide(SCRATCH, this.segmentGranules)
    return SCRATCH * this.segmentGranules + 1
  }

  /**
   * Replaces the memory of a very large block, which has a segment of its own, by `buffer`. Only
   * the block's header word is copied to `buffer`. The buffer must be at least as long as the
   * segment. It may come from a segment that was just released.
   */
  adopt(address: number, buffer: ArrayBufferLike): void {
    const words = this.wordsOf(address)
    const at = this.wordAt(address)
    garbage.retire(words.buffer)
    garbage.keep(buffer)
    this.#buffers.delete(words.buffer)
    this.#provide(address >>> this.shift, words.length >>> 1, buffer)[at] = words[at] as number
  }

  #provide(
    segment: number,
    granules: number,
    buffer: ArrayBufferLike = new ArrayBuffer(granules * GRANULE_BYTES),
  ): Uint32Array {
    const words = new Uint32Array(buffer, 0, 2 * granules)
    this.words[segment] = words
    this.bytes[segment] = Buffer.from(buffer, 0, granules * GRANULE_BYTES)
    this.#buffers.add(buffer)
    return words
  }

  protected releaseSegment(segment: number): void {
    const words = this.words[segment] as Uint32Array
    this.takenGranules -= words.length >>> 1
    this.#buffers.delete(words.buffer)
    this.words[segment] = NO_WORDS
    this.bytes[segment] = NO_BYTES
    this.#own[segment] = false
    this.#unused.push(segment)
    garbage.retire(words.buffer)
  }

  /** Whether the block has a segment of its own. */
  isOwn(address: number): boolean {
    return this.#own[address >>> this.shift] === true
  }

  protected isShared(segment: number): boolean {
    return this.words[segment] !== NO_WORDS && this.#own[segment] !== true
  }

  /** Whether a buffer is a view of one of the segments. */
  owns(bytes: Buffer): boolean {
    return this.#buffers.has(bytes.buffer)
  }

  /** Releases all segments. */
  reset(): void {
    for (const buffer of this.#buffers) garbage.retire(buffer)
    this.words.length = 1
    this.bytes.length = 1
    this.#own.length = 1
    this.words[SCRATCH] = NO_WORDS
    this.bytes[SCRATCH] = NO_BYTES
    this.#unused.length = 0
    this.#buffers.clear()
    this.takenGranules = 0
  }
}
