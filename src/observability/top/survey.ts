/**
 * Survey: memory by prefix and the largest keys of this member's primary slots.
 *
 * A survey runs only after a request for its figures, in small batches with pauses. Slots are
 * hashes of keys, so the slots that are done are a sample of all keys. Their figures are scaled up
 * until the survey is complete. Keys that share a hash tag distort this estimate.
 */
import type { Clock, Timer } from '../../lib/clock.ts'
import { type Entry, NEVER } from '../../model/entry.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { nameOf, prefixesOf } from './key-names.ts'
import { SENT_ROWS, SHOWN_ROWS, SURVEY_PAUSE_MS, SURVEY_STEPS } from './options.ts'
import { type Row, sumRows, Tally } from './tally.ts'

/** The typical memory of an entry's header and its part of the indexes. */
const OVERHEAD_BYTES = 64
/**
 * The pause between two surveys is at least `MIN_REST_MS`, and `REST_FACTOR` times the duration of
 * the last survey.
 */
const MIN_REST_MS = 1000
const REST_FACTOR = 4
/** If the next survey starts this much later than it was due, the old result is no longer shown. */
const OUTDATED_MS = 5000

export interface SurveyParts {
  readonly clock: Clock
  /** Returns the cluster time in ms since 1970, which decides about expiry. */
  readonly nowMs: () => number
  readonly isPrimary: (slot: number) => boolean
  /** The part of the store that a survey reads. */
  readonly store: {
    scanSlot(slot: number, from: number | null, visit: (entry: Entry) => boolean, mostHidden?: number): number | null
    slotEntries(slot: number): number
  }
}

export interface SurveyFigures {
  /** The number of all entries, and of those that were examined. Other figures are scaled up. */
  readonly entries: number
  readonly examined: number
  readonly bytes: number
  /** The largest prefixes. The `total` of a row is its memory in bytes. */
  readonly prefixes: readonly Row<'keys' | 'keysWithoutTtl'>[]
  readonly largest: readonly { readonly name: string; readonly bytes: number; readonly expires: boolean }[]
}

export class Survey {
  readonly #parts: SurveyParts
  #running: Pass | null = null
  #complete: SurveyFigures | null = null
  #dueMs = Number.NEGATIVE_INFINITY
  #timer: Timer | null = null

  constructor(parts: SurveyParts) {
    this.#parts = parts
  }

  /** The figures of a recent survey, or an estimate. Starts the next survey if it is due. */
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
    this.#timer?.cancel()
  }

  #continue(pass: Pass, beganMs: number): void {
    const { clock } = this.#parts
    if (pass.advance()) {
      this.#timer = clock.after(SURVEY_PAUSE_MS, () => this.#continue(pass, beganMs))
      return
    }
    this.#running = null
    this.#complete = pass.figures()
    this.#dueMs = clock.now() + Math.max(MIN_REST_MS, REST_FACTOR * (clock.now() - beganMs))
  }
}

/** One walk over the primary slots. */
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
