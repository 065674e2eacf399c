/**
 * Ordered scan: a scan over the whole cluster in byte order of keys.
 *
 * Every member returns its next keys above the last returned one, for the slots that it is primary
 * of. The page ends at the lowest key at which one of these parts ends, so that no key is missing.
 * The keys of all members are distributed alike, so hardly any are read twice. The last key is the
 * only state between two pages. Keys are therefore returned exactly once, even if slots move.
 *
 * A member finds its keys in its search index. Until that is built, it uses `selections.ts`.
 */

import { compareBytes, NO_BYTES } from '../../lib/bytes.ts'
import type { Entry } from '../../model/entry.ts'
import { INDEX_STEPS, type Store } from '../../store/index.ts'
import type { Scan, ScanQuery } from '../cache.ts'
import type { Context } from '../context.ts'
import { MAX_FIRST_PART_BYTES, MAX_PART_BYTES, MAX_PART_ENTRIES, PART_WAIT_MS, SEARCH_STEPS } from '../options.ts'
import { type PartQuery, SCAN } from '../remote/call-table.ts'
import type { FanOut, Question } from '../remote/fan-out.ts'
import { Selections } from './selections.ts'

/**
 * One member's part of a page: its next entries, and the last key that it examined. `scannedTo` is
 * `null` if the member has no more keys.
 */
interface PartialPage {
  readonly entries: readonly Entry[]
  readonly scannedTo: Buffer | null
}

export class OrderedScan {
  readonly #context: Context
  readonly #fanOut: FanOut
  readonly #selections: Selections
  /**
   * Asks each member for its part of a page. A member responds `null` if it needs more time.
   */
  readonly #question: Question<PartQuery, PartialPage | null>

  constructor(context: Context, fanOut: FanOut) {
    this.#context = context
    this.#fanOut = fanOut
    this.#selections = new Selections(context)
    this.#question = fanOut.serve(SCAN, (query, done) => this.#respond(query, done))
  }

  scan({ prefix, suffix, after, values }: ScanQuery): Scan {
    let query: PartQuery = {
      prefix: Buffer.from(prefix),
      suffix: Buffer.from(suffix),
      after: after === null ? null : Buffer.from(after),
      values,
      isSmall: values,
      scanId: Math.floor(this.#context.random.next() * 2 ** 32),
    }
    let isClosed = false
    const next: Scan['next'] = (done) => {
      this.#fanOut.ask(this.#question, query, (error, parts) => {
        if (isClosed) return
        if (error !== null) {
          done(error, null)
          return
        }
        const pages = parts.flatMap(({ response }) => response ?? [])
        if (pages.length < parts.length) {
          next(done)
          return
        }
        const { entries, scannedTo } = merge(pages)
        const wasSmall = query.isSmall
        query = { ...query, after: scannedTo, isSmall: false }
        if (entries.length === 0 && scannedTo !== null && !wasSmall) next(done)
        else done(null, { entries, done: scannedTo === null })
      })
    }
    const close = (): void => {
      isClosed = true
    }
    return { next, close }
  }

  /**
   * Builds this member's part of a page. The work is deferred to a later event-loop turn, because a
   * scan that finds few keys can take long.
   */
  #respond(query: PartQuery, done: (page: PartialPage | null) => void): void {
    const { clock, forwardTimeoutMs, hybrid, store } = this.#context
    const waitMs = Math.min(PART_WAIT_MS, forwardTimeoutMs / 2)
    const untilMs = clock.now() + waitMs
    const select = (): void => {
      const selection = this.#selections.of(query)
      if (selection === null) clock.after(waitMs, () => done(null))
      else if (selection.advance(hybrid.physicalMs())) done(this.#page(selection, query))
      else if (clock.now() < untilMs) clock.queue.add(select)
      else done(null)
    }
    clock.queue.add(() => {
      // Each page helps to build the index, but not at the expense of its own pass.
      const steps = this.#selections.isPassRunning(query) ? 1 : INDEX_STEPS
      if (store.prepareSearch(query, hybrid.physicalMs(), steps)) done(this.#page(store, query))
      else select()
    })
  }

  /** Returns this member's part of a page: the next matching entries in its primary slots. */
  #page(source: Pick<Store, 'search'>, { prefix, suffix, after, values, isSmall }: PartQuery): PartialPage {
    const entries: Entry[] = []
    const maxBytes = isSmall ? MAX_FIRST_PART_BYTES : Number.POSITIVE_INFINITY
    let bytes = 0
    const scannedTo = source.search(
      { prefix, suffix, after },
      this.#context.hybrid.physicalMs(),
      SEARCH_STEPS,
      (found, slot) => {
        if (!this.#context.ownership.isPrimary(slot)) return true
        bytes += found.bytes
        if (bytes > maxBytes) return false
        entries.push(found.copy(values))
        return entries.length < MAX_PART_ENTRIES && bytes < MAX_PART_BYTES
      },
    )
    if (bytes <= maxBytes) return { entries, scannedTo }
    // The search stopped at an entry that was left out, so the next page must begin before it.
    return { entries, scannedTo: entries.at(-1)?.keyBytes() ?? Buffer.from(after ?? NO_BYTES) }
  }
}

/**
 * Merges the members' parts of a page in key order. The page ends at the lowest key at which any
 * member stopped, because that member may have more keys after it.
 */
function merge(parts: readonly PartialPage[]): PartialPage {
  const ends = parts.flatMap((part) => part.scannedTo ?? [])
  const scannedTo = ends.sort(Buffer.compare)[0] ?? null
  const entries = parts
    .flatMap((part) => part.entries)
    .filter(
      ({ key, keyStart, keyEnd }) =>
        scannedTo === null || compareBytes(key, keyStart, keyEnd, scannedTo, 0, scannedTo.length) <= 0,
    )
    .sort((a, b) => compareBytes(a.key, a.keyStart, a.keyEnd, b.key, b.keyStart, b.keyEnd))
  return { entries, scannedTo }
}
