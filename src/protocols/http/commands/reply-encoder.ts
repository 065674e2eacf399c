/**
 * Reply encoder: turns the RESP2 replies of one request into the JSON of the Upstash REST API.
 *
 * A reply becomes `{"result":...}` or `{"error":"..."}`. Commands, scripts and other members all
 * produce RESP, so this is the only code that knows both formats. The encoder can pause between two
 * values and within a long string. So a long response is never held in memory as a whole in JSON,
 * which can be six times as large as the RESP.
 */
import { isUtf8 } from 'node:buffer'
import type { ByteWriter } from '../../../lib/bytes.ts'
import { CLOSE_BRACE, CLOSE_BRACKET, COMMA, OPEN_BRACKET, QUOTE } from '../../../requests/json-scanner.ts'
import { appendBytes, appendEscaped, BASE64_CLOSE, BASE64_OPEN } from '../json/json-text.ts'

const CR = 0x0d
const ZERO = 0x30
const DASH = 0x2d
const PLUS = 0x2b
const COLON = 0x3a
const DOLLAR = 0x24
const STAR = 0x2a

/**
 * A string that is longer than this many bytes is encoded piece by piece, and a longer error
 * message is truncated. The size is a multiple of 3, so that in base64 only the last piece has
 * padding.
 */
const PIECE_BYTES = 48 * 1024

const RESULT = Buffer.from('{"result":')
const NULL = Buffer.from('null')
const OK = Buffer.from('OK')

/** A string that is being encoded in pieces. */
interface LongString {
  /** The offset at which the string ends in the buffer of RESP replies. */
  readonly end: number
  /**
   * How the string appears in the JSON: as plain `text`, as a `base64` string, or `marked` as
   * `{"$base64":"..."}` because its bytes are not UTF-8.
   */
  readonly form: 'text' | 'base64' | 'marked'
}

export class ReplyEncoder {
  #isList = false
  #isBase64 = false
  #hasBegun = false
  /**
   * For each array that is being encoded, the number of its elements that are still to come. The
   * outermost array is first.
   */
  readonly #missing: number[] = []
  #longString: LongString | null = null

  /**
   * Begins a response. If `isList` is true, the response is an array of replies. If `isBase64` is
   * true, strings are encoded in base64.
   */
  open(isList: boolean, isBase64: boolean): void {
    this.#isList = isList
    this.#isBase64 = isBase64
    this.#hasBegun = false
  }

