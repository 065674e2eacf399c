/**
 * Sorted index: all entries in ascending byte order of their keys, or of their reversed keys. Used
 * for searches by prefix and suffix.
 *
 * It is a B+ tree with leaves in the arena (`leaves.ts`) below inner nodes (`inner-nodes.ts`). It
 * stores only the addresses of the entries, so an entry costs four bytes and its share of the
 * unused space in the leaves.
 *
 * Leaves are sorted only when necessary, as in database cracking (Idreos, Kersten and Manegold,
 * 2007). Comparing a new entry with others would read a key from memory at each step, and most
 * leaves are never scanned. A leaf is sorted before a scan, before it is split, and when its first
 * entry is removed. That takes some tens of microseconds.
 *
 * A full leaf is split, and a nearly empty one is merged with its neighbour. If a new key is above
 * all others, a full last leaf is not split but followed by a new leaf, so that keys inserted in
 * ascending order fill their leaves completely.
 */
import type { Bytes } from '../../lib/bytes.ts'
import { type Arena, BlockType } from '../memory/arena.ts'
import type { RecordLayout } from '../memory/record-layout.ts'
import { InnerNodes } from './inner-nodes.ts'
import { KeyComparator } from './key-comparator.ts'
import { LEAF_REFERENCES, Leaves } from './leaves.ts'

/** A leaf with fewer entries than this is merged with a neighbour if possible. */
const SMALL_LEAF = 80
/** The most entries that a merged leaf may have, so that it has space to grow. */
const JOINED_LEAVES = 192

export class SortedIndex {
  readonly #arena: Arena
  readonly #records: RecordLayout
  readonly #comparator: KeyComparator
  readonly #directory: InnerNodes
  readonly #leaves: Leaves
  entries = 0

  constructor(arena: Arena, records: RecordLayout, reversed: boolean) {
    this.#arena = arena
    this.#records = records
    this.#comparator = new KeyComparator(records, reversed)
    this.#directory = new InnerNodes(this.#comparator)
    this.#leaves = new Leaves(arena, records, this.#comparator, this.#directory)
  }

  /** The memory of the inner nodes, which are allocated outside the arena. */
  get directoryBytes(): number {
    return this.#directory.bytes
  }

  /**
   * Adds an entry with a new key. `leaf` is a spare block of `LEAF_GRANULES`, in case a new leaf is
   * needed. Returns whether that block was used.
   */
  insert(address: number, leaf: number): boolean {
    const directory = this.#directory
    const leaves = this.#leaves
    const comparator = this.#comparator
    this.entries++
    if (directory.leaves === 0) {
      this.#begin(leaf, -1, address)
      return true
    }
    const key = this.#records.bytesOf(address)
    const start = this.#records.keyStart(address)
    const end = start + this.#records.keyLength(address)
    const at = directory.find(key, start, end)
    const count = directory.counts[at] as number
    const last = at === directory.last
    if (at === directory.first && comparator.compare(directory.firstKeys[at] as number, key, start, end) > 0)
      directory.setFirstKey(at, address)
    if (count < LEAF_REFERENCES) {
      // The last leaf stays sorted if the new key is above all of its keys, as with ascending keys.
      const follows =
        last &&
        directory.sorted[at] === count &&
        comparator.compare(leaves.reference(at, count - 1), key, start, end) < 0
      leaves.append(at, address)
      if (follows) directory.sorted[at] = count + 1
      return false
    }
    leaves.sort(at)
    if (last && comparator.compare(leaves.reference(at, count - 1), key, start, end) < 0) {
      this.#begin(leaf, at, address)
      return true
    }
    const middle = LEAF_REFERENCES / 2
    const next = this.#open(leaf, at, leaves.reference(at, middle))
    // Adding a leaf may have split an inner node, so `at` may no longer be the index of the old
    // leaf.
    const lower = directory.previous(next)
    leaves.moveFrom(lower, middle, next)
    leaves.append(comparator.compare(directory.firstKeys[next] as number, key, start, end) < 0 ? next : lower, address)
    return true
  }

