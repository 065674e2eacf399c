/**
 * Reads the bytes, lengths and strings of an RDB file sequentially, and computes its checksum. The
 * caller can mark the start of a value with `mark`. All bytes from there on stay in one buffer, so
 * that the whole value can be returned.
 */
import { ByteReader, MalformedError } from '../../lib/bytes.ts'
import { Crc64 } from '../../rdb/crc64.ts'
import { readLength, readString, skipStringHead } from '../../rdb/strings.ts'

/**
 * Size limit for one value in an RDB file. Neither a value in Jackdaw nor a string in Redis can be
 * larger.
 */
const MAX_VALUE_BYTES = 512 * 1024 * 1024
/** An upper bound for the size of an encoded length, or of the header of a string. */
const MAX_HEAD_BYTES = 20
const INITIAL_BYTES = 4 * 1024 * 1024

export class RdbInput {
  readonly #chunks: AsyncIterator<Buffer>
  readonly #sum = new Crc64()
  readonly #reader = new ByteReader(Buffer.alloc(0))
  #buffer = Buffer.allocUnsafe(INITIAL_BYTES)
  /**
   * Positions in `#buffer`: where `mark` was last called, the next byte to read, and the end of the
   * buffered data.
   */
  #mark = 0
  #at = 0
  #end = 0
  /** The bytes before this position in `#buffer` have already been added to the checksum. */
  #summed = 0

  constructor(chunks: AsyncIterable<Buffer>) {
    this.#chunks = chunks[Symbol.asyncIterator]()
  }

  /** Marks the current position. `marked` later returns the bytes that were read from here on. */
  mark(): void {
    this.#mark = this.#at
  }

  /** Returns a copy of the bytes since the last call of `mark`. */
  marked(): Buffer {
    return Buffer.from(this.#buffer.subarray(this.#mark, this.#at))
  }

  async u8(): Promise<number> {
    if (this.#at === this.#end) await this.#need(1)
    return this.#buffer[this.#at++] as number
  }

  /** Returns a copy of the next bytes. */
  async bytes(length: number): Promise<Buffer> {
    this.mark()
    await this.skip(length)
    return this.marked()
  }

  async length(): Promise<number> {
    if (this.#end - this.#at < MAX_HEAD_BYTES) await this.#tryToHave(MAX_HEAD_BYTES)
    return this.#read(readLength)
  }

  async skip(length: number): Promise<void> {
    if (this.#end - this.#at < length) await this.#need(length)
    this.#at += length
  }

  async skipLengths(count: number): Promise<void> {
    for (let left = count; left > 0; left--) await this.length()
  }

  async skipStrings(count: number): Promise<void> {
    for (let left = count; left > 0; left--) {
      if (this.#end - this.#at < MAX_HEAD_BYTES) await this.#tryToHave(MAX_HEAD_BYTES)
      const length = this.#read(skipStringHead)
      if (this.#end - this.#at < length) await this.#need(length)
      this.#at += length
    }
  }

  /** Reads and decodes a string. Moves the mark. */
  async string(): Promise<Buffer> {
    this.mark()
    await this.skipStrings(1)
    return readString(new ByteReader(this.marked()), checkSize)
  }

  /** Reads a count, and calls `skip` that many times. */
  async repeat(skip: () => Promise<void>): Promise<void> {
    for (let left = await this.length(); left > 0; left--) await skip()
  }

  /** Returns a copy of the next `length` bytes, or of fewer if the file ends first. */
  async upTo(length: number): Promise<Buffer> {
    this.mark()
    await this.#tryToHave(length)
    return this.bytes(Math.min(length, this.#end - this.#at))
  }

  /** Reads to the end of the file, so that a program that writes it into a pipe can finish. */
  async discardRest(): Promise<void> {
    while ((await this.#chunks.next()).done !== true);
  }

  /** The checksum of all bytes that were read. */
  checksum(): Buffer {
    this.#addToSum()
    return this.#sum.digest()
  }

  #read<T>(read: (reader: ByteReader) => T): T {
    const value = read(this.#reader.over(this.#buffer, this.#at, this.#end))
    this.#at = this.#reader.at
    return value
  }

  async #need(length: number): Promise<void> {
    if (!(await this.#tryToHave(length))) throw new MalformedError('it ends early')
  }

  /** Reads until `length` unread bytes are buffered. Returns false if the file ends first. */
  async #tryToHave(length: number): Promise<boolean> {
    checkSize(this.#at - this.#mark + length)
    while (this.#end - this.#at < length) {
      const { value, done } = await this.#chunks.next()
      if (done === true) return false
      this.#append(value)
    }
    return true
  }

  #append(chunk: Buffer): void {
    if (this.#end + chunk.length > this.#buffer.length) {
      this.#addToSum()
      const kept = this.#buffer.subarray(this.#mark, this.#end)
      const needed = kept.length + chunk.length
      // The buffer is doubled, so that a large value is copied only a few times.
      if (2 * needed > this.#buffer.length) this.#buffer = Buffer.allocUnsafe(2 * needed)
      kept.copy(this.#buffer)
      this.#at -= this.#mark
      this.#summed -= this.#mark
      this.#end = kept.length
      this.#mark = 0
    }
    this.#end += chunk.copy(this.#buffer, this.#end)
  }

  #addToSum(): void {
    this.#sum.update(this.#buffer, this.#summed, this.#at)
    this.#summed = this.#at
  }
}

function checkSize(bytes: number): void {
  if (bytes > MAX_VALUE_BYTES) throw new MalformedError('it has a value of more than 512 MiB')
}