  /**
   * Converts the RESP replies in `replies[at, end)` to JSON and appends it to `out`. The range must
   * end with a complete reply. Stops early once `out` has `enoughBytes` bytes, and returns the
   * offset in `replies` at which to continue.
   */
  encode(replies: Buffer, at: number, end: number, out: ByteWriter, enoughBytes: number): number {
    while (at < end && out.length < enoughBytes) {
      if (this.#longString !== null) {
        at = this.#encodePiece(replies, at, this.#longString, out)
        continue
      }
      if (this.#missing.length === 0) {
        if (this.#isList) out.u8(this.#hasBegun ? COMMA : OPEN_BRACKET)
        this.#hasBegun = true
        if (replies[at] !== DASH) out.raw(RESULT)
      }
      at = this.#encodeValue(replies, at, out)
    }
    return at
  }

  /** Ends the response after its last reply. */
  close(out: ByteWriter): void {
    if (!this.#isList) return
    if (!this.#hasBegun) out.u8(OPEN_BRACKET)
    out.u8(CLOSE_BRACKET)
  }

  /**
   * Encodes the RESP value at offset `at` as JSON. For an array or a long string, only the
   * beginning is encoded. Returns the offset in `replies` at which encoding continues.
   */
  #encodeValue(replies: Buffer, at: number, out: ByteWriter): number {
    const type = replies[at]
    const isNested = this.#missing.length > 0
    const start = at + 1
    let lineEnd = start
    while (lineEnd < replies.length && replies[lineEnd] !== CR) lineEnd++
    const end = lineEnd + 2
    if (type === DASH) {
      const error = replies.toString('utf8', start, Math.min(lineEnd, start + PIECE_BYTES))
      out.raw(Buffer.from(JSON.stringify({ error })))
      if (!isNested) return end
    } else if (type === COLON) {
      out.raw(replies, start, lineEnd)
    } else if (type === PLUS) {
      // Send a top-level OK without base64, because Upstash clients do not decode it. An OK inside
      // an array is encoded like any other string, because some clients decode every string there.
      if (!isNested && OK.compare(replies, start, lineEnd) === 0) out.u8(QUOTE).raw(OK).u8(QUOTE)
      else return this.#encodeString(replies, start, lineEnd, out)
    } else if (type !== DOLLAR && type !== STAR) {
      throw new Error(`a RESP2 reply begins with the byte ${type}`)
    } else if (replies[start] === DASH) {
      out.raw(NULL)
    } else {
      const length = numberAt(replies, start, lineEnd)
      if (type === DOLLAR) return this.#encodeString(replies, end, end + length, out)
      if (length > 0) {
        this.#missing.push(length)
        out.u8(OPEN_BRACKET)
        return end
      }
      out.u8(OPEN_BRACKET).u8(CLOSE_BRACKET)
    }
    this.#endValue(out)
    return end
  }

  /**
   * Encodes a short string completely, or only the beginning of a long string. Returns the offset
   * in `replies` at which encoding continues.
   */
  #encodeString(replies: Buffer, start: number, end: number, out: ByteWriter): number {
    if (end - start > PIECE_BYTES) {
      const form = this.#isBase64 ? 'base64' : isUtf8(replies.subarray(start, end)) ? 'text' : 'marked'
      this.#longString = { end, form }
      if (form === 'marked') out.raw(BASE64_OPEN)
      else out.u8(QUOTE)
      return start
    }
    if (this.#isBase64) appendBase64(out.u8(QUOTE), replies, start, end).u8(QUOTE)
    else appendBytes(out, replies, start, end)
    this.#endValue(out)
    return end + 2
  }

  /**
   * Encodes the next piece of a long string. Returns the offset in `replies` at which encoding
   * continues.
   */
  #encodePiece(replies: Buffer, at: number, { end, form }: LongString, out: ByteWriter): number {
    const pieceEnd = Math.min(end, at + PIECE_BYTES)
    if (form === 'text') appendEscaped(out, replies, at, pieceEnd)
    else appendBase64(out, replies, at, pieceEnd)
    if (pieceEnd < end) return pieceEnd
    this.#longString = null
    if (form === 'marked') out.raw(BASE64_CLOSE)
    else out.u8(QUOTE)
    this.#endValue(out)
    return end + 2
  }

  /**
   * Writes what follows a JSON value: the closing bracket of each array that the value completes,
   * and then a comma if more elements follow, or else the end of the reply object.
   */
  #endValue(out: ByteWriter): void {
    const missing = this.#missing
    for (let left = missing.pop(); left !== undefined; left = missing.pop()) {
      if (left > 1) {
        missing.push(left - 1)
        out.u8(COMMA)
        return
      }
      out.u8(CLOSE_BRACKET)
    }
    out.u8(CLOSE_BRACE)
  }
}

/** Whether the reply at the start of `replies` is an error. */
export function isErrorReply(replies: Buffer): boolean {
  return replies[0] === DASH
}

function appendBase64(out: ByteWriter, bytes: Buffer, start: number, end: number): ByteWriter {
  const text = bytes.toString('base64', start, end)
  const at = out.claim(text.length)
  out.buffer.write(text, at, 'latin1')
  return out
}

function numberAt(bytes: Buffer, start: number, end: number): number {
  let number = 0
  for (let at = start; at < end; at++) number = number * 10 + (bytes[at] as number) - ZERO
  return number
}
