/** Slot counts: a number of entries for each slot and database. Updates and reads are O(1). */
import { SLOT_COUNT } from '../../model/slot.ts'
import { DATABASE_NUMBERS } from '../../model/stored-key.ts'

export class SlotCounts {
  /** The total count of each database over all slots. */
  readonly inDatabase: Uint32Array = new Uint32Array(DATABASE_NUMBERS)
  /** The count of each slot in database 0. */
  readonly #first = new Uint32Array(SLOT_COUNT)
  /** The counts of the other databases, by slot and database. A map, because few slots have any. */
  readonly #others = new Map<number, number>()

  of(slot: number, database: number): number {
    return database === 0 ? (this.#first[slot] as number) : (this.#others.get(slot * DATABASE_NUMBERS + database) ?? 0)
  }

  add(slot: number, database: number, by: 1 | -1): void {
    const count = this.of(slot, database) + by
    this.inDatabase[database] = (this.inDatabase[database] as number) + by
    if (database === 0) this.#first[slot] = count
    else if (count === 0) this.#others.delete(slot * DATABASE_NUMBERS + database)
    else this.#others.set(slot * DATABASE_NUMBERS + database, count)
  }

  /** Sets all counts of a database to 0. O(slots). */
  clearDatabase(database: number): void {
    this.inDatabase[database] = 0
    if (database === 0) this.#first.fill(0)
    else for (let slot = 0; slot < SLOT_COUNT; slot++) this.#others.delete(slot * DATABASE_NUMBERS + database)
  }

  clear(): void {
    this.inDatabase.fill(0)
    this.#first.fill(0)
    this.#others.clear()
  }
}
