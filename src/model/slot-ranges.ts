/**
 * Slot ranges: consecutive slots in the same state.
 *
 * Neighbouring slots usually have the same primary and replicas. So code that must decide something
 * for every slot decides once for each range, and merely checks that the other slots of the range
 * have the same state as the first. That matters most while members join or leave: the code then
 * takes new branches, V8 deoptimizes it, and deciding slot by slot would take 10 ms or more.
 */
import { SLOT_COUNT } from './slot.ts'
import { SlotSet } from './slot-set.ts'

/**
 * The most slots in one range. The end of a range is found by scanning several per-slot properties.
 * Without a limit, a property that is equal for all slots would be scanned to the last slot again
 * for every short range.
 */
const MAX_RANGE_SLOTS = 128

/**
 * Returns the end (exclusive) of a range of slots that begins at `from` and in which all slots have
 * the same state. The state includes everything that the caller reads about a slot. The result is
 * above `from`, and at most `to`.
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
 * Returns the first slot after `from` whose number differs from that of `from`, or `to`. This
 * duplicates `sameUntil` for typed arrays, because V8 would optimize one function for all kinds of
 * arrays poorly (megamorphic access).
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

/**
 * Returns a new set with those slots of `slots` for which `accepts` returns true. `accepts` is
 * called only for the first slot of each range of slots with the same state, and its answer applies
 * to the whole range.
 */
export function filterRanges(slots: SlotSet, endOf: RangeEnd, accepts: (slot: number) => boolean): SlotSet {
  const accepted = new SlotSet()
  forEachRange(slots, endOf, (from, to) => {
    if (accepts(from)) accepted.addRange(from, to)
  })
  return accepted
}
