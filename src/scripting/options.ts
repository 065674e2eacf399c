/** The limits of scripts. */

/**
 * A script is stopped if it keeps other clients waiting for longer. So this is all the time of a
 * script with keys, of the scripts of one transaction together, and of the compiler.
 */
export const MAX_BLOCKING_MS = 500
/**
 * A script without keys runs in time slices. They may add up to this time, and to `MS_PER_KEY` more
 * for each key of its database, so that it can visit them all. Waits for commands do not count.
 */
export const MAX_SLICED_MS = 1500
export const MS_PER_KEY = 0.25
/** Limit for a script without keys, including all waits. */
export const MAX_TOTAL_MS = 600_000
/**
 * Limit for a script that lists the keys of a database that is not sharded. Higher: an endless
 * script keeps the other requests of these databases waiting for longer.
 */
export const MAX_EXCLUSIVE_MS = 2000
/** Whenever such a script has removed `PROGRESS_KEYS` more keys, it has `PROGRESS_MS` left. */
export const PROGRESS_KEYS = 1000
export const PROGRESS_MS = 1000
/** Its time between two pauses. Higher: the requests of sharded databases wait for longer. */
export const EXCLUSIVE_SLICE_MS = 10

/**
 * The range of the memory limit of one script: its values, arguments and reply. The scripts without
 * keys may grow by the same amount together.
 */
export const MIN_MEMORY_BYTES = 32 * 1024 * 1024
export const MAX_MEMORY_BYTES = 64 * 1024 * 1024
/** Lua holds a reply as it came, as values, and in its own reply, whose buffer doubles. */
export const MEMORY_PER_REPLY_BYTE = 4
/** An instance begins with this memory. The same as `INITIAL_MEMORY` in `lua/build.sh`. */
export const INITIAL_BYTES = 2 * 1024 * 1024
/**
 * With this many scripts without keys in progress, the next ones wait, except for the first one of
 * a user. Each has the memory of an instance.
 */
export const MAX_STARTED_SCRIPTS = 32

/** A larger instance is not used again. */
export const MAX_IDLE_INSTANCE_BYTES = 8 * 1024 * 1024
/** For the idle instances of all users. Lower: more scripts have to wait for a new instance. */
export const MAX_IDLE_BYTES = 32 * 1024 * 1024
/**
 * Only a collection of the whole heap frees an instance, and V8 hardly counts its memory. So the
 * engine starts one after it has dropped instances of this size together. Lower: more pauses.
 */
export const COLLECTED_BYTES = 32 * 1024 * 1024
