/**
 * A small hash table of objects by their field `slot`, with chaining. Unlike a `Map`, it allocates
 * nothing if items are added and removed all the time.
 */

const BUCKETS = 256

export class SlotChains<Item extends { readonly slot: number; next: Item | undefined }> {
  size = 0
  /** Allocated with the first item. */
  #buckets: (Item | undefined)[] = []

  get(slot: number): Item | undefined {
    let item = this.size === 0 ? undefined : this.#buckets[slot % BUCKETS]
    while (item !== undefined && item.slot !== slot) item = item.next
    return item
  }

  /** The table must have no item with this slot. */
  add(item: Item): void {
    if (this.#buckets.length === 0) this.#buckets = new Array(BUCKETS).fill(undefined)
    item.next = this.#buckets[item.slot % BUCKETS]
    this.#buckets[item.slot % BUCKETS] = item
    this.size++
  }

  /** The item must be in the table. */
  delete(item: Item): void {
    let before = this.#buckets[item.slot % BUCKETS] as Item
    if (before === item) this.#buckets[item.slot % BUCKETS] = item.next
    else {
      while (before.next !== item) before = before.next as Item
      before.next = item.next
    }
    this.size--
  }
}
