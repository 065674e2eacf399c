/**
 * Seeds: addresses of possible members, and when to contact each of them.
 *
 * A new seed is contacted at once, then after 100, 200, 400 ms and so on up to 2 s until a member
 * responds. After this member has joined, the interval is 5 to 10 s, so that the sides of a
 * partition find each other again. All intervals are random within limits, so that pods that start
 * together do not act together. A seed is skipped while its member is live. Callers pass the time.
 */
import type { Random } from '../../lib/random.ts'
import type { Address } from '../../transport/transport.ts'
import { ANNOUNCE_INTERVAL_MS, FIRST_SEED_DELAY_MS, MAX_SEED_DELAY_MS, MAX_SEEDS } from '../options.ts'

interface Seed {
  readonly address: Address
  attempts: number
  dueMs: number
  /** A contact is in progress. */
  busy: boolean
  /**
   * The last member that responded there. A seed can be a host name, which is no member's address.
   */
  name: string | undefined
}

export class Seeds {
  readonly #random: Random
  #seeds = new Map<Address, Seed>()

  constructor(random: Random) {
    this.#random = random
  }

  /** Seeds that were in the list before keep their back-off. */
  replace(addresses: readonly Address[], nowMs: number): void {
    const seeds = new Map<Address, Seed>()
    for (const address of addresses.slice(0, MAX_SEEDS)) {
      seeds.set(
        address,
        this.#seeds.get(address) ?? { address, attempts: 0, dueMs: nowMs, busy: false, name: undefined },
      )
    }
    this.#seeds = seeds
  }

  /**
   * Returns up to `count` seeds to contact now, in the order of the list. They are busy until
   * `tried` is called.
   */
  takeDue(nowMs: number, count: number, isMet: (address: Address, name: string | undefined) => boolean): Address[] {
    const due: Address[] = []
    for (const seed of this.#seeds.values()) {
      if (due.length >= count) break
      if (seed.busy || seed.dueMs > nowMs || isMet(seed.address, seed.name)) continue
      seed.busy = true
      due.push(seed.address)
    }
    return due
  }

  /** A contact has ended. `name` is the member that responded. */
  tried(address: Address, name: string | undefined, joined: boolean, nowMs: number): void {
    const seed = this.#seeds.get(address)
    if (seed === undefined) return
    seed.busy = false
    seed.name = name ?? seed.name
    const backoffMs = FIRST_SEED_DELAY_MS * 2 ** Math.min(seed.attempts++, 10)
    const jitter = this.#random.next()
    if (backoffMs <= MAX_SEED_DELAY_MS) seed.dueMs = nowMs + backoffMs * (0.75 + jitter / 2)
    else if (joined) seed.dueMs = nowMs + ANNOUNCE_INTERVAL_MS * (1 + jitter)
    else seed.dueMs = nowMs + MAX_SEED_DELAY_MS * (0.75 + jitter / 2)
  }
}
