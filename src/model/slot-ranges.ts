/**
 * Slot ranges: consecutive slots in the same state.
 *
 * Neighbouring slots usually have the same owner and replicas. So a review decides once for each
 * range, and only compares the other slots. That matters most while members change: V8 then meets new
 * branches and discards its optimized code, and a decision for each slot takes 10 ms and more.
 */
import { SLOT_COUNT } from './slot.ts'
import { SlotSet } from './slot-set.ts'

/** Bounds the comparisons that are wasted if one state is constant and another one alternates. */
const MAX_RANGE_SLOTS = 128

/**
 * Returns the end of the range that begins at `from`: above `from`, and at most `to`. It must cover
 * all state that the decision about the range reads.
 */
export type RangeEnd = (from: number, to: number) => number

/** The first slot after `from` with another value, or `to`. */
export function sameUntil(bySlot: readonly (object | string | null)[], from: number, to: number): number {
  const value = bySlot[from]
  let end = from + 1
  while (end < to && bySlot[end] === value) end++
  return end
}

/** The same for numbers. One function for all kinds of arrays would be megamorphic. */
export function sameNumberUntil(bySlot: Uint8Array | Uint32Array | Float64Array, from: number, to: number): number {
  const value = bySlot[from]
  let end = from + 1
  while (end < to && bySlot[end] === value) end++
  return end
}

/** Calls `visit` for each range `[from, to)` in ascending order. It must not change `slots`. */
export function forEachRange(slots: SlotSet, endOf: RangeEnd, visit: (from: number, to: number) => void): void {
  for (let from = slots.next(0); from < SLOT_COUNT; ) {
    const to = endOf(from, slots.sameUntil(from, Math.min(from + MAX_RANGE_SLOTS, SLOT_COUNT)))
    visit(from, to)
    from = slots.next(to)
  }
}

/** A new set with the ranges whose first slot is accepted. */
export function filterRanges(slots: SlotSet, endOf: RangeEnd, accepts: (slot: number) => boolean): SlotSet {
  const accepted = new SlotSet()
  forEachRange(slots, endOf, (from, to) => {
    if (accepts(from)) accepted.addRange(from, to)
  })
  return accepted
}
