/**
 * Bulk order: divides many entries into small groups in the order of their keys, to build a sorted
 * index from them. That is much faster than adding one entry after the other, which reads several
 * other keys from memory each time.
 *
 * It is a radix sort: entries are sorted by the four bytes after their common prefix, and if too
 * many have the same four bytes, they are sorted again. A group fits into a leaf, and has no order.
 */
import type { RecordLayout } from '../memory/record-layout.ts'
import type { KeyComparator } from './key-comparator.ts'

/** Clients choose the keys, so the depth is limited. Below it, whole keys are compared. */
const MAX_DEPTH = 64
/** Number of entries to load into the cache at a time. */
const PREFETCHED = 256

export class BulkOrder {
  readonly #records: RecordLayout
  readonly #comparator: KeyComparator
  readonly #mostInGroup: number
  /** The addresses, each followed by four bytes of its key. */
  readonly #words: Uint32Array<ArrayBuffer>
  /** A 64-bit view of the words. Its native sort compares the bytes of the keys first. */
  readonly #pairs: BigUint64Array

  constructor(records: RecordLayout, comparator: KeyComparator, addresses: Uint32Array, mostInGroup: number) {
    this.#records = records
    this.#comparator = comparator
    this.#mostInGroup = mostInGroup
    this.#words = new Uint32Array(2 * addresses.length)
    this.#pairs = new BigUint64Array(this.#words.buffer)
    for (let i = 0; i < addresses.length; i++) this.#words[2 * i] = addresses[i] as number
  }

  addressAt(place: number): number {
    return this.#words[2 * place] as number
  }

  /** The first entry of a group in the order of keys. */
  leastOf(from: number, to: number): number {
    const words = this.#words
    let tiedTo = from + 1
    while (tiedTo < to && words[2 * tiedTo + 1] === words[2 * from + 1]) tiedTo++
    this.#records.prefetch(words, 2 * from, 2 * tiedTo, 2)
    let least = this.addressAt(from)
    for (let place = from + 1; place < tiedTo; place++)
      if (this.#comparator.compareStored(this.addressAt(place), least) < 0) least = this.addressAt(place)
    return least
  }

  /** Visits all groups. All keys of a group are below those of the next one. */
  visitGroups(visit: (from: number, to: number) => void): void {
    const { length } = this.#pairs
    if (length > this.#mostInGroup) this.#divide(0, length, 0, visit)
    else if (length > 0) visit(0, length)
  }

  #divide(from: number, to: number, depth: number, visit: (from: number, to: number) => void): void {
    const words = this.#words
    this.#readHeads(from, to)
    this.#pairs.subarray(from, to).sort()
    const isTied = (place: number): boolean => words[2 * place + 1] === words[2 * place - 1]
    // Bytes after the end of a key count as zero, so keys can differ in their length only.
    if (depth === MAX_DEPTH || words[2 * from + 1] === words[2 * to - 1]) {
      this.#compareAll(from, to)
      for (let place = from; place < to; place++) visit(place, place + 1)
      return
    }
    for (let begin = from, end = from; begin < to; begin = end) {
      end = Math.min(begin + this.#mostInGroup, to)
      while (end > begin && end < to && isTied(end)) end--
      if (end > begin) {
        visit(begin, end)
        continue
      }
      end = begin + this.#mostInGroup
      while (end < to && isTied(end)) end++
      this.#divide(begin, end, depth + 1, visit)
    }
  }

  /** Reads four bytes of each key after their common prefix. */
  #readHeads(from: number, to: number): void {
    const comparator = this.#comparator
    const first = this.addressAt(from)
    let shared = comparator.commonPrefixLength(first, this.addressAt(to - 1))
    for (let place = from; place < to; place++) {
      if ((place - from) % PREFETCHED === 0)
        this.#records.prefetch(this.#words, 2 * place, 2 * Math.min(place + PREFETCHED, to), 2)
      const address = this.addressAt(place)
      const common = comparator.commonPrefixLength(first, address, shared)
      if (common < shared) {
        // Starts again, which is rare after the first entries.
        shared = common
        place = from - 1
      } else this.#words[2 * place + 1] = comparator.storedHead(address, shared)
    }
  }

  #compareAll(from: number, to: number): void {
    const addresses = Array.from({ length: to - from }, (_, i) => this.addressAt(from + i))
    addresses.sort((a, b) => this.#comparator.compareStored(a, b))
    for (const [i, address] of addresses.entries()) this.#words[2 * (from + i)] = address
  }
}
