/**
 * Evictable entries: a second hash table, which has only the entries of `evictableDatabases`. The
 * evictor draws its samples from it. Samples from all entries would rarely meet one of a thousand
 * pages among a million sessions.
 *
 * An entry takes about 10 more bytes here. `indexes.ts` keeps the table up to date.
 */
import { databaseOf } from '../../model/stored-key.ts'
import type { Arena } from '../memory/arena.ts'
import type { RecordLayout } from '../memory/record-layout.ts'
import { SlotTables } from './slot-tables.ts'

export class EvictableEntries {
  /** Has the tombstones of these databases too. */
  readonly tables: SlotTables
  /** The total size of the records, without tombstones. */
  granules = 0
  readonly #records: RecordLayout
  readonly #databases: number

  /** `databases` is a bit mask. */
  constructor(arena: Arena, records: RecordLayout, databases: number) {
    this.tables = new SlotTables(arena, records)
    this.#records = records
    this.#databases = databases
  }

  /** Whether the stored key that begins at `start` belongs here. */
  covers(key: Uint8Array, start: number): boolean {
    return (this.#databases & (1 << databaseOf(key, start))) !== 0
  }

  has(address: number): boolean {
    return this.covers(this.#records.bytesOf(address), this.#records.keyStart(address))
  }

  clear(): void {
    this.tables.clear()
    this.granules = 0
  }
}
