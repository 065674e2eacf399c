/**
 * The hash ring: the preference order of all members for each slot.
 *
 * The order is computed once when the set of names changes (contiguous-slots.ts). Reads use a
 * table. Names are sorted first, and the list is never empty.
 *
 * Equal names and zones give an equal ring on every member. With zones, the order is spread over
 * them (zone-order.ts).
 */
import { SLOT_COUNT } from '../model/slot.ts'
import { contiguousOrders } from './contiguous-slots.ts'
import { numberZones, spreadOverZones, type ZoneNumbers } from './zone-order.ts'

/** Number of rings to cache. A member that returns needs the old ring again. */
const MAX_CACHED_RINGS = 64
const remembered = new Map<string, Ring>()

export class Ring {
  /** Sorted. */
  readonly names: readonly string[]
  /** One row per slot: indexes into `names` in preference order. */
  readonly #order: Uint16Array
  /** By slot: the number of its preference order. */
  readonly #pattern = new Uint16Array(SLOT_COUNT)

  private constructor(names: readonly string[], zones: ZoneNumbers) {
    this.names = names
    const count = names.length
    this.#order = new Uint16Array(SLOT_COUNT * count)
    if (count === 0) return
    for (const [slot, order] of contiguousOrders(names).entries()) {
      if (zones === null) this.#order.set(order, slot * count)
      else spreadOverZones(order, zones, this.#order, slot * count)
    }
    const patterns = new Map<string, number>()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const row = this.#order.subarray(slot * count, (slot + 1) * count).join()
      const pattern = patterns.get(row) ?? patterns.size
      patterns.set(row, pattern)
      this.#pattern[slot] = pattern
    }
  }

  /** Takes about 40 ms for a new ring. `zoneOf` returns an empty string for an unknown zone. */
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
   * The name at `rank` in the slot's preference order. 0 is the first. `rank` must be below
   * `names.length`.
   */
  at(slot: number, rank: number): string {
    return this.names[this.#order[slot * this.names.length + rank] as number] as string
  }

  /**
   * The number of the slot's preference order. Slots with the same number have the same order.
   * Three names have 6 orders, five about 100, and with ten names almost every slot has its own.
   */
  pattern(slot: number): number {
    return this.#pattern[slot] as number
  }

  /** The rank of a name in the slot's order, or `names.length` if it is not on the ring. */
  rank(slot: number, name: string): number {
    const count = this.names.length
    for (let rank = 0; rank < count; rank++) if (this.at(slot, rank) === name) return rank
    return count
  }
}
