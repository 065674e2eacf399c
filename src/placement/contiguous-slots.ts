/**
 * Contiguous slots: divides the slots into ranges, one for each point on the hash ring.
 *
 * The package `hashring` hashes each member name to a number of points on the ring (ketama: MD5,
 * four points per digest). Each point is mapped to a slot number. A point's range consists of that
 * slot and the slots before it, back to the previous point. The member that owns the point is the
 * preferred primary of the range. The owners of the following points come next in the range's
 * preference order, which ring.ts computes.
 *
 * Hashed points give the members uneven shares of the slots. So the member with the most slots
 * repeatedly loses its last point, until no member exceeds `MAX_SHARE`. When a member joins or
 * leaves, few slots move between the other members. docs/decisions/cluster.md#contiguous-slots
 * has the reason for ranges.
 */
import HashRing from 'hashring'
import { SLOT_COUNT } from '../model/slot.ts'
import { DIGESTS_PER_NAME, MAX_SHARE } from './options.ts'

/** The positions of one member name on the hash ring, from 0 to 2^32 - 1. */
export type Hashes = readonly number[]

export interface Ranges {
  /**
   * For each point on the hash ring, clockwise: the index of the member that owns the point, in the
   * sorted list of member names.
   */
  readonly nameOf: Uint16Array
  /**
   * For each slot: the index of the first point on the hash ring that lies at or after the slot.
   */
  readonly pointOf: Uint32Array
}

/**
 * For sorting, each point on the hash ring is packed into one number: the point's hash times this
 * factor, plus the index of the member that owns the point.
 */
const NAME_FACTOR = 2 ** 16
const MAX_CACHED_NAMES = 4096
const hashesByName = new Map<string, Hashes>()

/**
 * Divides the slots into ranges, given each member's points on the hash ring. There must be at
 * least one member, and the members must be sorted by name. O(n log n) for n members.
 */
export function contiguousRanges(hashes: readonly Hashes[]): Ranges {
  const points = new Points(hashes)
  points.balance()
  return points.ranges()
}

/**
 * Returns the points on the hash ring for a member name. They are cached, because they do not
 * depend on the other members.
 */
export function hashesOf(name: string): Hashes {
  let hashes = hashesByName.get(name)
  if (hashes === undefined) {
    // The `hashring` package treats a trailing `:digits` as a port, and removes it if it is the
    // default port. A trailing slash makes it hash the name unchanged.
    const server = `${name}/`
    hashes = new HashRing({ [server]: { vnodes: DIGESTS_PER_NAME } }).points()[server] as number[]
    if (hashesByName.size >= MAX_CACHED_NAMES) hashesByName.clear()
    hashesByName.set(name, hashes)
  }
  return hashes
}

/**
 * The points of the hash ring as a circular linked list, together with the number of slots that
 * each member gets. The list makes it cheap to remove a point, because only the slots of the
 * neighbouring points have to be counted again.
 */
class Points {
  // For each point on the hash ring: the index of the member that owns it, the slot at which it
  // lies, and the next and the previous point.
  readonly #name: Uint16Array
  readonly #slot: Uint16Array
  readonly #next: Uint32Array
  readonly #previous: Uint32Array
  /**
   * Each point on the hash ring ends a range of slots. For each point, these arrays have the number
   * of slots in its range, and the member that comes second in the range's preference order.
   */
  readonly #length: Uint16Array
  readonly #second: Uint16Array
  /**
   * For each member: the points on the hash ring that it owns, in ascending order. `balance`
   * removes points from these lists.
   */
  readonly #pointsOf: number[][]
  /**
   * Two counts for each member: the slots in which it is first in preference order, and the slots
   * in which it is second.
   */
  readonly #asFirst: Int32Array
  readonly #asSecond: Int32Array

