/** Loan memory: counts borrowed values and marks against the memory limit of the store. */
import { coalesced } from '../../lib/clock.ts'
import type { Context } from '../context.ts'
import { loanBytesOf } from './options.ts'

/** The store's limit changes in steps of this size, so that it does not follow each loan. */
const STEP_BYTES = 16 * 1024

export class LoanMemory {
  readonly #context: Context
  /** Loans also end in callbacks of the store, which must not call it. */
  readonly #reserveSoon: () => void
  #valueBytes = 0
  #markBytes = 0
  #reservedBytes = 0

  constructor(context: Context) {
    this.#context = context
    this.#reserveSoon = coalesced(context.clock, 'soon', () => this.#reserve())
  }

  /**
   * The limit for borrowed values. A member that may not evict every key has no memory to spare.
   */
  get limitBytes(): number {
    const { store, hasLoans } = this.#context
    return hasLoans === true && store.evictsAnyKey ? loanBytesOf(store.maxMemoryBytes) : 0
  }

  get valueBytes(): number {
    return this.#valueBytes
  }

  set valueBytes(bytes: number) {
    if (bytes !== this.#valueBytes) this.#reserveSoon()
    this.#valueBytes = bytes
  }

  get markBytes(): number {
    return this.#markBytes
  }

  set markBytes(bytes: number) {
    if (bytes !== this.#markBytes) this.#reserveSoon()
    this.#markBytes = bytes
  }

  #reserve(): void {
    const bytes = Math.ceil((this.#valueBytes + this.#markBytes) / STEP_BYTES) * STEP_BYTES
    if (bytes !== this.#reservedBytes) this.#context.store.reserve(bytes - this.#reservedBytes)
    this.#reservedBytes = bytes
  }
}
