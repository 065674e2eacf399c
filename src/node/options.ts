/** Tunable numbers of `Node` and its parts. Times are in ms. */

// Store

/**
 * Default lifetime of a tombstone. A write that is repeated or delayed must still find it. Above
 * the default of `forwardTimeoutMs`. Higher: more memory after deletions.
 */
export const TOMBSTONE_MS = 10_000

// Stopping

/** A stop gives up finding a new owner for its slots this long before its deadline. */
export const GIVE_UP_MS = 5_000
/** Period in which a stopping member checks whether all its slots are transferred. */
export const TRANSFER_CHECK_MS = 20

// Other members

/**
 * The Kubernetes API reports one or two seconds late that a container runs. Its reports that others
 * do not run count after this time.
 */
export const NOT_RUNNING_MS = 5_000
/** Time after which a process that no member has heard of counts as ended. */
export const UNKNOWN_PROCESS_MS = 10_000
/** Limit for the unknown processes that are remembered. */
export const MAX_UNKNOWN_PROCESSES = 1000
/** One reachable seed is enough, because every member knows the others. */
export const MAX_REGISTERED_SEEDS = 64
/**
 * How long streams may fail before the member reports it. Streams to a crashed member fail until
 * gossip has detected the crash.
 */
export const STREAM_FAILURE_MS = 10_000
/**
 * How long a dead member that streams have never reached keeps a new member from starting. A member
 * with a wrong address returns sooner, because seeds are contacted every 10 s or less.
 */
export const UNREACHED_DEAD_MS = 20_000
/** Pause between two checks of the paths to other members. Higher: a member returns later. */
export const PATH_CHECK_MS = 5_000

// Service label

/** How long the others have to confirm a death, and the pause before they are asked again. */
export const CONFIRM_DEATH_MS = 500
/** How long a member has to change a label before the next one tries it. */
export const LABEL_TIMEOUT_MS = 1_000
/** Time between two requests for the same change. */
export const LABEL_RETRY_MS = 2_000

// Clock

/** Interval of the checks after the clock has settled. Before that, every call checks. */
export const CLOCK_CHECK_MS = 1_000
