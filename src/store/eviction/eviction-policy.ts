/**
 * Eviction policy: what the store remembers of an entry's accesses, in 32 bits, and how evictable
 * that makes the entry.
 *
 * - `lru`: the time of the last access, exact to 8 ms. Redis has one second. This also orders the
 *   entries of a small and busy store.
 * - `lfu`: the 8-bit logarithmic counter of Redis (evict.c, "LFU implementation"). It grows more
 *   and more slowly, and decreases by one for each minute without access.
 * - `ttl`: the entry that expires first is evicted first. The last access is stored too.
 *
 * The order is approximate: of a few random entries, the most evictable one is removed. The policy
 * can change at any time. The value of an entry is then misread, usually as one that was not
 * accessed for long, until the next access.
 */
import type { Random } from '../../lib/random.ts'
import type { EvictionPolicy } from '../store.ts'

/** Which live entries may be evicted. */
export type EvictionScope = 'all' | 'volatile' | 'none'

/** The unit of the last access. 32 bits tell 198 days apart. */
const ACCESS_MS = 8
const LFU_FIRST = 5
const LFU_LOG_FACTOR = 10
const LFU_MAX = 255
const LFU_MINUTE_MS = 60_000

export class EvictionRanking {
  readonly #random: Random
  scope: EvictionScope = 'none'
  #order: 'lru' | 'lfu' | 'ttl' = 'lru'

  constructor(policy: EvictionPolicy, random: Random) {
    this.#random = random
    this.setPolicy(policy)
  }

  setPolicy(policy: EvictionPolicy): void {
    this.scope = policy === 'noeviction' ? 'none' : policy.startsWith('allkeys') ? 'all' : 'volatile'
    this.#order = policy.endsWith('lfu') ? 'lfu' : policy.endsWith('ttl') ? 'ttl' : 'lru'
  }

  /** The value for a new entry. Counts as an access. */
  onInsert(nowMs: number): number {
    if (this.#order === 'lfu') return lfuMark(minutesOf(nowMs), LFU_FIRST)
    return accessTime(nowMs)
  }

  /** The value for an entry after an access. */
  onRead(mark: number, nowMs: number): number {
    if (this.#order !== 'lfu') return accessTime(nowMs)
    return lfuMark(minutesOf(nowMs), this.#counted(decayed(mark, nowMs)))
  }

  /** Like `onRead`, for an entry that was read `uses` times at its primary. */
  onReadHint(mark: number, nowMs: number, uses: number): number {
    if (this.#order !== 'lfu') return accessTime(nowMs)
    let counter = decayed(mark, nowMs)
    for (let i = 0; i < uses; i++) counter = this.#counted(counter)
    return lfuMark(minutesOf(nowMs), counter)
  }

  #counted(counter: number): number {
    const chance = 1 / (Math.max(0, counter - LFU_FIRST) * LFU_LOG_FACTOR + 1)
    return counter < LFU_MAX && this.#random.next() < chance ? counter + 1 : counter
  }

  /** A higher rank is evicted sooner. */
  evictionRank(mark: number, expiresAtMs: number, nowMs: number): number {
    if (this.#order === 'ttl') return -expiresAtMs
    if (this.#order === 'lfu') return LFU_MAX - decayed(mark, nowMs)
    return age(mark, nowMs)
  }

  /**
   * Whether an entry is as evictable as the last victims, so that it can be evicted with a
   * neighbour.
   */
  isCold(rank: number, ofVictims: number): boolean {
    return this.#order === 'lru' ? rank >= ofVictims / 2 : rank >= ofVictims
  }

  /** Time since the last access in ms. `null` if the policy counts accesses instead. */
  idleMs(mark: number, nowMs: number): number | null {
    return this.#order === 'lfu' ? null : Math.max(0, age(mark, nowMs)) * ACCESS_MS
  }

  /** The access counter, 0 to 255. `null` if the policy stores the last access instead. */
  frequency(mark: number, nowMs: number): number | null {
    return this.#order === 'lfu' ? decayed(mark, nowMs) : null
  }
}

function accessTime(nowMs: number): number {
  return (nowMs / ACCESS_MS) >>> 0
}

/** In units of `ACCESS_MS`. Below 0 if the clock was set back. */
function age(mark: number, nowMs: number): number {
  return (accessTime(nowMs) - mark) | 0
}

function minutesOf(nowMs: number): number {
  return Math.floor(nowMs / LFU_MINUTE_MS) & 0xffff
}

function lfuMark(minutes: number, counter: number): number {
  return (minutes << 8) | counter
}

function decayed(mark: number, nowMs: number): number {
  const idle = (minutesOf(nowMs) - (mark >>> 8)) & 0xffff
  return Math.max(0, (mark & LFU_MAX) - idle)
}
