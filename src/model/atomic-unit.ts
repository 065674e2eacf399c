/**
 * Atomic unit: the writes of one transaction, script or command at one member. They are made in one
 * synchronous call, and memory admission, replication and the log treat them as one change:
 *
 * - Memory: the first write decides for all. If it is stored, the others may exceed the limit. If
 *   it finds no memory, the others are refused too.
 * - A replication stream sends the writes in one frame, which a replica applies as an atomic unit.
 * - The log on disk has the writes in one batch.
 *
 * A write outside an atomic unit is a change by itself. Only `store/undo.ts` takes writes back.
 */

/**
 * An atomic unit (a transaction or script) that has begun to write may exceed the memory limit by
 * this many bytes, so that it can complete. Higher: the process may use more memory beyond its
 * limit. Lower: a transaction that needs much memory, such as one that enlarges a very large
 * collection, may be stored only in part.
 */
export const MAX_OVERDRAFT_BYTES = 64 * 1024 * 1024

/**
 * Whether the writes of an atomic unit (a transaction or script) are given memory. If its first
 * write is stored, the others are admitted too. If the first is refused, so are the others.
 */
export type UnitAdmission = 'undecided' | 'admitted' | 'refused'

export class AtomicUnit {
  /**
   * True while an atomic unit is executing. Only this class may set it. It is a public field
   * instead of a getter for speed, because every write reads it.
   */
  isOpen = false
  #admission: UnitAdmission = 'undecided'
  readonly #atEnd: (() => void)[] = []

  /**
   * Whether the writes of the open atomic unit are admitted to memory or refused. `undecided`
   * before its first write, and while no atomic unit is open.
   */
  get admission(): UnitAdmission {
    return this.#admission
  }

  /**
   * Calls `write`, and makes all writes in it one atomic unit, which is admitted to memory,
   * replicated and logged as a whole. If an atomic unit is already open, the writes join that one.
   * A new atomic unit ends when `write` returns or throws.
   */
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

  /**
   * Records whether a write of the open atomic unit found memory. Only the first call has an
   * effect, because the first write decides for the whole atomic unit.
   */
  decide(admission: 'admitted' | 'refused'): void {
    if (this.#admission === 'undecided') this.#admission = admission
  }

  /**
   * Calls `ended` when the open atomic unit ends. A function that is passed twice is called once.
   */
  atEnd(ended: () => void): void {
    if (!this.#atEnd.includes(ended)) this.#atEnd.push(ended)
  }
}
