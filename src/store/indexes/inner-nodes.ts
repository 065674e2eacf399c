/**
 * Inner nodes: the upper level of a sorted index (B+ tree). They find leaves by their first keys.
 *
 * A node has up to 128 leaves. The first keys of these leaves have a common prefix. For each leaf,
 * the node caches the four bytes of the first key that follow this prefix (prefix truncation and
 * poor man's normalized keys; Graefe and Larson, 2001). A search therefore reads whole keys to find
 * the node, but hardly any to find the leaf.
 *
 * The index of a leaf is valid until a leaf is added or removed. A full node is split. If the new
 * leaf comes after all others, the full node stays as it is and a new node is added. A nearly empty
 * node is merged with its neighbour.
 */
import type { Bytes } from '../../lib/bytes.ts'
import type { KeyComparator } from './key-comparator.ts'

const NODE_SHIFT = 7
const NODE_LEAVES = 2 ** NODE_SHIFT
const IN_NODE = NODE_LEAVES - 1
/** A node with fewer leaves than this is merged with a neighbour if possible. */
const SMALL_NODE = NODE_LEAVES / 4
/** The most leaves that a merged node may have, so that it has space to grow. */
const JOINED_NODES = (NODE_LEAVES * 3) / 4

export class InnerNodes {
  readonly #comparator: KeyComparator
  /**
   * For each leaf: its address, the address of its lowest entry, its number of entries, and how
   * many of these are sorted.
   */
  addresses = new Uint32Array(NODE_LEAVES)
  firstKeys = new Uint32Array(NODE_LEAVES)
  counts = new Uint8Array(NODE_LEAVES)
  sorted = new Uint8Array(NODE_LEAVES)
  #heads = new Uint32Array(NODE_LEAVES)
  /**
   * For each node: its number of leaves, the length of the common prefix of their first keys, and
   * its position in `#order`.
   */
  #sizes = new Uint8Array(1)
  #shared = new Uint16Array(1)
  #places = new Uint32Array(1)
  /** The numbers of the nodes, in ascending order of their keys. */
  #order = new Uint32Array(1)
  readonly #unused: number[] = []
  #nodes = 0
  leaves = 0

  constructor(comparator: KeyComparator) {
    this.#comparator = comparator
  }

  get bytes(): number {
    const ofLeaves =
      this.addresses.byteLength +
      this.firstKeys.byteLength +
      this.counts.byteLength +
      this.sorted.byteLength +
      this.#heads.byteLength
    return (
      ofLeaves + this.#sizes.byteLength + this.#shared.byteLength + this.#places.byteLength + this.#order.byteLength
    )
  }

