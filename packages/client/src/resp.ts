/**
 * Client side of RESP2: encodes commands and decodes replies (Redis serialization protocol
 * specification).
 *
 * The decoder accepts chunks that end anywhere, and keeps only incomplete replies. It checks the
 * length of a reply before it allocates memory. A reply over `maxReplyBytes` causes a
 * `ProtocolError`. Arrays grow with their elements, not with the length in their header. After an
 * error, the position in the stream is unknown, so the caller must close the connection.
 *
 * Only the connection of the near cache uses RESP3. Of RESP3, the decoder accepts push messages,
 * null, and maps, which become arrays of keys and values.
 */
import { ProtocolError, type ServerError, serverErrorOf } from './errors.ts'

/** One argument of a command. Strings are sent as UTF-8. */
export type Argument = string | number | bigint | Uint8Array

/**
 * A decoded reply. An integer above 2^53 is a bigint. An error inside an array is a `ServerError`
 * element of that array.
 */
export type Reply = string | number | bigint | Buffer | null | ServerError | Reply[]

interface Frame {
  readonly length: number
  readonly items: Reply[]
  /** True if the array is a push message of RESP3. */
  readonly pushed: boolean
}

/**
 * The size limit of one reply, including all its elements. For comparison, a single value has at
 * most 32 MiB.
 */
const MAX_REPLY_BYTES = 256 * 1024 * 1024
const MAX_LINE_BYTES = 64 * 1024
const MAX_DEPTH = 8
const CR = 0x0d
const LF = 0x0a
const LINE_END_BYTES = 2
const STAR = 0x2a
const DOLLAR = 0x24
const MINUS = 0x2d
const ZERO = 0x30
/** Up to this length, a loop copies bytes faster than a call into Node's native code. */
const SHORT_BYTES = 24
/** The bytes that DUMP adds around a string value: type, length, version and checksum. */
const DUMP_FRAME_BYTES = 16
const EMPTY = Buffer.alloc(0)
const INTEGER = /^[+-]?\d{1,19}$/
/** Every number with this many digits is exact. */
const EXACT_DIGITS = 15
const LENGTH_DIGITS = 10

export interface Payload {
  readonly bytes: Buffer
  /**
   * The length of the longest argument, which is checked against the server's limit for values. For
   * RESTORE, the bytes that DUMP has added around the value are not counted.
   */
  readonly longestBytes: number
}

/**
 * Encodes all commands into one new buffer, so the arguments may be changed afterwards. Throws
 * `TypeError` for an invalid argument.
 */
export function encodeCommands(commands: readonly (readonly Argument[])[]): Payload {
  let bytes = 0
  let longestBytes = 0
  const words: { word: string | Uint8Array; length: number }[] = []
  for (const command of commands) {
    if (command.length === 0) throw new TypeError('a command must not be empty')
    bytes += headBytes(command.length)
    const frameBytes = isRestore(command[0]) ? DUMP_FRAME_BYTES : 0
    for (const argument of command) {
      const word = wordOf(argument)
      const length = typeof word === 'string' ? Buffer.byteLength(word) : word.byteLength
      words.push({ word, length })
      longestBytes = Math.max(longestBytes, length - frameBytes)
      bytes += headBytes(length) + length + LINE_END_BYTES
    }
  }
  const encoded = Buffer.allocUnsafe(bytes)
  let at = 0
  let next = 0
  for (const command of commands) {
    at = writeHead(encoded, at, STAR, command.length)
    for (const end = next + command.length; next < end; next++) {
      const { word, length } = words[next] as (typeof words)[number]
      at = writeHead(encoded, at, DOLLAR, length)
      if (typeof word !== 'string') encoded.set(word, at)
      else if (length > SHORT_BYTES || length > word.length) encoded.write(word, at)
      else for (let i = 0; i < length; i++) encoded[at + i] = word.charCodeAt(i)
      at = writeLineEnd(encoded, at + length)
    }
  }
  return { bytes: encoded, longestBytes }
}

function isRestore(name: Argument | undefined): boolean {
  return typeof name === 'string' && name.length === 'RESTORE'.length && name.toUpperCase() === 'RESTORE'
}

