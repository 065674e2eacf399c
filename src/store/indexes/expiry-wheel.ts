/**
 * Expiry wheel: finds due entries without examining others.
 *
 * It is a hierarchical timing wheel (Varghese and Lauck, 1987). The lowest level has a bucket for
 * each of the next 256 ms, the next level one for each of the next 256 times 256 ms, and so on. To
 * place an entry, its due time and the wheel's current time are written in base 256. The highest
 * digit in which they differ selects the level, and that digit of the due time selects the bucket.
 * When the wheel's time reaches a bucket, its entries become pending. They are then removed, or
 * scheduled again in a lower level. An entry is therefore touched a few times in its life, and
 * adding and removing it are O(1).
 *
 * A bucket is a doubly linked ring of records. The wheel itself takes 6 KiB.
 *
 * Some due entries must stay, because a replica waits for its primary to remove them. These entries
 * are set aside, so that they do not delay others.
 */
import type { RecordLayout } from '../memory/record-layout.ts'

const BUCKETS = 256
const LEVELS = 6
/** For each level, 1 divided by the width of its buckets in ms. */
const SHARES = Float64Array.from({ length: LEVELS + 1 }, (_, level) => BUCKETS ** -level)
/**
 * Each bucket of the wheel is a circular list (ring) of entries. These are the indexes of two extra
 * rings: one for entries that may be due, and one for due entries that may not be removed yet.
 */
const PENDING = LEVELS * BUCKETS
const ASIDE = PENDING + 1
const LOOKS_PER_RING = 16

export class ExpiryWheel {
  readonly #records: RecordLayout
  readonly #tombstoneMs: number
  /**
   * For each ring (the circular list of a bucket), the address of the entry that was added last, or
   * 0.
   */
  readonly #heads = new Uint32Array(ASIDE + 1)
  /** The time up to which the wheel has advanced. All buckets up to this time are empty. */
  #time = 0
  size = 0
  /** The total memory of the entries in the wheel. `Indexes` keeps it up to date. */
  granules = 0

  /**
   * With a `tombstoneMs` of 0, entries are due at their expiry. Otherwise the wheel is for
   * tombstones, which are due `tombstoneMs` after they were written.
   */
  constructor(records: RecordLayout, tombstoneMs: number) {
    this.#records = records
    this.#tombstoneMs = tombstoneMs
  }

  /**
   * Returns the address of an entry that may be due at `nowMs`, or 0. Before the next call, the
   * caller must remove the entry, or pass it to `setAside` or `reschedule`.
   */
  pending(nowMs: number): number {
    if (nowMs !== this.#time) this.#advance(nowMs)
    return this.#heads[PENDING] as number
  }

  /**
   * Returns one of the due entries that were set aside because they could not be removed yet, or 0
   * if there is none. Successive calls cycle through these entries.
   */
  aside(): number {
    const address = this.#heads[ASIDE] as number
    if (address !== 0) this.#heads[ASIDE] = this.#records.nextOf(address)
    return address
  }

  /**
   * Returns the address of the entry that is due first among those for which `accepts` returns
   * true, or 0. The result is approximate: entries in the same bucket of the wheel count as due at
   * the same time, and only a few entries of each bucket are examined. The next call continues
   * after the rejected entries.
   */
  earliest(accepts: (address: number) => boolean): number {
    if (this.size === 0) return 0
    let address = this.#oldestOf(ASIDE, accepts) || this.#oldestOf(PENDING, accepts)
    for (let ring = 0; address === 0 && ring < PENDING; ring++) address = this.#oldestOf(ring, accepts)
    return address
  }

  /** Whether any entry may be due at `untilMs`, which must be close to the wheel's time. */
  hasDue(untilMs: number): boolean {
    const heads = this.#heads
    if (heads[PENDING] !== 0 || heads[ASIDE] !== 0) return true
    return this.size > 0 && this.#someRing(this.#time, untilMs, (ring) => heads[ring] !== 0)
  }

  isDue(address: number, nowMs: number): boolean {
    return this.#dueMs(address) <= nowMs
  }

  add(address: number): void {
    this.size++
    this.#link(address, this.#ringOf(this.#dueMs(address)))
  }

  /**
   * Whether two expiry times fall into the same bucket of the wheel. If so, an entry's expiry can
   * change from one to the other without moving the entry to another bucket.
   */
  keepsRing(fromMs: number, toMs: number): boolean {
    return this.#ringOf(fromMs) === this.#ringOf(toMs)
  }

  remove(address: number): void {
    this.size--
    this.#unlink(address)
  }

  /** Moves an entry that is not due yet to the bucket for its time. */
  reschedule(address: number): void {
    this.#unlink(address)
    this.#link(address, this.#ringOf(this.#dueMs(address)))
  }

  /** Sets aside an entry that is due but may not be removed yet. */
  setAside(address: number): void {
    this.#unlink(address)
    this.#link(address, ASIDE)
  }

  /**
   * Updates the links of the entry's circular list after the entry was copied from the address
   * `from` to the address `to`.
   */
  move(from: number, to: number): void {
    const records = this.#records
    const ring = this.#ringLedBy(from)
    if (ring >= 0) this.#heads[ring] = to
    const next = records.nextOf(from)
    // An entry that is alone in its circular list links to itself, so its copy must link to the
    // copy.
    const previous = next === from ? to : records.previousOf(from)
    records.setPrevious(next === from ? to : next, to)
    records.setNext(previous, to)
  }

  clear(): void {
    this.#heads.fill(0)
    this.size = 0
    this.granules = 0
  }

  #dueMs(address: number): number {
    return this.#tombstoneMs === 0 ? this.#records.expiryOf(address) : this.#records.msOf(address) + this.#tombstoneMs
  }

