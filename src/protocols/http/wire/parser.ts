/**
 * Request parser: reads HTTP/1.1 requests (RFC 9112), one at a time, with llhttp in strict mode.
 *
 * llhttp is the `HTTPParser` of Node, which is not a documented interface. Only this file uses it,
 * and parser.test.ts fails if a new version of Node changes it
 * (docs/decisions/code.md#http-on-sockets).
 *
 * llhttp parses all input that it gets, and a pipeline can have thousands of requests. So the input
 * is passed to llhttp in pieces that end where a request may end: after a body of known length, or
 * after an empty line. Only llhttp decides whether the request does end there. If llhttp finds the
 * start of another request within a piece, the input counts as malformed.
 */
import { HttpRequest } from './request.ts'

/**
 * The part of Node's `HTTPParser` that this file uses. Callbacks are stored at the numeric indexes
 * `HTTPParser.kOn...`.
 */
interface NodeParser {
  initialize(type: number, resource: object, maxHeadBytes: number, lenientFlags: number): void
  /** Returns the number of bytes that were parsed. */
  execute(input: Buffer): number | ParseError
  close(): void
  [callback: number]: ((...values: never[]) => unknown) | null
}

interface ParseError {
  readonly code: string
  readonly bytesParsed: number
  /** The description of the error. llhttp has fixed texts, which quote no input. */
  readonly reason: string
}

type Constant = 'REQUEST' | 'kLenientNone' | 'kOnHeaders' | 'kOnHeadersComplete' | 'kOnBody' | 'kOnMessageComplete'

const { HTTPParser, methods } = process.getBuiltinModule('node:_http_common') as {
  readonly HTTPParser: Readonly<Record<Constant, number>> & (new () => NodeParser)
  /** The names of the HTTP methods, indexed by their numbers in llhttp. */
  readonly methods: readonly string[]
}

/**
 * Maximum input for one call of llhttp, except within a body that has a `Content-Length`. The limit
 * bounds the time of a call to about 10 ms, even for a body of tiny chunks, each of which costs a
 * callback.
 */
const MAX_PIECE_BYTES = 16 * 1024
/**
 * Maximum number of header names and values in one request, which is 1,000 headers. llhttp limits
 * only the total bytes of the headers, but even an empty header takes memory.
 */
const MAX_FIELDS = 2 * 1000
const EMPTY_LINE = Buffer.from('\r\n\r\n')
const CR = 0x0d
const LF = 0x0a

const NOT_HTTP = 'this is not a valid HTTP/1.1 request'
/**
 * The message for an invalid URL names the usual cause: curl percent-encodes UTF-8 in the path, but
 * not in the query.
 */
const INVALID_URL = 'the URL is invalid: percent-encode all characters other than printable ASCII, as UTF-8'

/**
 * The progress of the current request. After `complete`, the caller must call `next()`. The three
 * error states are final.
 */
export type ParserState = 'head' | 'body' | 'complete' | 'malformed' | 'url-too-long' | 'head-too-long'

export class RequestParser {
  /** The head of the current request. The object is overwritten when the next head is complete. */
  readonly request = new HttpRequest()
  state: ParserState = 'head'
  /** Why the input is `malformed`, as a message for the client. */
  problem = NOT_HTTP
  /**
   * The number of bytes of the current request that were parsed so far, without empty lines before
   * it.
   */
  requestBytes = 0
  /** The number of bytes still to come of a body with a `Content-Length`. 0 for a chunked body. */
  missingBytes = 0
  readonly #parser = new HTTPParser()
  readonly #maxHeadBytes: number
  #isInFirstLine = true
  readonly #onBody: (bytes: Buffer) => void
  /**
   * The header fields and the request target that llhttp has delivered before the end of the
   * request head. llhttp delivers them early, in several parts, if a request has many headers.
   */
  #earlyFields: string[] = []
  #earlyTarget = ''
  #isUpgrade = false
  #wantsChunks = false

  /**
   * `onBody` gets each part of a body. The bytes are valid during the call, which must not throw.
   */
  constructor(maxHeadBytes: number, onBody: (bytes: Buffer) => void) {
    this.#maxHeadBytes = maxHeadBytes
    this.#onBody = onBody
    this.#parser[HTTPParser.kOnHeaders] = this.#onHeaders
    this.#parser[HTTPParser.kOnHeadersComplete] = this.#onHead
    this.#parser[HTTPParser.kOnMessageComplete] = this.#onComplete
    this.#initialize()
  }

