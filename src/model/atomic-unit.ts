/**
 * Atomic unit: the writes of one transaction, script or command at one member. They are made in one
 * synchronous call, and everything that follows the store treats them as one change:
 *
 * - Memory: the first write decides for all. If it is stored, the others may exceed the limit. If
 *   it finds no memory, the others are refused too.
 * - A replication stream has them in one frame, which a replica applies as a unit of its own.
 * - The log on disk has them in one batch.
 *
 * A write outside a unit is a change by itself. Nothing is ever undone.
 */

/**
 * An atomic unit that has begun to write may exceed the memory limit by this much. Higher: more
 * memory outside the limit. Lower: a unit that extends the largest collection can be cut.
 */
export const MAX_OVERDRAFT_BYTES = 64 * 1024 * 1024

/** Whether the writes of a unit get memory. */
export type UnitAdmission = 'undecided' | 'admitted' | 'refused'

export class AtomicUnit {
  /** Must not be modified. A field, because every write reads it. */
  isOpen = false
  #admission: UnitAdmission = 'undecided'
  readonly #atEnd: (() => void)[] = []

  /** `undecided` outside a unit. */
  get admission(): UnitAdmission {
    return this.#admission
  }

  /** Makes the writes of `write` a unit, or a part of the open one. An exception ends it too. */
  run<T>(admission: UnitAdmission, write: () => T): T {
    if (this.isOpen) return write()
    this.isOpen = true
    this.#admission = admission
    try {
      return write()
    } finally {
      this.isOpen = false
      this.#admission = 'undecided'
      if (this.#atEnd.length > 0) for (const ended of this.#atEnd.splice(0)) ended()
    }
  }

  /** Notes the result of a write of the open unit. Only the first one counts. */
  decide(admission: 'admitted' | 'refused'): void {
    if (this.#admission === 'undecided') this.#admission = admission
  }

  /** Calls `ended` when the open unit ends, once however often it is passed. */
  atEnd(ended: () => void): void {
    if (!this.#atEnd.includes(ended)) this.#atEnd.push(ended)
  }
}
