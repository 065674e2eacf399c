/**
 * A sparse array with one number for each slot, which is 0 until it is set. Memory is allocated in
 * pages on demand, because in a large cluster each replication stream carries only a few of the
 * slots.
 */
const PAGE_BITS = 6
const PAGE_SLOTS = 1 << PAGE_BITS

export class SlotNumbers {
  /** The numbers of each page, or a single one if they are all equal. */
  readonly #pages = new Map<number, number[] | number>()

  get(slot: number): number {
    const page = this.#pages.get(slot >> PAGE_BITS) ?? 0
    return typeof page === 'number' ? page : (page[slot % PAGE_SLOTS] as number)
  }

  /** Sets the number of the slots `[from, to)`. */
  fill(value: number, from: number, to: number): void {
    for (let start = from - (from % PAGE_SLOTS); start < to; start += PAGE_SLOTS) {
      const old = this.#pages.get(start >> PAGE_BITS) ?? 0
      if (old === value) continue
      const page = typeof old === 'number' ? new Array<number>(PAGE_SLOTS).fill(old) : old
      const end = Math.min(PAGE_SLOTS, to - start)
      for (let i = Math.max(0, from - start); i < end; i++) page[i] = value
      const isUniform = end === PAGE_SLOTS && page.every((number) => number === value)
      this.#pages.set(start >> PAGE_BITS, isUniform ? value : page)
    }
  }

  /**
   * Returns the first slot after `from` that has a different number, or `to`. The search stops at
   * the end of the page of `from`, so the result may also be the first slot of the next page.
   */
  rangeEnd(from: number, to: number): number {
    const start = from - (from % PAGE_SLOTS)
    const end = Math.min(to, start + PAGE_SLOTS)
    const page = this.#pages.get(from >> PAGE_BITS)
    if (typeof page !== 'object') return end
    let slot = from + 1
    while (slot < end && page[slot - start] === page[from - start]) slot++
    return slot
  }
}
