/**
 * Score index: finds the score of an element of a large sorted set. The index, `Collection.scores`,
 * has one item for each element: a key and the element's score. The items are placed by the hash of
 * their key.
 *
 * A short element is its own key. The key of a long one is abbreviated to its first bytes and its
 * hash, so that the element is stored only once. Two elements can have the same abbreviation. A
 * score from the index therefore counts only if `Collection.items` has the element with this score.
 */
import { ByteWriter, compareBytes, copyBytes } from '../lib/bytes.ts'
import { hashOf } from '../lib/hash.ts'
import { contentStart, doubleAt, putUint32, stringEnd, writeDouble, writeString } from './item-encoding.ts'
import { FEW_SHARE, isBefore, type Sequence } from './sequence.ts'

/**
 * In the score index, an element of this length or more is replaced by an abbreviation of this
 * length: its first bytes and its hash. Higher: faster lookups, more memory.
 */
const KEY_BYTES = 24
const PREFIX_BYTES = KEY_BYTES - 4
/**
 * The maximum size of an item of the score index: a key and an 8-byte score, each with its length
 * prefix.
 */
const MAX_ITEM_BYTES = KEY_BYTES + 10
/**
 * The score index has long elements only in abbreviated form, so ZSCAN may have to read many other
 * elements to find them. In that case, it enlarges the page of results until there is at least one
 * result per this many reads. A whole scan then stays O(n). See `scanElements`.
 */
const READS_PER_SCANNED = 32

/** The parts of a `Collection` that the index needs. */
interface SortedSet {
  readonly buffer: Buffer
  readonly isLarge: boolean
  readonly items: Sequence
  readonly scores: Sequence
}

const abbreviation = Buffer.alloc(KEY_BYTES)
const item = ByteWriter.scratch()

/**
 * Returns the index key of a long element: its first bytes and its hash. The buffer is reused by
 * the next call.
 */
function abbreviate(element: Buffer, start: number, end: number): Buffer {
  copyBytes(element, start, start + PREFIX_BYTES, abbreviation, 0)
  putUint32(abbreviation, PREFIX_BYTES, hashOf(element, start, end))
  return abbreviation
}

/**
 * Returns an upper bound for the growth of the score index, in bytes, when `items` new items with a
 * total of `bytes` are added.
 */
export function indexBytesFor(items: number, bytes: number): number {
  return Math.min(bytes, items * MAX_ITEM_BYTES)
}

/**
 * Looks up an element of a sorted set, small or large, and returns whether it exists. If so, the
 * cursor of `set.scores` is at the element's score. The cursor of `set.items` may move too.
 */
export function findElement(set: SortedSet, element: Buffer, start: number, end: number): boolean {
  const { buffer, items, scores } = set
  if (!set.isLarge || end - start < KEY_BYTES) return scores.find(element, start, end)
  const key = abbreviate(element, start, end)
  for (let more = scores.find(key, 0, KEY_BYTES); more; more = scores.findNext(key, 0, KEY_BYTES)) {
    const score = doubleAt(buffer, scores.keyEnd)
    const isItem = items.seekInOrder(score, element, start, end)
    if (isItem && items.hasKey(element, start, end) && doubleAt(buffer, items.keyEnd) === score) return true
  }
  return false
}

/**
 * Moves the cursor of `set.items` (the elements in order of score) to an element. Call this right
 * after `findElement` has found that element.
 */
export function seekFound(set: SortedSet, element: Buffer, start: number, end: number): void {
  if (!set.isLarge || end - start < KEY_BYTES)
    set.items.seekInOrder(doubleAt(set.buffer, set.scores.keyEnd), element, start, end)
}

/** Encodes the item of the index for an element. The writer is reused by the next call. */
export function indexItemOf(element: Buffer, start: number, end: number, score: number): ByteWriter {
  item.reset()
  if (end - start < KEY_BYTES) writeString(item, element, start, end)
  else writeString(item, abbreviate(element, start, end))
  writeDouble(item, score)
  return item
}

/** Whether the index abbreviates one of `items`, a buffer of encoded elements and scores. */
export function hasLongElement(items: Buffer): boolean {
  for (let at = 0; at < items.length; ) {
    const end = stringEnd(items, at)
    if (end - contentStart(items, at) >= KEY_BYTES) return true
    at = stringEnd(items, end)
  }
  return false
}

export function addToIndex({ scores }: SortedSet, element: Buffer, start: number, end: number, score: number): void {
  const { buffer, length } = indexItemOf(element, start, end, score)
  scores.add(buffer, 0, length)
}

