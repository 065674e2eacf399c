/**
 * Locked keys: lets an operation on one key pass a lock that does not concern its key.
 *
 * A bulk transaction locks most slots, and for as long as it runs. So its holder also names its
 * keys, by their hashes. A collision only makes an operation wait.
 */
import { hashOf } from '../../lib/hash.ts'
import { type Operation, operationRow } from '../operation.ts'

export class LockedKeys {
  /** By slot: the hashes of all keys under the slot's lock, if its holder has named them. */
  readonly #hashes = new Map<number, ReadonlySet<number>>()

  add(slots: Iterable<number>, hashes: ReadonlySet<number>): void {
    for (const slot of slots) this.#hashes.set(slot, hashes)
  }

  /** Call this when the slots are unlocked. */
  delete(slots: Iterable<number>): void {
    if (this.#hashes.size > 0) for (const slot of slots) this.#hashes.delete(slot)
  }

  /** Whether the slot is locked, but not for the key of this operation. */
  spares({ code, key, keyStart, keyEnd }: Operation, slot: number): boolean {
    return this.#hashes.get(slot)?.has(hashOf(key, keyStart, keyEnd)) === false && !operationRow(code)?.twoKeys
  }
}
