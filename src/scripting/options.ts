/**
 * The limits of scripts. Execution time is CPU time, so that a suspended or throttled process does
 * not stop a short script.
 */

/**
 * A script is stopped if it executes without a pause for this long. The limit applies to a whole
 * script with keys, to all scripts of one transaction together, and to compilation. A script that
 * may pause (`exclusive-script.ts`) pauses after this time instead.
 */
export const MAX_BLOCKING_MS = 500
/**
 * A script that writes may go on until this much real time has passed, because a stop undoes its
 * work. Higher: with the undo, it can block its member for long enough to cause a failover.
 */
export const MAX_WRITING_MS = 1200
/**
 * Limits the execution time of a script that runs in time slices. The limit is
 * `MAX_SLICED_MS` plus `MS_PER_KEY` for each key in the script's database, so that the script can
 * visit all keys. Time spent waiting for commands does not count.
 */
export const MAX_SLICED_MS = 1500
export const MS_PER_KEY = 0.25
/** Limit for the total duration of a script in time slices, including all waits. */
export const MAX_TOTAL_MS = 600_000
/**
 * Time limit for a script that lists the keys of an unsharded database. Higher: an endless script
 * blocks the other requests to unsharded databases for longer.
 */
export const MAX_EXCLUSIVE_MS = 2000
/**
 * A script that lists the keys of an unsharded database gets extra time while it deletes keys:
 * after every `PROGRESS_KEYS` removed keys, it may run for at least another `PROGRESS_MS`.
 */
export const PROGRESS_KEYS = 1000
export const PROGRESS_MS = 1000
/**
 * How long a script that lists the keys of an unsharded database runs between two pauses. Higher:
 * requests to sharded databases wait longer.
 */
export const EXCLUSIVE_SLICE_MS = 10
/**
 * Such a script does not pause before it has used this much CPU time, so a short one stays an
 * atomic unit in a stall. Higher: a long one can get a throttled primary deposed.
 */
export const MIN_UNPAUSED_MS = 50
/**
 * How long a paused script waits for the other members to confirm its member as the primary. Lower:
 * scripts are stopped halfway on busy machines.
 */
export const MAX_UNCONFIRMED_MS = 5000

/**
 * The lowest and highest allowed memory limit of one script. The limit covers the script's values,
 * arguments and reply. The same limit also applies to the combined memory growth of all running
 * scripts in time slices.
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
 * Limit for the number of scripts in time slices that run concurrently, because each needs its own
 * Lua instance. A further script waits, unless its user has no such script running yet.
 */
export const MAX_STARTED_SCRIPTS = 32

/** A Lua instance that has grown beyond this size is discarded after its script, not reused. */
export const MAX_IDLE_INSTANCE_BYTES = 8 * 1024 * 1024
/**
 * Limit for the memory of all idle instances. Lower: more scripts have to create a new instance.
 */
export const MAX_IDLE_BYTES = 32 * 1024 * 1024
/**
 * A full garbage collection is forced whenever the memory of discarded Lua instances reaches this
 * size. Only a full collection frees them, and V8 would rarely start one, because it hardly counts
 * WebAssembly memory. Lower: more GC pauses.
 */
export const COLLECTED_BYTES = 32 * 1024 * 1024
