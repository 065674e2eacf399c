/**
 * Survey: a background scan of this member's primary slots, which finds the memory use per key
 * prefix and the largest keys.
 *
 * A survey starts only when its results are requested, and runs as steps of background work. Keys
 * are assigned to slots by hash, so the slots that were already scanned are a random sample of all
 * keys. Until the survey is complete, the results are extrapolated from this sample. Keys that
 * share a hash tag distort the estimate.
 */

import type { Background } from '../../lib/background.ts'
import type { Clock } from '../../lib/clock.ts'
import { type Entry, NEVER } from '../../model/entry.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { nameOf, prefixesOf } from './key-names.ts'
import { SENT_ROWS, SHOWN_ROWS, SURVEY_STEPS } from './options.ts'
import { type Row, sumRows, Tally } from './tally.ts'

/**
 * An estimate of the memory that an entry needs besides its key and value: its header and its share
 * of the indexes.
 */
const OVERHEAD_BYTES = 64
/**
 * The pause between two surveys is `REST_FACTOR` times the duration of the last survey, but at
 * least `MIN_REST_MS`.
 */
const MIN_REST_MS = 1000
const REST_FACTOR = 4
/**
 * A survey starts only when its results are requested, so it may start long after it was due. If it
 * starts more than this time late, the previous survey's result counts as outdated, and an estimate
 * from the running survey is shown instead.
 */
const OUTDATED_MS = 5000

export interface SurveyParts {
  readonly clock: Clock
  readonly background: Background
  /** Returns the cluster time in ms since 1970, against which the expiry of entries is checked. */
  readonly nowMs: () => number
  readonly isPrimary: (slot: number) => boolean
  /** The part of the store that a survey reads. */
  readonly store: {
    scanSlot(slot: number, from: number | null, visit: (entry: Entry) => boolean, mostHidden?: number): number | null
    slotEntries(slot: number): number
  }
}

export interface SurveyFigures {
  /**
   * The total number of entries, and the number that the survey has examined so far. `bytes` and
   * `prefixes` are extrapolated from the examined entries to all entries.
   */
  readonly entries: number
  readonly examined: number
  readonly bytes: number
  /** The key prefixes that use the most memory. The `total` of a row is that memory in bytes. */
  readonly prefixes: readonly Row<'keys' | 'keysWithoutTtl'>[]
  readonly largest: readonly { readonly name: string; readonly bytes: number; readonly expires: boolean }[]
}

export class Survey {
  readonly #parts: SurveyParts
  #running: Pass | null = null
  #complete: SurveyFigures | null = null
  #dueMs = Number.NEGATIVE_INFINITY

  constructor(parts: SurveyParts) {
    this.#parts = parts
  }

  /**
   * Returns the result of the last survey if it is recent, and otherwise an estimate from the
   * running survey. Starts the next survey if one is due.
   */
  figures(): SurveyFigures {
    const nowMs = this.#parts.clock.now()
    if (this.#complete !== null && nowMs < this.#dueMs) return this.#complete
    const pass = this.#running ?? new Pass(this.#parts)
    if (this.#running === null) {
      if (nowMs > this.#dueMs + OUTDATED_MS) this.#complete = null
      this.#running = pass
      this.#continue(pass, nowMs)
    }
    return this.#complete ?? pass.figures()
  }

  close(): void {
    this.#running = null
  }

  #continue(pass: Pass, beganMs: number): void {
    if (pass !== this.#running) return
    const { background, clock } = this.#parts
    if (pass.advance()) {
      background.run(() => this.#continue(pass, beganMs))
      return
    }
    this.#running = null
    this.#complete = pass.figures()
    this.#dueMs = clock.now() + Math.max(MIN_REST_MS, REST_FACTOR * (clock.now() - beganMs))
  }
}

/** One pass of the survey over all entries of this member's primary slots. */
class Pass {
  readonly #parts: SurveyParts
  readonly #prefixes = new Tally({ total: 0, keys: 0, keysWithoutTtl: 0 })
  #largest: SurveyFigures['largest'] = []
  #slot = 0
  #position: number | null = null
  #examined = 0
  #bytes = 0

  constructor(parts: SurveyParts) {
    this.#parts = parts
  }

  /** Examines the next batch. Returns whether there is more to do. */
  advance(): boolean {
    const { store, isPrimary } = this.#parts
    const nowMs = this.#parts.nowMs()
    const until = this.#examined + SURVEY_STEPS
    const visit = (entry: Entry): boolean => {
      if (entry.isLive(nowMs)) this.#count(entry)
      return ++this.#examined < until
    }
    while (this.#slot < SLOT_COUNT && this.#examined < until) {
      const hasEntries = isPrimary(this.#slot) && store.slotEntries(this.#slot) > 0
      this.#position = hasEntries ? store.scanSlot(this.#slot, this.#position, visit, SURVEY_STEPS) : null
      if (this.#position !== null) break
      this.#slot++
    }
    return this.#slot < SLOT_COUNT
  }

  figures(): SurveyFigures {
    const examined = this.#examined
    const entries = this.#slot === SLOT_COUNT ? examined : Math.max(examined + 1, this.#primaryEntries())
    const factor = entries / Math.max(1, examined)
    const prefixes = sumRows(this.#prefixes.largest(SENT_ROWS), factor)
    return { entries, examined, bytes: this.#bytes * factor, prefixes, largest: this.#largest }
  }

  #primaryEntries(): number {
    const { store, isPrimary } = this.#parts
    let entries = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (isPrimary(slot)) entries += store.slotEntries(slot)
    return entries
  }

  #count(entry: Entry): void {
    const name = nameOf(entry.key, entry.keyStart, entry.keyEnd)
    if (name === null) return
    const expires = entry.expiresAtMs !== NEVER
    const memory = entry.bytes + OVERHEAD_BYTES
    this.#bytes += memory
    for (const prefix of prefixesOf(name)) {
      const figures = this.#prefixes.of(prefix)
      figures.total += memory
      figures.keys++
      if (!expires) figures.keysWithoutTtl++
    }
    const bytes = entry.valueEnd - entry.valueStart
    if (bytes <= (this.#largest[SHOWN_ROWS - 1]?.bytes ?? -1)) return
    this.#largest = [...this.#largest, { name, bytes, expires }].sort((a, b) => b.bytes - a.bytes).slice(0, SHOWN_ROWS)
  }
}
