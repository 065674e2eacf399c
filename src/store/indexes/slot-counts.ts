/** Slot counts: a number of entries for each slot and database. Updates and reads are O(1). */
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { DATABASE_NUMBERS } from '../../model/stored-key.ts'

export class SlotCounts {
  /** The total count of each database over all slots. */
  readonly inDatabase: Uint32Array = new Uint32Array(DATABASE_NUMBERS)
  /** The count of each slot in database 0. */
  readonly #first = new Uint32Array(SLOT_COUNT)
  /** The counts of the other databases, by slot and database. A map, because few slots have any. */
  readonly #others = new Map<number, number>()
  readonly #used = Array.from({ length: DATABASE_NUMBERS }, () => new SlotSet())
  /** The slots of the last call of `inSlots`, and the total count of each database over them. */
  #summed = SlotSet.all()
  readonly #sums = new Uint32Array(DATABASE_NUMBERS)

  of(slot: number, database: number): number {
    return database === 0 ? (this.#first[slot] as number) : (this.#others.get(slot * DATABASE_NUMBERS + database) ?? 0)
  }

  /** The slots whose count is not 0. The caller must not change the set. */
  usedSlots(database: number): SlotSet {
    return this.#used[database] as SlotSet
  }

  /**
   * Returns the total count of each database over `slots`. O(used slots) if the last call had other
   * slots, and otherwise O(1).
   */
  inSlots(slots: SlotSet): ArrayLike<number> {
    if (slots.equals(this.#summed)) return this.#sums
    this.#summed = slots.copy()
    for (const [database, used] of this.#used.entries()) {
      let sum = 0
      for (const slot of used) if (slots.has(slot)) sum += this.of(slot, database)
      this.#sums[database] = sum
    }
    return this.#sums
  }

  add(slot: number, database: number, by: 1 | -1): void {
    const count = this.of(slot, database) + by
    this.inDatabase[database] = (this.inDatabase[database] as number) + by
    if (this.#summed.has(slot)) this.#sums[database] = (this.#sums[database] as number) + by
    if (count === 0) this.usedSlots(database).delete(slot)
    else if (count === by) this.usedSlots(database).add(slot)
    this.#set(slot, database, count)
  }

  /** Sets all counts of a database to 0. O(used slots). */
  clearDatabase(database: number): void {
    const used = this.usedSlots(database)
    if (used.size === 0) return
    this.inDatabase[database] = this.#sums[database] = 0
    for (const slot of used) this.#set(slot, database, 0)
    used.clear()
  }

  clear(): void {
    for (let database = 0; database < DATABASE_NUMBERS; database++) this.clearDatabase(database)
  }

  #set(slot: number, database: number, count: number): void {
    if (database === 0) this.#first[slot] = count
    else if (count === 0) this.#others.delete(slot * DATABASE_NUMBERS + database)
    else this.#others.set(slot * DATABASE_NUMBERS + database, count)
  }
}