function wordOf(argument: Argument): string | Uint8Array {
  if (typeof argument === 'string' || argument instanceof Uint8Array) return argument
  if (typeof argument === 'bigint' || Number.isFinite(argument)) return String(argument)
  const found = typeof argument === 'object' && argument !== null ? 'object; use setJson for JSON' : String(argument)
  throw new TypeError(`values and arguments are strings, Uint8Arrays or finite numbers, not ${found}`)
}

/** Length of a header such as `*123\r\n`. */
function headBytes(count: number): number {
  let digits = 1
  for (let limit = 10; limit <= count; limit *= 10) digits++
  return 1 + digits + LINE_END_BYTES
}

/** Returns the position after the header. */
function writeHead(to: Buffer, at: number, type: number, count: number): number {
  const end = at + headBytes(count) - LINE_END_BYTES
  to[at] = type
  for (let i = end - 1, rest = count; i > at; i--, rest = Math.floor(rest / 10)) to[i] = ZERO + (rest % 10)
  return writeLineEnd(to, end)
}

function writeLineEnd(to: Buffer, at: number): number {
  to[at] = CR
  to[at + 1] = LF
  return at + LINE_END_BYTES
}

export class ReplyDecoder {
  readonly #maxReplyBytes: number
  readonly #onReply: (reply: Reply) => void
  readonly #onPush: (items: readonly Reply[]) => void
  /** The first bytes of a RESP line whose end has not arrived yet. */
  #line: Buffer = EMPTY
  /** The buffer of the bulk string that is being received. Null between strings. */
  #bulk: Buffer | null = null
  /** The received bytes of that string and of its line end. */
  #filled = 0
  /**
   * The stack of nested arrays whose elements have not all arrived yet, with the innermost array
   * last.
   */
  readonly #frames: Frame[] = []
  #replyBytes = 0

  /**
   * Creates a decoder that calls `onReply` for each complete reply, in order, and `onPush` for each
   * RESP3 push message.
   */
  constructor(
    onReply: (reply: Reply) => void,
    maxReplyBytes: number = MAX_REPLY_BYTES,
    onPush: (items: readonly Reply[]) => void = () => {},
  ) {
    this.#onReply = onReply
    this.#onPush = onPush
    this.#maxReplyBytes = maxReplyBytes
  }

  /**
   * Decodes the next bytes from the socket. After a `ProtocolError`, the decoder must not be used
   * again. It keeps no reference to `chunk`.
   */
  push(chunk: Buffer): void {
    let at = 0
    while (at < chunk.length) at = this.#bulk === null ? this.#takeLine(chunk, at) : this.#fill(this.#bulk, chunk, at)
  }

