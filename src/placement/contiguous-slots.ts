/**
 * Contiguous slots: divides the slots into ranges, one for each point on the hash ring.
 *
 * `hashring` supplies the points of each name (ketama: MD5, four points per digest). Each point
 * becomes a slot. The name that owns the point is the preferred primary of this slot and of those
 * before it, down to the previous point. The names of the next points follow in preference order,
 * which ring.ts collects.
 *
 * Hashed points give uneven shares. So the name with the most slots repeatedly loses its last
 * point, until no name exceeds `MAX_SHARE`. A change of names therefore moves few slots between the
 * others. docs/decisions/0026-contiguous-slots.md has the figures.
 */
import HashRing from 'hashring'
import { SLOT_COUNT } from '../model/slot.ts'
import { DIGESTS_PER_NAME, MAX_SHARE } from './options.ts'

/** The positions of one member name on the hash ring, from 0 to 2^32 - 1. */
export type Hashes = readonly number[]

export interface Ranges {
  /** For each point on the ring, clockwise: the index of the name that owns it. */
  readonly nameOf: Uint16Array
  /** For each slot: the index of the first point on the ring at or after it. */
  readonly pointOf: Uint32Array
}

/**
 * A ring point is packed into one number for sorting: its hash times this factor, plus the index of
 * its name.
 */
const NAME_FACTOR = 2 ** 16
const MAX_CACHED_NAMES = 4096
const hashesByName = new Map<string, Hashes>()

/**
 * Divides the slots into ranges, given the ring points of each name. There must be at least one
 * name, and the names must be sorted. O(n log n) for n names.
 */
export function contiguousRanges(hashes: readonly Hashes[]): Ranges {
  const points = new Points(hashes)
  points.balance()
  return points.ranges()
}

/**
 * Returns the ring points of a name. They are cached, because they do not depend on the other
 * names.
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
 * The points of the hash ring as a circular linked list, with the number of slots that each member
 * name gets. When a point is removed, only the slots of its neighbours are counted again.
 */
class Points {
  // For each point: the index of its name, its slot, and its two neighbours on the ring.
  readonly #name: Uint16Array
  readonly #slot: Uint16Array
  readonly #next: Uint32Array
  readonly #previous: Uint32Array
  /**
   * For each point, as last counted: the number of slots in its range, and the name that comes
   * second in their preference order.
   */
  readonly #length: Uint16Array
  readonly #second: Uint16Array
  /** For each name: its remaining points in ascending order. */
  readonly #pointsOf: number[][]
  /**
   * For each name: the number of slots for which it comes first, and second, in preference order.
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
   * Evens out the shares of slots by removing ring points from the name with the most slots. Stops
   * when no name exceeds `MAX_SHARE`, or when that name has only one point left.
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
    // The slots after the last ring point wrap around to point 0. The array is initialized with
    // zeros, so the loop need not set them.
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
   * The load of a member name, in slots. It is the larger of two numbers: the slots in which the
   * name is first in preference order, and half of the slots in which it is first or second.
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
    // Consecutive points of one name all have the same second choice: the next different name on
    // the ring. The removal may have changed that choice, so all such points before the removed one
    // are counted again.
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
