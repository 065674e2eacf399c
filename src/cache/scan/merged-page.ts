/**
 * Merged page: a page of an ordered scan, as a k-way merge of the members' sorted parts.
 *
 * The parts stay encoded. Each has a cursor with one `Entry`, into which it decodes its next key
 * when the caller asks for it. So a page allocates nothing for a key, and the keys that the caller
 * does not read cost nothing.
 */
import { ByteReader, compareBytes } from '../../lib/bytes.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry } from '../../model/entry-codec.ts'
import type { ScanPage } from '../cache.ts'
import type { ScanPart } from '../remote/call-table.ts'

export class MergedPage implements ScanPage {
  readonly entries: Iterable<Entry>
  readonly bytes: number = 0
  /**
   * The key at which the page ends: the lowest one at which any member has stopped, because that
   * member may have more keys after it. `null` on the last page.
   */
  readonly scannedTo: Buffer | null = null

  constructor(parts: readonly ScanPart[]) {
    this.entries = new Merge(parts)
    for (const { entries, scannedTo } of parts) {
      this.bytes += entries.length
      if (scannedTo !== null && (this.scannedTo === null || scannedTo.compare(this.scannedTo) < 0))
        this.scannedTo = scannedTo
    }
  }

  get done(): boolean {
    return this.scannedTo === null
  }
}

const END = { done: true, value: undefined } as const

class Merge implements IterableIterator<Entry> {
  /** The cursors that must move before the next comparison: at first all, then the last winner. */
  readonly #used: Cursor[]
  /** The other cursors that have a key, with the lowest key last. */
  readonly #sorted: Cursor[] = []

  constructor(parts: readonly ScanPart[]) {
    this.#used = parts.map((part) => new Cursor(part))
  }

  [Symbol.iterator](): this {
    return this
  }

  /** Throws a `MalformedError` if a part is invalid. */
  next(): IteratorResult<Entry> {
    const sorted = this.#sorted
    for (let cursor = this.#used.pop(); cursor !== undefined; cursor = this.#used.pop()) {
      if (!cursor.advance()) continue
      let at = sorted.push(cursor) - 1
      for (; at > 0 && (sorted[at - 1] as Cursor).precedes(cursor); at--) sorted[at] = sorted[at - 1] as Cursor
      sorted[at] = cursor
    }
    const lowest = sorted.at(-1)
    if (lowest === undefined || lowest.isAtStop) return END
    this.#used.push(sorted.pop() as Cursor)
    lowest.value.useClientKey()
    return lowest
  }
}

/** A position in one part. It doubles as the result of the iterator. */
class Cursor implements IteratorYieldResult<Entry> {
  readonly done = false
  readonly value = new Entry()
  /** Whether the entries are used up, and `value` has the key at which the member has stopped. */
  isAtStop = false
  readonly #reader: ByteReader
  readonly #scannedTo: Buffer | null

  constructor({ entries, scannedTo }: ScanPart) {
    this.#reader = new ByteReader(entries)
    this.#scannedTo = scannedTo
  }

  /** Returns false if the member has no more keys. */
  advance(): boolean {
    if (this.#reader.remaining > 0) decodeEntry(this.#reader, this.value)
    else if (this.#scannedTo === null) return false
    else {
      this.isAtStop = true
      this.value.setKey(this.#scannedTo)
    }
    return true
  }

  /** A member can stop at a key that another one returns. That entry is still on the page. */
  precedes(other: Cursor): boolean {
    const a = this.value
    const b = other.value
    const order = compareBytes(a.key, a.keyStart, a.keyEnd, b.key, b.keyStart, b.keyEnd)
    return order < 0 || (order === 0 && other.isAtStop)
  }
}
