/** Tunable numbers of `Node` and its parts. Times are in ms. */

// Store

/**
 * Default lifetime of a tombstone. A repeated or delayed write must still find the tombstone, or it
 * would undo the deletion. So the lifetime exceeds the default of `forwardTimeoutMs`. Higher: more
 * memory is used after deletions.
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
/**
 * If gossip still does not know a process this long after it was first named, for example in a
 * term, the process is assumed to have ended.
 */
export const UNKNOWN_PROCESS_MS = 10_000
/**
 * Limit for the processes that are tracked because gossip does not know them yet (see
 * `UNKNOWN_PROCESS_MS`).
 */
export const MAX_UNKNOWN_PROCESSES = 1000
/**
 * Limit for the seeds that operators register. One reachable seed is enough, because every member
 * knows the others.
 */
export const MAX_REGISTERED_SEEDS = 64
/**
 * Streams to a live member must fail for this long before the failure is reported. Shorter failures
 * are normal, because streams to a crashed member fail until gossip has detected the crash.
 */
export const STREAM_FAILURE_MS = 10_000
/**
 * A starting member that has never had working streams keeps waiting for an unreachable peer for
 * this long after gossip has declared that peer dead. If the peer is alive but advertises a wrong
 * address, it reappears within this time, because seeds are contacted at least every 10 s.
 */
export const UNREACHED_DEAD_MS = 20_000
/**
 * Pause between two checks whether large packets reach the other members. Higher: a member that has
 * withdrawn from the cluster because of lost packets rejoins later.
 */
export const PATH_CHECK_MS = 5_000

// Service label

/**
 * Before a dead member's pod is taken out of the Kubernetes Service, the other members are asked to
 * confirm the death. This is the timeout for their responses, and also the pause before they are
 * asked again.
 */
export const CONFIRM_DEATH_MS = 500
/**
 * Members attempt a change of a pod's label one after the other, in the order of their names. Each
 * member has this much time before the next one tries.
 */
export const LABEL_TIMEOUT_MS = 1_000
/** Delay before a request to change a label is repeated. */
export const LABEL_RETRY_MS = 2_000

// Clock

/**
 * Interval in which the clocks are compared after this member's clock has settled. Before that,
 * every tick compares them.
 */
export const CLOCK_CHECK_MS = 1_000
