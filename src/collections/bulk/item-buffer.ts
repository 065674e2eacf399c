/**
 * Item buffer: the items that a command computes, encoded as in a collection. Its memory belongs to
 * the command budget, so it is outside the heap, and valid until the command ends.
 */
import { crc32 } from 'node:zlib'
import { copyBytes, NO_BYTES } from '../../lib/bytes.ts'
import { hashOf } from '../../lib/hash.ts'
import { budget, Cost } from '../../model/command-budget.ts'
import { NULL_MARK, putString, StringReader, stringBytes, stringEnd } from '../item-encoding.ts'
import { endsWithKey } from '../sequence.ts'

const INITIAL_BYTES = 256
/** The slots of a `KeyTable` for each key, at least. Lower: longer searches. */
const SLOTS_PER_KEY = 1.4
const NEARBY_PROBES = 8
/** Longer keys are hashed by native code. They are too few for cache misses to matter. */
const LONG_KEY_BYTES = 1024

export class ItemBuffer {
  /** The items are in `buffer[0, end)`. An addition may replace the buffer. */
  buffer: Buffer = NO_BYTES
  end = 0
  readonly #expectedBytes: number

  /** A good `expectedBytes` saves the copies by which the buffer would grow. */
  constructor(expectedBytes: number = 0) {
    this.#expectedBytes = Math.max(INITIAL_BYTES, expectedBytes)
  }

  addString(bytes: Buffer, start: number, end: number): void {
    const at = this.#claim(stringBytes(end - start))
    putString(this.buffer, at, bytes, start, end)
  }

  addDouble(value: number): void {
    const at = this.#claim(stringBytes(8))
    this.buffer[at] = 8
    this.buffer.writeDoubleLE(value, at + 1)
  }

  addNull(): void {
    const at = this.#claim(1)
    this.buffer[at] = NULL_MARK
  }

  /** Adds strings that have their length prefixes. */
  addEncoded(bytes: Buffer, start: number, end: number): void {
    const at = this.#claim(end - start)
    copyBytes(bytes, start, end, this.buffer, at)
  }

  view(): Buffer {
    return this.buffer.subarray(0, this.end)
  }

  reader(): StringReader {
    return new StringReader(this.buffer, 0, this.end)
  }

  #claim(bytes: number): number {
    const { buffer, end } = this
    this.end += bytes
    if (this.end <= buffer.length) return end
    this.buffer = budget.allocate(
      this.end <= this.#expectedBytes ? this.#expectedBytes : 2 ** (32 - Math.clz32(this.end - 1)),
    )
    copyBytes(buffer, 0, end, this.buffer, 0)
    budget.free(buffer)
    return end
  }
}

/**
 * Finds the keys of encoded items: a hash table of their positions, with open addressing.
 *
 * The highest bits of a hash choose its slot. Sets and hashes are stored in the order of these
 * bits, so their keys pass through the table from its start to its end, with few cache misses. A
 * part of such a collection has only a narrow range of hashes. So after `NEARBY_PROBES`, a search
 * continues with strides that depend on the lowest bits (double hashing).
 */
export class KeyTable {
  readonly #items: Pick<ItemBuffer, 'buffer'>
  /** The position of a key plus 1, or 0. */
  readonly #slots: Uint32Array
  readonly #shift: number

  constructor(items: Pick<ItemBuffer, 'buffer'>, maxKeys: number) {
    const bits = Math.ceil(Math.log2(SLOTS_PER_KEY * maxKeys + 2))
    this.#items = items
    this.#slots = budget.integers(2 ** bits)
    this.#shift = 32 - bits
  }

  /**
   * Returns the position of a key in the items. If the key is new, records `at` as its position and
   * returns `at`. The caller must then make sure that the key is stored there before the next call.
   */
  findOrAdd(key: Buffer, start: number, end: number, at: number): number {
    const slots = this.#slots
    const { buffer } = this.#items
    const hash = end - start > LONG_KEY_BYTES ? hashOfLong(key, start, end) : hashOf(key, start, end)
    for (let slot = hash >>> this.#shift, probes = 1; ; probes++) {
      budget.spend(Cost.probe + (end - start) * Cost.byte)
      const found = (slots[slot] as number) - 1
      if (found < 0) {
        slots[slot] = at + 1
        return at
      }
      const keyEnd = stringEnd(buffer, found)
      if (keyEnd - found === stringBytes(end - start) && endsWithKey(buffer, keyEnd, key, start, end)) return found
      slot = (slot + (probes < NEARBY_PROBES ? 1 : (hash << 1) | 1)) & (slots.length - 1)
    }
  }

  free(): void {
    budget.free(this.#slots)
  }
}

/** The end is hashed again, because all keys that end in their own CRC have the same CRC. */
function hashOfLong(key: Buffer, start: number, end: number): number {
  return crc32(key.subarray(start, end)) ^ hashOf(key, end - 32, end)
}