  /** Removes an entry. It must be in the index, and its record must still be readable. */
  remove(address: number): void {
    const directory = this.#directory
    const at = this.#leafOf(address)
    this.entries--
    this.#leaves.remove(at, address)
    const count = directory.counts[at] as number
    if (count === 0) {
      this.#close(at)
      return
    }
    if (directory.firstKeys[at] === address) {
      this.#leaves.sort(at)
      directory.setFirstKey(at, this.#leaves.reference(at, 0))
    }
    if (count < SMALL_LEAF) this.#join(at)
  }

  /**
   * Updates the index after an entry was copied from `from` to `to`. Both records must be complete.
   */
  replace(from: number, to: number): void {
    const at = this.#leafOf(from)
    this.#leaves.replace(at, from, to)
    // If the moved entry has the first key of its leaf, the inner node refers to it too. Only the
    // address needs updating, because the key is unchanged.
    if (this.#directory.firstKeys[at] === from) this.#directory.firstKeys[at] = to
  }

  /** Updates the reference to a leaf after its block was copied to `to`. */
  moveLeaf(leaf: number, to: number): void {
    this.#directory.addresses[this.#leafOf(this.#leaves.firstEntryOf(leaf))] = to
  }

  /**
   * Scans the keys with `prefix` in order, starting at `from`, and calls `visit` for each entry for
   * which `passes` returns true. Stops when `visit` returns false or after `maxLooks` entries.
   * Returns the address of the entry at which it stopped, or 0 if the scan is complete. The
   * callbacks must not change the index. Set `few` if few matches are expected, to avoid sorting
   * leaves. Must not be called on the index of reversed keys.
   */
  scan(
    prefix: Bytes,
    from: Bytes,
    maxLooks: number,
    few: boolean,
    passes: (address: number) => boolean,
    visit: (address: number) => boolean,
  ): number {
    const directory = this.#directory
    const leaves = this.#leaves
    if (directory.leaves === 0) return 0
    const begin = directory.find(from, 0, from.length)
    const end = directory.findLast(prefix)
    let looksLeft = maxLooks
    for (let at = begin; ; at = directory.next(at)) {
      const count = directory.counts[at] as number
      if (few && at !== begin && at !== end && count < looksLeft && (directory.sorted[at] as number) < count) {
        for (const address of leaves.matchingInOrder(at, passes)) if (!visit(address)) return address
        looksLeft -= count
      } else {
        leaves.sort(at)
        leaves.prefetch(at)
        for (
          let place = at === begin ? leaves.lowerBound(at, count, from, 0, from.length) : 0;
          place < count;
          place++
        ) {
          const address = leaves.reference(at, place)
          // Only the last leaf of the range can contain keys that sort after all matching keys.
          if (at === end && !this.#comparator.begins(address, prefix)) return 0
          looksLeft--
          if ((passes(address) && !visit(address)) || looksLeft <= 0) return address
        }
      }
      if (at === end) return 0
    }
  }

  /**
   * Visits all entries whose keys start with `key`, until the visitor returns false. In the index
   * of reversed keys, visits those whose keys end with `key` instead. The order is unspecified.
   */
  visitMatching(key: Bytes, visitor: (address: number) => boolean): void {
    const directory = this.#directory
    if (directory.leaves === 0) return
    const begin = directory.find(key, 0, key.length)
    const end = directory.findLast(key)
    for (let at = begin; ; at = directory.next(at)) {
      const count = directory.counts[at] as number
      // All keys in the leaves between the first and the last one match, so they need no
      // comparison.
      const all = at !== begin && at !== end
      this.#leaves.prefetch(at)
      for (let place = 0; place < count; place++) {
        const address = this.#leaves.reference(at, place)
        if ((all || this.#comparator.begins(address, key)) && !visitor(address)) return
      }
      if (at === end) return
    }
  }

  /**
   * Returns the approximate number of entries whose keys start with `key` (end with it, in the
   * index of reversed keys). The number is exact if these entries are in one or two leaves. O(log n
   * + leaf).
   */
  estimate(key: Bytes): number {
    const directory = this.#directory
    if (directory.leaves === 0) return 0
    const steps = directory.distance(directory.find(key, 0, key.length), directory.findLast(key))
    if (steps > 1) return Math.ceil((steps / directory.leaves) * this.entries)
    let count = 0
    this.visitMatching(key, () => ++count > 0)
    return count
  }

  /** The addresses of all leaves. */
  *leaves(): Iterable<number> {
    const directory = this.#directory
    if (directory.leaves === 0) return
    for (let at = directory.first; at >= 0; at = directory.next(at)) yield directory.addresses[at] as number
  }

  /** Forgets all leaves without freeing them. */
  clear(): void {
    this.#directory.clear()
    this.entries = 0
  }

  #leafOf(address: number): number {
    const start = this.#records.keyStart(address)
    return this.#directory.find(this.#records.bytesOf(address), start, start + this.#records.keyLength(address))
  }

  #join(at: number): void {
    const directory = this.#directory
    for (const left of [at, directory.previous(at)]) {
      const right = left < 0 ? -1 : directory.next(left)
      if (right < 0 || (directory.counts[left] as number) + (directory.counts[right] as number) > JOINED_LEAVES)
        continue
      this.#leaves.moveFrom(right, 0, left)
      this.#close(right)
      return
    }
  }

  /**
   * Adds a new leaf after the leaf with the index `after`, and puts the entry at `address` into it.
   */
  #begin(leaf: number, after: number, address: number): void {
    const at = this.#open(leaf, after, address)
    this.#leaves.append(at, address)
    this.#directory.sorted[at] = 1
  }

  #open(leaf: number, after: number, least: number): number {
    this.#leaves.begin(leaf)
    this.#arena.setType(leaf, BlockType.Leaf)
    return this.#directory.open(after, leaf, least)
  }

  #close(at: number): void {
    this.#arena.free(this.#directory.addresses[at] as number)
    this.#directory.close(at)
  }
}