  /** The index of the first leaf. The tree must not be empty. */
  get first(): number {
    return (this.#order[0] as number) << NODE_SHIFT
  }

  get last(): number {
    const node = this.#order[this.#nodes - 1] as number
    return (node << NODE_SHIFT) + (this.#sizes[node] as number) - 1
  }

  /** Returns the index of the leaf after this one in key order, or -1. */
  next(index: number): number {
    const node = index >>> NODE_SHIFT
    if ((index & IN_NODE) + 1 < (this.#sizes[node] as number)) return index + 1
    const place = (this.#places[node] as number) + 1
    return place === this.#nodes ? -1 : (this.#order[place] as number) << NODE_SHIFT
  }

  previous(index: number): number {
    if ((index & IN_NODE) > 0) return index - 1
    const place = (this.#places[index >>> NODE_SHIFT] as number) - 1
    if (place < 0) return -1
    const node = this.#order[place] as number
    return (node << NODE_SHIFT) + (this.#sizes[node] as number) - 1
  }

  /** Returns how many leaves the leaf `to` comes after the leaf `from`, in key order. O(nodes). */
  distance(from: number, to: number): number {
    const last = this.#places[to >>> NODE_SHIFT] as number
    let steps = (to & IN_NODE) - (from & IN_NODE)
    for (let place = this.#places[from >>> NODE_SHIFT] as number; place < last; place++)
      steps += this.#sizes[this.#order[place] as number] as number
    return steps
  }

  /**
   * Returns the leaf in which a key belongs: the last leaf whose first key is not above `key`, or
   * else the first leaf.
   */
  find(key: Bytes, start: number, end: number): number {
    const comparator = this.#comparator
    let low = 0
    let high = this.#nodes - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      const least = this.firstKeys[(this.#order[middle] as number) << NODE_SHIFT] as number
      if (comparator.compare(least, key, start, end) <= 0) low = middle
      else high = middle - 1
    }
    const node = this.#order[low] as number
    const base = node << NODE_SHIFT
    low = base
    high = base + (this.#sizes[node] as number) - 1
    if (low === high) return low
    const shared = this.#shared[node] as number
    const order = comparator.compareFirst(this.firstKeys[base] as number, shared, key, start, end)
    if (order !== 0) return order < 0 ? high : low
    const head = comparator.head(key, start, end, shared)
    const heads = this.#heads
    while (low < high) {
      const middle = (low + high + 1) >> 1
      const other = heads[middle] as number
      if (
        other < head ||
        (other === head && comparator.compare(this.firstKeys[middle] as number, key, start, end) <= 0)
      )
        low = middle
      else high = middle - 1
    }
    return low
  }

  /**
   * Returns the last leaf that can have keys with the prefix `key`, or the first leaf if all keys
   * are above that prefix.
   */
  findLast(key: Bytes): number {
    const comparator = this.#comparator
    let low = 0
    let high = this.#nodes - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (
        comparator.compareBeginning(this.firstKeys[(this.#order[middle] as number) << NODE_SHIFT] as number, key) <= 0
      )
        low = middle
      else high = middle - 1
    }
    const node = this.#order[low] as number
    low = node << NODE_SHIFT
    high = low + (this.#sizes[node] as number) - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (comparator.compareBeginning(this.firstKeys[middle] as number, key) <= 0) low = middle
      else high = middle - 1
    }
    return low
  }

  /**
   * Adds an empty leaf after the leaf with the index `after`, and returns the new leaf's index.
   * `after` is -1 if the tree is empty. `least` is the address of the entry that will have the
   * lowest key in the new leaf.
   */
  open(after: number, address: number, least: number): number {
    const index = after < 0 ? this.#addNode(0) << NODE_SHIFT : this.#makeSpace(after)
    this.addresses[index] = address
    this.firstKeys[index] = least
    this.counts[index] = 0
    this.sorted[index] = 0
    this.leaves++
    this.#setHead(index)
    return index
  }

  /** Removes a leaf from its node, and merges the node with a neighbour if it has become small. */
  close(index: number): void {
    const node = index >>> NODE_SHIFT
    const size = (this.#sizes[node] as number) - 1
    this.leaves--
    this.#sizes[node] = size
    this.#shift(index + 1, index, (node << NODE_SHIFT) + size - index)
    if (size === 0) this.#removeNode(node)
    else if (size < SMALL_NODE) this.#join(node)
  }

  /** Records that the entry at address `least` now has the lowest key of a leaf. */
  setFirstKey(index: number, least: number): void {
    this.firstKeys[index] = least
    this.#setHead(index)
  }

  clear(): void {
    this.#resize(1)
    this.#unused.length = 0
    this.#nodes = 0
    this.leaves = 0
  }

  /**
   * Caches four bytes of a leaf's first key, for fast comparisons. The first keys of all leaves in
   * a node share a prefix, and the cached bytes are those that follow it. If the shared prefix has
   * become shorter, the bytes are recomputed for all leaves of the node.
   */
  #setHead(index: number): void {
    const comparator = this.#comparator
    const node = index >>> NODE_SHIFT
    const base = node << NODE_SHIFT
    const last = base + (this.#sizes[node] as number) - 1
    if (index === base || index === last) {
      // The keys are sorted, so the common prefix of the first and the last one is common to all.
      const shared = comparator.commonPrefixLength(this.firstKeys[base] as number, this.firstKeys[last] as number)
      if (shared < (this.#shared[node] as number) || base === last) {
        this.#setHeads(node)
        return
      }
    }
    this.#heads[index] = comparator.storedHead(this.firstKeys[index] as number, this.#shared[node] as number)
  }

  #setHeads(node: number): void {
    const base = node << NODE_SHIFT
    const end = base + (this.#sizes[node] as number)
    const shared = this.#comparator.commonPrefixLength(
      this.firstKeys[base] as number,
      this.firstKeys[end - 1] as number,
    )
    this.#shared[node] = shared
    for (let index = base; index < end; index++)
      this.#heads[index] = this.#comparator.storedHead(this.firstKeys[index] as number, shared)
  }

  /** Returns a free index directly after the leaf `after`. Splits the node if it is full. */
  #makeSpace(after: number): number {
    let node = after >>> NODE_SHIFT
    let index = after + 1
    if (this.#sizes[node] === NODE_LEAVES) {
      const place = (this.#places[node] as number) + 1
      const atEnd = place === this.#nodes && (index & IN_NODE) === 0
      const added = this.#addNode(place)
      const target = added << NODE_SHIFT
      if (atEnd) return target
      const kept = NODE_LEAVES / 2
      const middle = (node << NODE_SHIFT) + kept
      this.#shift(middle, target, kept)
      this.#sizes[node] = kept
      this.#sizes[added] = kept
      this.#setHeads(node)
      this.#setHeads(added)
      if (index > middle) {
        index += target - middle
        node = added
      }
    }
    const size = this.#sizes[node] as number
    this.#shift(index, index + 1, (node << NODE_SHIFT) + size - index)
    this.#sizes[node] = size + 1
    return index
  }

  #join(node: number): void {
    const place = this.#places[node] as number
    for (const left of [place, place - 1]) {
      if (left < 0 || left + 1 >= this.#nodes) continue
      const first = this.#order[left] as number
      const second = this.#order[left + 1] as number
      const size = this.#sizes[first] as number
      const more = this.#sizes[second] as number
      if (size + more > JOINED_NODES) continue
      this.#shift(second << NODE_SHIFT, (first << NODE_SHIFT) + size, more)
      this.#sizes[first] = size + more
      this.#setHeads(first)
      this.#removeNode(second)
      return
    }
  }

  /**
   * Inserts a new inner node, and returns its number. `place` is its position among the nodes in
   * key order. The node starts with one leaf, which the caller must fill in.
   */
  #addNode(place: number): number {
    const node = this.#unused.pop() ?? this.#nodes
    if (node === this.#sizes.length) this.#resize(Math.ceil((node * 5) / 4))
    this.#order.copyWithin(place + 1, place, this.#nodes)
    this.#order[place] = node
    this.#nodes++
    this.#sizes[node] = 1
    this.#shared[node] = 0
    this.#renumber(place)
    return node
  }

  #removeNode(node: number): void {
    const place = this.#places[node] as number
    this.#order.copyWithin(place, place + 1, this.#nodes)
    this.#nodes--
    this.#unused.push(node)
    this.#renumber(place)
  }

  #renumber(from: number): void {
    for (let place = from; place < this.#nodes; place++) this.#places[this.#order[place] as number] = place
  }

  #shift(from: number, to: number, count: number): void {
    if (count === 0) return
    this.addresses.copyWithin(to, from, from + count)
    this.firstKeys.copyWithin(to, from, from + count)
    this.counts.copyWithin(to, from, from + count)
    this.sorted.copyWithin(to, from, from + count)
    this.#heads.copyWithin(to, from, from + count)
  }

  #resize(nodes: number): void {
    this.addresses = resized(this.addresses, new Uint32Array(nodes * NODE_LEAVES))
    this.firstKeys = resized(this.firstKeys, new Uint32Array(nodes * NODE_LEAVES))
    this.counts = resized(this.counts, new Uint8Array(nodes * NODE_LEAVES))
    this.sorted = resized(this.sorted, new Uint8Array(nodes * NODE_LEAVES))
    this.#heads = resized(this.#heads, new Uint32Array(nodes * NODE_LEAVES))
    this.#sizes = resized(this.#sizes, new Uint8Array(nodes))
    this.#shared = resized(this.#shared, new Uint16Array(nodes))
    this.#places = resized(this.#places, new Uint32Array(nodes))
    this.#order = resized(this.#order, new Uint32Array(nodes))
  }
}

type Numbers = Uint8Array<ArrayBuffer> | Uint16Array<ArrayBuffer> | Uint32Array<ArrayBuffer>

function resized<T extends Numbers>(array: T, into: T): T {
  into.set(array.subarray(0, into.length))
  return into
}
