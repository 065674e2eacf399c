/**
 * Discards: remove the entries of a slot that a rule selects. An ordinary slot is done at once. A
 * large one takes many turns, because a database that is not sharded can have millions of entries.
 *
 * Until then, the copy still has entries that do not count. So it is not sent, filled, found equal
 * to another one, or taken over. The primary's stream goes on, and its entries are kept.
 */
import { type Clock, coalesced } from '../../lib/clock.ts'
import type { Entry } from '../../model/entry.ts'
import { LARGE_SLOT_ENTRIES } from '../../model/slot.ts'
import { compareStamps } from '../../model/version.ts'
import { DELETED_ENTRIES_PER_TURN } from '../options.ts'
import type { SlotStore } from './slot-store.ts'

interface Discard {
  readonly slot: number
  readonly selects: (entry: Entry) => boolean
  readonly removed: (entry: Entry) => void
  position: number | null
}

export class Discards {
  readonly #store: SlotStore
  /** In the order in which they were begun. */
  readonly #pending: Discard[] = []
  readonly #continueSoon: () => void

  constructor({ clock, store }: { readonly clock: Clock; readonly store: SlotStore }) {
    this.#store = store
    this.#continueSoon = coalesced(clock, 'soon', () => {
      const [first] = this.#pending
      if (first !== undefined && this.#step(first)) this.#pending.shift()
      if (this.#pending.length > 0) this.#continueSoon()
    })
  }

  /** Removes the present entries that `selects`. `removed` gets each one, without its value. */
  begin(slot: number, selects: Discard['selects'], removed: Discard['removed'] = () => {}): void {
    const discard: Discard = { slot, selects, removed, position: null }
    if (!this.isPending(slot) && this.#step(discard)) return
    const { ms, counter } = this.#store.highestStamp
    this.#pending.push({ ...discard, selects: (entry) => compareStamps(entry, { ms, counter }) <= 0 && selects(entry) })
    this.#continueSoon()
  }

  get isAnyPending(): boolean {
    return this.#pending.length > 0
  }

  isPending(slot: number): boolean {
    return this.#pending.some((discard) => discard.slot === slot)
  }

  /** Whether the entry is about to be removed. */
  covers(entry: Entry, slot: number): boolean {
    return this.#pending.some((discard) => discard.slot === slot && discard.selects(entry))
  }

  close(): void {
    this.#pending.length = 0
  }

  /** Returns whether the slot is done. */
  #step(discard: Discard): boolean {
    const store = this.#store
    const selected: Entry[] = []
    const most = store.slotEntries(discard.slot) > LARGE_SLOT_ENTRIES ? DELETED_ENTRIES_PER_TURN : LARGE_SLOT_ENTRIES
    let examined = 0
    const examine = (entry: Entry): boolean => {
      if (discard.selects(entry)) selected.push(entry.copy(false))
      return ++examined <= most
    }
    discard.position = store.scanSlot(discard.slot, discard.position, examine, most)
    for (const entry of selected) {
      store.drop(entry.key, entry.keyStart, entry.keyEnd, entry)
      discard.removed(entry)
    }
    return discard.position === null
  }
}
