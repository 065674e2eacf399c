/**
 * Eviction policy: what the store remembers of an entry's accesses, and how evictable that makes
 * the entry.
 *
 * The access mark of an entry has 32 bits: the time of its last access, exact to 8 ms, and its
 * number of reuses, up to three. Redis has a clock of one second, which cannot order the entries of
 * a small and busy store. All policies keep the same mark, so the policy can change at any time.
 *
 * - `lhd`: the entry with the lowest hit density is evicted first (`hit-density.ts`).
 * - `lfu`: the same as `lhd`, under the name that Redis uses.
 * - `lru`: the entry with the oldest access.
 * - `ttl`: the entry that expires first.
 *
 * Hit density cannot tell a new key that matters, such as a lock, from the many new keys that are
 * never read. So each access starts a grace period, which lasts until `GRACE_SHARE` of the entries
 * has been evicted. Entries in their grace period rank below all others, and in the order of LRU
 * among themselves.
 *
 * The order is approximate: of a few random entries, the most evictable one is removed.
 */
import type { EvictionPolicy } from '../../lib/eviction-policies.ts'
import { GRACE_SHARE, MAX_EPOCH_MS, MAX_IDLE_MS } from '../options.ts'
import { GhostTable } from './ghost-table.ts'
import { HitDensity, MAX_REUSES, REUSE_BITS } from './hit-density.ts'

/** Which live entries may be evicted. `databases`: those of `evictableDatabases`, in LRU order. */
export type EvictionScope = 'all' | 'volatile' | 'databases' | 'none'

/**
 * The resolution of the last-access time that each entry stores. That time has 30 bits, so it
 * repeats every 99 days (`old-marks.ts`).
 */
const ACCESS_MS = 8
const MAX_AGE = MAX_IDLE_MS / ACCESS_MS
/**
 * A recent access can have a negative age down to this one: the clocks of members differ a little,
 * and marks are also compared with the start of the access epoch.
 */
const MIN_AGE = -(MAX_EPOCH_MS + 60_000) / ACCESS_MS
/**
 * Recently accessed entries are protected from eviction for a grace period. The cutoff time for
 * this protection does not advance continuously, but in this many steps per period. An entry can
 * therefore be protected for up to one step too long.
 */
const GRACE_STEPS = 8
/**
 * The eviction rank of a recently accessed entry (one in its grace period) is its idle time
 * multiplied by this tiny factor. Higher ranks are evicted first, so such an entry is evicted after
 * all others.
 */
const GRACE_RANK = 2 ** -80

export class EvictionRanking {
  readonly #density = new HitDensity()
  readonly #ghosts: GhostTable
  readonly #hasEvictableDatabases: boolean
  scope: EvictionScope = 'none'
  #order: 'density' | 'lru' | 'ttl' = 'lru'
  /**
   * Whether the ghost table, which remembers evicted keys, is in use. Before the first eviction the
   * table is never touched, so the operating system allocates no memory for it.
   */
  hasGhosts = false
  /**
   * The history that defines the grace period of recently accessed entries. Each time a fixed share
   * of the entries has been evicted, the current time is appended and the oldest time is dropped.
   * An entry that was accessed after the oldest remaining time is evicted last.
   */
  readonly #stepsMs = new Float64Array(GRACE_STEPS + 1).fill(Number.NEGATIVE_INFINITY)
  #victimsInStep = 0

  constructor(policy: EvictionPolicy, ghostBytes: number, hasEvictableDatabases: boolean = false) {
    this.#hasEvictableDatabases = hasEvictableDatabases
    this.#ghosts = new GhostTable(ghostBytes)
    this.setPolicy(policy)
  }

  setPolicy(policy: EvictionPolicy): void {
    if (policy === 'noeviction') this.scope = this.#hasEvictableDatabases ? 'databases' : 'none'
    else this.scope = policy.startsWith('allkeys') ? 'all' : 'volatile'
    this.#order = /-(lhd|lfu)$/.test(policy) ? 'density' : policy.endsWith('ttl') ? 'ttl' : 'lru'
  }

