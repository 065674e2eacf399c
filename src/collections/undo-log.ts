/**
 * Undo log: saves each page of a collection's value before the page is first changed, so that
 * speculatively executed commands can be undone.
 */

/**
 * The undo log saves a value in pages of this size. Higher: more bytes are copied for a small
 * change. Lower: a large change needs more page lookups.
 */
const PAGE_BYTES = 2048

export class UndoLog {
  readonly #buffer: Buffer
  readonly #value: Buffer
  readonly #start: number
  /** The original bytes of each saved page, by page number. */
  readonly #pages = new Map<number, Buffer>()

  constructor(buffer: Buffer, start: number, end: number) {
    this.#buffer = buffer
    this.#value = buffer.subarray(start, end)
    this.#start = start
  }

  /**
   * Saves the pages of `buffer[start, end)` before they change. Has no effect if `buffer` is not
   * the buffer of the original value.
   */
  save(buffer: Buffer, start: number, end: number): void {
    if (buffer !== this.#buffer) return
    for (let page = Math.floor((start - this.#start) / PAGE_BYTES); page * PAGE_BYTES < end - this.#start; page++) {
      const at = page * PAGE_BYTES
      if (!this.#pages.has(page)) this.#pages.set(page, Buffer.from(this.#value.subarray(at, at + PAGE_BYTES)))
    }
  }

  /** Restores the value. */
  undo(): void {
    for (const [page, bytes] of this.#pages) bytes.copy(this.#value, page * PAGE_BYTES)
  }
}
