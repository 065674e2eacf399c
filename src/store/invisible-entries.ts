/**
 * Invisible entries: finds the entries that a new invalidation rule has hidden, so that the store
 * can remove them in small steps.
 *
 * The sorted index finds them by their prefix. Without that index, all entries are examined. Until
 * the removal is complete, the prefix is listed in `Indexes.invisible`, and reads check entries
 * with that prefix against the rules. Before the digest of a slot is compared with another
 * member's, the slot's hidden entries are removed, because one member may already have removed more
 * of them than the other.
 */
import { NO_BYTES } from '../lib/bytes.ts'
import { SLOT_COUNT } from '../model/slot.ts'
import { BELOW_DATABASE_0 } from '../model/stored-key.ts'
import type { Indexes } from './indexes/indexes.ts'
import { TableCursor } from './indexes/table-cursor.ts'

/**
 * The fewest entries that one step examines when it searches for invalidated entries. Smaller steps
 * would sort the same leaf of the index again and again.
 */
const MIN_STEPS = 256

export class InvisibleEntries {
  readonly #indexes: Indexes
  /**
   * Invalidated prefixes are cleaned up one at a time, by scanning their keys in order. This is the
   * key at which the current scan continues, or `null` if the scan has not started.
   */
  #from: Buffer | null = null
  readonly #cursor: TableCursor
  /**
   * Without a sorted index, invalidated entries are found by a pass over all entries. This is the
   * number of invalidated prefixes that awaited cleanup when the current pass began. These prefixes
   * are clean when the pass ends. 0 if no pass is in progress.
   */
  #passPrefixes = 0
  /**
   * For each slot, 1 if its invalidated entries have been removed since the last invalidation rule
   * was added.
   */
  readonly #isClean = new Uint8Array(SLOT_COUNT)

  constructor(indexes: Indexes) {
    this.#indexes = indexes
    this.#cursor = new TableCursor(indexes.tables)
  }

  /**
   * Schedules the removal of the entries that a new invalidation rule for this prefix has hidden.
   */
  add(prefix: Buffer): void {
    this.#indexes.invisible.push(prefix)
    this.#isClean.fill(0)
  }

  /**
   * Examines the next `steps` or more entries, and returns the addresses of those that an
   * invalidation rule hides. The caller must remove these at once.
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
      // Continue at the smallest key above the last examined one.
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

  /**
   * Returns the addresses of a slot's entries that an invalidation rule hides. The caller must
   * remove these at once.
   */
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

  /** Forgets the pending removals, after the store was cleared. */
  clear(): void {
    this.#indexes.invisible.length = 0
    this.#endPass()
  }
}

/**
 * Returns the prefix of all stored keys of a database. The prefix of database 0 is empty, so it
 * also matches the keys of other databases. That is harmless, because each entry is checked against
 * the invalidation rules before it is removed.
 */
export function prefixOfDatabase(database: number): Buffer {
  return database === 0 ? NO_BYTES : Buffer.of(0, database)
}
