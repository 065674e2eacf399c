/**
 * Name cache: converts member names between strings and UTF-8 bytes, and remembers the recent ones,
 * so that most conversions allocate nothing. The last two characters of a name choose its place in
 * the cache, because the names of pods differ in their ordinals.
 */
import { NO_BYTES, textAt } from './bytes.ts'

const PLACES = 128

export class NameCache {
  readonly #names = new Array<string>(PLACES).fill('')
  readonly #bytes = new Array<Buffer>(PLACES).fill(NO_BYTES)

  /** Returns the name in UTF-8. The buffer must not be changed. */
  bytesOf(name: string): Buffer {
    const { length } = name
    const place = length < 2 ? 0 : placeOf(name.charCodeAt(length - 2), name.charCodeAt(length - 1))
    if (name !== this.#names[place]) this.#keep(place, name)
    return this.#bytes[place] as Buffer
  }

  /** Returns the name in `buffer` at `start`. Throws a `MalformedError` if it is not UTF-8. */
  nameAt(buffer: Buffer, start: number, length: number): string {
    const end = start + length
    const place = length < 2 ? 0 : placeOf(buffer[end - 2] as number, buffer[end - 1] as number)
    const known = this.#bytes[place] as Buffer
    let i = 0
    if (known.length === length) while (i < length && buffer[start + i] === known[i]) i++
    if (known.length !== length || i < length) this.#keep(place, textAt(buffer, start, length))
    return this.#names[place] as string
  }

  #keep(place: number, name: string): void {
    this.#names[place] = name
    this.#bytes[place] = Buffer.from(name)
  }
}

function placeOf(tens: number, ones: number): number {
  return (10 * tens + ones) % PLACES
}
