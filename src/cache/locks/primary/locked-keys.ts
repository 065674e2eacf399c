/**
 * Locked keys: which keys of a locked slot are really in use, so that requests for others go on.
 *
 * Keys are named by their hashes. A collision only makes a request wait.
 */
import { hashOf } from '../../../lib/hash.ts'

/** What a lock or a request needs. Two claims conflict if one writes and they share a key. */
export interface Claim {
  readonly writes: boolean
  /** `null` for all keys of the slots. */
  readonly keys: ReadonlySet<number> | null
}

export function hashOfKey(key: Buffer): number {
  return hashOf(key, 0, key.length)
}

export function claimOf(writes: boolean, keys: readonly Buffer[] | null): Claim {
  return { writes, keys: keys && new Set(keys.map(hashOfKey)) }
}

const NO_CLAIM = claimOf(false, [])

/** Returns the claim that only a write to a whole slot conflicts with. */
export function noClaim(): Claim {
  return NO_CLAIM
}

export class LockedKeys {
  readonly #bySlot = new Map<number, Claim[]>()

  has(slot: number): boolean {
    return this.#bySlot.has(slot)
  }

  add(claim: Claim, slots: Iterable<number>): void {
    for (const slot of slots) {
      const claims = this.#bySlot.get(slot)
      if (claims === undefined) this.#bySlot.set(slot, [claim])
      else claims.push(claim)
    }
  }

  /** Returns the slots that have no claim any more. */
  delete(claim: Claim, slots: Iterable<number>): number[] {
    const freed: number[] = []
    for (const slot of slots) {
      const claims = this.#bySlot.get(slot) as Claim[]
      if (claims.length > 1) claims.splice(claims.indexOf(claim), 1)
      else if (this.#bySlot.delete(slot)) freed.push(slot)
    }
    return freed
  }

  /** Whether a claim on these slots conflicts with any but `own`. O(slots + keys per rival). */
  conflicts({ writes, keys }: Claim, slots: Iterable<number>, own?: Claim): boolean {
    if (this.#bySlot.size === 0) return false
    const compared = new Set([own])
    for (const slot of slots) {
      for (const other of this.#bySlot.get(slot) ?? []) {
        if (compared.has(other) || !(writes || other.writes)) continue
        if (keys === null || other.keys === null || !keys.isDisjointFrom(other.keys)) return true
        compared.add(other)
      }
    }
    return false
  }
}