  constructor(hashes: readonly Hashes[]) {
    const count = hashes.reduce((sum, { length }) => sum + length, 0)
    const sorted = new Float64Array(count)
    let end = 0
    for (const [name, own] of hashes.entries()) for (const hash of own) sorted[end++] = hash * NAME_FACTOR + name
    sorted.sort()
    this.#name = new Uint16Array(count)
    this.#slot = new Uint16Array(count)
    this.#next = new Uint32Array(count)
    this.#previous = new Uint32Array(count)
    this.#length = new Uint16Array(count)
    this.#second = new Uint16Array(count)
    this.#pointsOf = hashes.map(() => [])
    this.#asFirst = new Int32Array(hashes.length)
    this.#asSecond = new Int32Array(hashes.length)
    for (let point = 0; point < count; point++) {
      const hash = Math.floor((sorted[point] as number) / NAME_FACTOR)
      const name = (sorted[point] as number) - hash * NAME_FACTOR
      this.#name[point] = name
      this.#slot[point] = Math.floor((hash / 2 ** 32) * SLOT_COUNT)
      this.#next[point] = (point + 1) % count
      this.#previous[point] = (point + count - 1) % count
      this.#pointsOf[name]?.push(point)
    }
    for (let point = 0; point < count; point++) this.#recount(point)
  }

  /**
   * Evens out the members' shares of the slots. The member with the most slots repeatedly loses one
   * of its points on the hash ring. This stops when no member exceeds `MAX_SHARE`, or when the
   * member with the most slots has only one point left.
   */
  balance(): void {
    const names = this.#pointsOf.length
    const most = (MAX_SHARE * SLOT_COUNT) / names
    for (;;) {
      let fullest = 0
      for (let name = 1; name < names; name++) if (this.#load(name) > this.#load(fullest)) fullest = name
      const points = this.#pointsOf[fullest] as number[]
      if (this.#load(fullest) <= most || points.length === 1) return
      this.#remove(points.pop() as number)
    }
  }

  ranges(): Ranges {
    const nameOf = new Uint16Array(this.#pointsOf.reduce((sum, { length }) => sum + length, 0))
    // The slots after the last point on the hash ring wrap around to the point with index 0. The
    // array is initialized with zeros, so the loop need not set those slots.
    const pointOf = new Uint32Array(SLOT_COUNT)
    let point = Math.min(...this.#pointsOf.map(([first]) => first as number))
    let slot = 0
    for (let i = 0; i < nameOf.length; i++, point = this.#next[point] as number) {
      nameOf[i] = this.#name[point] as number
      while (slot <= (this.#slot[point] as number)) pointOf[slot++] = i
    }
    return { nameOf, pointOf }
  }

  /**
   * Returns a member's load in slots, which is used to balance the hash ring. Two measures are
   * computed, and the larger one counts. One is the number of slots in which the member is first in
   * preference order. The other is half the number of slots in which it is first or second.
   */
  #load(name: number): number {
    const first = this.#asFirst[name] as number
    return Math.max(first, (first + (this.#asSecond[name] as number)) / 2)
  }

  #remove(point: number): void {
    const previous = this.#previous[point] as number
    const next = this.#next[point] as number
    this.#count(point, -1)
    this.#next[previous] = next
    this.#previous[next] = previous
    this.#recount(next)
    // For each point on the hash ring, the second member in preference order is the next different
    // member on the ring. The removed point may have been that next member for the points just
    // before it. So those points are counted again, going backwards for as long as they belong to
    // one member.
    for (let other = previous; this.#name[other] === this.#name[previous]; other = this.#previous[other] as number)
      this.#recount(other)
  }

  #recount(point: number): void {
    this.#count(point, -1)
    const previous = this.#previous[point] as number
    const wrapped = previous >= point ? SLOT_COUNT : 0
    this.#length[point] = (this.#slot[point] as number) - (this.#slot[previous] as number) + wrapped
    let other = this.#next[point] as number
    while (other !== point && this.#name[other] === this.#name[point]) other = this.#next[other] as number
    this.#second[point] = this.#name[other] as number
    this.#count(point, 1)
  }

  #count(point: number, sign: 1 | -1): void {
    const slots = sign * (this.#length[point] as number)
    const first = this.#name[point] as number
    const second = this.#second[point] as number
    this.#asFirst[first] = (this.#asFirst[first] as number) + slots
    this.#asSecond[second] = (this.#asSecond[second] as number) + slots
  }
}
