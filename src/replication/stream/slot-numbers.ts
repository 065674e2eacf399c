/**
 * A number for each slot, 0 until it is set. Memory is allocated in pages, because in a large
 * cluster a stream has only a few of the slots.
 */
const PAGE_BITS = 6
const PAGE_SLOTS = 1 << PAGE_BITS

export class SlotNumbers {
  readonly #pages = new Map<number, number[]>()

  get(slot: number): number {
    return this.#pages.get(slot >> PAGE_BITS)?.[slot % PAGE_SLOTS] ?? 0
  }

  set(slot: number, value: number): void {
    let page = this.#pages.get(slot >> PAGE_BITS)
    if (page === undefined) {
      if (value === 0) return
      page = new Array<number>(PAGE_SLOTS).fill(0)
      this.#pages.set(slot >> PAGE_BITS, page)
    }
    page[slot % PAGE_SLOTS] = value
  }
}
