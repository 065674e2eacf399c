/** The limits of scripts. */

/**
 * A script is stopped if it blocks other clients for longer than this. The limit applies to a whole
 * script with keys, to all scripts of one transaction together, and to compilation. A script that
 * may pause (`exclusive-script.ts`) pauses after this time instead.
 */
export const MAX_BLOCKING_MS = 500
/**
 * A script without keys runs in time slices. The slices may add up to this time, plus `MS_PER_KEY`
 * for each key of its database, so that it can visit all keys. Waits for commands do not count.
 */
export const MAX_SLICED_MS = 1500
export const MS_PER_KEY = 0.25
/** Limit for the total duration of a script without keys, including all waits. */
export const MAX_TOTAL_MS = 600_000
/**
 * Time limit for a script that lists the keys of a database that is not sharded. Higher: an endless
 * script keeps the other requests of these databases waiting for longer.
 */
export const MAX_EXCLUSIVE_MS = 2000
/**
 * Each time a script under `MAX_EXCLUSIVE_MS` has removed `PROGRESS_KEYS` more keys, its deadline
 * is extended to at least `PROGRESS_MS` from then.
 */
export const PROGRESS_KEYS = 1000
export const PROGRESS_MS = 1000
/**
 * The time between two pauses of a script under `MAX_EXCLUSIVE_MS`. Higher: the requests of sharded
 * databases wait for longer.
 */
export const EXCLUSIVE_SLICE_MS = 10

/**
 * The bounds for the memory limit of one script, which covers its values, arguments and reply. All
 * running scripts without keys together may grow by the same limit.
 */
export const MIN_MEMORY_BYTES = 32 * 1024 * 1024
export const MAX_MEMORY_BYTES = 64 * 1024 * 1024
/**
 * The memory that a script needs per byte of a command's reply: for the raw reply, its Lua values,
 * and the script's own reply, whose buffer grows by doubling.
 */
export const MEMORY_PER_REPLY_BYTE = 4
/** The initial memory of a Lua instance. Must equal `INITIAL_MEMORY` in `lua/build.sh`. */
export const INITIAL_BYTES = 2 * 1024 * 1024
/**
 * Limit for concurrent scripts without keys, each of which needs a Lua instance. Further ones wait,
 * unless their user has no such script in progress.
 */
export const MAX_STARTED_SCRIPTS = 32

/** A Lua instance that has grown beyond this size is discarded after its script, not reused. */
export const MAX_IDLE_INSTANCE_BYTES = 8 * 1024 * 1024
/**
 * Limit for the memory of all idle instances. Lower: more scripts have to create a new instance.
 */
export const MAX_IDLE_BYTES = 32 * 1024 * 1024
/**
 * When dropped Lua instances add up to this much memory, a full garbage collection is forced. Only
 * that frees an instance, and V8 hardly counts its memory. Lower: more pauses.
 */
export const COLLECTED_BYTES = 32 * 1024 * 1024
