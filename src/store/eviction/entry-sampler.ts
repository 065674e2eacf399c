/**
 * Entry sampler: draws random entries from a set of slots. All these entries are equally likely,
 * however unevenly they are spread over the slots.
 *
 * One pass over the slots prepares many draws by systematic sampling: it notes the slot of every
 * n-th entry. Each draw then takes one of these slots at random, and a random entry in it.
 */
import { type Random, randomBelow } from '../../lib/random.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import type { SlotSet } from '../../model/slot-set.ts'
import type { SlotTables } from '../indexes/slot-tables.ts'

/**
 * The sampler picks the slots for many random draws in advance, in one pass over all slots. This is
 * the most draws per pass. A higher number means fewer passes, but a slot that was empty during the
 * last pass goes unsampled for longer.
 */
const MAX_DRAWS = 4096
const MIN_DRAWS = 16

export class EntrySampler {
  /** The total number of entries in the sampled slots, as counted by the last pass over them. */
  entries = 0
  readonly #tables: SlotTables
  readonly #slots: SlotSet
  readonly #random: Random
  readonly #prepared = new Uint16Array(MAX_DRAWS)
  #left = 0

  /** Samples from `slots`. The caller may change that set later. */
  constructor(tables: SlotTables, slots: SlotSet, random: Random) {
    this.#tables = tables
    this.#slots = slots
    this.#random = random
  }

  /**
   * Fills `into` with the addresses of random entries, possibly with repeats. Returns false if the
   * slots are empty.
   */
  sample(into: Uint32Array): boolean {
    for (let i = 0; i < into.length; ) {
      if (this.#left === 0 && !this.#prepare()) return false
      const draw = this.#random.next() * this.#left
      const at = Math.floor(draw)
      const slot = this.#prepared[at] as number
      this.#prepared[at] = this.#prepared[--this.#left] as number
      // The fractional part of `draw` is a second random number, which selects the entry in the
      // slot.
      const address = this.#slots.has(slot) ? this.#tables.entryAt(slot, draw - at) : 0
      if (address !== 0) into[i++] = address
    }
    return true
  }

  /**
   * Picks the slots for the next draws, in proportion to their entries. Returns false if all are
   * empty. O(slots).
   */
  #prepare(): boolean {
    const [tables, slots] = [this.#tables, this.#slots]
    let entries = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (slots.has(slot)) entries += tables.count(slot)
    this.entries = entries
    if (entries === 0) return false
    const draws = Math.min(MAX_DRAWS, Math.max(MIN_DRAWS, entries >>> 1))
    // Pick slots at even intervals of entries, starting at a random offset. `untilNext` is the
    // number of entries left before the next pick, multiplied by `draws` so that it stays an
    // integer and no rounding errors accumulate.
    let untilNext = randomBelow(this.#random, entries)
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!slots.has(slot)) continue
      for (untilNext -= tables.count(slot) * draws; untilNext < 0; untilNext += entries)
        this.#prepared[this.#left++] = slot
    }
    return true
  }
}
