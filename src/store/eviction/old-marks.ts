/**
 * Old marks: keeps the access marks of unused entries from wrapping around. The time in a mark
 * repeats every 99 days, so an entry of that age would count as just used. A slow, endless pass
 * over all entries therefore limits the age of each mark to `MAX_IDLE_MS`.
 */
import { SLOT_COUNT } from '../../model/slot.ts'
import type { Indexes } from '../indexes/indexes.ts'
import { withLimitedAge } from './eviction-policy.ts'

/**
 * Each step examines up to `STEP_ENTRIES` entries of one slot. A pass takes five hours, and another
 * day for each 44 million entries. It must take less than 99 days minus `MAX_IDLE_MS`.
 */
const STEP_MS = 1000
const STEP_ENTRIES = 512

export class OldMarks {
  readonly #indexes: Indexes
  #steppedMs = 0
  /** The slot and the hash at which the next step begins. */
  #slot = 0
  #hash = 0

  constructor(indexes: Indexes) {
    this.#indexes = indexes
  }

  tick(nowMs: number): void {
    if (Math.abs(nowMs - this.#steppedMs) < STEP_MS) return
    this.#steppedMs = nowMs
    const { records, tables } = this.#indexes
    let left = STEP_ENTRIES
    tables.visit(this.#slot, this.#hash, (hash, address) => {
      records.setLastAccess(address, withLimitedAge(records.lastAccessOf(address), nowMs))
      this.#hash = hash
      return --left > 0
    })
    if (left === 0) return
    this.#slot = (this.#slot + 1) % SLOT_COUNT
    this.#hash = 0
  }
}
