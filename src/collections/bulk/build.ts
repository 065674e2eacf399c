/**
 * Builds a whole collection from its encoded items (bulk loading). The items are brought into their
 * final order and cut into full leaves, so no leaf is searched, split or moved.
 */
import { copyBytes, MalformedError } from '../../lib/bytes.ts'
import { garbage } from '../../lib/garbage.ts'
import { hashOf } from '../../lib/hash.ts'
import { budget, Cost } from '../../model/command-budget.ts'
import { CacheError, ERRORS } from '../../model/errors.ts'
import { type CollectionKind, ValueKind } from '../../model/item.ts'
import { giveAway } from '../../model/own-buffer.ts'
import { Collection, MAX_COLLECTION_BYTES } from '../collection.ts'
import { contentStart, doubleAt, StringReader, stringEnd } from '../item-encoding.ts'
import { LEAF_BYTES } from '../leaves.ts'
import { hasLongElement, indexBytesFor, indexItemOf } from '../score-index.ts'
import type { Sequence } from '../sequence.ts'
import { ItemBuffer, KeyTable } from './item-buffer.ts'
import { sortedPositions } from './sorting.ts'

/** Items are distributed to ranges of hashes of about this size. Higher: leaves are less full. */
const BUCKET_BYTES = 256
/** The most ranges in one pass, as a power of two. Higher: more cache misses, but fewer passes. */
const MAX_BUCKET_BITS = 18

export interface BuiltCollection {
  readonly kind: CollectionKind
  /** Valid until the next collection is built. The store may take over its buffer. */
  readonly buffer: Buffer
  readonly start: number
  readonly end: number
  readonly length: number
  /** Whether it is a large sorted set whose score index abbreviates no element. */
  readonly hasFullIndex?: boolean
}

const collection = new Collection()

/**
 * Builds a collection. Except for a list, the items may be in any order, and their keys must
 * differ. Throws `CacheError` if the collection is too large, or exceeds the command budget, and
 * `MalformedError` if a value is missing.
 */
export function buildCollection(kind: CollectionKind, encoded: Buffer): BuiltCollection {
  checkSize(encoded.length)
  const { items, scores } = collection.create(kind)
  const count = new StringReader(encoded).count() / (items.hasValues ? 2 : 1)
  if (!Number.isInteger(count)) throw new MalformedError('the last item has no value')
  const isScored = kind === ValueKind.SortedSet
  const order = isScored || kind === ValueKind.Stream ? sortedPositions(encoded, isScored) : null
  budget.reserve(encoded.length * Cost.sentByte)
  let index: Buffer | null = null
  try {
    if (collection.hasSpace(count, encoded.length)) {
      for (let i = 0, at = 0; i < count; i++) {
        const start = order?.[i] ?? at
        at = items.itemEnd(encoded, start)
        items.end()
        items.insert(encoded, start, at)
      }
    } else {
      if (isScored) index = indexOf(encoded, count)
      const bytes = encoded.length + (index?.length ?? 0)
      checkSize(bytes)
      garbage.report(bytes)
      collection.reserveLeaves(bytes)
      if (index !== null) appendByHash(scores, index, count, 0, 32)
      if (items.isHashed) appendByHash(items, encoded, count, 0, 32)
      else appendInOrder(items, encoded, order)
    }
    collection.finish()
    const { buffer, start, end, length } = collection
    checkSize(end - start)
    if (collection.hasOwnBuffer) giveAway(buffer)
    return { kind, buffer, start, end, length, hasFullIndex: index === encoded }
  } finally {
    // Drop the reference to a large value.
    collection.create(kind)
  }
}

/** Like `buildCollection`, but throws `MalformedError` if two items have the same key. */
export function buildChecked(kind: CollectionKind, encoded: Buffer): BuiltCollection {
  const built = buildCollection(kind, encoded)
  if (kind === ValueKind.List) return built
  const { buffer, items, scores } = new Collection().open(built.buffer, built.start, built.end)
  // Filling the `KeyTable` is several times faster in hash order. For a sorted set, the score index
  // has that order, but it can be used only if it abbreviates no element.
  const all = built.hasFullIndex ? scores : items
  const keys = new KeyTable(built, built.length)
  for (let more = all.first(); more; more = all.next())
    if (keys.findOrAdd(buffer, all.keyStart, all.keyEnd, all.at) !== all.at)
      throw new MalformedError('an item occurs twice')
  keys.free()
  return built
}

