/** The tunable numbers of the `TOP` report. */

/** The number of rows in each list of the `TOP` report. */
export const SHOWN_ROWS = 10
/**
 * The number of rows that each member contributes to each list of the `TOP` report. Lower: the sums
 * over all members are less exact.
 */
export const SENT_ROWS = 50
/**
 * The length of one period of traffic counting. Reported rates cover the last one to two periods.
 * Longer: rates are more exact, but show changes later.
 */
export const WINDOW_MS = 15_000
/**
 * The number of entries that the memory survey (the background scan for `TOP`) examines in one
 * batch. Requests of clients wait meanwhile.
 */
export const SURVEY_STEPS = 500
