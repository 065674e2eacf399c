/**
 * Demand: decides which keys are worth borrowing, and when borrowing costs more than it saves.
 * None of this affects what a read returns.
 */

/** A key is wanted if it is forwarded again within about this many forwarded reads. */
const SEEN_KEYS = 2 ** 13
const DEBT_KEYS = 2 ** 16
/** A key whose loan was refused, or was recalled after fewer hits, is passed over this often. */
const USEFUL_HITS = 2
const DEBT_READS = 16

/** Finds the keys whose reads repeat. Keys are named by their hashes. */
export class KeyDemand {
  readonly #seen = new Uint32Array(SEEN_KEYS)
  readonly #debts = new Uint8Array(DEBT_KEYS)

  /** Notes a forwarded read, and returns whether its key should be borrowed. */
  isWanted(hash: number): boolean {
    const debt = this.#debts[hash % DEBT_KEYS] as number
    if (debt > 0) this.#debts[hash % DEBT_KEYS] = debt - 1
    const isRepeated = this.#seen[hash % SEEN_KEYS] === hash
    this.#seen[hash % SEEN_KEYS] = hash
    return isRepeated && debt === 0
  }

  /** Notes that a loan has ended, or was refused, after this many hits. */
  ended(hash: number, hits: number): void {
    if (hits < USEFUL_HITS) this.#debts[hash % DEBT_KEYS] = DEBT_READS
  }
}

/** The cost of a recall in round trips: its own, and that of repeating a forwarded write. */
const RECALL_COST = 2
/** Each batch grants this share of a round trip for trying loans again. */
const TRIAL_SHARE = 1 / 100
/** Borrowing resumes with this balance. The upper limit makes it end soon when writes begin. */
const START_BALANCE = 32
const MAX_BALANCE = 128
const BATCH_WEIGHT = 1 / 16

/**
 * The round trips to one lender that loans have saved, less those that recalls have cost. A member
 * borrows only while this is positive, so loans never cost much more than forwarding.
 */
export class Balance {
  isPositive = true
  #roundTrips = START_BALANCE
  /** A moving average of the requests in a batch. */
  #batchSize = 1

  /** Notes a forwarded batch. A hit saves its share of one. */
  forwarded(requests: number): void {
    this.#batchSize += (requests - this.#batchSize) * BATCH_WEIGHT
    this.#add(TRIAL_SHARE)
    this.isPositive ||= this.#roundTrips >= START_BALANCE
  }

  hit(): void {
    this.#add(1 / this.#batchSize)
  }

  recalled(keys: number): void {
    this.#roundTrips = Math.max(0, this.#roundTrips - keys * RECALL_COST)
    this.isPositive &&= this.#roundTrips > 0
  }

  #add(roundTrips: number): void {
    this.#roundTrips = Math.min(MAX_BALANCE, this.#roundTrips + roundTrips)
  }
}
