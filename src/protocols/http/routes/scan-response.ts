/**
 * Scan response: streams all matching keys as one JSON array or object, page by page, as fast as
 * the client reads.
 *
 * The first bytes are sent when 64 KiB are ready or the scan is complete. So a small response has a
 * `Content-Length` and is sent in one write, and a scan that fails early produces an error
 * response. If the scan fails later, the connection is reset, because a client could mistake
 * truncated JSON for a complete result. If the client stops reading, the scan pauses until the
 * server closes the connection. With `limit`, the whole response is buffered, because its `Link`
 * header depends on the last key.
 *
 * Keys that are not UTF-8 are omitted and counted. Their number is sent in a header if the response
 * is buffered, and in a trailer if it is streamed.
 */

import { isUtf8 } from 'node:buffer'
import type { Scan, ScanPage, ScanQuery } from '../../../cache/cache.ts'
import { HALF_CLOSE_MS } from '../../../cache/options.ts'
import { showAsJson } from '../../../collections/index.ts'
import { ByteWriter } from '../../../lib/bytes.ts'
import { Entry } from '../../../model/entry.ts'
import type { CacheError } from '../../../model/errors.ts'
import { CLOSE_BRACE, CLOSE_BRACKET, COLON, COMMA, OPEN_BRACE, OPEN_BRACKET } from '../../../requests/json-scanner.ts'
import type { Exchange, ResponseStream } from '../exchange.ts'
import { appendPlain, appendString, appendValue, isPlain } from '../json/json-text.ts'
import { JSON_TYPE } from '../request/media-type.ts'

export const SKIPPED_KEYS_HEADER = 'x-jackdaw-skipped-keys'

const SPACE = 0x20
/** A streamed response is written to the socket whenever this many bytes are buffered. */
const CHUNK_BYTES = 64 * 1024
/**
 * A paginated response (one with `limit`) ends at this size even if it has fewer entries, and links
 * to the next page.
 */
const MAX_PAGE_BYTES = 4 * 1024 * 1024

export interface ScanResponseOptions {
  /** Returns the `Link` header with the URL of the page that begins after `key`. */
  readonly linkAfter: (key: Buffer) => string
  /**
   * The size at which the buffered response is sent. The last entries that were added may exceed
   * it.
   */
  readonly maxBytes: number
}

export class ScanResponse {
  readonly #exchange: Exchange
  readonly #query: ScanQuery
  readonly #scan: Scan
  readonly #options: ScanResponseOptions
  readonly #chunkBytes: number
  readonly #maxPageBytes: number
  readonly #out = new ByteWriter()
  #count = 0
  #skipped = 0
  /** Has the last key of the response. */
  readonly #last = new Entry()
  /** When the search began or last wrote to the socket, by `Clock.now`. */
  #probedMs: number
  #stream: ResponseStream | null = null
  #ended = false

  constructor(exchange: Exchange, query: ScanQuery, options: ScanResponseOptions) {
    this.#exchange = exchange
    this.#scan = exchange.cache.scan(query, () => this.#out.length)
    this.#query = query
    this.#options = options
    this.#probedMs = exchange.context.clock.now()
    this.#chunkBytes = Math.min(CHUNK_BYTES, options.maxBytes)
    this.#maxPageBytes = Math.min(MAX_PAGE_BYTES, options.maxBytes)
    this.#out.u8(query.values ? OPEN_BRACE : OPEN_BRACKET)
  }

  start(): void {
    this.#exchange.onAbort(() => this.#end())
    this.#next()
  }

  #next(): void {
    if (this.#ended) return
    this.#scan.next((error, page) => {
      if (this.#ended) return
      if (error !== null) this.#fail(error)
      else this.#appendPage(page)
    })
  }

  #appendPage({ entries, done }: ScanPage): void {
    const { limit, values } = this.#query
    for (const entry of entries) {
      if (limit !== undefined && (this.#count === limit || this.#out.length >= this.#maxPageBytes)) {
        this.#finish(true)
        return
      }
      const refusal = values ? showAsJson(entry) : null
      if (refusal !== null) {
        this.#fail(refusal)
        return
      }
      this.#append(entry)
    }
    if (done) this.#finish(false)
    else this.#flush()
  }

  #append(entry: Entry): void {
    const { key, keyStart, keyEnd } = entry
    const out = this.#out
    const isPlainKey = isPlain(key, keyStart, keyEnd)
    if (!isPlainKey && !isUtf8(entry.keyBytes())) {
      this.#skipped++
      return
    }
    if (this.#count++ > 0) out.u8(COMMA)
    if (isPlainKey) appendPlain(out, key, keyStart, keyEnd)
    else appendString(out, key, keyStart, keyEnd)
    if (this.#query.values) appendValue(out.u8(COLON), entry)
    this.#last.setKey(key, keyStart, keyEnd)
  }

  #finish(more: boolean): void {
    this.#out.u8(this.#query.values ? CLOSE_BRACE : CLOSE_BRACKET)
    if (this.#stream !== null) {
      this.#stream.write(this.#out.view())
      this.#stream.endStream(this.#skipped > 0 ? [SKIPPED_KEYS_HEADER, String(this.#skipped)] : undefined)
    } else {
      if (this.#skipped > 0) this.#exchange.header(SKIPPED_KEYS_HEADER, String(this.#skipped))
      if (more && this.#count > 0) this.#exchange.header('link', this.#options.linkAfter(this.#last.keyBytes()))
      this.#exchange.send(200, JSON_TYPE, this.#out.view())
    }
    this.#end()
  }

  /**
   * Sends the buffered output if it is large enough, and requests the next page of the scan once
   * the socket has accepted it.
   */
  #flush(): void {
    const { boundary, context, gone, isHead } = this.#exchange
    const next = boundary.around(() => this.#next())
    // Only a write shows whether the client has left, or has just closed its side and still reads.
    const needsProbe = gone && context.clock.now() - this.#probedMs >= HALF_CLOSE_MS
    if (this.#query.limit !== undefined || (this.#out.length < this.#chunkBytes && !needsProbe)) {
      context.clock.soon(next)
      return
    }
    this.#probedMs = context.clock.now()
    if (this.#out.length === 0) this.#out.u8(SPACE)
    this.#stream ??= this.#exchange.beginStream(JSON_TYPE)
    if (isHead) {
      this.#stream.endStream()
      this.#end()
      return
    }
    this.#stream.write(this.#out.view(), next)
    this.#out.recycle()
  }

  #fail(error: CacheError): void {
    const { context } = this.#exchange
    if (this.#stream !== null) {
      context.counters.brokenStreamsTotal++
      context.logger.warn({ code: error.code, route: this.#exchange.route }, 'response aborted: scan failed')
      this.#stream.destroy()
    } else {
      this.#exchange.fail(error)
    }
    this.#end()
  }

  #end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#scan.close()
    this.#out.recycle()
  }
}