  /** Like `#fill`, returns the position of the first byte that it has not used. */
  #takeLine(chunk: Buffer, at: number): number {
    let end = at
    while (end < chunk.length && chunk[end] !== LF) end++
    if (this.#line.length + end - at > MAX_LINE_BYTES)
      throw new ProtocolError(`the server sent a line of more than ${MAX_LINE_BYTES} bytes`)
    if (end < chunk.length && this.#line.length === 0) this.#readLine(chunk, at, end)
    else {
      const line = Buffer.concat([this.#line, chunk.subarray(at, end)])
      this.#line = end < chunk.length ? EMPTY : line
      if (end < chunk.length) this.#readLine(line, 0, line.length)
    }
    return end + 1
  }

  #fill(bulk: Buffer, chunk: Buffer, start: number): number {
    const filled = this.#filled
    const bytes = Math.max(0, Math.min(bulk.length - filled, chunk.length - start))
    if (bytes > SHORT_BYTES) chunk.copy(bulk, filled, start)
    else for (let i = 0; i < bytes; i++) bulk[filled + i] = chunk[start + i] as number
    this.#filled += bytes
    let at = start + bytes
    for (; at < chunk.length && this.#filled < bulk.length + LINE_END_BYTES; at++)
      if (chunk[at] !== (this.#filled++ === bulk.length ? CR : LF))
        throw new ProtocolError('the server sent a value longer than its declared length')
    if (this.#filled === bulk.length + LINE_END_BYTES) {
      this.#bulk = null
      this.#emit(bulk)
    }
    return at
  }

  /** Reads the line that begins at `at`, and whose line feed is at `lineFeedAt`. */
  #readLine(bytes: Buffer, at: number, lineFeedAt: number): void {
    const start = at + 1
    const end = lineFeedAt - 1
    if (end < at || bytes[end] !== CR) throw new ProtocolError('the server sent a line that does not end with CR LF')
    this.#count(lineFeedAt + 1 - at)
    switch (bytes[at]) {
      case 0x2b: // +
        this.#emit(bytes.toString('utf8', start, end))
        break
      case MINUS:
        this.#emit(serverErrorOf(bytes.toString('utf8', start, end)))
        break
      case 0x3a: // :
        this.#emit(readInteger(bytes, start, end))
        break
      case DOLLAR:
        this.#beginBulk(readLength(bytes, start, end))
        break
      case STAR:
        this.#beginArray(readLength(bytes, start, end), false)
        break
      case 0x25: // %
        this.#beginArray(2 * readLength(bytes, start, end), false)
        break
      case 0x5f: // _
        this.#emit(null)
        break
      case 0x3e: // >
        this.#beginArray(readLength(bytes, start, end), true)
        break
      default:
        throw new ProtocolError(
          bytes.toString('latin1', at, end).startsWith('HTTP/')
            ? 'this port speaks HTTP: use the port for Redis clients, 6379 by default'
            : 'the server sent an invalid RESP2 reply',
        )
    }
  }

  #beginBulk(length: number): void {
    if (length === -1) {
      this.#emit(null)
      return
    }
    this.#count(length + LINE_END_BYTES)
    this.#bulk = Buffer.allocUnsafe(length)
    this.#filled = 0
  }

  #beginArray(length: number, pushed: boolean): void {
    if (this.#frames.length === MAX_DEPTH)
      throw new ProtocolError(`the server sent a reply that is nested more than ${MAX_DEPTH} levels deep`)
    if (length > 0) this.#frames.push({ length, items: [], pushed })
    else this.#emit(length === -1 ? null : [])
  }

  /**
   * Adds a complete value to the innermost array, which may complete further arrays. A value that
   * is not inside an array is passed on as a complete reply.
   */
  #emit(value: Reply): void {
    let whole = value
    for (;;) {
      const frame = this.#frames.at(-1)
      if (frame === undefined) break
      frame.items.push(whole)
      if (frame.items.length < frame.length) return
      this.#frames.pop()
      if (frame.pushed) {
        this.#replyBytes = 0
        this.#onPush(frame.items)
        return
      }
      whole = frame.items
    }
    this.#replyBytes = 0
    this.#onReply(whole)
  }

  #count(bytes: number): void {
    this.#replyBytes += bytes
    if (this.#replyBytes > this.#maxReplyBytes)
      throw new ProtocolError(`the server sent a reply of more than ${this.#maxReplyBytes} bytes`)
  }
}

function readInteger(bytes: Buffer, start: number, end: number): number | bigint {
  const small = readDigits(bytes, start, end, EXACT_DIGITS)
  if (small !== null) return small
  const text = bytes.toString('latin1', start, end)
  if (!INTEGER.test(text)) throw new ProtocolError('the server sent an invalid integer')
  const number = Number(text)
  return Number.isSafeInteger(number) ? number : BigInt(text)
}

function readLength(bytes: Buffer, start: number, end: number): number {
  const length = readDigits(bytes, start, end, LENGTH_DIGITS)
  if (length === null || length < -1) throw new ProtocolError('the server sent an invalid length')
  return length
}

/** Returns null unless the range is an integer of at most `maxDigits`, with or without a minus. */
function readDigits(bytes: Buffer, start: number, end: number, maxDigits: number): number | null {
  const first = bytes[start] === MINUS ? start + 1 : start
  if (end <= first || end - first > maxDigits) return null
  let number = 0
  for (let at = first; at < end; at++) {
    const digit = (bytes[at] as number) - ZERO
    if (digit < 0 || digit > 9) return null
    number = number * 10 + digit
  }
  return first === start ? number : -number
}
