/** Key comparator: compares keys from the first byte to the last, or from the last to the first. */
import type { Bytes } from '../../lib/bytes.ts'
import type { RecordLayout } from '../memory/record-layout.ts'

export class KeyComparator {
  readonly reversed: boolean
  readonly #records: RecordLayout

  constructor(records: RecordLayout, reversed: boolean) {
    this.#records = records
    this.reversed = reversed
  }

  /** Compares the key of the entry at `address` with `key[start, end)`. */
  compare(address: number, key: Bytes, start: number, end: number): number {
    return this.reversed
      ? this.#records.compareReversedKey(address, key, start, end)
      : this.#records.compareKey(address, key, start, end)
  }

  /** Compares two stored keys. */
  compareStored(a: number, b: number): number {
    const start = this.#records.keyStart(b)
    return this.compare(a, this.#records.bytesOf(b), start, start + this.#records.keyLength(b))
  }

  begins(address: number, key: Bytes): boolean {
    return this.reversed ? this.#records.keyEndsWith(address, key) : this.#records.keyBeginsWith(address, key)
  }

  /**
   * Compares the key of the entry at `address` with the prefix `key`. Returns 0 if the entry's key
   * starts with the prefix. Otherwise the result is negative if the entry's key sorts before the
   * prefix, and positive if it sorts after it.
   */
  compareBeginning(address: number, key: Bytes): number {
    return this.begins(address, key) ? 0 : this.compare(address, key, 0, key.length)
  }

  /** Length of the common prefix of two stored keys. */
  commonPrefixLength(a: number, b: number): number {
    const records = this.#records
    const ofA = records.bytesOf(a)
    const ofB = records.bytesOf(b)
    const startA = records.keyStart(a)
    const startB = records.keyStart(b)
    const lengthA = records.keyLength(a)
    const lengthB = records.keyLength(b)
    const most = Math.min(lengthA, lengthB)
    let shared = 0
    if (this.reversed) {
      while (shared < most && ofA[startA + lengthA - 1 - shared] === ofB[startB + lengthB - 1 - shared]) shared++
    } else {
      while (shared < most && ofA[startA + shared] === ofB[startB + shared]) shared++
    }
    return shared
  }

  /**
   * Compares the first `count` bytes of the stored key at `address` with those of `key`. The stored
   * key must have at least `count` bytes.
   */
  compareFirst(address: number, count: number, key: Bytes, start: number, end: number): number {
    const records = this.#records
    const stored = records.bytesOf(address)
    const most = Math.min(count, end - start)
    let at = this.reversed ? records.keyStart(address) + records.keyLength(address) - 1 : records.keyStart(address)
    let other = this.reversed ? end - 1 : start
    const step = this.reversed ? -1 : 1
    for (let i = 0; i < most; i++, at += step, other += step) {
      const difference = (stored[at] as number) - (key[other] as number)
      if (difference !== 0) return difference
    }
    return count - most
  }

  /**
   * Returns four bytes of a key, starting after the first `skipped` bytes, as a number that sorts
   * like those bytes. Bytes beyond the end of the key count as zero.
   */
  head(key: Bytes, start: number, end: number, skipped: number): number {
    let head = 0
    if (this.reversed) {
      const from = end - 1 - skipped
      for (let i = 0; i < 4; i++) head = (head << 8) | (from - i >= start ? (key[from - i] as number) : 0)
    } else {
      const from = start + skipped
      for (let i = 0; i < 4; i++) head = (head << 8) | (from + i < end ? (key[from + i] as number) : 0)
    }
    return head >>> 0
  }

  /**
   * Returns four bytes of the key of the entry at `address`, starting after the first `skipped`
   * bytes. The result is a number that sorts like those bytes.
   */
  storedHead(address: number, skipped: number): number {
    const start = this.#records.keyStart(address)
    return this.head(this.#records.bytesOf(address), start, start + this.#records.keyLength(address), skipped)
  }
}
