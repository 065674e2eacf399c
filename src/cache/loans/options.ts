/** The limits of loans (docs/internals/loans.md). Times are in ms. */

/** A borrower answers for this long after it has sent a call that has renewed its read lease. */
export const READ_LEASE_MS = 200
/** A lender waits this long for a silent borrower. The margin covers the drift of two clocks. */
export const PROMISE_MS = 220
/** How often a waiting write checks whether a promise has ended. */
export const PROMISE_CHECK_MS = 10
/**
 * After a write has had to wait, its slot gets no new loan for this long. That is longer than any
 * wait, so that reads cannot starve a write.
 */
export const SLOT_REST_MS = 250
/** A borrower that takes longer to confirm a recall gets nothing for `SLOW_PENALTY_MS`. */
export const RECALL_MS = 100
export const SLOW_PENALTY_MS = 10_000
/** With more unconfirmed recalls than this, all loans of the borrower are recalled instead. */
export const MAX_RECALLS = 1024

/** The limit for a key and its value. */
export const MAX_LOAN_BYTES = 16 * 1024
/** The limit for one slot and one borrower. Each write to the slot searches this many marks. */
export const MAX_LOANS_PER_SLOT = 64
/** If marks reach a limit, all loans are recalled, but only this often. */
export const MAKE_ROOM_MS = 10_000
/** The limits for one call: the keys that it asks for, its values, and its reports of reads. */
export const MAX_ASKED_KEYS = 128
export const MAX_GRANTED_BYTES = 256 * 1024
export const MAX_REPORTED_BYTES = 32 * 1024
/** Wanted keys collect for this long after a call, unless they fill half of the next one. */
export const BORROW_INTERVAL_MS = 100
/** The pause after a call that was refused, or has failed. */
export const REFUSED_MS = 1000

/** Borrowed values take at most this share of the memory limit, and marks a quarter as much. */
const MEMORY_SHARE = 1 / 32
const MAX_MEMORY_BYTES = 16 * 1024 * 1024
export const MARKS_SHARE = 1 / 4

export function loanBytesOf(maxMemoryBytes: number): number {
  return Math.min(MAX_MEMORY_BYTES, maxMemoryBytes * MEMORY_SHARE)
}
