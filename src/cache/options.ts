/**
 * The tunable numbers of the cache. Times are in ms, and sizes in bytes. Limits that clients see,
 * and numbers on which all members must agree, are in `operation.ts`.
 */

// Requests that wait for a primary.

/**
 * Limits for the queue of a member. Further requests fail with `BUSY`. Higher: longer failovers are
 * bridged, with more memory.
 */
export const MAX_QUEUED = 20_000
export const MAX_QUEUED_BYTES = 64 * 1024 * 1024
/**
 * Interval of attempts if routes do not change. Lower: more CPU time while a slot has no primary.
 */
export const QUEUE_RETRY_MS = 20
/**
 * The part of the remaining time that an acknowledgement may take. Higher: the client may time out
 * before it receives the error.
 */
export const CONFIRM_SHARE = 0.8

/**
 * Large requests that are on their way to one member. Further ones wait. Higher: more memory at
 * both members. Lower: fewer large writes per second over long distances.
 */
export const SEND_WINDOW_BYTES = 2 * 1024 * 1024
/**
 * Large results of transactions and scripts that are on their way to one member. The last one may
 * exceed it. Higher: more memory at both members. Lower: more requests are sent twice.
 */
export const RESPONSE_WINDOW_BYTES = 4 * 1024 * 1024

// Batches of forwarded operations.

/** Longer operations are sent alone. Higher: they delay the others in their batch. */
export const MAX_BATCHED_BYTES = 16 * 1024
/**
 * A batch of this size is sent before the end of the turn. Higher: fewer messages, longer waits.
 */
export const FULL_BATCH_BYTES = 256 * 1024
/** How long a batch waits for a quiet turn. Lower: more messages. Higher: slower responses. */
export const MAX_COLLECT_MS = 0.5
/** How long it waits for the previous response. Lower: more batches to a slow member. */
export const MAX_HELD_MS = 20
/**
 * Above this size of its response, the operations of a batch that return a value are refused.
 * Lower: more operations are sent again alone.
 */
export const MAX_BATCH_RESPONSE_BYTES = 512 * 1024

// Reads at copies in the own zone.

/**
 * The part of `forwardTimeoutMs` after which the primary is asked instead. Higher: longer waits
 * after a member has crashed. Lower: a member that is only slow causes reads to be sent twice.
 */
export const COPY_TIMEOUT_SHARE = 0.1
/**
 * For how long a member is not asked after it has failed to answer. Higher: more reads cross zones.
 * Lower: more reads are sent twice. Below `MIN_NEARBY_STALE_MS`, because a copy that was too old
 * has refreshed itself, and must still be young enough for the next read.
 */
export const AVOID_COPY_MS = 200
/** A read with a lower limit goes to the primary, because a copy would often be too old. */
export const MIN_NEARBY_STALE_MS = 300

// Transactions over several slots.

/**
 * A lock ends after this time. Higher: slower transactions succeed, and slots stay locked for
 * longer after a crash of the member that locked them.
 */
export const LOCK_MS = 1000
/**
 * Limits for the wait of a lock request, and for their number. Higher: after a crash of the member
 * that sent them, their slots are locked for longer.
 */
export const MAX_LOCK_WAIT_MS = 2000
export const MAX_WAITING_LOCKS = 1000
/**
 * Limits for the keys of one transaction, and for its entries at one primary in addition to two
 * values of `maxValueBytes`: the source and the target of a RENAME. The results of one trial have
 * the second limit too. Higher: more memory at the member that runs it.
 */
export const MAX_LOCKED_KEYS = 10_000
export const MAX_LOCKED_BYTES = 8 * 1024 * 1024
/** The writes of such a transaction at one primary. They must fit into one message. */
export const MAX_WRITTEN_BYTES = 60 * 1024 * 1024
/** A larger collection stays at its primary. Higher: fewer round trips, and larger messages. */
export const MAX_COPIED_COLLECTION_BYTES = 4096
/**
 * One run guesses up to `MIN_PREDICTIONS` commands on a collection, plus `PREDICTION_GROWTH` times the most
 * results that one round has added. Higher: fewer rounds, and more commands are tried in vain.
 */
export const MIN_PREDICTIONS = 64
export const PREDICTION_GROWTH = 3
/**
 * Interval of attempts of a lock request if no lock ends. Higher: longer waits after a transfer.
 */
export const LOCK_RETRY_MS = 20
/** Pause before a transaction starts again. Lower: more messages while a slot has no primary. */
export const TRANSACTION_RETRY_MS = 10

// Commands for all members.

/**
 * Timeout for one member's part of a flush or an invalidation. Lower: slow members count as not
 * reached.
 */
export const ASK_MS = 1000
/** Interval of attempts while a message or a question cannot be sent. Higher: later delivery. */
export const PUBLISH_RETRY_MS = 50
/**
 * Pause before a fan-out is repeated, and before all routes are read again without an event. Lower:
 * more CPU time while a slot has no primary.
 */
export const FAN_OUT_RETRY_MS = 10
export const REPLAN_MS = 50
/**
 * Timeouts for the statistics of a member, and for asking it to leave. Higher: a member that hangs
 * delays the response for longer.
 */
export const MEMBER_STATS_MS = 1000
export const DECOMMISSION_MS = 2000
/**
 * Maximum age of a snapshot of the cluster while routes change constantly. Higher: more clients are
 * redirected. Lower: more CPU time.
 */
export const MAX_SNAPSHOT_AGE_MS = 100

// Scans and counts. Higher: fewer messages and turns, and longer waits of other requests.

/** Number of keys that are counted in one turn of the event loop. */
export const COUNT_STEPS = 5000
/** Number of entries that an ordered scan examines in one turn, which takes about 1 ms. */
export const SEARCH_STEPS = 2000
/** Limits for one member's part of a page of an ordered scan. */
export const MAX_PART_ENTRIES = 512
export const MAX_PART_BYTES = 256 * 1024
/**
 * A page of a cursor scan ends after this many examined entries, even with few keys, or at this
 * size. Tombstones and expired entries cost as much as others.
 */
export const MAX_LOOKED_AT = 10_000
export const MAX_PAGE_BYTES = 1024 * 1024
/** A cursor scan divides slots with more entries if fewer keys are requested. */
export const WHOLE_SLOT_ENTRIES = 1000
/**
 * Approximate number of keys in the scan buffer of a slot, their size, and the number of buffers.
 * Higher: a large slot is examined less often, with more memory.
 */
export const BUFFERED_KEYS = 65_536
export const BUFFERED_BYTES = 4 * 1024 * 1024
export const BUFFERED_SLOTS = 4

/**
 * For how long a request still waits after its client has closed the connection. A client can close
 * its side and still read the response. Higher: an abandoned write may replace a later one.
 */
export const HALF_CLOSE_MS = 200
/** While a member builds a search index, it responds after this time, and is asked again. */
export const INDEX_WAIT_MS = 200