function checkSize(bytes: number): void {
  if (bytes > MAX_COLLECTION_BYTES) throw new CacheError('COLLECTION_TOO_LARGE', ERRORS.COLLECTION_TOO_LARGE.meaning)
}

/** Returns the items of the score index of a sorted set. */
function indexOf(encoded: Buffer, count: number): Buffer {
  if (!hasLongElement(encoded)) return encoded
  budget.spend(count * Cost.probe + encoded.length * Cost.byte)
  const index = new ItemBuffer(indexBytesFor(count, encoded.length))
  for (let at = 0; at < encoded.length; ) {
    const keyEnd = stringEnd(encoded, at)
    const { buffer, length } = indexItemOf(encoded, contentStart(encoded, at), keyEnd, doubleAt(encoded, keyEnd))
    index.addEncoded(buffer, 0, length)
    at = stringEnd(encoded, keyEnd)
  }
  return index.view()
}

/** Copies the items behind the last leaf, in the `order` of their positions, and makes leaves. */
function appendInOrder(sequence: Sequence, encoded: Buffer, order: Uint32Array | null): void {
  const { buffer, used } = collection
  const last = used + encoded.length
  if (order === null) encoded.copy(buffer, used)
  for (let i = 0, to = used; order !== null && i < order.length; i++) {
    const at = order[i] as number
    const end = sequence.itemEnd(encoded, at)
    budget.spend(Cost.probe)
    copyBytes(encoded, at, end, buffer, to)
    to += end - at
  }
  for (let start = used, end = used; start < last; start = end) {
    let count = 0
    for (; end < last; count++) {
      const next = sequence.itemEnd(buffer, end)
      if (count > 0 && next - start > LEAF_BYTES) break
      end = next
    }
    budget.spend(count * Cost.visit)
    sequence.appendLeaf(buffer, start, end, count, 0, LEAF_BYTES)
  }
}

/**
 * Appends `count` items whose hashes are in the 2^`bits` numbers from `lowest` on. A counting sort
 * writes them behind the last leaf, by ranges of hashes. A range that is too long for a leaf is
 * sorted again (MSD radix sort).
 */
function appendByHash(sequence: Sequence, encoded: Buffer, count: number, lowest: number, bits: number): void {
  const wanted = Math.max(2, Math.min(encoded.length / BUCKET_BYTES, 16 * count))
  const shift = bits - Math.min(bits, MAX_BUCKET_BITS, Math.ceil(Math.log2(wanted)))
  const buckets = 2 ** (bits - shift)
  const counts = budget.integers(buckets)
  const ends = budget.integers(buckets)
  const bucketOfItem = budget.integers(count)
  for (let i = 0, at = 0, end = 0; i < count; i++, at = end) {
    const bucket = (hashAt(encoded, at) >>> shift) & (buckets - 1)
    bucketOfItem[i] = bucket
    end = sequence.itemEnd(encoded, at)
    counts[bucket] = (counts[bucket] as number) + 1
    ends[bucket] = (ends[bucket] as number) + end - at
  }
  const { buffer } = collection
  for (let bucket = 0, start = collection.used; bucket < buckets; bucket++) {
    const bytes = ends[bucket] as number
    ends[bucket] = start
    start += bytes
  }
  budget.spend(count * Cost.probe + encoded.length * Cost.copiedByte)
  for (let i = 0, at = 0, end = 0; i < count; i++, at = end) {
    const bucket = bucketOfItem[i] as number
    end = sequence.itemEnd(encoded, at)
    copyBytes(encoded, at, end, buffer, ends[bucket] as number)
    ends[bucket] = (ends[bucket] as number) + end - at
  }
  budget.free(bucketOfItem)
  for (let bucket = 0; bucket < buckets; bucket++) {
    const start = collection.used
    const end = ends[bucket] as number
    const items = counts[bucket] as number
    const hash = lowest + ((bucket << shift) >>> 0)
    if (items > 1 && end - start > LEAF_BYTES && shift > 0) {
      const copy = budget.allocate(end - start)
      buffer.copy(copy, 0, start, end)
      appendByHash(sequence, copy, items, hash, shift)
      budget.free(copy)
    } else if (items > 0) sequence.appendLeaf(buffer, start, end, items, sequence.leaves === 0 ? 0 : hash, LEAF_BYTES)
  }
}

function hashAt(encoded: Buffer, at: number): number {
  const end = stringEnd(encoded, at)
  budget.spend(Cost.visit + (end - at) * Cost.byte)
  return hashOf(encoded, contentStart(encoded, at), end)
}
