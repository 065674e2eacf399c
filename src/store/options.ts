/**
 * The tunable numbers of the store. Times are in ms. The sizes of nodes, buckets and steps of a
 * single data structure are in its file.
 */

// Memory and eviction.

/**
 * The part of the memory that stays free. Higher: fewer entries fit. Lower: entries are evicted
 * because there is no room to move them.
 */
export const RESERVE_SHARE = 1 / 64
/**
 * A further part that a member with replicas keeps free. It takes the writes that several primaries
 * send at the same time. Higher: fewer entries fit. Lower: more bursts exceed the memory limit.
 */
export const HEADROOM_SHARE = 1 / 32
/**
 * No further unit that may store values begins while the limit is exceeded by this part of it, or
 * by this many bytes. Lower: a full store refuses the scripts that would empty a queue sooner.
 * Higher: a full store no longer fits into the memory that a recovery may use.
 */
export const OVERDRAWN_SHARE = 1 / 64
export const OVERDRAWN_BYTES = 16 * 1024 * 1024
/**
 * While this part of the memory is free, no entry is evicted to join free blocks. Lower: more
 * entries are moved for a large value.
 */
export const ROOMY_SHARE = 1 / 16
/**
 * If the slots of a primary have less than this part of its entries, none is evicted to join free
 * blocks. Higher: more entries are moved. Lower: more hot keys are evicted for cold copies.
 */
export const FEW_OWN_SHARE = 1 / 8
/**
 * Above this part of the memory, tombstones are evicted before live entries. Lower: a repeated
 * write is more likely to undo a deletion.
 */
export const TOMBSTONE_SHARE = 0.05
/**
 * Number of random entries of which the most evictable one is removed, at most 8. Higher: closer to
 * the exact order, and slower.
 */
export const EVICTION_SAMPLES = 8
/**
 * The rank of an entry is its age to this power, divided by its hit density. Higher: closer to LRU.
 * Lower: fewer misses with stable traffic, but more than with LRU when the working set moves.
 */
export const AGE_EXPONENT = 0.3
/**
 * After an access, hit density spares an entry until this part of the entries has been evicted.
 * Higher: closer to LRU, with more misses. Lower: more keys are evicted before their first read.
 */
export const GRACE_SHARE = 0.28
/** Accesses that are closer than this part of the age of the last victims are one use. */
export const BURST_SHARE = 0.05
/** The part of the memory limit for the reuses of evicted keys, at two bytes each. */
export const GHOST_SHARE = 1 / 512
/**
 * The memory has at least this many segments, within these sizes. Higher number: a small store
 * grows in smaller steps, and more values need a segment of their own.
 */
export const SEGMENTS = 64
export const MIN_SEGMENT_BYTES = 64 * 1024
export const MAX_SEGMENT_BYTES = 4 * 1024 * 1024
/**
 * The part of the memory limit for the records of removed keys. Higher: `EXPLAIN` knows older
 * removals.
 */
export const REMOVED_SHARE = 1 / 1024

/**
 * The limits of an access epoch: a part of the memory that new entries fill, and a time. Lower:
 * copies agree better on the last read of an entry, and more reads are reported to them.
 */
export const EPOCH_SHARE = 1 / 8
export const MAX_EPOCH_MS = 240_000

// Advice on size.

/** The evicted keys that are sampled for each further memory of the same size. */
export const ADVICE_KEYS = 500
/**
 * Earlier reads lose half of their weight after so many sampled misses, and after at least this
 * time. Higher: less noise, but the advice follows a change of the traffic later.
 */
export const ADVICE_MISSES = 2000
export const ADVICE_PERIOD_MS = 300_000

// Background work.

/**
 * Memory for the growth of a collection is cleared in advance from this size on, and is kept for
 * this time. Higher size: the command that copies a collection evicts or moves more entries.
 */
export const EXPECTED_FROM_BYTES = 64 * 1024
export const EXPECTED_MS = 10_000
/**
 * A command that extends a collection takes one step of this work for so many of its bytes. Higher:
 * more is left for the command that copies the collection. Lower: the other commands take longer.
 */
export const GROWTH_BYTES_PER_STEP = 12

/**
 * Interval of sweeps when nothing is due. Higher: expired entries are counted and use memory for
 * longer.
 */
export const SWEEP_INTERVAL_MS = 100
/** The longest time that requests wait for a sweep. Higher: less overhead, longer waits. */
export const SWEEP_SLICE_MS = 2

// Searches.

/**
 * A search index is dropped after this time without a use. Higher: new keys stay slower for longer
 * after a search. Lower: rare searches wait for their index more often.
 */
export const UNUSED_INDEX_MS = 3_600_000
/** Number of entries that one step adds to a search index, which takes about 1 ms. */
export const INDEX_STEPS = 512

// Invalidations.

/**
 * With more rules for prefixes than the first number, the oldest are forgotten before their time.
 * With the second, no further prefix is accepted from clients. Higher: larger routing tables.
 */
export const KEPT_PREFIX_RULES = 1000
export const MAX_PREFIX_RULES = 3000
/** The number of invalidation rules for tags that are kept. Higher: more memory on the heap. */
export const KEPT_TAG_RULES = 50_000
export const MAX_TAG_RULES = 100_000

// WATCH.

/**
 * The version of a missing key is kept until at least this many others were watched. Higher: more
 * memory on the heap. Lower: a transaction that takes long is aborted without a change.
 */
export const KEPT_MISSING_KEYS = 30_000