  /**
   * Passes the next piece of `input`, from offset `start` on, to llhttp, and returns the offset
   * after that piece. A piece never extends beyond the end of a request head or of a request, so
   * the caller can act at those points. The parser's state must be `head` or `body`.
   */
  parse(input: Buffer, start: number): number {
    const isPlainBody = this.missingBytes > 0
    const end = isPlainBody ? Math.min(start + this.missingBytes, input.length) : endOfPiece(input, start)
    const piece = end - start === input.length ? input : input.subarray(start, end)
    if (this.requestBytes > 0 || piece.length > 2 || (piece[0] !== CR && piece[0] !== LF)) {
      this.requestBytes += piece.length
    }
    if (isPlainBody) {
      this.missingBytes -= piece.length
      this.#onBody(piece)
    }
    const parsed = this.#parser.execute(piece)
    if (parsed !== piece.length) {
      this.state = 'malformed'
      if (typeof parsed === 'object') this.#fail(parsed, piece)
    } else if (this.#earlyFields.length > MAX_FIELDS || this.request.fields.length > MAX_FIELDS) {
      this.state = 'head-too-long'
    } else if (this.state === 'head') this.#isInFirstLine &&= this.requestBytes === 0 || !piece.includes(LF)
    return end
  }

  #fail(error: ParseError, piece: Buffer): void {
    this.problem = problemOf(error)
    if (error.code !== 'HPE_HEADER_OVERFLOW') return
    const isUrl = this.#isInFirstLine && !piece.subarray(0, error.bytesParsed).includes(LF)
    this.state = isUrl ? 'url-too-long' : 'head-too-long'
  }

  /** Continues with the next request. The state must be `complete`. */
  next(): void {
    this.state = 'head'
    this.requestBytes = 0
    this.#isInFirstLine = true
    // After an `Upgrade` request, Node's parser no longer reports errors, so it is initialized
    // again.
    if (this.#isUpgrade) this.#initialize()
  }

  /** Frees the memory of llhttp. The parser must not be used afterwards. */
  close(): void {
    this.#parser.close()
  }

  #initialize(): void {
    this.#parser.initialize(HTTPParser.REQUEST, {}, this.#maxHeadBytes, HTTPParser.kLenientNone)
  }

  /**
   * Collects a part of the headers of a long head. llhttp also calls this function for trailers,
   * which are ignored.
   */
  readonly #onHeaders = (fields: readonly string[], target: string): void => {
    if (this.state !== 'head') return
    this.#earlyFields.push(...fields)
    this.#earlyTarget += target
  }

  readonly #onHead = (
    major: number,
    minor: number,
    fields: readonly string[] | undefined,
    method: number,
    target: string | undefined,
    _status: undefined,
    _reason: undefined,
    isUpgrade: boolean,
    keepAlive: boolean,
  ): number => {
    if (this.state !== 'head') {
      this.state = 'malformed'
      return 0
    }
    const { request } = this
    // Node's list of method names lacks the newest methods of llhttp, such as QUERY.
    request.method = methods[method] ?? 'OTHER'
    request.target = target ?? this.#earlyTarget
    request.version = major === 1 && minor === 1 ? '1.1' : `${major}.${minor}`
    // The connection closes after a CONNECT request, because the input that follows is not HTTP.
    request.keepAlive = keepAlive && request.method !== 'CONNECT'
    request.fields = fields ?? this.#earlyFields
    if (fields === undefined) {
      this.#earlyFields = []
      this.#earlyTarget = ''
    }
    this.#isUpgrade = isUpgrade
    this.missingBytes = Number(request.header('content-length') ?? 0)
    // Give llhttp a body callback only for chunked bodies, because Node copies each part of the
    // body into a new buffer for that callback. A body with a `Content-Length` bypasses llhttp's
    // callback: `parse` passes it on without a copy.
    const wantsChunks = this.missingBytes === 0
    if (wantsChunks !== this.#wantsChunks) this.#parser[HTTPParser.kOnBody] = wantsChunks ? this.#onChunk : null
    this.#wantsChunks = wantsChunks
    this.state = 'body'
    return 0
  }

  /** Node keeps a callback that it has called once, even after `#onHead` has removed it. */
  readonly #onChunk = (bytes: Buffer): void => {
    if (this.#wantsChunks) this.#onBody(bytes)
  }

  readonly #onComplete = (): void => {
    this.state = this.state === 'body' && this.missingBytes === 0 ? 'complete' : 'malformed'
  }
}

function problemOf({ code, reason }: ParseError): string {
  return code === 'HPE_INVALID_URL' ? INVALID_URL : `${NOT_HTTP}: ${reason}`
}

/**
 * Returns the offset up to which `input` is passed to llhttp in the next call. The piece ends after
 * the first empty line, because a request may end there. A line break at `start` is passed on its
 * own, because it may complete an empty line that began in the previous chunk of input.
 */
function endOfPiece(input: Buffer, start: number): number {
  if (input[start] === LF) return start + 1
  if (input[start] === CR && input[start + 1] === LF) return start + 2
  const at = input.indexOf(EMPTY_LINE, start)
  return Math.min(at === -1 ? input.length : at + EMPTY_LINE.length, start + MAX_PIECE_BYTES)
}
