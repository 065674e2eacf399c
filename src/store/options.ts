/**
 * The tunable numbers of the store. Times are in ms. The sizes of nodes, buckets and steps of a
 * single data structure are in its file.
 */

// Memory and eviction.

/**
 * The reserve: the share of the memory that stays free, so that entries can be moved. Higher: fewer
 * entries fit. Lower: entries are evicted because there is no room to move them.
 */
export const RESERVE_SHARE = 1 / 64
/**
 * The headroom: a further share of the memory that a member with replicas keeps free, for writes
 * that several primaries send at the same time. Higher: fewer entries fit. Lower: more bursts
 * exceed the memory limit.
 */
export const HEADROOM_SHARE = 1 / 32
/**
 * While the memory limit is exceeded by this share of it, or by this many bytes, transactions and
 * scripts that may store values are refused. Lower: a full store is quicker to refuse the scripts
 * that would empty a queue. Higher: a full store no longer fits into the memory that recovery from
 * disk may use.
 */
export const OVERDRAWN_SHARE = 1 / 64
export const OVERDRAWN_BYTES = 16 * 1024 * 1024
/**
 * While this share of the memory is free, a large block is made by compaction, and not by evicting
 * adjacent entries. Lower: more entries are moved for a large value.
 */
export const ROOMY_SHARE = 1 / 16
/**
 * If a member is the primary of less than this share of its entries, it makes large blocks by
 * compaction, and not by evicting adjacent entries. Higher: more entries are moved. Lower: more of
 * its hot keys are evicted while cold copies stay.
 */
export const FEW_OWN_SHARE = 1 / 8
/**
 * If tombstones take more than this share of the memory, they are evicted before live entries.
 * Lower: a repeated write is more likely to undo a deletion.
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
 * After an access, the hit density policy protects an entry until this share of all entries has
 * been evicted. Higher: closer to LRU, with more misses. Lower: more keys are evicted before their
 * first read.
 */
export const GRACE_SHARE = 0.28
/**
 * An access counts as a reuse only if the entry was idle for at least this share of the idle time
 * of recent victims. So a burst of reads counts once.
 */
export const BURST_SHARE = 0.05
/**
 * The share of the memory limit for the ghost table, which remembers the reuse counts of evicted
 * keys in two bytes each.
 */
export const GHOST_SHARE = 1 / 512
/**
 * The memory is divided into at least `SEGMENTS` segments, as far as the two size limits allow.
 * More segments: a small store grows in smaller steps, and more values need a segment of their own.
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
 * An access epoch ends when new entries have filled this share of the memory, or after this time.
 * The first read of an entry in each epoch is reported to its other copies. Lower: copies agree
 * better on the last read, but more reads are reported.
 */
export const EPOCH_SHARE = 1 / 8
export const MAX_EPOCH_MS = 240_000

// The size advisor, which estimates the misses with more memory.

/**
 * The number of evicted keys that the size advisor samples for each multiple of the store's memory.
 */
export const ADVICE_KEYS = 500
/**
 * Earlier reads lose half of their weight after so many sampled misses, and after at least this
 * time. Higher: less noise, but the advice follows a change of the traffic later.
 */
export const ADVICE_MISSES = 2000
export const ADVICE_PERIOD_MS = 300_000

// Background work.

/**
 * If a collection will soon grow by at least this many bytes, the store clears the memory in
 * advance, and keeps it for this time. Higher size: the command that copies the collection has to
 * evict or move more entries.
 */
export const EXPECTED_FROM_BYTES = 64 * 1024
export const EXPECTED_MS = 10_000
/**
 * A command that extends a collection does one step of clearing memory in advance for each this
 * many bytes of the command. Higher: more work is left for the command that copies the collection.
 * Lower: the other commands take longer.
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
 * Above `KEPT_PREFIX_RULES` invalidation rules for prefixes, the oldest are forgotten early. At
 * `MAX_PREFIX_RULES`, clients cannot invalidate further prefixes. Higher: larger routing tables.
 */
export const KEPT_PREFIX_RULES = 1000
export const MAX_PREFIX_RULES = 3000
/**
 * Above `KEPT_TAG_RULES` invalidation rules for tags, the oldest are forgotten early. At
 * `MAX_TAG_RULES`, the table is full. Higher: more memory on the heap.
 */
export const KEPT_TAG_RULES = 50_000
export const MAX_TAG_RULES = 100_000

// WATCH.

/**
 * The version of a missing key is kept until at least this many others were watched. Higher: more
 * memory on the heap. Lower: a slow transaction is aborted although its watched key has not
 * changed.
 */
export const KEPT_MISSING_KEYS = 30_000
