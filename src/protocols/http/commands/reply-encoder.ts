/**
 * Reply encoder: turns the RESP2 replies of one request into the JSON of the Upstash REST API.
 *
 * A reply becomes `{"result":...}` or `{"error":"..."}`. Commands, scripts and other members all
 * produce RESP, so this is the only code that knows both formats. It can stop between two values,
 * so that a long response never exists as a whole in JSON, which can be six times as large.
 */
import type { ByteWriter } from '../../../lib/bytes.ts'
import { CLOSE_BRACE, CLOSE_BRACKET, COMMA, OPEN_BRACKET, QUOTE } from '../../requests/json-scanner.ts'
import { appendBytes } from '../json/json-text.ts'

const CR = 0x0d
const ZERO = 0x30
const DASH = 0x2d
const PLUS = 0x2b
const COLON = 0x3a
const DOLLAR = 0x24
const STAR = 0x2a

const RESULT = Buffer.from('{"result":')
const NULL = Buffer.from('null')
const OK = Buffer.from('OK')

export class ReplyEncoder {
  #isList = false
  #isBase64 = false
  #hasBegun = false
  /** For each open array, the outermost first: the number of its missing elements. */
  readonly #missing: number[] = []

  /** `isList`: the response is an array of replies. `isBase64`: strings are encoded in base64. */
  open(isList: boolean, isBase64: boolean): void {
    this.#isList = isList
    this.#isBase64 = isBase64
    this.#hasBegun = false
  }

  /**
   * Encodes `replies[at, end)`, which ends with a complete reply. Stops early once `out` has
   * `enoughBytes`. Returns the position at which to continue.
   */
  encode(replies: Buffer, at: number, end: number, out: ByteWriter, enoughBytes: number): number {
    while (at < end && out.length < enoughBytes) {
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

  /** Encodes one value or the header of an array, and returns its end. */
  #encodeValue(replies: Buffer, at: number, out: ByteWriter): number {
    const type = replies[at]
    const isNested = this.#missing.length > 0
    const start = at + 1
    let lineEnd = start
    while (lineEnd < replies.length && replies[lineEnd] !== CR) lineEnd++
    let end = lineEnd + 2
    if (type === DASH) {
      out.raw(Buffer.from(JSON.stringify({ error: replies.toString('utf8', start, lineEnd) })))
      if (!isNested) return end
    } else if (type === COLON) {
      out.raw(replies, start, lineEnd)
    } else if (type === PLUS) {
      // Clients do not decode the result "OK", but some decode every string in an array.
      if (!isNested && OK.compare(replies, start, lineEnd) === 0) out.u8(QUOTE).raw(OK).u8(QUOTE)
      else this.#encodeString(replies, start, lineEnd, out)
    } else if (type !== DOLLAR && type !== STAR) {
      throw new Error(`a RESP2 reply begins with the byte ${type}`)
    } else if (replies[start] === DASH) {
      out.raw(NULL)
    } else {
      const length = numberAt(replies, start, lineEnd)
      if (type === DOLLAR) {
        this.#encodeString(replies, end, end + length, out)
        end += length + 2
      } else if (length > 0) {
        this.#missing.push(length)
        out.u8(OPEN_BRACKET)
        return end
      } else out.u8(OPEN_BRACKET).u8(CLOSE_BRACKET)
    }
    this.#endValue(out)
    return end
  }

  #encodeString(bytes: Buffer, start: number, end: number, out: ByteWriter): void {
    if (!this.#isBase64) {
      appendBytes(out, bytes, start, end)
      return
    }
    const text = bytes.toString('base64', start, end)
    const at = out.u8(QUOTE).claim(text.length)
    out.buffer.write(text, at, 'latin1')
    out.u8(QUOTE)
  }

  /** Closes the arrays that the last value has completed, and the reply after the outermost one. */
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

function numberAt(bytes: Buffer, start: number, end: number): number {
  let number = 0
  for (let at = start; at < end; at++) number = number * 10 + (bytes[at] as number) - ZERO
  return number
}
