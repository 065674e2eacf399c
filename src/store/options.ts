/**
 * The tunable numbers of the store. Times are in ms. The sizes of nodes, buckets and steps of a
 * single data structure are in its file.
 */

// Settings for memory and eviction.

/**
 * The reserve: the share of the memory that stays free, so that entries can be moved. Higher: fewer
 * entries fit. Lower: entries are evicted because there is no space to move them.
 */
export const RESERVE_SHARE = 1 / 64
/**
 * The headroom: a share of the memory that a member keeps free if it stores replicas, in addition
 * to `RESERVE_SHARE`. It absorbs the writes that several primaries replicate to the member at the
 * same time. Higher: fewer entries fit. Lower: more bursts exceed the memory limit.
 */
export const HEADROOM_SHARE = 1 / 32
/**
 * Transactions and scripts that may store values are refused while the store exceeds its memory
 * limit by this many bytes. Lower: workers that store more than they remove are stopped sooner.
 * Higher: less of `MAX_OVERDRAFT_BYTES` is left, so an atomic unit may be stored only in part.
 */
export const OVERDRAWN_BYTES = 32 * 1024 * 1024
/**
 * While at least this share of the memory is free, space for a large value is made by moving
 * entries (compaction), and not by evicting adjacent entries. Lower: more entries are moved for a
 * large value.
 */
export const COMPACTION_FREE_SHARE = 1 / 16
/**
 * If a member is the primary for less than this share of the entries that it stores, it makes space
 * for a large value by moving entries, and not by evicting adjacent ones. Higher: more entries are
 * moved. Lower: the member evicts more hot keys of its own slots, while cold entries replicated
 * from other primaries stay.
 */
export const FEW_OWN_SHARE = 1 / 8
/**
 * If tombstones take more than this share of the memory, they are evicted before live entries.
 * Lower: tombstones go sooner, so a retried old write is more likely to bring a deleted key back.
 */
export const TOMBSTONE_SHARE = 0.05
/**
 * Each eviction samples this many random entries and removes the most evictable one. Higher:
 * closer to the exact eviction order, but slower.
 */
export const EVICTION_SAMPLES = 8
/**
 * The eviction rank of an entry is its idle time raised to this power, divided by its hit density.
 * Higher: closer to LRU. Lower: fewer misses with stable traffic, but more misses than with LRU
 * when the working set changes.
 */
export const AGE_EXPONENT = 0.3
/**
 * After an access, the hit density policy protects an entry until this share of all entries has
 * been evicted. Higher: closer to LRU, with more misses. Lower: more keys are evicted before their
 * first read.
 */
export const GRACE_SHARE = 0.28
/**
 * An access raises an entry's reuse count only if the entry was idle for at least this share of the
 * average idle time of recently evicted entries. So a burst of reads counts only once.
 */
export const BURST_SHARE = 0.05
/**
 * Entries that were not used for this long count as equally old. An access mark can express at most
 * 49 days.
 */
export const MAX_IDLE_MS = 48 * 86_400_000
/**
 * The share of the memory limit for the ghost table, which remembers the reuse counts of evicted
 * keys in two bytes each.
 */
export const GHOST_SHARE = 1 / 512
/**
 * The memory is divided into at least `SEGMENTS` segments, unless that would make a segment smaller
 * than the minimum size below. With more segments, a small store grows in smaller steps, and more
 * values need a segment of their own.
 */
export const SEGMENTS = 64
export const MIN_SEGMENT_BYTES = 64 * 1024
export const MAX_SEGMENT_BYTES = 4 * 1024 * 1024
/**
 * The share of the memory limit for the table that records why keys were removed. Higher: `EXPLAIN`
 * can report older removals.
 */
export const REMOVED_SHARE = 1 / 1024

/**
 * A read is reported to the other members that store the entry, but only once per entry in each
 * access epoch. An epoch ends when new entries have filled this share of the memory, or after this
 * time. Lower: the members agree better on when an entry was last read, but more reads are
 * reported.
 */
