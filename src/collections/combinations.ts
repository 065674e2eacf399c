/**
 * Unions, intersections and differences of sets and sorted sets. The members of a set have the
 * score 1. The results are those of Redis, also for infinite scores.
 */
import type { Entry } from '../model/entry.ts'
import { ValueKind } from '../model/item.ts'
import { Collection } from './collection.ts'
import { findMember } from './member-index.ts'
import type { Sequence } from './sequence.ts'

/** Combines the scores that a member has in two sources. */
export type Aggregate = (one: number, other: number) => number

export interface ScoredMember {
  /** One character for each byte. */
  readonly member: string
  readonly score: number
}

/** An empty set. */
const NO_MEMBERS = Buffer.of(ValueKind.Set, 0, 0)

/** The members of an entry, as long as it is unchanged. */
export class MemberSource {
  /** Scores are multiplied by this. */
  weight = 1
  readonly #collection = new Collection()

  /** `entry` is `null` for a missing key. */
  constructor(entry: Entry | null) {
    const collection = this.#collection
    if (entry === null) collection.open(NO_MEMBERS, 0, NO_MEMBERS.length)
    else collection.open(entry.value, entry.valueStart, entry.valueEnd)
  }

  get length(): number {
    return this.#collection.length
  }

  /** Calls `visitor` for each member, until it returns false. */
  visit(visitor: (buffer: Buffer, start: number, end: number, score: number) => boolean): void {
    const { buffer, items } = this.#collection
    for (let more = items.first(); more; more = items.next())
      if (!visitor(buffer, items.keyStart, items.keyEnd, this.#scoreAt(items))) return
  }

  /** Returns `null` for a missing member. */
  scoreOf(member: Buffer, start: number, end: number): number | null {
    const collection = this.#collection
    const { items, members } = collection
    if (collection.kind === ValueKind.Set) return items.find(member, start, end) ? this.#scoreAt(items) : null
    return findMember(collection, member, start, end) ? this.#scoreAt(members) : null
  }

  #scoreAt({ hasValues, valueStart }: Sequence): number {
    const score = this.weight * (hasValues ? this.#collection.buffer.readDoubleLE(valueStart) : 1)
    return Number.isNaN(score) ? 0 : score
  }
}

function bySize(sources: readonly MemberSource[]): MemberSource[] {
  return [...sources].sort((a, b) => a.length - b.length)
}

/** O(N log N) with the number of all members. */
export function unionOf(sources: readonly MemberSource[], aggregate: Aggregate): ScoredMember[] {
  const scores = new Map<string, number>()
  for (const source of bySize(sources))
    source.visit((buffer, start, end, score) => {
      const member = buffer.toString('latin1', start, end)
      const former = scores.get(member)
      scores.set(member, former === undefined ? score : aggregate(former, score))
      return true
    })
  return sorted([...scores].map(([member, score]) => ({ member, score })))
}

/**
 * Returns at most `limit` members. O(N K + M log M) with the size of the smallest source, the
 * number of sources, and the number of results.
 */
export function intersectionOf(
  sources: readonly MemberSource[],
  aggregate: Aggregate,
  limit: number = Infinity,
): ScoredMember[] {
  const [smallest, ...others] = bySize(sources) as [MemberSource, ...MemberSource[]]
  const found: ScoredMember[] = []
  smallest.visit((buffer, start, end, score) => {
    let sum = score
    for (const other of others) {
      const more = other.scoreOf(buffer, start, end)
      if (more === null) return true
      sum = aggregate(sum, more)
    }
    return found.push({ member: buffer.toString('latin1', start, end), score: sum }) < limit
  })
  return sorted(found)
}

/** Returns the members of the first source that no other one has. O(N K + M log M). */
export function differenceOf([first, ...others]: readonly MemberSource[]): ScoredMember[] {
  const found: ScoredMember[] = []
  first?.visit((buffer, start, end, score) => {
    if (others.every((other) => other.scoreOf(buffer, start, end) === null))
      found.push({ member: buffer.toString('latin1', start, end), score })
    return true
  })
  return sorted(found)
}

/** In the order of a sorted set. */
function sorted(members: ScoredMember[]): ScoredMember[] {
  return members.sort((a, b) => (a.score === b.score ? (a.member < b.member ? -1 : 1) : a.score < b.score ? -1 : 1))
}
