/**
 * Reads the RDB files of Redis and Valkey (`rdb.c`), such as `dump.rdb`:
 *
 *     "REDIS" and 4 digits, or "VALKEY" and 3 digits | parts | CRC-64 of everything before
 *
 * Each part begins with a byte: an operation, such as the number of the database for the following
 * keys, or the type of a value, after which the key and the value follow. A value has the format of
 * DUMP without its end. So values are not decoded here, only their length is found, and the server
 * restores them. The memory is limited to the largest value.
 */
import { ByteReader, MalformedError } from '../../lib/bytes.ts'
import { Crc64, crc64 } from '../../rdb/crc64.ts'
import { STREAM_TYPES } from '../../rdb/stream.ts'
import { readLength, readString, skipStringHead } from '../../rdb/strings.ts'
import { UsageError } from '../exit-code.ts'
import { type DumpEntry, expiryOf } from './dump-line.ts'
import type { OnLoss } from './losses.ts'

export const RDB_MAGIC_BYTES = 9
const MAGIC = /^(?:REDIS\d|VALKEY)\d{3}$/

/** The opcodes of an RDB file. */
const SLOT_INFO = 244
const FUNCTION = 245
const MODULE_DATA = 247
const IDLE_TIME = 248
const FREQUENCY = 249
const DESCRIPTION = 250
const SIZES = 251
const EXPIRY_MS = 252
const EXPIRY_SECONDS = 253
const DATABASE = 254
const END = 255

const STRING = 0
const LIST = 1
const SET = 2
const OLD_SORTED_SET = 3
const HASH = 4
const SORTED_SET = 5
const MODULE = 7
const QUICKLIST = 14
const QUICKLIST_2 = 18
const VALKEY_EXPIRING_HASH = 22
const EXPIRING_HASH = 24
const EXPIRING_HASH_LISTPACK = 25
/**
 * The RDB types of collections in a compact encoding, such as a listpack. Their value is stored as
 * one string.
 */
const COMPACT: ReadonlySet<number> = new Set([9, 10, 11, 12, 13, 16, 17, 20])

/**
 * The first RDB version whose files end with a checksum. A checksum of 0 means that the server has
 * checksums turned off.
 */
const CHECKSUM_VERSION = 5
const NO_CHECKSUM = Buffer.alloc(8)
/**
 * Size limit for one value in an RDB file. Neither a value in Jackdaw nor a string in Redis can be
 * larger.
 */
const MAX_VALUE_BYTES = 512 * 1024 * 1024
/** An upper bound for the size of an encoded length, or of the header of a string. */
const MAX_HEAD_BYTES = 20
/**
 * An RDB file from diskless replication is followed by an end marker of this many hexadecimal
 * digits.
 */
const END_MARK_BYTES = 40
const INITIAL_BYTES = 4 * 1024 * 1024

export function isRdb(start: Buffer): boolean {
  return MAGIC.test(start.toString('latin1', 0, RDB_MAGIC_BYTES))
}

/** Describes the type of a dumped value that Jackdaw cannot store, for an error message. */
export function typeNameOf(dumped: Buffer): string {
  return dumped[0] === MODULE ? 'a module value' : `a value of unknown type ${dumped[0]}`
}

/** Yields the entries of an RDB file. Throws `UsageError` if the file is damaged or incomplete. */
export async function* readRdb(
  chunks: AsyncIterable<Buffer>,
  onLoss: OnLoss,
): AsyncGenerator<DumpEntry, void, undefined> {
  const file = new RdbFile(chunks, onLoss)
  try {
    yield* file.entries()
  } catch (error) {
    if (error instanceof MalformedError) throw new UsageError(`the RDB file is damaged: ${error.message}`)
    throw error
  }
}

class RdbFile {
  readonly #input: Input
  readonly #onLoss: OnLoss
  #version = 0

  constructor(chunks: AsyncIterable<Buffer>, onLoss: OnLoss) {
    this.#onLoss = onLoss
    this.#input = new Input(chunks)
  }

