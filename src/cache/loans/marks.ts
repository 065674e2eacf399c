/**
 * Marks: the keys that a primary has lent to one borrower, and the recalls that it has not
 * confirmed.
 *
 * Each renewal of the borrower's read lease carries all these recalls. So a recall only has to wait
 * for the lease that was promised before it, and needs no message if that lease has ended.
 */
import type { Recalls } from './messages.ts'
import { MAX_LOANS_PER_SLOT, MAX_RECALLS } from './options.ts'

/** Stands for all keys, in place of a hash. */
const ALL = -1
/** Estimates of the heap that a mark takes, and the list of a slot. */
const MARK_BYTES = 16
const SLOT_BYTES = 160

interface Recall {
  readonly slot: number
  /** Until when the borrower may answer without having seen this recall. */
  readonly untilMs: number
}

export class Marks {
  size = 0
  /** Whether a slot has reached its limit, and when all loans were last recalled to make room. */
  isFull = false
  clearedMs = Number.NEGATIVE_INFINITY
  /** The end of the borrower's read lease at the latest, by `Clock.now`. */
  promisedMs = Number.NEGATIVE_INFINITY
  /** Until when the borrower gets nothing, because it was slow. */
  slowUntilMs = Number.NEGATIVE_INFINITY
  /** Whether a recall is being waited for, but has not been sent yet. */
  hasUnsent = false
  readonly #bySlot = new Map<number, number[]>()
  /** By hash, oldest first. */
  readonly #recalls = new Map<number, Recall>()
  #confirmed: number

  /**
   * The borrower may have values from an earlier process of this member. So everything is recalled
   * at first, and `firstNumber` must be random, so that old confirmations do not fit.
   */
  constructor(firstNumber: number) {
    this.#confirmed = firstNumber
    this.#recalls.set(ALL, { slot: 0, untilMs: this.promisedMs })
  }

  get bytes(): number {
    return this.size * MARK_BYTES + this.#bySlot.size * SLOT_BYTES
  }

  get recalls(): Recalls {
    const recalls = this.#recalls
    return { number: this.#confirmed + recalls.size, hashes: recalls.has(ALL) ? null : [...recalls.keys()] }
  }

  /** The hashes of the marked keys of a slot. */
  of(slot: number): readonly number[] | undefined {
    return this.#bySlot.get(slot)
  }

  /** Marks a key. Returns false if it must not be lent now. */
  add(slot: number, hash: number): boolean {
    if (this.#recalls.has(ALL) || this.#recalls.has(hash)) return false
    const hashes = this.#bySlot.getOrInsert(slot, [])
    if (hashes.includes(hash)) return true
    if (hashes.length === MAX_LOANS_PER_SLOT) {
      this.isFull = true
      return false
    }
    hashes.push(hash)
    this.size++
    return true
  }

  /** Recalls a marked key. Returns whether the borrower may still answer with its value. */
  recall(slot: number, hash: number, nowMs: number): boolean {
    const recalls = this.#recalls
    const known = recalls.get(hash)
    if (known !== undefined) return nowMs < known.untilMs
    if (hash !== ALL && (recalls.has(ALL) || recalls.size === MAX_RECALLS)) return this.recallAll(nowMs)
    recalls.set(hash, { slot, untilMs: this.promisedMs })
    this.hasUnsent ||= nowMs < this.promisedMs
    return nowMs < this.promisedMs
  }

  /** Recalls all keys. Returns whether the borrower may still answer with a value. */
  recallAll(nowMs: number): boolean {
    if (this.size > 0 && this.recall(0, ALL, nowMs)) return true
    this.#clear()
    return false
  }

  /** Whether a recall of all keys is being waited for. */
  isRecallingAll(nowMs: number): boolean {
    return nowMs < (this.#recalls.get(ALL)?.untilMs ?? nowMs)
  }

  /** Removes the marks of the recalls up to this number. */
  confirm(number: number): void {
    if (number > this.#confirmed + this.#recalls.size) return
    for (const [hash, { slot }] of this.#recalls) {
      if (this.#confirmed >= number) break
      this.#confirmed++
      this.#recalls.delete(hash)
      if (hash === ALL) this.#clear()
      else this.#remove(slot, hash)
    }
  }

  #remove(slot: number, hash: number): void {
    const hashes = this.#bySlot.get(slot)
    if (hashes === undefined) return
    hashes.splice(hashes.indexOf(hash), 1)
    if (hashes.length === 0) this.#bySlot.delete(slot)
    this.size--
  }

  #clear(): void {
    this.#bySlot.clear()
    this.size = 0
    this.isFull = false
  }
}
