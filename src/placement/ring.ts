/**
 * The hash ring: the preference order of all members for each slot.
 *
 * A slot's preference order is the order in which the members' names appear on the ring, clockwise
 * from the slot (contiguous-slots.ts). Orders are computed lazily, because members that start
 * together create many rings and use few of them. Most callers read only the first few members of a
 * slot's order, so only those are cached.
 *
 * Equal names and zones give an equal ring on every member. If members have zones, the order is
 * changed so that a slot's copies are in different zones (zone-order.ts).
 */

import { sameNumberUntil } from '../model/slot-ranges.ts'
import { contiguousRanges, type Hashes, hashesOf, type Ranges } from './contiguous-slots.ts'
import { numberZones, type ZoneNumbers, ZoneRanks } from './zone-order.ts'

/**
 * Number of hash rings to cache. When an absent member returns, the ring from before its absence is
 * needed again.
 */
const MAX_CACHED_RINGS = 64
/** The number of members that are cached from the front of each slot range's preference order. */
const KEPT_RANKS = 4
const remembered = new Map<string, Ring>()

export class Ring {
  /** The names of the members on the ring, sorted. */
  readonly names: readonly string[]
  readonly #hashes: readonly Hashes[]
  readonly #zones: ZoneNumbers
  #computed: Orders | null = null

  private constructor(names: readonly string[], zones: ZoneNumbers) {
    this.names = names
    this.#hashes = names.map(hashesOf)
    this.#zones = zones
  }

  /**
   * Returns the hash ring for these member names, from a cache if possible. `zoneOf` must return a
   * member's zone, or an empty string if the zone is unknown.
   */
  static of(names: Iterable<string>, zoneOf: (name: string) => string = () => ''): Ring {
    const sorted = [...new Set(names)].sort()
    const zones = numberZones(sorted, zoneOf)
    const id = JSON.stringify([sorted, zones])
    let ring = remembered.get(id)
    if (ring === undefined) {
      ring = new Ring(sorted, zones)
      if (remembered.size >= MAX_CACHED_RINGS) remembered.delete(remembered.keys().next().value as string)
      remembered.set(id, ring)
    }
    return ring
  }

  /**
   * Returns the name of the member at position `rank` in the slot's preference order, counted from
   * 0. `rank` must be below the number of members on the ring.
   */
  at(slot: number, rank: number): string {
    return this.names[this.#orders.at(slot, rank)] as string
  }

  /**
   * Returns the index of the range of slots that contains `slot`. All slots of one range have the
   * same preference order. The ring has at most 100 ranges per member.
   */
  rangeIndex(slot: number): number {
    return this.names.length === 0 ? 0 : (this.#orders.ranges.pointOf[slot] as number)
  }

  /**
   * Returns the first slot after `from` that has a different preference order, or `to` if there is
   * none before `to`.
   */
  rangeEnd(from: number, to: number): number {
    return this.names.length === 0 ? to : sameNumberUntil(this.#orders.ranges.pointOf, from, to)
  }

  /**
   * Returns the position of a member in the slot's preference order, counted from 0. Only the first
   * `limit` positions are searched, by default all. Returns `limit` if the member is not among
   * them.
   */
  rank(slot: number, name: string, limit: number = this.names.length): number {
    for (let rank = 0; rank < limit; rank++) if (this.at(slot, rank) === name) return rank
    return limit
  }

  /**
   * Whether `name` comes before `other` in the slot's preference order. Names that are not on the
   * ring come last, in alphabetical order.
   */
  precedes(slot: number, name: string, other: string): boolean {
    for (let rank = 0; rank < this.names.length; rank++) {
      const found = this.at(slot, rank)
      if (found === name || found === other) return found !== other
    }
    return name < other
  }

  /** Computes the slot ranges of the ring now, so that the first lookup is fast. */
  prepare(): void {
    this.rangeIndex(0)
  }

  get #orders(): Orders {
    this.#computed ??= new Orders(this.#hashes, this.#zones)
    return this.#computed
  }
}

/**
 * The preference order of the members for each range of slots, computed on demand. A member is
 * represented by its index in `Ring.names`.
 */
class Orders {
  readonly ranges: Ranges
  readonly #zoneRanks: ZoneRanks | null
  /**
   * A cache of the first `KEPT_RANKS` members in the preference order of each range of slots. The
   * index is `point * KEPT_RANKS + rank`. An element is -1 until it is first read.
   */
  readonly #kept: Int16Array
  /**
   * A preference order is found by walking around the hash ring from a starting point. These fields
   * keep the starting point of the last walk, and the members that the walk has found so far, by
   * rank. Ranks that are not known yet are -1.
   */
  #start = -1
  readonly #order: Int16Array
  /**
   * The state of the last walk around the hash ring, kept so that the walk can be continued: the
   * next point to visit, and which members the walk has already passed.
   */
  #point = 0
  #seenCount = 0
  readonly #isSeen: Uint8Array

  constructor(hashes: readonly Hashes[], zones: ZoneNumbers) {
    this.ranges = contiguousRanges(hashes)
    this.#zoneRanks = zones === null ? null : new ZoneRanks(zones)
    this.#kept = new Int16Array(this.ranges.nameOf.length * KEPT_RANKS).fill(-1)
    this.#order = new Int16Array(hashes.length)
    this.#isSeen = new Uint8Array(hashes.length)
  }

  at(slot: number, rank: number): number {
    const start = this.ranges.pointOf[slot] as number
    if (rank >= KEPT_RANKS) return this.#walk(start, rank)
    const index = start * KEPT_RANKS + rank
    if (this.#kept[index] === -1) this.#kept[index] = this.#walk(start, rank)
    return this.#kept[index] as number
  }

  /**
   * Returns the member at position `rank` in a preference order. It is found by walking around the
   * hash ring from the point `start`. If the previous walk had the same start, that walk is
   * continued.
   */
  #walk(start: number, rank: number): number {
    if (start !== this.#start) {
      this.#start = start
      this.#point = start
      this.#seenCount = 0
      this.#order.fill(-1)
      this.#isSeen.fill(0)
      this.#zoneRanks?.reset()
    }
    const { nameOf } = this.ranges
    while (this.#order[rank] === -1) {
      const name = nameOf[this.#point] as number
      this.#point = (this.#point + 1) % nameOf.length
      if (this.#isSeen[name] === 1) continue
      this.#isSeen[name] = 1
      this.#order[this.#zoneRanks?.next(name) ?? this.#seenCount++] = name
    }
    return this.#order[rank] as number
  }
}
