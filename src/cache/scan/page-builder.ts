/**
 * Page builder: collects one member's items for a page of a cursor scan, slot by slot.
 * `cursor-scan.ts` chooses the slots.
 *
 * Each entry is read once. The items refer to the memory of the store until `finish` copies those
 * that fit into the page, so the store must not change meanwhile.
 */

import { copyBytes } from '../../lib/bytes.ts'
import type { Entry } from '../../model/entry.ts'
import type { ScannedKey } from '../cache.ts'
import type { MemberPage } from '../remote/call-table.ts'
import { CURSORS_PER_SLOT, cursorOf, END, slotOfCursor } from './cursor.ts'
import { isOf } from './scan-buffer.ts'

/** What a page holds for each entry. */
interface Contents<Item> {
  /** Returns an item that refers to the bytes of the entry. */
  view(entry: Entry): Item
  bytesOf(item: Item): number
  /** Returns the items with bytes of their own. `bytes` is their total size. */
  copy(items: Item[], bytes: number): Item[]
}

export const KEYS: Contents<ScannedKey> = {
  view: ({ key, keyStart, keyEnd, kind }) => ({ key, keyStart, keyEnd, kind }),
  bytesOf: ({ keyStart, keyEnd }) => keyEnd - keyStart,
  copy: (items, bytes) => {
    const keys = Buffer.allocUnsafe(bytes)
    let at = 0
    for (const item of items) {
      const { key, keyStart, keyEnd } = item
      copyBytes(key, keyStart, keyEnd, keys, at)
      item.key = keys
      item.keyStart = at
      item.keyEnd = at += keyEnd - keyStart
    }
    return items
  },
}

export const ENTRIES: Contents<Entry> = {
  view: (entry) => entry.view(),
  bytesOf: ({ bytes }) => bytes,
  copy: (entries) => entries.map((entry) => entry.copy()),
}

/** The settings that decide which entries go on a page of a scan, and how many. */
export interface Selection<Item> {
  readonly contents: Contents<Item>
  /**
   * The database to scan, or `null` for an export. An export page covers all databases, and has
   * only consecutive slots of this member.
   */
  readonly database: number | null
  /** Stored keys that do not begin with these bytes count towards `count`, but are left out. */
  readonly prefix: Buffer
  /** The page is complete once its slots have this many keys. */
  readonly count: number
  /** A slot with more entries or bytes than this is split over several pages. */
  readonly wholeSlotEntries: number
  readonly wholeSlotBytes: number
}

export class PageBuilder<Item extends ScannedKey> {
  /** The size of the items on the page. */
  bytes = 0
  readonly #selection: Selection<Item>
  readonly #nowMs: number
  readonly #found: Item[] = []
  readonly #positions: number[] = []
  /** The first cursor position of the current slot, and the size of the page before that slot. */
  #from = 0
  #earlierItems = 0
  #earlierBytes = 0

  constructor(selection: Selection<Item>, nowMs: number) {
    this.#selection = selection
    this.#nowMs = nowMs
  }

  /** Begins a slot at the cursor position `from`. */
  beginSlot(from: number): void {
    this.#from = from
    this.#earlierItems = this.#found.length
    this.#earlierBytes = this.bytes
  }

  /** Takes an entry of the current slot that has the prefix, if it belongs on the page. */
  readonly add = (entry: Entry): void => {
    const { contents, database } = this.#selection
    if (!entry.isLive(this.#nowMs) || !isOf(entry.key, entry.keyStart, database)) return
    if (this.#from % CURSORS_PER_SLOT === 0 || this.#positionOf(entry) >= this.#from) this.#push(contents.view(entry))
  }

  /**
   * Ends the current slot, whose entries were added up to the position `end`. Returns the position
   * that the page reaches, which is lower if the items exceed `wholeSlotBytes`.
   */
  endSlot(end: number): number {
    return this.bytes <= this.#selection.wholeSlotBytes ? end : this.#cut(end)
  }

  finish(position: number): MemberPage<Item> {
    const found = this.#selection.contents.copy(this.#found, this.bytes)
    return { found, positions: this.#positions, end: Math.min(position, END) }
  }

  /** Only the first slot with items is divided. Its first position stays, however large. */
  #cut(end: number): number {
    const { contents, wholeSlotBytes } = this.#selection
    const inSlot = this.#found.splice(this.#earlierItems)
    this.#positions.length = this.#earlierItems
    this.bytes = this.#earlierBytes
    if (this.#earlierItems > 0) return this.#from
    const byPosition = Map.groupBy(inSlot, (item) => this.#positionOf(item))
    for (const [position, items] of [...byPosition].sort(([a], [b]) => a - b)) {
      const bytes = items.reduce((sum, item) => sum + contents.bytesOf(item), this.bytes)
      if (this.bytes > 0 && bytes > wholeSlotBytes) return position
      for (const item of items) this.#push(item)
    }
    return end
  }

  #push(item: Item): void {
    this.#found.push(item)
    this.#positions.push(this.#from)
    this.bytes += this.#selection.contents.bytesOf(item)
  }

  #positionOf({ key, keyStart, keyEnd }: ScannedKey): number {
    return cursorOf(slotOfCursor(this.#from), key, keyStart, keyEnd)
  }
}
