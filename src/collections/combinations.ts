/**
 * Unions, intersections and differences of sets and sorted sets. The elements of a set have the
 * score 1. The results are those of Redis, also for infinite scores.
 */
import type { Entry } from '../model/entry.ts'
import { ValueKind } from '../model/item.ts'
import { Collection } from './collection.ts'
import { findElement } from './score-index.ts'
import type { Sequence } from './sequence.ts'

/** Combines the scores that an element has in two sources. */
export type Aggregate = (one: number, other: number) => number

export interface ScoredElement {
  /** The bytes of the element, as a latin1 string. */
  readonly element: string
  readonly score: number
}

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

  /** Calls `visitor` for each element, until it returns false. */
  visit(visitor: (buffer: Buffer, start: number, end: number, score: number) => boolean): void {
    const { buffer, items } = this.#collection
    for (let more = items.first(); more; more = items.next())
      if (!visitor(buffer, items.keyStart, items.keyEnd, this.#scoreAt(items))) return
  }

  /** Returns the weighted score of an element, or `null` if this source does not have it. */
  scoreOf(element: Buffer, start: number, end: number): number | null {
    const collection = this.#collection
    const { items, scores } = collection
    if (collection.kind === ValueKind.Set) return items.find(element, start, end) ? this.#scoreAt(items) : null
    return findElement(collection, element, start, end) ? this.#scoreAt(scores) : null
  }

  #scoreAt({ hasValues, valueStart }: Sequence): number {
    const score = this.weight * (hasValues ? this.#collection.buffer.readDoubleLE(valueStart) : 1)
    return Number.isNaN(score) ? 0 : score
  }
}

function bySize(sources: readonly ElementSource[]): ElementSource[] {
  return [...sources].sort((a, b) => a.length - b.length)
}

/**
 * Returns the union of all sources, sorted by score and then by element. O(N log N), where N is the
 * total number of elements.
 */
export function unionOf(sources: readonly ElementSource[], aggregate: Aggregate): ScoredElement[] {
  const scores = new Map<string, number>()
  for (const source of bySize(sources))
    source.visit((buffer, start, end, score) => {
      const element = buffer.toString('latin1', start, end)
      const former = scores.get(element)
      scores.set(element, former === undefined ? score : aggregate(former, score))
      return true
    })
  return sorted([...scores].map(([element, score]) => ({ element, score })))
}

/**
 * Returns up to `limit` elements that all sources have. O(N K + M log M), where N is the size of
 * the smallest source, K the number of sources, and M the number of results.
 */
export function intersectionOf(
  sources: readonly ElementSource[],
  aggregate: Aggregate,
  limit: number = Infinity,
): ScoredElement[] {
  const [smallest, ...others] = bySize(sources) as [ElementSource, ...ElementSource[]]
  const found: ScoredElement[] = []
  smallest.visit((buffer, start, end, score) => {
    let sum = score
    for (const other of others) {
      const more = other.scoreOf(buffer, start, end)
      if (more === null) return true
      sum = aggregate(sum, more)
    }
    return found.push({ element: buffer.toString('latin1', start, end), score: sum }) < limit
  })
  return sorted(found)
}

/**
 * Returns the elements of the first source that are in none of the other sources. O(N K + M log M),
 * where N is the size of the first source, K the number of sources, and M the number of results.
 */
export function differenceOf([first, ...others]: readonly ElementSource[]): ScoredElement[] {
  const found: ScoredElement[] = []
  first?.visit((buffer, start, end, score) => {
    if (others.every((other) => other.scoreOf(buffer, start, end) === null))
      found.push({ element: buffer.toString('latin1', start, end), score })
    return true
  })
  return sorted(found)
}

/** Sorts elements in place, by score and then by their bytes. */
function sorted(elements: ScoredElement[]): ScoredElement[] {
  return elements.sort((a, b) => (a.score === b.score ? (a.element < b.element ? -1 : 1) : a.score < b.score ? -1 : 1))
}
