/**
 * Way: how a request for several keys is executed. `docs/concepts/several-keys.md` has the promise
 * that all ways but `by-slot` keep, and a picture of each.
 */

/**
 * - `unit`: one primary executes the request as an atomic unit, without a lock.
 * - `by-slot`: each slot is a request of its own.
 * - `checked`: the primaries are read without locks. If a slot has changed meanwhile
 *   (`read-check.ts`), the request is repeated in the way of `{ ...shape, mayCheck: false }`.
 * - `parts`: the keys are locked, and each primary executes the commands for its slots.
 * - `copies`: the keys are locked, and the holder of the locks executes on working copies.
 */
export type Way = 'unit' | 'by-slot' | 'checked' | 'parts' | 'copies'

/** What decides the way of a request. */
export interface Shape {
  /** False if all keys are known to be in one slot, or on the only member. */
  readonly isSpread: boolean
  /** True for imports, deletions outside a transaction, and reads that accept stale data. */
  readonly isExempt?: boolean
  /** True if the request only reads, in operations of which each needs one slot. */
  readonly mayCheck?: boolean
  /** True if no command needs two slots, or depends on a key in another slot, as after WATCH. */
  readonly isDivisible: boolean
}

export function wayOf({ isSpread, isExempt, mayCheck, isDivisible }: Shape): Way {
  if (!isSpread) return 'unit'
  if (isExempt) return 'by-slot'
  if (mayCheck) return 'checked'
  return isDivisible ? 'parts' : 'copies'
}
