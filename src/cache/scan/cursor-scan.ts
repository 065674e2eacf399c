/**
 * Cursor scan: a scan in the order of slots, for `SCAN`, whose cursors are small numbers that are
 * valid on every member.
 *
 * A cursor is a slot and a part of it. The part is 12 bits of the key's hash, equal on all members.
 * No member has to remember a scan, and slots may move meanwhile. A page takes whole slots until it
 * has enough keys or has examined enough entries. Only a large slot (hash tags) is divided into
 * parts, with the help of `scan-buffer.ts`. A page ends before such a slot.
 *
 * An export has the same cursors, and pages with the values of all databases. The owner of the
 * first slot reads each of its slots at one moment, so that changes of several keys in one slot are
 * exported completely or not at all.
 */

import { Entry } from '../../model/entry.ts'
import { CacheError, type Done } from '../../model/errors.ts'
import { DATABASES, databaseOf } from '../../model/stored-key.ts'
import type { SlotPage } from '../cache.ts'
import type { Context } from '../context.ts'
import { MAX_LOOKED_AT, MAX_PAGE_BYTES, WHOLE_SLOT_ENTRIES } from '../options.ts'
import { CURSOR_SCAN, EXPORT } from '../remote/call-table.ts'
import type { FanOut, Question } from '../remote/fan-out.ts'
import { CURSORS_PER_SLOT, cursorOf, END, slotOfCursor } from './cursor.ts'
import { ScanBuffer } from './scan-buffer.ts'

/** Which entries are on a page, and how many. */
interface Selection {
  /** `null`: all databases, with values. Only slots that follow each other at this member. */
  readonly database: number | null
  /** The page ends with the slot in which it reaches this number. */
  readonly count: number
  /** Larger slots are divided. */
  readonly wholeSlotEntries: number
  readonly wholeSlotBytes: number
}

/** The limits for a whole slot keep the pause of other requests at about 10 ms. */
const EXPORTED: Selection = { database: null, count: 1000, wholeSlotEntries: 10_000, wholeSlotBytes: 8 * 1024 * 1024 }

interface Found {
  readonly position: number
  readonly entry: Entry
}

/** One member's part: the keys of its slots below the cursor `end`. */
interface MemberPage {
  readonly found: readonly Found[]
  readonly end: number
}

export class CursorScan {
  readonly #context: Context
  readonly #fanOut: FanOut
  readonly #buffer: ScanBuffer
  readonly #stored = new Entry()
  readonly #question: Question<{ cursor: number; count: number; database: number }, MemberPage>
  readonly #export: Question<number, MemberPage>

