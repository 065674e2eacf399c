/**
 * Slot ranges: consecutive slots in the same state.
 *
 * Neighbouring slots usually have the same owner and replicas. So code that reviews all slots
 * decides once for each range, and only compares the other slots with the first. That matters most
 * while members join or leave: V8 then meets new branches and discards its optimized code, and a
 * decision for each slot takes 10 ms and more.
 */
import { SLOT_COUNT } from './slot.ts'
import { SlotSet } from './slot-set.ts'

/**
 * The longest range. Without a limit, a constant property would be scanned to its end again for
 * each short range of another property.
 */
const MAX_RANGE_SLOTS = 128

/**
 * Returns the end of the range of slots that begins at `from`: above `from`, and at most `to`. All
 * state that the caller's decision reads must be equal within the range.
 */
export type RangeEnd = (from: number, to: number) => number

/** Returns the first slot after `from` whose value differs from that of `from`, or `to`. */
export function sameUntil(bySlot: readonly (object | string | null)[], from: number, to: number): number {
  const value = bySlot[from]
  let end = from + 1
  while (end < to && bySlot[end] === value) end++
  return end
}

/**
 * `sameUntil` for typed arrays. One function for all kinds of arrays would be megamorphic in V8.
 */
export function sameNumberUntil(bySlot: Uint8Array | Uint32Array | Float64Array, from: number, to: number): number {
  const value = bySlot[from]
  let end = from + 1
  while (end < to && bySlot[end] === value) end++
  return end
}

/**
 * Calls `visit` for each range `[from, to)` in ascending order. `visit` must not change `slots`.
 */
export function forEachRange(slots: SlotSet, endOf: RangeEnd, visit: (from: number, to: number) => void): void {
  for (let from = slots.next(0); from < SLOT_COUNT; ) {
    const to = endOf(from, slots.sameUntil(from, Math.min(from + MAX_RANGE_SLOTS, SLOT_COUNT)))
    visit(from, to)
    from = slots.next(to)
  }
}

/** Returns a new set with all ranges of `slots` for whose first slot `accepts` returns true. */
export function filterRanges(slots: SlotSet, endOf: RangeEnd, accepts: (slot: number) => boolean): SlotSet {
  const accepted = new SlotSet()
  forEachRange(slots, endOf, (from, to) => {
    if (accepts(from)) accepted.addRange(from, to)
  })
  return accepted
}
