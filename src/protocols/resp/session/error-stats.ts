/**
 * ErrorStats: counts error replies by their first word, such as `ERR` or `OOM`, for INFO.
 */

/** Scripts can reply with any word. Errors with further words count in the total only. */
const MAX_CODES = 128
const MAX_CODE_CHARS = 64

export class ErrorStats {
  readonly #byCode = new Map<string, number>()
  #total = 0

  get total(): number {
    return this.#total
  }

  get byCode(): ReadonlyMap<string, number> {
    return this.#byCode
  }

  /** `text` is the error reply without its type byte. */
  count(text: string): void {
    this.#total++
    const code = /^\S*/.exec(text)?.[0].slice(0, MAX_CODE_CHARS) ?? ''
    const known = this.#byCode.get(code)
    if (known !== undefined || this.#byCode.size < MAX_CODES) this.#byCode.set(code, (known ?? 0) + 1)
  }

  reset(): void {
    this.#byCode.clear()
    this.#total = 0
  }
}