  async *entries(): AsyncGenerator<DumpEntry, void, undefined> {
    const input = this.#input
    this.#version = Number(/\d+$/.exec((await input.bytes(RDB_MAGIC_BYTES)).toString())?.[0])
    let database = 0
    let expiresAtMs: number | null = null
    for (;;) {
      input.mark()
      const part = await input.u8()
      if (part === END) break
      if (part === DATABASE) database = await input.length()
      else if (part === EXPIRY_MS) expiresAtMs = Number((await input.bytes(8)).readBigInt64LE())
      else if (part === EXPIRY_SECONDS) expiresAtMs = 1000 * (await input.bytes(4)).readInt32LE()
      else if (part >= SLOT_INFO) await this.#skipOperation(part)
      else {
        const key = readString(new ByteReader(await this.#value(STRING)), () => {})
        const value = await this.#value(part)
        yield this.#entry(key, part, value, expiresAtMs, database)
        expiresAtMs = null
      }
    }
    await this.#checkEnd()
  }

  #entry(key: Buffer, type: number, value: Buffer, expiresAtMs: number | null, database: number): DumpEntry {
    const common = { key, expiresAtMs: expiresAtMs === null ? null : expiryOf(expiresAtMs), database }
    if (type === STRING) {
      const text = readString(new ByteReader(value), () => {})
      return { ...common, kind: 'string', value: text }
    }
    const dumped = Buffer.concat([Buffer.of(type), value, Buffer.of(this.#version, 0)])
    return { ...common, kind: 'dump', value: Buffer.concat([dumped, crc64(dumped)]) }
  }

  async #checkEnd(): Promise<void> {
    const sum = this.#input.checksum()
    if (this.#version >= CHECKSUM_VERSION) {
      const written = await this.#input.bytes(NO_CHECKSUM.length)
      if (!written.equals(sum) && !written.equals(NO_CHECKSUM)) throw new MalformedError('its checksum is wrong')
    }
    const rest = (await this.#input.upTo(END_MARK_BYTES + 1)).toString('latin1')
    if (rest !== '' && !(rest.length === END_MARK_BYTES && /^[\da-f]+$/.test(rest)))
      throw new MalformedError('there is more data after its end, which was not stored')
  }

  async #skipOperation(operation: number): Promise<void> {
    const input = this.#input
    if (operation === DESCRIPTION) await input.skipStrings(2)
    else if (operation === FUNCTION) await this.#skipFunctions()
    else if (operation === SIZES) await input.skipLengths(2)
    else if (operation === SLOT_INFO) await input.skipLengths(3)
    else if (operation === IDLE_TIME) await input.skipLengths(1)
    else if (operation === FREQUENCY) await input.skip(1)
    else if (operation === MODULE_DATA) {
      await this.#skipModule()
      this.#onLoss({ reason: 'module data is not imported' })
    } else throw this.#unknown(operation)
  }

  /**
   * Skips a library of Redis functions and reports it as a loss. Its name is in the first line of
   * its code: `#!lua name=...`.
   */
  async #skipFunctions(): Promise<void> {
    const code = readString(new ByteReader(await this.#value(STRING)), () => {})
    const name = /name=(\w+)/.exec(code.toString('latin1', 0, 1024))?.[1] ?? 'without a name'
    this.#onLoss({ reason: `the function library ${name} is not imported` })
  }

  /** Reads one value of the given RDB type, and returns its bytes without decoding them. */
  async #value(type: number): Promise<Buffer> {
    const input = this.#input
    input.mark()
    if (type === STRING || COMPACT.has(type)) await input.skipStrings(1)
    else if (type === LIST || type === SET || type === QUICKLIST) await input.skipStrings(await input.length())
    else if (type === HASH) await input.skipStrings(2 * (await input.length()))
    else if (type === SORTED_SET) await this.#repeat(() => this.#skipStringsAnd(1, 8))
    else if (type === OLD_SORTED_SET) await this.#repeat(() => this.#skipOldScore())
    else if (type === QUICKLIST_2) await this.#repeat(() => this.#skipLengthAndString())
    else if (type === VALKEY_EXPIRING_HASH) await this.#repeat(() => this.#skipStringsAnd(2, 8))
    else if (type === EXPIRING_HASH) await this.#skipExpiringHash()
    else if (type === EXPIRING_HASH_LISTPACK) {
      await input.skip(8)
      await input.skipStrings(1)
    } else if (type === MODULE) await this.#skipModule()
    else if (STREAM_TYPES.includes(type)) await this.#skipStream(STREAM_TYPES.indexOf(type) + 1)
    else throw this.#unknown(type)
    return input.marked()
  }

  #unknown(part: number): UsageError {
    return new UsageError(
      `the RDB file has version ${this.#version} and a section of unknown type ${part}: export the entries from the running server instead`,
    )
  }

  async #repeat(skip: () => Promise<void>): Promise<void> {
    for (let left = await this.#input.length(); left > 0; left--) await skip()
  }

  async #skipStringsAnd(strings: number, bytes: number): Promise<void> {
    await this.#input.skipStrings(strings)
    await this.#input.skip(bytes)
  }

  async #skipLengthAndString(): Promise<void> {
    await this.#input.skipLengths(1)
    await this.#input.skipStrings(1)
  }

