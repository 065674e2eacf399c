/**
 * Undo log: saves each page of a value before the page is first changed, so that commands that have
 * changed the value in place can be undone.
 */
import { copyBytes, NO_BYTES } from '../lib/bytes.ts'

/**
 * The undo log saves a value in pages of this size. Higher: more bytes are copied for a small
 * change. Lower: a large change needs more page lookups.
 */
const PAGE_BYTES = 512

export class UndoLog {
  /** The size of the saved pages. */
  bytes = 0
  #buffer: Buffer = NO_BYTES
  #start = 0
  #end = 0
  /** The original bytes of each saved page, by page number. */
  readonly #pages = new Map<number, Buffer>()
  readonly #onSave: ((bytes: number) => void) | undefined

  constructor(onSave?: (bytes: number) => void) {
    this.#onSave = onSave
  }

  /** Tells the log that the value is now in `buffer[start, end)`. */
  of(buffer: Buffer, start: number, end: number): this {
    this.#buffer = buffer
    this.#start = start
    this.#end = end
    return this
  }

  /**
   * Saves the pages of `buffer[start, end)` before they change. Has no effect if `buffer` is not
   * the buffer of the value.
   */
  save(buffer: Buffer, start: number, end: number): void {
    if (buffer !== this.#buffer) return
    const length = Math.min(end, this.#end) - this.#start
    for (let page = Math.floor((start - this.#start) / PAGE_BYTES); page * PAGE_BYTES < length; page++) {
      if (this.#pages.has(page)) continue
      const from = this.#start + page * PAGE_BYTES
      const copy = Buffer.allocUnsafe(Math.min(PAGE_BYTES, this.#end - from))
      copyBytes(buffer, from, from + copy.length, copy, 0)
      this.#pages.set(page, copy)
      this.bytes += copy.length
      this.#onSave?.(copy.length)
    }
  }

  /** Restores the value. Pages beyond its end are left out. */
  undo(): void {
    const value = this.#buffer.subarray(this.#start, this.#end)
    for (const [page, bytes] of this.#pages) if (page * PAGE_BYTES < value.length) bytes.copy(value, page * PAGE_BYTES)
  }
}