  /**
   * Returns the access mark (last-access time and reuse count) for a new entry. If its key was
   * evicted recently, the entry gets its earlier reuse count back.
   */
  onInsert(hash: number, nowMs: number): number {
    return accessTime(nowMs) + (this.hasGhosts ? this.#ghosts.take(hash) : 0)
  }

  /** Counts a hit, and returns the entry's new access mark. */
  onRead(mark: number, nowMs: number): number {
    return accessTime(nowMs) + this.#density.onHit(reusesOf(mark), age(mark, nowMs))
  }

  /**
   * Updates the hit density statistics after an entry was chosen for eviction. `samples` has the
   * access marks (last-access time and reuse count) of the random candidates, and `victim` is the
   * access mark of the chosen one.
   */
  onChoice(samples: Uint32Array, victim: number, nowMs: number, entries: number): void {
    if (this.#order !== 'density') return
    for (let i = 0; i < samples.length; i++) {
      const mark = samples[i] as number
      this.#density.onSample(reusesOf(mark), age(mark, nowMs))
    }
    this.#density.onVictim(age(victim, nowMs), entries)
  }

  /**
   * Records that an entry was evicted, either by this member or by the primary of its slot.
   * `entries` is the number of entries in the store.
   */
  onEvicted(hash: number, mark: number, nowMs: number, entries: number): void {
    if (this.#order !== 'density') return
    this.hasGhosts = true
    this.#ghosts.add(hash, reusesOf(mark))
    if (++this.#victimsInStep < (GRACE_SHARE * entries) / GRACE_STEPS) return
    this.#victimsInStep = 0
    this.#stepsMs.copyWithin(0, 1)
    this.#stepsMs[GRACE_STEPS] = nowMs
  }

  /**
   * Returns how evictable an entry is under the current policy. A higher rank is evicted sooner.
   */
  evictionRank(mark: number, expiresAtMs: number, nowMs: number): number {
    if (this.#order === 'density') return this.#densityRank(mark, nowMs)
    return this.#order === 'ttl' ? -expiresAtMs : age(mark, nowMs)
  }

  #densityRank(mark: number, nowMs: number): number {
    const idle = Math.max(0, age(mark, nowMs))
    // Subtract 1 from the idle time, because it is rounded to multiples of `ACCESS_MS` and the
    // access may really be that much more recent.
    const hasGrace = nowMs - (idle - 1) * ACCESS_MS > (this.#stepsMs[0] as number)
    return hasGrace ? (idle + 1) * GRACE_RANK : this.#density.rank(reusesOf(mark), idle)
  }

  /**
   * Whether an entry with this eviction rank is about as evictable as the recently evicted entries,
   * whose average rank is `ofVictims`. Such an entry may be evicted instead of moved when a
   * contiguous free block is needed.
   */
  isCold(rank: number, ofVictims: number): boolean {
    return this.#order === 'ttl' ? rank >= ofVictims : rank >= ofVictims / 2
  }

  /** Returns the reuse count in an access mark, or `null` if the policy ignores it. */
  frequency(mark: number): number | null {
    return this.#order === 'density' ? reusesOf(mark) : null
  }
}

function reusesOf(mark: number): number {
  return mark & MAX_REUSES
}

/** The time since the last access, in ms. At most `MAX_IDLE_MS`. */
export function idleMsOf(mark: number, nowMs: number): number {
  return Math.max(0, age(mark, nowMs)) * ACCESS_MS
}

/** Whether the last access was before `ms`. */
export function isAccessedBefore(mark: number, ms: number): boolean {
  return age(mark, ms) > 0
}

/** Returns a mark with the same reuse count, whose time is at most `MAX_IDLE_MS` ago. */
export function withLimitedAge(mark: number, nowMs: number): number {
  return age(mark, nowMs) < MAX_AGE ? mark : accessTime(nowMs - MAX_IDLE_MS) + reusesOf(mark)
}

function accessTime(nowMs: number): number {
  return ((nowMs / ACCESS_MS) << REUSE_BITS) >>> 0
}

/**
 * Returns the time since the last access, in multiples of `ACCESS_MS`, from `MIN_AGE` to `MAX_AGE`.
 * A mark that lies further in the future has wrapped around, or is from a clock that was wrong. It
 * gets the highest age, because its entry would otherwise outlast all entries that are in use.
 */
function age(mark: number, nowMs: number): number {
  const elapsed = (accessTime(nowMs) - (mark & ~MAX_REUSES)) >> REUSE_BITS
  return elapsed < MIN_AGE || elapsed > MAX_AGE ? MAX_AGE : elapsed
}
