/**
 * Table cursor: walks through all entries in steps, in the order of their slots and hashes. The
 * store may change between two steps. Entries that exist during the whole walk are visited once.
 */
import { SLOT_COUNT } from '../../model/slot.ts'
import type { SlotTables } from './slot-tables.ts'

export class TableCursor {
  readonly #tables: SlotTables
  /** The slot and hash at which the walk through the entries continues. */
  #slot = 0
  #hash = 0

  constructor(tables: SlotTables) {
    this.#tables = tables
  }

  get isAtEnd(): boolean {
    return this.#slot === SLOT_COUNT
  }

  /** Whether the walk has already passed the position of an entry with this slot and hash. */
  hasPassed(slot: number, hash: number): boolean {
    return slot < this.#slot || (slot === this.#slot && hash < this.#hash)
  }

  /**
   * Returns the addresses of the next `count` entries, plus any further ones with the same hash as
   * the last. Skips the slots that are not wanted.
   */
  next(count: number, isWanted: (slot: number) => boolean = () => true): number[] {
    const addresses: number[] = []
    let isFull = false
    const gather = (hash: number, address: number): boolean => {
      isFull = addresses.length >= count && hash !== this.#hash
      this.#hash = hash
      return !isFull && addresses.push(address) > 0
    }
    for (; this.#slot < SLOT_COUNT; this.#slot++) {
      if (isWanted(this.#slot)) this.#tables.visit(this.#slot, this.#hash, gather)
      if (isFull) break
      this.#hash = 0
    }
    return addresses
  }

  rewind(): void {
    this.#slot = 0
    this.#hash = 0
  }
}
