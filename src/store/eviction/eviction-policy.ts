/**
 * Eviction policy: what the store remembers of an entry's accesses, and how evictable that makes
 * the entry.
 *
 * The mark of an entry has 32 bits: the time of its last access, exact to 8 ms, and its number of
 * reuses, up to three. Redis has a clock of one second, which cannot order the entries of a small
 * and busy store. All policies keep the same mark, so the policy can change at any time.
 *
 * - `lhd`: the entry with the lowest hit density is evicted first (`hit-density.ts`).
 * - `lfu`: the same, under the name of Redis.
 * - `lru`: the entry with the oldest access.
 * - `ttl`: the entry that expires first.
 *
 * Hit density cannot tell a lock from the many new keys that are never read. So each access starts
 * a grace period, which lasts until `GRACE_SHARE` of the entries has been evicted. Entries in their
 * grace period rank below all others, and in the order of LRU among themselves.
 *
 * The order is approximate: of a few random entries, the most evictable one is removed.
 */
import type { EvictionPolicy } from '../../lib/eviction-policies.ts'
import { GRACE_SHARE } from '../options.ts'
import { GhostTable } from './ghost-table.ts'
import { HitDensity, MAX_REUSES, REUSE_BITS } from './hit-density.ts'

/** Which live entries may be evicted. */
export type EvictionScope = 'all' | 'volatile' | 'none'

/** The unit of the last access. Its 30 bits are right for an entry that is idle for 49 days. */
const ACCESS_MS = 8
/** The grace period moves on in this many steps. It is up to one step longer than its share. */
const GRACE_STEPS = 8
/** Scales an age to a rank below all ranks by hit density. */
const GRACE_RANK = 2 ** -80

export class EvictionRanking {
  readonly #density = new HitDensity()
  readonly #ghosts: GhostTable
  scope: EvictionScope = 'none'
  #order: 'density' | 'lru' | 'ttl' = 'lru'
  /** Until the first eviction, the ghost table is not read, and has no pages of memory. */
  hasGhosts = false
  /** The times of the last steps, the oldest first. Later accesses are in their grace period. */
  readonly #stepsMs = new Float64Array(GRACE_STEPS + 1).fill(Number.NEGATIVE_INFINITY)
  #victimsInStep = 0

  constructor(policy: EvictionPolicy, ghostBytes: number) {
    this.#ghosts = new GhostTable(ghostBytes)
    this.setPolicy(policy)
  }

  setPolicy(policy: EvictionPolicy): void {
    this.scope = policy === 'noeviction' ? 'none' : policy.startsWith('allkeys') ? 'all' : 'volatile'
    this.#order = /-(lhd|lfu)$/.test(policy) ? 'density' : policy.endsWith('ttl') ? 'ttl' : 'lru'
  }

  /** The mark of a new entry with this hash of its key. Counts as an access. */
  onInsert(hash: number, nowMs: number): number {
    return accessTime(nowMs) + (this.hasGhosts ? this.#ghosts.take(hash) : 0)
  }

  /** The mark of an entry after an access. */
  onRead(mark: number, nowMs: number): number {
    return accessTime(nowMs) + this.#density.onHit(reusesOf(mark), age(mark, nowMs))
  }

  /** The marks of the random entries for one eviction, and that of its victim. */
  onChoice(samples: Uint32Array, victim: number, nowMs: number, entries: number): void {
    if (this.#order !== 'density') return
    for (let i = 0; i < samples.length; i++) {
      const mark = samples[i] as number
      this.#density.onSample(reusesOf(mark), age(mark, nowMs))
    }
    this.#density.onVictim(age(victim, nowMs), entries)
  }

  /** One of the `entries` of the store was evicted, by this member or by its primary. */
  onEvicted(hash: number, mark: number, nowMs: number, entries: number): void {
    if (this.#order !== 'density') return
    this.hasGhosts = true
    this.#ghosts.add(hash, reusesOf(mark))
    if (++this.#victimsInStep < (GRACE_SHARE * entries) / GRACE_STEPS) return
    this.#victimsInStep = 0
    this.#stepsMs.copyWithin(0, 1)
    this.#stepsMs[GRACE_STEPS] = nowMs
  }

  /** A higher rank is evicted sooner. */
  evictionRank(mark: number, expiresAtMs: number, nowMs: number): number {
    if (this.#order === 'density') return this.#densityRank(mark, nowMs)
    return this.#order === 'ttl' ? -expiresAtMs : age(mark, nowMs)
  }

  #densityRank(mark: number, nowMs: number): number {
    const idle = Math.max(0, age(mark, nowMs))
    // The access may be up to one unit more recent than its age says.
    const hasGrace = nowMs - (idle - 1) * ACCESS_MS > (this.#stepsMs[0] as number)
    return hasGrace ? (idle + 1) * GRACE_RANK : this.#density.rank(reusesOf(mark), idle)
  }

  /**
   * Whether an entry is as evictable as the last victims, so that it can be evicted with a
   * neighbour.
   */
  isCold(rank: number, ofVictims: number): boolean {
    return this.#order === 'ttl' ? rank >= ofVictims : rank >= ofVictims / 2
  }

  /** The reuses of an entry. `null` if the policy ignores them. */
  frequency(mark: number): number | null {
    return this.#order === 'density' ? reusesOf(mark) : null
  }
}

function reusesOf(mark: number): number {
  return mark & MAX_REUSES
}

/** The time since the last access, in ms. */
export function idleMsOf(mark: number, nowMs: number): number {
  return Math.max(0, age(mark, nowMs)) * ACCESS_MS
}

/** Whether the last access was before `ms`. */
export function isAccessedBefore(mark: number, ms: number): boolean {
  return age(mark, ms) > 0
}

function accessTime(nowMs: number): number {
  return ((nowMs / ACCESS_MS) << REUSE_BITS) >>> 0
}

/** In units of `ACCESS_MS`. Below 0 if the clock was set back. */
function age(mark: number, nowMs: number): number {
  return (accessTime(nowMs) - (mark & ~MAX_REUSES)) >> REUSE_BITS
}
