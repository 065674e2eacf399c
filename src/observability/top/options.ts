/** Tunable numbers of Top. */

/** The number of rows in each list of a report. */
export const SHOWN_ROWS = 10
/**
 * The rows of each list that a member contributes. Lower: the sums over all members are less exact.
 */
export const SENT_ROWS = 50
/** Rates cover one to two windows. Longer windows are more exact, and show changes later. */
export const WINDOW_MS = 15_000
/** The entries that the memory survey examines in one batch. Requests of clients wait meanwhile. */
export const SURVEY_STEPS = 500
/**
 * The pause between two batches of the memory survey. Lower: it takes a larger share of the CPU.
 */
export const SURVEY_PAUSE_MS = 5