  constructor(context: Context, fanOut: FanOut) {
    this.#context = context
    this.#fanOut = fanOut
    this.#buffer = new ScanBuffer(context)
    this.#question = fanOut.serve(CURSOR_SCAN, ({ cursor, count, database }, done) => {
      const wholeSlotEntries = Math.max(WHOLE_SLOT_ENTRIES, count)
      this.#page(cursor, { database, count, wholeSlotEntries, wholeSlotBytes: MAX_PAGE_BYTES }, done)
    })
    this.#export = fanOut.serve(EXPORT, (cursor, done) => this.#page(cursor, EXPORTED, done))
  }

  /** Returns a page of about `count` keys of one database, without values. */
  page(cursor: number, count: number, database: number, done: Done<SlotPage>): void {
    // Cursors that no member has returned are limited to 32 bits.
    this.#fanOut.ask(this.#question, { cursor: Math.min(cursor, END), count, database }, (error, responses) => {
      if (error !== null) {
        done(error, null)
        return
      }
      const end = responses.reduce((least, { response }) => Math.min(least, response.end), END)
      const entries: Entry[] = []
      for (const { response } of responses)
        for (const { position, entry } of response.found) if (position < end) entries.push(entry)
      done(null, { entries, cursor: end === END ? 0 : end })
    })
  }

  /** Returns a page of the entries of all databases, with values and stored keys. */
  exportPage(cursor: number, done: Done<SlotPage>): void {
    const from = Math.min(cursor, END - 1)
    const { ownership } = this.#context
    const isOwner = (name: string | null): boolean => ownership.route(slotOfCursor(from)) === (name ?? 'here')
    this.#fanOut.ask(
      this.#export,
      from,
      (error, responses) => {
        if (error !== null) done(error, null)
        else if (responses[0] === undefined) done(new CacheError('TRY_AGAIN', 'the slot has just moved'), null)
        else {
          const { found, end } = responses[0].response
          done(null, { entries: found.map(({ entry }) => entry), cursor: end === END ? 0 : end })
        }
      },
      isOwner,
    )
  }

  /** Immediate, except for pages of a large slot. `refused` if the member must be asked again. */
  #page(cursor: number, selection: Selection, done: (page: MemberPage | 'refused') => void): void {
    const { database, count } = selection
    const found: Found[] = []
    let position = cursor
    let lookedAt = 0
    const room = new PageLimit(found, selection.wholeSlotBytes)
    while (position < END && found.length < count && lookedAt < MAX_LOOKED_AT && !room.full) {
      const slot = slotOfCursor(position)
      const entries = this.#context.store.slotEntries(slot)
      const next = (slot + 1) * CURSORS_PER_SLOT
      const isPrimary = this.#context.ownership.isPrimary(slot)
      if (!isPrimary && database === null) break
      if (!isPrimary || (database === null ? entries : this.#context.store.slotLive(slot, database)) === 0) {
        position = next
        continue
      }
      if (entries > selection.wholeSlotEntries) {
        if (position > cursor) break
        this.#part(slot, position, Math.max(1, Math.floor((CURSORS_PER_SLOT * count) / entries)), selection, done)
        return
      }
      lookedAt += entries
      position = this.#collect(slot, position, database, room)
      if (position < next) this.#buffer.invalidate(slot)
    }
    done({ found, end: Math.min(position, END) })
  }

  /** Returns the end: after the slot, or before it if the page has no room. */
  #collect(slot: number, from: number, database: number | null, room: PageLimit): number {
    const nowMs = this.#context.hybrid.physicalMs()
    room.end = (slot + 1) * CURSORS_PER_SLOT
    this.#context.store.scanSlot(slot, null, (entry) => {
      const position = cursorOf(slot, entry.key, entry.keyStart, entry.keyEnd)
      if (position < from || position >= room.end || entry.tombstone || entry.isExpired(nowMs)) return true
      if (!isOf(entry.key, entry.keyStart, database)) return true
      room.add({ position, entry: entry.copy(database === null) })
      return true
    })
    room.close()
    return room.end
  }

  /** The current entries of keys in the scan buffer. */
  #part(
    slot: number,
    from: number,
    parts: number,
    selection: Selection,
    done: (page: MemberPage | 'refused') => void,
  ): void {
    const { database, wholeSlotBytes } = selection
    this.#buffer.take(from, parts, (taken) => {
      if (taken === null) {
        done('refused')
        return
      }
      const nowMs = this.#context.hybrid.physicalMs()
      const stored = this.#stored
      const found: Found[] = []
      const room = new PageLimit(found, wholeSlotBytes)
      room.end = taken.end
      for (const key of taken.keys) {
        if (!isOf(key, 0, database)) continue
        if (!this.#context.store.peek(key, 0, key.length, stored, slot) || stored.tombstone || stored.isExpired(nowMs))
          continue
        const position = cursorOf(slot, key, 0, key.length)
        if (position < room.end) room.add({ position, entry: stored.copy(database === null) })
      }
      room.close()
      done({ found, end: room.end })
    })
  }
}

/** `null`: of any database that clients can select. */
function isOf(key: Buffer, start: number, database: number | null): boolean {
  const own = databaseOf(key, start)
  return database === null ? own < DATABASES : own === database
}

/**
 * A page is full with `MAX_PAGE_BYTES`, and has at most `maxBytes`, or a single entry. The keys
 * with the highest positions are left for the next page.
 */
class PageLimit {
  /** Keys at or above this position are not added. */
  end = END
  readonly #found: Found[]
  readonly #maxBytes: number
  #bytes = 0
  #cutAbove: number

  constructor(found: Found[], maxBytes: number) {
    this.#found = found
    this.#maxBytes = maxBytes
    this.#cutAbove = 2 * maxBytes
  }

  get full(): boolean {
    return this.#bytes >= MAX_PAGE_BYTES
  }

  add(found: Found): void {
    this.#found.push(found)
    this.#bytes += found.entry.bytes
    // Rare enough that sorting costs little for each key.
    if (this.#bytes > this.#cutAbove) this.#cut()
  }

  close(): void {
    if (this.#bytes > this.#maxBytes) this.#cut()
  }

  #cut(): void {
    const list = this.#found.sort((a, b) => a.position - b.position)
    let bytes = 0
    let kept = 0
    for (const { position, entry } of list) {
      // Keys of the same position stay together.
      if (kept > 0 && bytes + entry.bytes > this.#maxBytes && position !== list[kept - 1]?.position) break
      bytes += entry.bytes
      kept++
    }
    this.#cutAbove = 2 * bytes
    const next = list[kept]
    if (next === undefined) return
    this.end = next.position
    list.length = kept
    this.#bytes = bytes
  }
}
