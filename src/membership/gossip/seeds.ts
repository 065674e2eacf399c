/**
 * Seeds: addresses of possible members, and when to contact each of them.
 *
 * A new seed is contacted at once, then after 100, 200, 400 ms and so on up to 2 s until a member
 * responds. After this member has joined, the interval is 5 to 10 s, so that the sides of a
 * partition find each other again. All intervals are random within limits, so that pods that start
 * together do not act together. A seed is skipped while its member is live. Callers pass the time.
 *
 * Each seed is tied to one member name: the configured name, or else the name of the first member
 * found at the seed's address. Any other member at that address is ignored. The reason is that a
 * member of another cluster may get the same address later.
 */
import type { Random } from '../../lib/random.ts'
import type { Address } from '../../transport/transport.ts'
import { ANNOUNCE_INTERVAL_MS, FIRST_SEED_DELAY_MS, MAX_SEED_DELAY_MS, MAX_SEEDS } from '../options.ts'
import type { Destination } from '../record.ts'

export interface Seed {
  readonly address: Address
  /**
   * The name of the member that is expected at this seed's address. A different member at that
   * address is ignored. `undefined` accepts any member.
   */
  name: string | undefined
  /**
   * The name of the member that has responded at this seed's address. It is needed to tell whether
   * the seed's member is live if the seed is a host name, because a host name cannot be matched
   * with the IP addresses in the member list.
   */
  responder?: string
  attempts: number
  dueMs: number
  /** Whether a push/pull with this seed is in progress. */
  busy: boolean
}

export class Seeds {
  readonly #random: Random
  /** The seeds, by their configured name and address. */
  #seeds = new Map<string, Seed>()

  constructor(random: Random) {
    this.#random = random
  }

  /**
   * Replaces the list of seeds. A seed that was already in the list keeps its backoff, and the name
   * of the member that was found at its address.
   */
  replace(destinations: readonly Destination[], nowMs: number): void {
    const seeds = new Map<string, Seed>()
    for (const { name, address } of destinations.slice(0, MAX_SEEDS)) {
      const id = `${name ?? ''}=${address}`
      seeds.set(id, this.#seeds.get(id) ?? { address, name, attempts: 0, dueMs: nowMs, busy: false })
    }
    this.#seeds = seeds
  }

  /** Whether `liveAt` finds a live member for every seed, so that none needs to be contacted. */
  areLive(liveAt: (seed: Seed) => string | undefined): boolean {
    return this.#seeds.values().every((seed) => liveAt(seed) !== undefined)
  }

  /**
   * Returns up to `count` seeds that are due to be contacted, in the order of the list. A seed is
   * skipped if `liveAt` finds a live member at its address. The caller must call `tried` for each
   * returned seed, and the seed is not returned again before that call.
   */
  takeDue(nowMs: number, count: number, liveAt: (seed: Seed) => string | undefined): Seed[] {
    const due: Seed[] = []
    for (const seed of this.#seeds.values()) {
      if (due.length >= count) break
      if (seed.busy || seed.dueMs > nowMs) continue
      const live = liveAt(seed)
      seed.name ??= live
      if (live !== undefined) continue
      seed.busy = true
      due.push(seed)
    }
    return due
  }

  /**
   * Records that an attempt to contact the seed has ended, and schedules the next attempt. `name`
   * is the name of the member that responded, if any.
   */
  tried(seed: Seed, name: string | undefined, joined: boolean, nowMs: number): void {
    seed.busy = false
    seed.name ??= name
    if (name !== undefined && name === seed.name) seed.responder = name
    if (![...this.#seeds.values()].includes(seed)) return
    const backoffMs = FIRST_SEED_DELAY_MS * 2 ** Math.min(seed.attempts++, 10)
    const jitter = this.#random.next()
    if (backoffMs <= MAX_SEED_DELAY_MS) seed.dueMs = nowMs + backoffMs * (0.75 + jitter / 2)
    else if (joined) seed.dueMs = nowMs + ANNOUNCE_INTERVAL_MS * (1 + jitter)
    else seed.dueMs = nowMs + MAX_SEED_DELAY_MS * (0.75 + jitter / 2)
  }
}
