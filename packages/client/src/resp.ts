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
/** The bytes that DUMP adds around a string value: type, length, version and checksum. */
const DUMP_FRAME_BYTES = 16
const EMPTY = Buffer.alloc(0)
const INTEGER = /^[+-]?\d{1,19}$/
const LENGTH = /^(?:-1|\d{1,10})$/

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
    at += encoded.write(`*${command.length}\r\n`, at, 'latin1')
    for (const end = next + command.length; next < end; next++) {
      const { word, length } = words[next] as (typeof words)[number]
      at += encoded.write(`$${length}\r\n`, at, 'latin1')
      if (typeof word === 'string') encoded.write(word, at, 'utf8')
      else encoded.set(word, at)
      at += length
      at += encoded.write('\r\n', at, 'latin1')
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
  return 1 + String(count).length + LINE_END_BYTES
}

export class ReplyDecoder {
  readonly #maxReplyBytes: number
  readonly #onReply: (reply: Reply) => void
  readonly #onPush: (items: readonly Reply[]) => void
  /** The first bytes of a RESP line whose end has not arrived yet. */
  #line: Buffer = EMPTY
  /**
   * The buffer of the bulk string that is being received, including its line end. Null between
   * strings.
   */
  #bulk: Buffer | null = null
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
   * again. It keeps no reference to `chunk`, except for an incomplete line.
   */
  push(chunk: Buffer): void {
    let at = 0
    while (at < chunk.length) {
      if (this.#bulk !== null) {
        at += this.#fill(this.#bulk, chunk, at)
        continue
      }
      const end = chunk.indexOf(LF, at)
      const part = chunk.subarray(at, end === -1 ? chunk.length : end)
      if (this.#line.length + part.length > MAX_LINE_BYTES)
        throw new ProtocolError(`the server sent a line of more than ${MAX_LINE_BYTES} bytes`)
      const line = this.#line.length === 0 ? part : Buffer.concat([this.#line, part])
      if (end === -1) {
        this.#line = line
        return
      }
      this.#line = EMPTY
      at = end + 1
      if (line[line.length - 1] !== CR) throw new ProtocolError('the server sent a line that does not end with CR LF')
      this.#count(line.length + 1)
      this.#readLine(line.subarray(0, -1))
    }
  }

  #fill(bulk: Buffer, chunk: Buffer, at: number): number {
    const copied = chunk.copy(bulk, this.#filled, at)
    this.#filled += copied
    if (this.#filled === bulk.length) {
      const end = bulk.length - LINE_END_BYTES
      if (bulk[end] !== CR || bulk[end + 1] !== LF)
        throw new ProtocolError('the server sent a value longer than its declared length')
      this.#bulk = null
      this.#emit(bulk.subarray(0, end))
    }
    return copied
  }

  #readLine(line: Buffer): void {
    const rest = line.toString('utf8', 1)
    switch (line[0]) {
      case 0x2b: // +
        this.#emit(rest)
        break
      case 0x2d: // -
        this.#emit(serverErrorOf(rest))
        break
      case 0x3a: // :
        this.#emit(readInteger(rest))
        break
      case 0x24: // $
        this.#beginBulk(readLength(rest))
        break
      case 0x2a: // *
        this.#beginArray(readLength(rest), false)
        break
      case 0x25: // %
        this.#beginArray(2 * readLength(rest), false)
        break
      case 0x5f: // _
        this.#emit(null)
        break
      case 0x3e: // >
        this.#beginArray(readLength(rest), true)
        break
      default:
        throw new ProtocolError(
          line.toString('latin1', 0, 5) === 'HTTP/'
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
    this.#bulk = Buffer.allocUnsafe(length + LINE_END_BYTES)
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

function readInteger(text: string): number | bigint {
  if (!INTEGER.test(text)) throw new ProtocolError('the server sent an invalid integer')
  const number = Number(text)
  return Number.isSafeInteger(number) ? number : BigInt(text)
}

function readLength(text: string): number {
  if (!LENGTH.test(text)) throw new ProtocolError('the server sent an invalid length')
  return Number(text)
}
