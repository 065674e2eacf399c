/** Tunable numbers of Top. */

/** Rows of each list in a report. */
export const SHOWN_ROWS = 10
/** Rows of each list that a member sends. With fewer, sums over the members lack more parts. */
export const SENT_ROWS = 50
/** Rates cover one to two windows. Longer windows are more exact, and show changes later. */
export const WINDOW_MS = 15_000
/** Entries that a survey examines at a time. Requests of clients wait meanwhile. */
export const SURVEY_STEPS = 500
/** The pause between these batches. A shorter one takes a larger share of the CPU. */
export const SURVEY_PAUSE_MS = 5
