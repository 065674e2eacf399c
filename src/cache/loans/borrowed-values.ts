/**
 * Borrowed values: the loans from one lender, by the hash of their keys.
 *
 * Records are appended to blocks outside the heap, and are only freed together. So a loan costs no
 * object and no eviction, and the hot keys return with their next reads.
 *
 *     f64 since | f64 until | f64 access epoch of the last report | u8 hits | u16 length | key | value
 */
import { ByteReader, compareBytes, copyBytes, NO_BYTES } from '../../lib/bytes.ts'
import { garbage } from '../../lib/garbage.ts'
import { Entry } from '../../model/entry.ts'
import { type Outcome, Result } from '../operation.ts'
import { readValue } from '../remote/value-messages.ts'
import { MAX_LOAN_BYTES } from './options.ts'

const SINCE_AT = 0
const UNTIL_AT = 8
const EPOCH_AT = 16
const HITS_AT = 24
const LENGTH_AT = 25
const KEY_AT = 27
const MAX_HITS = 255
const BLOCK_BYTES = 2 * MAX_LOAN_BYTES
/** An estimate of the heap that the index takes for a record. */
const INDEX_BYTES = 64

export interface Loan {
  readonly key: Buffer
  /** As in the response to a batch, without the status. */
  readonly value: Buffer
  /** When the loan arrived, and when its value expires, by `Clock.now`. */
  readonly sinceMs: number
  readonly untilMs: number
  readonly epochMs: number
}

export class BorrowedValues {
  bytes = 0
  /** By the hash as a signed number, which V8 need not allocate. */
  readonly #addresses = new Map<number, number>()
  #blocks: Buffer[] = []
  #freeAt = BLOCK_BYTES
  /** The record that `find` has found. */
  #block: Buffer = NO_BYTES
  #at = 0
  readonly #reader = new ByteReader(NO_BYTES)
  readonly #entry = new Entry()
  readonly #result = new Result()

  /** The memory that a further loan of this size would add. */
  growthFor({ key, value }: Loan): number {
    return INDEX_BYTES + (this.#freeAt + KEY_AT + key.length + value.length > BLOCK_BYTES ? BLOCK_BYTES : 0)
  }

  add(hash: number, loan: Loan): void {
    const { key, value } = loan
    const growth = this.growthFor(loan)
    this.bytes += growth
    if (growth > BLOCK_BYTES) {
      this.#blocks.push(Buffer.allocUnsafeSlow(BLOCK_BYTES))
      this.#freeAt = 0
    }
    const [block, at] = [this.#blocks.at(-1) as Buffer, this.#freeAt]
    block.writeDoubleLE(loan.sinceMs, at + SINCE_AT)
    block.writeDoubleLE(loan.untilMs, at + UNTIL_AT)
    block.writeDoubleLE(loan.epochMs, at + EPOCH_AT)
    block[at + HITS_AT] = 0
    block.writeUInt16LE(key.length, at + LENGTH_AT)
    copyBytes(key, 0, key.length, block, at + KEY_AT)
    copyBytes(value, 0, value.length, block, at + KEY_AT + key.length)
    this.#freeAt = at + KEY_AT + key.length + value.length
    this.#addresses.set(hash | 0, (this.#blocks.length - 1) * BLOCK_BYTES + at)
  }

  /** Looks for an unexpired loan of the key. The methods below then refer to it. */
  find(hash: number, key: Buffer, start: number, end: number, nowMs: number): boolean {
    if (!this.#select(hash)) return false
    const [block, at] = [this.#block, this.#at]
    const keyEnd = at + KEY_AT + block.readUInt16LE(at + LENGTH_AT)
    return nowMs < block.readDoubleLE(at + UNTIL_AT) && compareBytes(block, at + KEY_AT, keyEnd, key, start, end) === 0
  }

  /** Returns the outcome of a GET. It is valid until the next call of any method. */
  read(): Outcome {
    const [block, at] = [this.#block, this.#at]
    const keyEnd = at + KEY_AT + block.readUInt16LE(at + LENGTH_AT)
    block[at + HITS_AT] = Math.min(MAX_HITS, (block[at + HITS_AT] as number) + 1)
    const entry = this.#entry.setKey(block, at + KEY_AT, keyEnd)
    return readValue(this.#reader.over(block, keyEnd, BLOCK_BYTES), entry, this.#result)
  }

  /** Makes the outcome of `read` say for how long the value has been unchanged at least. */
  reportAge(nowMs: number): void {
    const ageMs = nowMs - this.#block.readDoubleLE(this.#at + SINCE_AT)
    this.#result.changedAgoUs = Math.max(1, Math.floor(ageMs * 1000))
  }

  /** The access epoch in which the lender last heard of a read. */
  get epochMs(): number {
    return this.#block.readDoubleLE(this.#at + EPOCH_AT)
  }

  set epochMs(ms: number) {
    this.#block.writeDoubleLE(ms, this.#at + EPOCH_AT)
  }

  /** Ends a loan, and returns how many reads it has answered. Returns `null` if there was none. */
  delete(hash: number): number | null {
    if (!this.#select(hash)) return null
    this.#addresses.delete(hash | 0)
    return this.#block[this.#at + HITS_AT] as number
  }

  clear(): void {
    for (const block of this.#blocks) garbage.discard(block.buffer)
    this.#addresses.clear()
    this.#blocks = []
    this.#freeAt = BLOCK_BYTES
    this.bytes = 0
  }

  #select(hash: number): boolean {
    const address = this.#addresses.get(hash | 0)
    if (address === undefined) return false
    this.#block = this.#blocks[Math.floor(address / BLOCK_BYTES)] as Buffer
    this.#at = address % BLOCK_BYTES
    return true
  }
}
