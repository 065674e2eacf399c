/** Tunable numbers of `Node` and its parts. Times are in ms. */

// Store

/**
 * The default lifetime of a tombstone. A retried or delayed write must still find the tombstone, or
 * it would bring the deleted key back. So the lifetime exceeds the default timeout of forwarded
 * requests (`forwardTimeoutMs`). Higher: more memory is used after deletions.
 */
export const TOMBSTONE_MS = 10_000

// Stopping

/** A stopping member gives up transferring its slots this long before its deadline. */
export const GIVE_UP_MS = 5_000
/** Period in which a stopping member checks whether all its slots are transferred. */
export const TRANSFER_CHECK_MS = 20
/**
 * A deleted pod stops waiting for other pods when only `stopTimeoutMs` plus this margin is left of
 * its grace period. The margin is needed because the member learns of its deletion late.
 */
export const KILL_MARGIN_MS = 5_000
/** Period in which a deleted pod checks whether it may stop. */
export const STOP_CHECK_MS = 100
/**
 * If another pod is deleted too, a deleted pod keeps its slots for at least this time, so that it
 * learns whether the other one has begun to leave. Lower: both may leave together. Higher than the
 * chart's pause before SIGTERM: such a stop takes longer.
 */
export const STOP_NOTICE_MS = 2_000

// Other members

/**
 * If the Kubernetes API reports that no other member is running, a starting member still waits this
 * long before it serves alone. The reason is that the API reports a started container one or two
 * seconds late.
 */
export const NOT_RUNNING_MS = 5_000
/**
 * Starting pods that cannot reach each other stop waiting one at a time, this far apart (or
 * `startWaitMs` apart, if that is shorter). The interval must be long enough for a pod to pass its
 * readiness probe, and for the others to see that. Higher: a pod that is really alone serves later.
 */
export const START_STAGGER_MS = 15_000
/**
 * A member can hear of another process that gossip does not know, for example as the primary of a
 * slot. If gossip still does not know the process after this time, the process is assumed to have
 * ended.
 */
export const UNKNOWN_PROCESS_MS = 10_000
/**
 * A member can hear of another process before gossip knows it, and then tracks how long it stays
 * unknown. At most this many such processes are tracked.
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
 * A starting member that has never had a working stream does not start serving as soon as gossip
 * declares an unreachable peer dead. It waits this much longer, because the peer may be alive and
 * merely advertise a wrong address. Such a peer reappears in gossip within this time, since seeds
 * are contacted at least every 10 s.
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
 * Members try to change a pod's label one after the other, in the order of their names, so that one
 * request to Kubernetes is usually enough. Each member has this much time before the next one
 * tries.
 */
export const LABEL_TIMEOUT_MS = 1_000
/** Delay before a request to change a label is repeated. */
export const LABEL_RETRY_MS = 2_000

// Clock

/**
 * Interval in which this member compares its clock with the other members' clocks. Until it has
 * chosen its initial cluster time, it compares them at every tick instead.
 */
export const CLOCK_CHECK_MS = 1_000

// Warnings

/**
 * With `partition=refuse`, a cluster that has had a risky size for this time causes a warning.
 * Lower: a cluster that is only starting or scaling causes it too.
 */
export const SIZE_WARNING_MS = 60_000