  /**
   * Skips an element of a sorted set in the old RDB format, where the score is a length byte
   * followed by text. The lengths 253 to 255 stand for NaN and the infinities, and no text follows
   * them.
   */
  async #skipOldScore(): Promise<void> {
    await this.#input.skipStrings(1)
    const length = await this.#input.u8()
    if (length < 253) await this.#input.skip(length)
  }

  async #skipExpiringHash(): Promise<void> {
    await this.#input.skip(8)
    await this.#repeat(async () => {
      await this.#input.skipLengths(1)
      await this.#input.skipStrings(2)
    })
  }

  /**
   * Skips the data of a module: its id, and then numbers and strings, each after a code for its
   * type. The code 0 ends the data.
   */
  async #skipModule(): Promise<void> {
    const input = this.#input
    await input.skipLengths(1)
    for (let code = await input.length(); code !== 0; code = await input.length()) {
      if (code === 1 || code === 2) await input.skipLengths(1)
      else if (code === 3) await input.skip(4)
      else if (code === 4) await input.skip(8)
      else if (code === 5) await input.skipStrings(1)
      else throw new MalformedError(`a module has data of unknown type ${code}`)
    }
  }

  async #skipStream(version: number): Promise<void> {
    const input = this.#input
    await this.#repeat(() => input.skipStrings(2))
    // Skip the number of entries and the last ID. From version 2 on, the first ID, the last deleted
    // ID and the count of added entries follow.
    await input.skipLengths(version === 1 ? 3 : 8)
    await this.#repeat(() => this.#skipConsumerGroup(version))
    if (version < 4) return
    // Skip the state for idempotent producers: two limits, the message IDs of each producer, and
    // two counters.
    await input.skipLengths(2)
    await this.#repeat(async () => {
      await input.skipStrings(1)
      await this.#repeat(async () => {
        await input.skipStrings(1)
        await input.skipLengths(2)
      })
    })
    await input.skipLengths(2)
  }

  async #skipConsumerGroup(version: number): Promise<void> {
    const input = this.#input
    await input.skipStrings(1)
    await input.skipLengths(version === 1 ? 2 : 3)
    // Skip the pending entries of the group, and then the consumers with their pending entries.
    await this.#repeat(async () => {
      await input.skip(16 + 8)
      await input.skipLengths(1)
    })
    await this.#repeat(async () => {
      await this.#skipStringsAnd(1, version < 3 ? 8 : 16)
      await this.#repeat(() => input.skip(16))
    })
    if (version >= 5) await this.#repeat(() => input.skip(16))
  }
}

/**
 * Reads a file sequentially. The caller can mark the start of a value with `mark`. All bytes from
 * there on stay in one buffer, so that the whole value can be returned.
 */
class Input {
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

  /** Returns a copy of the next `length` bytes, or of fewer if the file ends first. */
  async upTo(length: number): Promise<Buffer> {
    this.mark()
    await this.#tryToHave(length)
    return this.bytes(Math.min(length, this.#end - this.#at))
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
    if (this.#at - this.#mark + length > MAX_VALUE_BYTES)
      throw new MalformedError('it has a value of more than 512 MiB')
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
