/**
 * Invisible entries: finds the entries that a new rule has made invisible, so that the store can
 * remove them in small steps.
 *
 * The sorted index finds them by their prefix. Without that index, all entries are examined.
 * Meanwhile, `Indexes.invisible` has the prefix, and reads compare its entries with the rules. A
 * slot whose digest is needed is cleaned first, because other members may have removed more or
 * fewer entries.
 */
import { NO_BYTES } from '../lib/bytes.ts'
import { SLOT_COUNT } from '../model/slot.ts'
import { BELOW_DATABASE_0 } from '../model/stored-key.ts'
import type { Indexes } from './indexes/indexes.ts'
import { TableCursor } from './indexes/table-cursor.ts'

/** Smaller steps would sort the same leaf of the index again and again. */
const MIN_STEPS = 256

export class InvisibleEntries {
  readonly #indexes: Indexes
  /** The first key with the first prefix of `Indexes.invisible` that was not examined yet. */
  #from: Buffer | null = null
  readonly #cursor: TableCursor
  /** The number of prefixes that the present pass over all entries is for. 0: there is no pass. */
  #passPrefixes = 0
  /** By slot: 1 if it has no invisible entries. */
  readonly #isClean = new Uint8Array(SLOT_COUNT)

  constructor(indexes: Indexes) {
    this.#indexes = indexes
    this.#cursor = new TableCursor(indexes.tables)
  }

  /** A rule has made entries with this prefix invisible. */
  add(prefix: Buffer): void {
    this.#indexes.invisible.push(prefix)
    this.#isClean.fill(0)
  }

  /**
   * Examines at least `steps` entries, and returns the addresses of those that must be removed now.
   */
  next(steps: number): readonly number[] {
    const { invisible, records } = this.#indexes
    const [prefix] = invisible
    if (prefix === undefined) return []
    const { forward } = this.#indexes.search
    if (forward === null || this.#passPrefixes > 0) return this.#nextOfAll(Math.max(steps, MIN_STEPS))
    const found: number[] = []
    const isInvalidated = (address: number): boolean => this.#indexes.isInvalidated(address)
    const stoppedAt = forward.scan(
      prefix,
      this.#from ?? (prefix.length === 0 ? BELOW_DATABASE_0 : prefix),
      Math.max(steps, MIN_STEPS),
      false,
      isInvalidated,
      (address) => {
        found.push(address)
        return true
      },
    )
    if (stoppedAt === 0) {
      invisible.shift()
      this.#from = null
    } else {
      // The smallest key above the last one.
      this.#from = Buffer.concat([records.keyOf(stoppedAt), Buffer.alloc(1)])
    }
    return found
  }

  #nextOfAll(steps: number): readonly number[] {
    const { invisible } = this.#indexes
    this.#passPrefixes ||= invisible.length
    const found = this.#cursor.next(steps).filter((address) => this.#indexes.isInvalidated(address))
    if (this.#cursor.isAtEnd) {
      invisible.splice(0, this.#passPrefixes)
      this.#endPass()
    }
    return found
  }

  #endPass(): void {
    this.#passPrefixes = 0
    this.#cursor.rewind()
    this.#from = null
  }

  /** The addresses of the invisible entries of a slot, which must be removed now. */
  inSlot(slot: number): readonly number[] {
    if (this.#indexes.invisible.length === 0 || this.#isClean[slot] === 1) return []
    this.#isClean[slot] = 1
    const found: number[] = []
    this.#indexes.tables.visit(slot, 0, (_hash, address) => {
      if (this.#indexes.isInvalidated(address)) found.push(address)
      return true
    })
    return found
  }

  /** The store was cleared. */
  clear(): void {
    this.#indexes.invisible.length = 0
    this.#endPass()
  }
}

/** The prefix of all stored keys of a database. All other entries are visible for database 0. */
export function prefixOfDatabase(database: number): Buffer {
  return database === 0 ? NO_BYTES : Buffer.of(0, database)
}
