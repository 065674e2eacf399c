/**
 * Ordered scan: a scan over the whole cluster in byte order of keys.
 *
 * Every member returns its next keys above the last returned one, for the slots that it is primary
 * of. `merged-page.ts` joins these parts. The keys of all members are distributed alike, so hardly
 * any are read twice. If the scan accepts stale data, and this member has a fresh copy of every
 * slot, the page has only this member's part, for all slots.
 *
 * The last key is the only state between two pages. Keys are therefore returned exactly once, even
 * if slots move, or if one page comes from the copies and the next from the primaries.
 *
 * A member finds its keys in its search index. Until that is built, it uses `selections.ts`.
 * Building a part and reading a page are steps of the request queue.
 */

import { ByteWriter, NO_BYTES } from '../../lib/bytes.ts'
import { garbage } from '../../lib/garbage.ts'
import { encodeEntry, keyEndAt, keyStartAt } from '../../model/entry-codec.ts'
import type { Done } from '../../model/errors.ts'
import { slotOf } from '../../model/slot.ts'
import type { SlotSet } from '../../model/slot-set.ts'
import { PREFIX_BYTES } from '../../model/stored-key.ts'
import { INDEX_STEPS, type Store } from '../../store/index.ts'
import type { Scan, ScanPage, ScanQuery } from '../cache.ts'
import type { Context } from '../context.ts'
import { MAX_FIRST_PART_BYTES, MAX_PART_BYTES, MAX_PART_ENTRIES, PART_WAIT_MS, SEARCH_STEPS } from '../options.ts'
import { type PartQuery, SCAN, type ScanPart } from '../remote/call-table.ts'
import type { FanOut, Question } from '../remote/fan-out.ts'
import type { ReplicaReads } from '../replica-reads.ts'
import { MergedPage } from './merged-page.ts'
import { type Scope, Selections } from './selections.ts'

/** The page of a scan for which a member needs more time. */
const EMPTY_PAGE: ScanPage = { entries: [], bytes: 0, done: false }

type Reads = Pick<ReplicaReads, 'lastWrittenMs' | 'mayReadAllHere'>

export class OrderedScan {
  readonly #context: Context
  readonly #fanOut: FanOut
  readonly #reads: Reads
  readonly #selections: Selections
  /** Asks each member for its part of a page. A member responds `null` if it needs more time. */
  readonly #question: Question<PartQuery, ScanPart | null>
  readonly #writer = new ByteWriter()

