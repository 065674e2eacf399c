/** Tunable numbers of `Node` and its parts. Times are in ms. */

// Store

/**
 * Default lifetime of a tombstone. A write that is repeated or delayed must still find it, so it
 * exceeds the default of `forwardTimeoutMs`. Higher: more memory after deletions.
 */
export const TOMBSTONE_MS = 10_000

// Stopping

/** A stopping member gives up transferring its slots this long before its deadline. */
export const GIVE_UP_MS = 5_000
/** Period in which a stopping member checks whether all its slots are transferred. */
export const TRANSFER_CHECK_MS = 20

// Other members

/**
 * A starting member waits this long before it believes the Kubernetes API that the other members do
 * not run, because the API reports a started container one or two seconds late.
 */
export const NOT_RUNNING_MS = 5_000
/** A process that gossip still does not know after this time counts as ended. */
export const UNKNOWN_PROCESS_MS = 10_000
/** Limit for the unknown processes that are remembered. */
export const MAX_UNKNOWN_PROCESSES = 1000
/**
 * Limit for the seeds that operators register. One reachable seed is enough, because every member
 * knows the others.
 */
export const MAX_REGISTERED_SEEDS = 64
/**
 * How long streams may fail before the member reports it. Streams to a crashed member fail until
 * gossip has detected the crash.
 */
export const STREAM_FAILURE_MS = 10_000
/**
 * If streams to a member never worked, that member keeps a new one from starting for this long
 * after its death. A member with a wrong address reappears sooner, because seeds are contacted at
 * least every 10 s.
 */
export const UNREACHED_DEAD_MS = 20_000
/**
 * Pause between two rounds of checking whether large packets reach the other members. Higher: a
 * withdrawn member returns later.
 */
export const PATH_CHECK_MS = 5_000

// Service label

/**
 * Timeout for the other members to confirm a death before the pod's Service label is removed, and
 * the pause before they are asked again.
 */
export const CONFIRM_DEATH_MS = 500
/** How long a member has to change a pod's label before the next member, by name, tries it. */
export const LABEL_TIMEOUT_MS = 1_000
/** Delay before a request to change a label is repeated. */
export const LABEL_RETRY_MS = 2_000

// Clock

/**
 * Interval in which the clocks are compared after this member's clock has settled. Before that,
 * every tick compares them.
 */
export const CLOCK_CHECK_MS = 1_000