/** Adds each element in `items`, a buffer of encoded elements and scores, to the score index. */
export function indexElements(set: SortedSet, items: Buffer): void {
  for (let at = 0; at < items.length; ) {
    const end = stringEnd(items, at)
    addToIndex(set, items, contentStart(items, at), end, doubleAt(items, end))
    at = stringEnd(items, end)
  }
}

/** Removes the elements with a rank in `[from, to)` from the score index. */
export function removeFromIndex(set: SortedSet, from: number, to: number): void {
  const { buffer, items, scores } = set
  const isFew = to - from <= items.length * FEW_SHARE
  items.seek(to - 1)
  const last = items.at
  items.seek(from)
  const first = items.at
  for (let left = to - from; left > 0; left--, items.next()) {
    if (!isFew && items.keyEnd - items.keyStart < KEY_BYTES) continue
    seekInIndex(set)
    if (isFew) scores.remove()
    // An abbreviated key cannot be compared with the bounds of the range. Set its score to NaN, so
    // that `removeWhere` below recognises it.
    else buffer.writeDoubleLE(Number.NaN, scores.valueStart)
  }
  if (isFew) return
  scores.first()
  scores.removeWhere(to - from, (at) => {
    const keyEnd = stringEnd(buffer, at)
    if (keyEnd - at > KEY_BYTES) return Number.isNaN(doubleAt(buffer, keyEnd))
    return !precedes(buffer, at, first) && !precedes(buffer, last, at)
  })
}

function precedes(buffer: Buffer, one: number, other: number): boolean {
  const keyEnd = stringEnd(buffer, other)
  return isBefore(buffer, one, doubleAt(buffer, keyEnd), buffer, contentStart(buffer, other), keyEnd)
}

/** Moves the cursor of the index to the element at the cursor of `items`. */
function seekInIndex({ buffer, items, scores }: SortedSet): void {
  const { keyStart, keyEnd } = items
  if (keyEnd - keyStart < KEY_BYTES) scores.find(buffer, keyStart, keyEnd)
  else {
    const key = abbreviate(buffer, keyStart, keyEnd)
    scores.find(key, 0, KEY_BYTES)
    while (doubleAt(buffer, scores.keyEnd) !== doubleAt(buffer, keyEnd)) scores.findNext(key, 0, KEY_BYTES)
  }
}

/**
 * Scans one page of a large sorted set, like `Sequence.scan`. `visit` gets a sequence whose cursor
 * is at the current element.
 *
 * The index has long elements only in abbreviated form. Such an element is found by reading all
 * elements with the same score and the same first bytes. If there are many of those, the page gets
 * more than `count` elements, so that a whole scan stays O(n).
 */
export function scanElements(set: SortedSet, from: number, count: number, visit: (at: Sequence) => void): number {
  const { buffer, items, scores } = set
  /**
   * Long elements with the same score and the same first bytes form a group, and are searched for
   * together. For each group, this map has the position of one of its abbreviated keys in the
   * index.
   */
  const groups = new Map<string, number>()
  let next = from
  let scanned = 0
  const scan = (more: number): void => {
    next = scores.scan(next, more, () => {
      const { keyStart, keyEnd } = scores
      scanned++
      if (keyEnd - keyStart < KEY_BYTES) visit(scores)
      else groups.set(buffer.toString('latin1', keyStart, keyStart + PREFIX_BYTES) + doubleAt(buffer, keyEnd), keyStart)
    })
  }
  scan(count)
  let reads = 0
  for (const at of groups.values()) readGroup(set, at, () => reads++)
  if (next !== 0 && reads > READS_PER_SCANNED * scanned) scan(reads / READS_PER_SCANNED - scanned)
  for (const at of groups.values())
    readGroup(set, at, () => {
      const hash = hashOf(abbreviate(buffer, items.keyStart, items.keyEnd), 0, KEY_BYTES)
      if (hash >= from && (next === 0 || hash < next)) visit(items)
    })
  return next
}

/**
 * Visits the long elements that an abbreviated key of the index may stand for: those with the same
 * first bytes and the same score as the key at `at`. During `visit`, the cursor of `items` is at
 * the element.
 */
function readGroup({ buffer, items }: SortedSet, at: number, visit: () => void): void {
  const score = doubleAt(buffer, at + KEY_BYTES)
  const end = at + PREFIX_BYTES
  for (let more = items.seekInOrder(score, buffer, at, end); more; more = items.next()) {
    const { keyStart, keyEnd } = items
    if (doubleAt(buffer, keyEnd) !== score) return
    if (compareBytes(buffer, keyStart, Math.min(keyEnd, keyStart + PREFIX_BYTES), buffer, at, end) !== 0) return
    if (keyEnd - keyStart >= KEY_BYTES) visit()
  }
}