  constructor(context: Context, fanOut: FanOut, reads: Reads) {
    this.#context = context
    this.#fanOut = fanOut
    this.#reads = reads
    this.#selections = new Selections(context)
    this.#question = fanOut.serve(SCAN, (query, done) => this.#respond(query, done), {
      narrow: (query, slots) => ({ ...query, slots }),
      named: (query) => query.slots,
      covered: (part) => part?.slots,
    })
  }

  /**
   * `request` has stored keys. The pages have the keys that clients see. If all matching keys are
   * in `slots`, only the primaries of these are asked.
   */
  scan(request: ScanQuery, slots?: SlotSet): Scan {
    const { prefix, suffix, after, values, limit = MAX_PART_ENTRIES, maxStaleMs = 0 } = request
    const { clock, random } = this.#context
    let query: PartQuery = {
      prefix: Buffer.from(prefix),
      suffix: Buffer.from(suffix),
      after: after === null ? null : Buffer.from(after),
      values,
      // One more key tells the caller whether it has reached the end.
      limit: Math.min(limit + 1, MAX_PART_ENTRIES),
      isSmall: values,
      scanId: Math.floor(random.next() * 2 ** 32),
      ...(slots && { slots }),
    }
    const lastWrittenMs = this.#reads.lastWrittenMs(query.prefix, query.suffix, maxStaleMs)
    let isClosed = false
    /** Whether a primary is still working on this page. Its pass must not be left behind. */
    let awaitsPrimary = false
    const deliver = (parts: readonly (ScanPart | null)[], done: Done<ScanPage>): void => {
      if (isClosed) return
      if (!parts.every((part) => part !== null)) {
        done(null, EMPTY_PAGE)
        return
      }
      const page = new MergedPage(parts)
      // A caller that needs a further page may be skipping most keys, so the pages grow.
      query = { ...query, after: page.scannedTo, limit: Math.min(2 * query.limit, MAX_PART_ENTRIES), isSmall: false }
      done(null, page)
    }
    const askPrimaries = (done: Done<ScanPage>): void =>
      this.#fanOut.ask(
        this.#question,
        query,
        (error, responses) => {
          if (isClosed) return
          if (error !== null) done(error, null)
          else {
            const parts = responses.map(({ response }) => response)
            awaitsPrimary = parts.includes(null)
            clock.queue.add(() => deliver(parts, done))
          }
        },
        () => !isClosed,
      )
    const mayReadHere = (): boolean => !awaitsPrimary && this.#reads.mayReadAllHere(maxStaleMs, lastWrittenMs)
    const readHere = (done: Done<ScanPage>): void => {
      if (isClosed) return
      // The copies may have changed while this step was queued.
      const part = mayReadHere() ? this.#work(query, 'copies') : 'stale'
      if (part === 'stale') askPrimaries(done)
      else if (part === 'busy') clock.after(PART_WAIT_MS, () => deliver([null], done))
      else deliver([part], done)
    }
    const next: Scan['next'] = (done) => (mayReadHere() ? clock.queue.add(() => readHere(done)) : askPrimaries(done))
    const close = (): void => {
      isClosed = true
    }
    return { next, close }
  }

  /** Builds the part for this member's primary slots, or gives up after `PART_WAIT_MS`. */
  #respond(query: PartQuery, done: (part: ScanPart | null) => void): void {
    const { clock, forwardTimeoutMs, ownership } = this.#context
    const waitMs = Math.min(PART_WAIT_MS, forwardTimeoutMs / 2)
    const untilMs = clock.now() + waitMs
    const covered = (): ScanPart['slots'] => query.slots?.copy().retainAll(ownership.primarySlots)
    const step = (): void => {
      const part = this.#work(query, 'primaries')
      if (part === 'busy') clock.after(waitMs, () => done(null))
      else if (part === null && clock.now() < untilMs) clock.queue.add(step)
      else done(part && { ...part, slots: covered() })
    }
    // A caller with an outdated routing table asks again and again, so this answer must be cheap.
    const slots = covered()
    if (slots?.size === 0) done({ entries: NO_BYTES, scannedTo: null, slots })
    else clock.queue.add(step)
  }

  /**
   * Does one step of work for a part. Without an index, returns `null` if more steps are needed,
   * and `busy` if the passes of other scans must end first.
   */
  #work(query: PartQuery, scope: Scope): ScanPart | null | 'busy' {
    const { hybrid, store } = this.#context
    // Each call also builds some of the search index. While this scan's selection pass is running,
    // do only one step of the index, so that the pass is not slowed down.
    const steps = this.#selections.isPassRunning(query, scope) ? 1 : INDEX_STEPS
    if (store.prepareSearch(query, hybrid.physicalMs(), steps)) return this.#part(store, query, scope)
    const selection = this.#selections.of(query, scope)
    if (selection === null) return 'busy'
    return selection.advance(hybrid.physicalMs()) ? this.#part(selection, query, scope) : null
  }

  /** Encodes the next matching entries. */
  #part(source: Pick<Store, 'search'>, query: PartQuery, scope: Scope): ScanPart {
    const { hybrid, ownership } = this.#context
    const { suffix, after, values, limit, isSmall, slots } = query
    const writer = this.#writer
    const maxBytes = isSmall ? MAX_FIRST_PART_BYTES : Number.POSITIVE_INFINITY
    let count = 0
    let bytes = 0
    let lastAt = 0
    writer.reset()
    const scannedTo = source.search(query, hybrid.physicalMs(), SEARCH_STEPS, (found) => {
      if (scope === 'primaries') {
        const slot = slotOf(found.key, found.keyStart, found.keyEnd)
        if (!ownership.isPrimary(slot) || slots?.has(slot) === false) return true
      }
      // The store compares stored keys, so a suffix may have matched a part of the database prefix.
      if (found.key[found.keyStart] === 0 && found.keyEnd - found.keyStart - PREFIX_BYTES < suffix.length) return true
      bytes += found.bytes
      if (bytes > maxBytes) return false
      lastAt = writer.length
      encodeEntry(writer, found, values, false)
      return ++count < limit && writer.length < MAX_PART_BYTES
    })
    const { length } = writer
    garbage.report(length)
    // A large value is not copied again, and its memory does not stay with the writer.
    const entries = length > 2 * MAX_PART_BYTES ? writer.detach().subarray(0, length) : writer.toBuffer()
    if (bytes <= maxBytes) return { entries, scannedTo }
    // The search stopped at an entry that was left out, so the next page must begin before it.
    if (count === 0) return { entries, scannedTo: after ?? NO_BYTES }
    const keyStart = keyStartAt(entries, lastAt, length)
    return { entries, scannedTo: entries.subarray(keyStart, keyEndAt(entries, keyStart)) }
  }
}
