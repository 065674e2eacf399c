/** Tunable numbers of Top. */

/** The number of rows in each list of a report. */
export const SHOWN_ROWS = 10
/**
 * The number of rows that each member sends for each list of a report. Lower: the sums over all
 * members are less exact.
 */
export const SENT_ROWS = 50
/**
 * The length of one period of traffic counting. Reported rates cover the last one to two periods.
 * Longer: rates are more exact, but show changes later.
 */
export const WINDOW_MS = 15_000
/** The entries that the memory survey examines in one batch. Requests of clients wait meanwhile. */
export const SURVEY_STEPS = 500
/** The pause between two batches of the memory survey. Lower: the survey uses more of the CPU. */
export const SURVEY_PAUSE_MS = 5
