/**
 * Unions, intersections and differences of sets and sorted sets. The elements of a set have the
 * score 1. The results are those of Redis, also for infinite scores. They are encoded items in no
 * particular order, and valid until the command ends. All functions spend the command budget.
 */

import { budget, Cost } from '../../model/command-budget.ts'
import type { Entry } from '../../model/entry.ts'
import { ValueKind } from '../../model/item.ts'
import { Collection, MAX_COLLECTION_BYTES } from '../collection.ts'
import { doubleAt, stringEnd } from '../item-encoding.ts'
import { findElement } from '../score-index.ts'
import type { Sequence } from '../sequence.ts'
import { ItemBuffer, KeyTable } from './item-buffer.ts'

/** Combines the scores that an element has in two sources. */
export type Aggregate = (one: number, other: number) => number
/** Without an `aggregate`, the resulting items have no scores. */
export type Combine = (sources: readonly ElementSource[], aggregate: Aggregate | null) => Buffer
/** Returns whether it wants further elements. */
type Visitor = (buffer: Buffer, start: number, end: number, score: number) => boolean

/** The encoding of an empty set, which stands in for a missing key. */
const NO_ELEMENTS = Buffer.of(ValueKind.Set, 0, 0)

/** Reads the elements of a stored set or sorted set. Valid while the entry is unchanged. */
export class ElementSource {
  /** The factor by which the scores of this source are multiplied (the option WEIGHTS). */
  weight = 1
  readonly #collection = new Collection()

  /** `entry` is `null` for a missing key. */
  constructor(entry: Entry | null) {
    const collection = this.#collection
    if (entry === null) collection.open(NO_ELEMENTS, 0, NO_ELEMENTS.length)
    else collection.open(entry.value, entry.valueStart, entry.valueEnd)
  }

  get length(): number {
    return this.#collection.length
  }

  get bytes(): number {
    return this.#collection.countedBytes
  }

  visit(visitor: Visitor): void {
    const { buffer, items } = this.#collection
    for (let more = items.first(); more; more = items.next()) {
      budget.spend(3 * Cost.visit)
      if (!visitor(buffer, items.keyStart, items.keyEnd, this.#scoreAt(items))) return
    }
  }

  /** Returns the weighted score of an element, or `null` if this source does not have it. */
  scoreOf(element: Buffer, start: number, end: number): number | null {
    const collection = this.#collection
    const { items, scores } = collection
    if (collection.kind === ValueKind.Set) return items.find(element, start, end) ? this.#scoreAt(items) : null
    return findElement(collection, element, start, end) ? this.#scoreAt(scores) : null
  }

  #scoreAt({ hasValues, keyEnd }: Sequence): number {
    const score = this.weight * (hasValues ? doubleAt(this.#collection.buffer, keyEnd) : 1)
    return Number.isNaN(score) ? 0 : score
  }
}

function bySize(sources: readonly ElementSource[]): ElementSource[] {
  return sources.toSorted((a, b) => a.length - b.length)
}

/** O(N) with the number of elements in all sources. */
export const unionOf: Combine = (sources, aggregate) => {
  const union = new ItemBuffer(
    Math.min(
      MAX_COLLECTION_BYTES,
      sources.reduce((sum, { bytes }) => sum + bytes, 0),
    ),
  )
  const keys = new KeyTable(
    union,
    sources.reduce((sum, { length }) => sum + length, 0),
  )
  const add = addsTo(union, aggregate)
  const merge: Visitor = (buffer, start, end, score) => {
    const at = keys.findOrAdd(buffer, start, end, union.end)
    if (at === union.end) return add(buffer, start, end, score)
    if (aggregate === null) return true
    const keyEnd = stringEnd(union.buffer, at)
    union.buffer.writeDoubleLE(aggregate(doubleAt(union.buffer, keyEnd), score), keyEnd + 1)
    return true
  }
  for (const source of bySize(sources)) source.visit(merge)
  keys.free()
  return union.view()
}

/** O(N K) with the size of the smallest source and the number of sources. */
export const intersectionOf: Combine = (sources, aggregate) => {
  const found = new ItemBuffer()
  visitCommon(sources, aggregate ?? Math.min, addsTo(found, aggregate))
  return found.view()
}

/** Counts the elements that all sources have, up to `limit`. */
export function countCommon(sources: readonly ElementSource[], limit: number): number {
  let count = 0
  visitCommon(sources, Math.min, () => ++count < limit)
  return count
}

/** O(N K) with the size of the first source and the number of sources. */
export const differenceOf: Combine = ([first, ...others], aggregate) => {
  const found = new ItemBuffer()
  const add = addsTo(found, aggregate)
  const filled = others.filter(({ length }) => length > 0)
  first?.visit((buffer, start, end, score) => {
    for (const other of filled) if (other.scoreOf(buffer, start, end) !== null) return true
    return add(buffer, start, end, score)
  })
  return found.view()
}

function visitCommon(sources: readonly ElementSource[], aggregate: Aggregate, visitor: Visitor): void {
  const [smallest, ...others] = bySize(sources)
  smallest?.visit((buffer, start, end, score) => {
    let sum = score
    for (const other of others) {
      const more = other.scoreOf(buffer, start, end)
      if (more === null) return true
      sum = aggregate(sum, more)
    }
    return visitor(buffer, start, end, sum)
  })
}

function addsTo(items: ItemBuffer, aggregate: Aggregate | null): Visitor {
  return (buffer, start, end, score) => {
    items.addString(buffer, start, end)
    if (aggregate !== null) items.addDouble(score)
    return true
  }
}
