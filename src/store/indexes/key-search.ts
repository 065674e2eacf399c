/**
 * Key search: finds live entries by prefix and suffix, in ascending byte order, in steps of limited
 * length.
 *
 * There are two strategies. A scan reads all keys with the prefix in order and skips those without
 * the suffix. A selection reads all keys with the suffix from the index of reversed keys and keeps
 * the smallest ones. The cheaper strategy is chosen. While the index of reversed keys is being
 * built, only a scan is possible. For one page of results, the number of keys read is at most ten
 * times the square root of the number of all keys: about 30,000 of ten million, at about 50 ns
 * each. The only state between two calls is the last key.
 *
 * Without an index, a pass over the hash tables finds the same entries, but not in order.
 */
import assert from 'node:assert/strict'
import { compareBytes, startsWith } from '../../lib/bytes.ts'
import { Entry } from '../../model/entry.ts'
import type { SearchPass, SearchQuery } from '../store.ts'
import type { Indexes } from './indexes.ts'
import type { SortedIndex } from './sorted-index.ts'
import { TableCursor } from './table-cursor.ts'

/**
 * A search by suffix uses the index of reversed keys only if at most this many keys have the
 * suffix. Reading more would block the event loop for over 2 ms.
 */
const MAX_SELECTED = 32_768
/**
 * A search by suffix must return keys in ascending order, but the index of reversed keys yields
 * them in another order. The search therefore reads all matches, and keeps this many of the lowest
 * keys, which is more than one page of results.
 */
const KEPT = 128
/**
 * The number of keys per page of results that a search assumes when it estimates which index is
 * cheaper, unless the query has a lower limit.
 */
const PAGE = 100

/** A pass prefetches this many entries at a time. With more, their pages do not stay in the TLB. */
const PREFETCHED = 128

type Visit = (entry: Entry) => boolean

export class KeySearch {
  readonly #indexes: Indexes
  readonly #shown = new Entry()

  constructor(indexes: Indexes) {
    this.#indexes = indexes
  }

  /** Whether the complete indexes make a search faster than a pass over all entries. */
  isIndexed({ prefix, suffix }: SearchQuery): boolean {
    const { forward, backward } = this.#indexes.search
    return forward !== null && (suffix.length === 0 || backward !== null || forward.estimate(prefix) <= MAX_SELECTED)
  }

  withoutIndex({ prefix, suffix, after }: SearchQuery, isWanted: (slot: number) => boolean): SearchPass {
    const { records, tables } = this.#indexes
    const cursor = new TableCursor(tables)
    const matches = (address: number): boolean =>
      (suffix.length === 0 || records.keyEndsWith(address, suffix)) &&
      records.keyBeginsWith(address, prefix) &&
      (after === null || records.compareKey(address, after, 0, after.length) > 0)
    return (nowMs, maxSteps, visit) => {
      const addresses = new Uint32Array(cursor.next(maxSteps, isWanted))
      for (let i = 0; i < addresses.length; i++) {
        if (i % PREFETCHED === 0) records.prefetch(addresses, i, Math.min(addresses.length, i + PREFETCHED))
        const address = addresses[i] as number
        if (!matches(address) || !this.#indexes.isVisible(address, nowMs)) continue
        records.readInto(address, this.#shown)
        visit(this.#shown)
      }
      return cursor.isAtEnd
    }
  }

  /** Implements `Store.search`. Examines at least one entry, so that every call makes progress. */
  search(query: SearchQuery, nowMs: number, maxSteps: number, visit: Visit): Buffer | null {
    const { prefix, suffix, limit = PAGE } = query
    const { forward, backward } = this.#indexes.search
    assert(forward !== null, 'a search began before its index was complete')
    if (suffix.length === 0 || backward === null) return this.#descend(forward, query, nowMs, maxSteps, visit)
    const withSuffix = backward.estimate(suffix)
    if (withSuffix === 0) return null
    // Estimate how many keys a scan in key order must read to fill one page of results, assuming
    // that the keys with the suffix are spread evenly.
    const walked = Math.min(forward.estimate(prefix), (Math.min(limit, PAGE) * this.#indexes.entries) / withSuffix)
    if (withSuffix <= MAX_SELECTED && withSuffix <= walked) return this.#select(backward, query, nowMs, maxSteps, visit)
    return this.#descend(forward, query, nowMs, maxSteps, visit)
  }

  #descend(forward: SortedIndex, query: SearchQuery, nowMs: number, maxSteps: number, visit: Visit): Buffer | null {
    const { prefix, suffix, after } = query
    const { records } = this.#indexes
    const resumes = after !== null && compareBytes(after, 0, after.length, prefix, 0, prefix.length) >= 0
    // Resume at the smallest possible key above `after` (the last key of the previous call), which
    // is `after` followed by a zero byte. If `after` sorts behind all keys with the prefix, the
    // search is complete.
    if (resumes && !startsWith(after, 0, after.length, prefix)) return null
    const from = resumes ? Buffer.concat([after, Buffer.alloc(1)]) : prefix
    const passes = (address: number): boolean =>
      (suffix.length === 0 || records.keyEndsWith(address, suffix)) && this.#indexes.isVisible(address, nowMs)
    const stoppedAt = forward.scan(prefix, from, maxSteps, suffix.length > 0, passes, (address) =>
      this.#show(address, visit),
    )
    return stoppedAt === 0 ? null : records.keyOf(stoppedAt)
  }

  #select(backward: SortedIndex, query: SearchQuery, nowMs: number, maxSteps: number, visit: Visit): Buffer | null {
    const { prefix, suffix, after } = query
    const { records } = this.#indexes
    let kept: number[] = []
    /**
     * When `kept` has too many matches, it is cut down to the lowest keys. `last` is then the
     * address of the entry with the highest remaining key. It is 0 until the first cut.
     */
    let last = 0
    const sort = (): void => {
      kept.sort((a, b) => this.#compare(a, b))
      if (kept.length <= KEPT) return
      kept = kept.slice(0, KEPT)
      last = kept[KEPT - 1] as number
    }
    backward.visitMatching(suffix, (address) => {
      if (last !== 0 && this.#compare(address, last) > 0) return true
      if (after !== null && records.compareKey(address, after, 0, after.length) <= 0) return true
      if (
        records.keyBeginsWith(address, prefix) &&
        this.#indexes.isVisible(address, nowMs) &&
        kept.push(address) === 2 * KEPT
      )
        sort()
      return true
    })
    sort()
    for (const [i, address] of kept.entries()) {
      const goOn = this.#show(address, visit) && i + 1 < maxSteps
      if (!goOn || address === last) return records.keyOf(address)
    }
    return null
  }

  #compare(a: number, b: number): number {
    const { records } = this.#indexes
    const start = records.keyStart(b)
    return records.compareKey(a, records.bytesOf(b), start, start + records.keyLength(b))
  }

  #show(address: number, visit: Visit): boolean {
    this.#indexes.records.readInto(address, this.#shown)
    return visit(this.#shown)
  }
}