export const EPOCH_SHARE = 1 / 8
export const MAX_EPOCH_MS = 240_000
/** Reports wait for a heartbeat, unless the last two epochs took less than this together. */
export const SHORT_EPOCHS_MS = 4000

/**
 * A string that outgrows its block gets up to this share of spare bytes. Lower: APPEND copies the
 * string more often. Higher: growing strings take more memory.
 */
export const SPARE_SHARE = 1 / 16

// Settings for the size advisor, which estimates how many misses a larger store would have.

/**
 * The size advisor remembers a sample of the evicted keys. It samples about this many keys per
 * `maxMemoryBytes` of evicted data.
 */
export const ADVICE_KEYS = 500
/**
 * The size advisor halves its counts of hits and misses once it has sampled this many misses and at
 * least this time has passed. Higher: less noise, but the advice is slower to follow a change in
 * the traffic.
 */
export const ADVICE_MISSES = 2000
export const ADVICE_PERIOD_MS = 300_000

// Settings for background work.

/**
 * A growing collection must be copied to a larger block from time to time. If it will soon grow by
 * at least `EXPECTED_FROM_BYTES`, the store frees that block in advance, and holds it for
 * `EXPECTED_MS`. With a higher size, more commands that trigger such a copy must first evict or
 * move entries themselves.
 */
export const EXPECTED_FROM_BYTES = 64 * 1024
export const EXPECTED_MS = 10_000
/**
 * A growing collection will need a larger block, and each command that extends the collection helps
 * to free that block in advance. The command does one step of that work for each
 * `GROWTH_BYTES_PER_STEP` bytes of its own length. Higher: more work is left for the command that
 * finally needs the block. Lower: the commands before it take longer.
 */
export const GROWTH_BYTES_PER_STEP = 12

/**
 * The pause between two sweeps for expired entries, if the last sweep has left no work. Higher:
 * expired entries stay in the key counts and use memory for longer.
 */
export const SWEEP_INTERVAL_MS = 100

// Settings for searches by prefix and suffix.

/**
 * A search index is dropped after this time without a use. Higher: after a search, inserts pay for
 * updating the index for longer. Lower: infrequent searches more often have to read all
 * keys.
 */
export const UNUSED_INDEX_MS = 3_600_000
/** A search index is built in steps of this many entries. One step takes about 1 ms. */
export const INDEX_STEPS = 512

// Settings for invalidation rules.

/**
 * With more than `KEPT_PREFIX_RULES` invalidation rules for prefixes, the oldest are forgotten
 * early. At `MAX_PREFIX_RULES`, clients cannot invalidate further prefixes. Higher: the routing
 * tables, which carry these rules, get larger.
 */
export const KEPT_PREFIX_RULES = 1000
export const MAX_PREFIX_RULES = 3000
/**
 * Above `KEPT_TAG_RULES` invalidation rules for tags, the oldest are forgotten early. At
 * `MAX_TAG_RULES`, the table is full. Higher: more memory on the heap.
 */
export const KEPT_TAG_RULES = 50_000
export const MAX_TAG_RULES = 100_000

// Settings for WATCH.

/**
 * WATCH gives a version to a key that does not exist. That version is kept until at least this many
 * other missing keys have been watched. Higher: more memory on the heap. Lower: a slow transaction
 * may be aborted although its watched key has not changed.
 */
export const KEPT_MISSING_KEYS = 30_000

/**
 * The copies for backups (`slot-images.ts`) may take `IMAGE_BYTES`, this share of the store's
 * capacity, and the memory that the store has not allocated. Higher: a backup can take the process
 * over its memory limit. Lower: a backup fails if two of the largest collections change at once.
 */
export const IMAGE_SHARE = 1 / 16
export const IMAGE_BYTES = 96 * 1024 * 1024
/**
 * A page of an image ends at this size, or after `IMAGE_STEPS` examined entries. Higher: a page
 * delays other requests longer. Lower: a backup needs more round trips.
 */
export const IMAGE_PAGE_BYTES = 256 * 1024
export const IMAGE_STEPS = 10_000
