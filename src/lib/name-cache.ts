/**
 * Name cache: converts member names between strings and UTF-8 bytes, and remembers the last one.
 * Consecutive entries usually name the same member as their writer, so most conversions allocate
 * nothing.
 */
import { NO_BYTES, textAt } from './bytes.ts'

export class NameCache {
  #name = ''
  #bytes: Buffer = NO_BYTES

  /**
   * Returns the name in UTF-8. The buffer is valid until the next call, and must not be changed.
   */
  bytesOf(name: string): Buffer {
    if (name !== this.#name) {
      this.#name = name
      this.#bytes = Buffer.from(name)
    }
    return this.#bytes
  }

  /** Returns the name in `buffer` at `start`. Throws a `MalformedError` if it is not UTF-8. */
  nameAt(buffer: Buffer, start: number, length: number): string {
    const known = this.#bytes
    let i = 0
    if (known.length === length) while (i < length && buffer[start + i] === known[i]) i++
    if (known.length === length && i === length) return this.#name
    const name = textAt(buffer, start, length)
    this.bytesOf(name)
    return name
  }
}
