/**
 * Selections: serve ordered scans while this member has no search index.
 *
 * One pass over the slots selects the lowest matching keys of a scan, enough for many
 * pages. A page reads the current entries of these keys. When they are used up, the next pass
 * begins. A pass advances only while its scan asks for a page, so an abandoned scan costs nothing.
 *
 * A selection belongs to one scan and one state of the slots. It is never older than its scan, so
 * it has every key that exists during the whole scan.
 */
import { compareBytes } from '../../lib/bytes.ts'
import { coalesced } from '../../lib/clock.ts'
import { TimeSlice } from '../../lib/time-slice.ts'
import { Entry } from '../../model/entry.ts'
import { slotOf } from '../../model/slot.ts'
import type { SearchPass, Store } from '../../store/index.ts'
import type { Context } from '../context.ts'
import { MAX_SELECTIONS, SEARCH_STEPS, SELECTED_BYTES, SELECTED_KEYS, SELECTION_IDLE_MS } from '../options.ts'
import type { PartQuery } from '../remote/call-table.ts'

/**
 * A selection is sorted and cut to its limits after this many new keys, to keep each sort short.
 */
const UNSORTED_KEYS = 1024

/** The slots that a part covers: this member's primary slots, or its copies of all slots. */
export type Scope = 'primaries' | 'copies'

export class Selections {
  readonly #context: Context
  readonly #kept = new Map<string, Selection>()
  readonly #sweepLater: () => void

  constructor(context: Context) {
    const { clock } = context
    this.#context = context
    this.#sweepLater = coalesced(clock, SELECTION_IDLE_MS, () => {
      for (const [id, { usedMs }] of this.#kept) if (usedMs <= clock.now() - SELECTION_IDLE_MS) this.#kept.delete(id)
      if (this.#kept.size > 0) this.#sweepLater()
    })
  }

  /** Returns the selection for this page of a scan, or `null` if too many passes are running. */
  of(query: PartQuery, scope: Scope): Selection | null {
    const id = idOf(query, scope)
    let selection = this.#kept.get(id)
    if (selection === undefined && !this.#makeSpace()) return null
    if (selection === undefined || !selection.covers(query.after))
      selection = new Selection(this.#context, query, scope)
    selection.usedMs = this.#context.clock.now()
    this.#kept.set(id, selection)
    this.#sweepLater()
    return selection
  }

  isPassRunning(query: PartQuery, scope: Scope): boolean {
    return this.#kept.size > 0 && this.#kept.get(idOf(query, scope))?.isComplete === false
  }

  /** A running pass is never dropped for another one, because then none of them might finish. */
  #makeSpace(): boolean {
    if (this.#kept.size < MAX_SELECTIONS) return true
    const [oldest] = [...this.#kept].filter(([, one]) => one.isComplete).sort(([, a], [, b]) => a.usedMs - b.usedMs)
    return oldest !== undefined && this.#kept.delete(oldest[0])
  }
}

function idOf({ scanId, prefix, suffix }: PartQuery, scope: Scope): string {
  return `${scanId} ${scope} ${prefix.join()} ${suffix.join()}`
}

/** The matching keys above `#after` and up to `#last`. `null` means that there is no such bound. */
class Selection implements Pick<Store, 'search'> {
  usedMs = 0
  isComplete = false
  readonly #context: Context
  readonly #scope: Scope
  readonly #version: number
  readonly #pass: SearchPass
  readonly #after: Buffer | null
  #last: Buffer | null = null
  /** As latin1, in which strings sort like their bytes. */
  readonly #keys: string[] = []
  #bytes = 0
  #unsorted = 0

  constructor(context: Context, { prefix, suffix, after }: PartQuery, scope: Scope) {
    const { ownership, store } = context
    this.#context = context
    this.#scope = scope
    this.#version = this.#currentVersion
    this.#after = after
    this.#pass = store.beginPass({ prefix, suffix, after }, (slot) => scope === 'copies' || ownership.isPrimary(slot))
  }

  get #currentVersion(): number {
    const { ownership } = this.#context
    return this.#scope === 'copies' ? ownership.copyVersion : ownership.primaryVersion
  }

  /** Whether the selection has the keys that directly follow `after`. */
  covers(after: PartQuery['after']): boolean {
    if (this.#version !== this.#currentVersion) return false
    if (after === null) return this.#after === null
    return (this.#after?.compare(after) ?? 0) <= 0 && (this.#last?.compare(after) ?? 1) > 0
  }

  /** Continues the pass for one time slice. Returns whether the selection is complete. */
  advance(nowMs: number): boolean {
    if (this.isComplete) return true
    const slice = new TimeSlice(this.#context.clock).begin()
    do this.isComplete = this.#pass(nowMs, SEARCH_STEPS, this.#add)
    while (!this.isComplete && !slice.overNow())
    if (this.isComplete) this.#cut()
    return this.isComplete
  }

  /** Like `Store.search`. The selection must be complete, and cover the query. */
  readonly search: Store['search'] = ({ after }, nowMs, maxSteps, visit) => {
    const previous = after === null ? null : Buffer.from(after).toString('latin1')
    const first = previous === null ? 0 : this.#keys.findLastIndex((name) => name <= previous) + 1
    const entry = new Entry()
    for (let i = first; i < this.#keys.length; i++) {
      const key = Buffer.from(this.#keys[i] as string, 'latin1')
      const isLive = this.#context.store.peek(key, 0, key.length, entry, slotOf(key)) && entry.isLive(nowMs)
      if ((isLive && !visit(entry)) || i + 1 - first >= maxSteps) return key
    }
    return this.#last
  }

  readonly #add = ({ key, keyStart, keyEnd }: Entry): void => {
    const last = this.#last
    if (last !== null && compareBytes(key, keyStart, keyEnd, last, 0, last.length) > 0) return
    this.#keys.push(key.toString('latin1', keyStart, keyEnd))
    this.#bytes += keyEnd - keyStart
    if (++this.#unsorted === UNSORTED_KEYS || this.#bytes > 2 * SELECTED_BYTES) this.#cut()
  }

  #cut(): void {
    const keys = this.#keys.sort()
    const count = keys.length
    this.#unsorted = 0
    while (keys.length > SELECTED_KEYS || this.#bytes > SELECTED_BYTES) this.#bytes -= (keys.pop() as string).length
    if (keys.length < count) this.#last = Buffer.from(keys.at(-1) as string, 'latin1')
  }
}