  #advance(nowMs: number): void {
    const before = this.#time
    this.#time = nowMs
    if (nowMs < before) {
      // The clock was set back, so all entries are scheduled again.
      for (let ring = 0; ring < PENDING; ring++) this.#release(ring)
      return
    }
    this.#someRing(before, nowMs, this.#release)
  }

  /** Visits the buckets that the wheel reaches between two times, until `visit` returns true. */
  #someRing(fromMs: number, toMs: number, visit: (ring: number) => unknown): boolean {
    for (let level = 0; level < LEVELS; level++) {
      const share = SHARES[level] as number
      const from = Math.floor(fromMs * share)
      const to = Math.min(Math.floor(toMs * share), from + BUCKETS)
      if (from === to) break
      for (let bucket = from + 1; bucket <= to; bucket++) if (visit(level * BUCKETS + (bucket % BUCKETS))) return true
    }
    return false
  }

  /** Moves all entries of a bucket to the list of pending entries, which may be due. */
  readonly #release = (ring: number): void => {
    const released = this.#heads[ring] as number
    if (released === 0) return
    const records = this.#records
    const pending = this.#heads[PENDING] as number
    this.#heads[ring] = 0
    this.#heads[PENDING] = released
    if (pending === 0) return
    const lastReleased = records.previousOf(released)
    const lastPending = records.previousOf(pending)
    records.setNext(lastReleased, pending)
    records.setPrevious(pending, lastReleased)
    records.setNext(lastPending, released)
    records.setPrevious(released, lastPending)
  }

  /** Returns the index of the list (ring) in which an entry with this due time belongs. */
  #ringOf(dueMs: number): number {
    if (dueMs <= this.#time) return PENDING
    let level = 0
    while (Math.floor(dueMs * (SHARES[level + 1] as number)) !== Math.floor(this.#time * (SHARES[level + 1] as number)))
      level++
    return level * BUCKETS + (Math.floor(dueMs * (SHARES[level] as number)) % BUCKETS)
  }

  /**
   * Returns the index of the list (ring) whose head is this entry, or -1 if the entry is not a
   * head. Only one bucket needs checking, because the entry's due time determines its bucket.
   */
  #ringLedBy(address: number): number {
    for (let ring = PENDING; ring <= ASIDE; ring++) if (this.#heads[ring] === address) return ring
    const ring = this.#ringOf(this.#dueMs(address))
    return this.#heads[ring] === address ? ring : -1
  }

  #oldestOf(ring: number, accepts: (address: number) => boolean): number {
    const head = this.#heads[ring] as number
    for (let looks = 0; head !== 0 && looks < LOOKS_PER_RING; looks++) {
      const oldest = this.#records.previousOf(this.#heads[ring] as number)
      if (accepts(oldest)) return oldest
      this.#heads[ring] = oldest
      if (oldest === head) break
    }
    return 0
  }

  #link(address: number, ring: number): void {
    const records = this.#records
    const head = this.#heads[ring] as number
    this.#heads[ring] = address
    const last = head === 0 ? address : records.previousOf(head)
    records.setNext(address, head === 0 ? address : head)
    records.setPrevious(address, last)
    if (head === 0) return
    records.setNext(last, address)
    records.setPrevious(head, address)
  }

  #unlink(address: number): void {
    const records = this.#records
    const next = records.nextOf(address)
    const previous = records.previousOf(address)
    const ring = this.#ringLedBy(address)
    if (ring >= 0) this.#heads[ring] = next === address ? 0 : next
    records.setNext(previous, next)
    records.setPrevious(next, previous)
  }
}
