/**
 * A discard is the background removal of a slot's entries: all of them, or those that a function
 * selects. Each turn of the event loop does a limited amount of this work. Many slots may have to
 * be emptied at once, and the slot of an unsharded database can have millions of entries.
 *
 * Until a discard has finished, the copy still has obsolete entries. So the copy accepts no
 * snapshot, is treated as different from its primary's copy, and is not used for a slot transfer or
 * a failover. A discard keeps the entries that are newer than anything the slot had when the
 * discard began.
 */
import { type Clock, coalesced } from '../../lib/clock.ts'
import type { Entry } from '../../model/entry.ts'
import { SLOT_ENTRIES_PER_TURN } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps, MAX_COUNTER, type Stamp } from '../../model/version.ts'
import type { Store } from '../../store/index.ts'
import { DELETED_ENTRIES_PER_TURN } from '../options.ts'

export interface Selection {
  readonly selects: (entry: Entry) => boolean
  /**
   * Removes a selected entry, which is passed without its value. By default, the entry is only
   * dropped from the store.
   */
  readonly remove?: (entry: Entry) => void
}

/** Sees the entries of a discard before they are removed. It must not change the store. */
interface Observer {
  readonly visit: (entry: Entry) => void
  readonly done: () => void
}

interface Discard {
  readonly observer: Observer | undefined
  /** Selects the entries to remove. If `null`, all entries of the slot are removed in one step. */
  readonly selection: Selection | null
  /**
   * The newest timestamp that the removal covers. Entries with a later timestamp were written after
   * the removal began, and are kept.
   */
  readonly until: Stamp
  position: number | null
}

const ALL: Selection = { selects: () => true }

export class Discards {
  /** The slots whose entries are still being removed. Callers must not modify this set. */
  readonly slots = new SlotSet()
  readonly #store: Store
  /** For each slot: the removals of entries that have not finished, oldest first. */
  readonly #pending = new Map<number, Discard[]>()
  #examinedInTurn = 0
  readonly #continueSoon: () => void

  constructor({ clock, store }: { readonly clock: Clock; readonly store: Store }) {
    this.#store = store
    this.#continueSoon = coalesced(clock, 'soon', () => {
      this.#examinedInTurn = 0
      if (this.#pending.size > 0) this.#continue()
    })
  }

  /**
   * Begins to remove entries of the slot in the background: those that `selection` selects, or all
   * of them if it is `null`. If `selection` is `null`, the caller must call `finish` before it
   * stores another entry in the slot.
   */
  begin(slot: number, selection: Selection | null = null, observer?: Observer): void {
    const entries = this.#store.slotEntries(slot)
    // The removal of the slot's entries is logged to disk even if the slot is empty in memory,
    // because the disk may still have expired entries. After a restart, those entries would be
    // loaded again, and could hide later entries of the slot that have lower versions.
    if (selection === null) this.#store.log?.slotDropped(slot)
    if (entries === 0) {
      observer?.done()
      return
    }
    const { ms, counter } = this.#store.highestStamp
    const newestMs = this.#store.slotNewestMs(slot)
    const until = { ms: newestMs, counter: newestMs < ms ? MAX_COUNTER : counter }
    const discard = { selection: selection ?? (entries > SLOT_ENTRIES_PER_TURN ? ALL : null), until, position: null }
    this.#pending.set(slot, [...(this.#pending.get(slot) ?? []), { ...discard, observer }])
    this.slots.add(slot)
    this.#continue()
  }

  /**
   * Finishes the pending removals of the slot's entries now, unless the slot has too many entries
   * for one turn of the event loop. Returns true if no removal is pending afterwards.
   */
  finish(slot: number): boolean {
    while (this.slots.has(slot) && this.#store.slotEntries(slot) <= SLOT_ENTRIES_PER_TURN) this.#step(slot)
    return !this.slots.has(slot)
  }

  close(): void {
    this.#pending.clear()
    this.slots.clear()
  }

  #continue(): void {
    while (this.#pending.size > 0 && this.#examinedInTurn < DELETED_ENTRIES_PER_TURN)
      this.#step(this.#pending.keys().next().value as number)
    this.#continueSoon()
  }

  #step(slot: number): void {
    const discards = this.#pending.get(slot) as Discard[]
    const discard = discards[0] as Discard
    if (discard.selection === null) this.#examinedInTurn += 1 + this.#removeAll(slot, discard)
    else this.#removeSelected(slot, discard, discard.selection)
    if (discard.position === null) discards.shift()?.observer?.done()
    if (discards.length > 0) return
    this.#pending.delete(slot)
    this.slots.delete(slot)
  }

  #removeAll(slot: number, { observer }: Discard): number {
    if (observer !== undefined) {
      this.#store.scanSlot(slot, null, (entry) => {
        observer.visit(entry)
        return true
      })
    }
    return this.#store.dropSlot(slot, Number.POSITIVE_INFINITY)
  }

  #removeSelected(slot: number, discard: Discard, { selects, remove }: Selection): void {
    const store = this.#store
    const selected: Entry[] = []
    let examined = 0
    const examine = (entry: Entry): boolean => {
      if (compareStamps(entry, discard.until) <= 0 && selects(entry)) {
        discard.observer?.visit(entry)
        selected.push(entry.copy(false))
      }
      return ++examined < DELETED_ENTRIES_PER_TURN
    }
    discard.position = store.scanSlot(slot, discard.position, examine, DELETED_ENTRIES_PER_TURN)
    this.#examinedInTurn += discard.position === null ? 1 + examined : DELETED_ENTRIES_PER_TURN
    for (const entry of selected) {
      if (remove === undefined) store.drop(entry.key, entry.keyStart, entry.keyEnd, entry)
      else remove(entry)
    }
  }
}
