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
import type { Scan, ScanQuery } from '../../../cache/cache.ts'
import { ByteWriter } from '../../../lib/bytes.ts'
import type { Entry } from '../../../model/entry.ts'
import type { CacheError } from '../../../model/errors.ts'
import { CLOSE_BRACE, CLOSE_BRACKET, COLON, COMMA, OPEN_BRACE, OPEN_BRACKET } from '../../../requests/json-scanner.ts'
import type { Exchange, ResponseStream } from '../exchange.ts'
import { appendString, appendValue } from '../json/json-text.ts'
import { JSON_TYPE } from '../request/media-type.ts'

export const SKIPPED_KEYS_HEADER = 'x-jackdaw-skipped-keys'

/** A streamed response is written to the socket whenever this many bytes are buffered. */
const CHUNK_BYTES = 64 * 1024
/**
 * A paginated response (one with `limit`) ends at this size even if it has fewer entries, and links
 * to the next page.
 */
const MAX_PAGE_BYTES = 4 * 1024 * 1024

export interface ScanResponseOptions {
  /** If true, the response is an object of keys and values. Otherwise it is an array of keys. */
  readonly values: boolean
  /** Maximum number of entries, or `null` for a streamed response. */
  readonly limit: number | null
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
  readonly #scan: Scan
  readonly #options: ScanResponseOptions
  readonly #chunkBytes: number
  readonly #maxPageBytes: number
  readonly #out = new ByteWriter()
  #count = 0
  #skipped = 0
  #lastKey: Buffer | null = null
  #stream: ResponseStream | null = null
  #ended = false

  constructor(exchange: Exchange, query: ScanQuery, options: ScanResponseOptions) {
    this.#exchange = exchange
    this.#scan = exchange.cache.scan(query, () => this.#out.length)
    this.#options = options
    this.#chunkBytes = Math.min(CHUNK_BYTES, options.maxBytes)
    this.#maxPageBytes = Math.min(MAX_PAGE_BYTES, options.maxBytes)
    this.#out.u8(options.values ? OPEN_BRACE : OPEN_BRACKET)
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
      else if (!this.#appendAll(page.entries)) this.#finish(true)
      else if (page.done) this.#finish(false)
      else this.#flush()
    })
  }

  /**
   * Appends the entries to the response. Returns false if the page is full and entries are left
   * over.
   */
  #appendAll(entries: readonly Entry[]): boolean {
    for (const entry of entries) {
      const { limit } = this.#options
      if (limit !== null && (this.#count === limit || this.#out.length >= this.#maxPageBytes)) return false
      if (!isUtf8(entry.keyBytes())) {
        this.#skipped++
        continue
      }
      this.#append(entry)
    }
    return true
  }

  #append(entry: Entry): void {
    const out = this.#out
    if (this.#count++ > 0) out.u8(COMMA)
    appendString(out, entry.key, entry.keyStart, entry.keyEnd)
    if (this.#options.values) {
      out.u8(COLON)
      appendValue(out, entry)
    }
    if (this.#options.limit !== null) this.#lastKey = entry.keyBytes()
  }

  #finish(more: boolean): void {
    this.#out.u8(this.#options.values ? CLOSE_BRACE : CLOSE_BRACKET)
    if (this.#stream !== null) {
      this.#stream.write(this.#out.view())
      this.#stream.endStream(this.#skipped > 0 ? [SKIPPED_KEYS_HEADER, String(this.#skipped)] : undefined)
    } else {
      if (this.#skipped > 0) this.#exchange.header(SKIPPED_KEYS_HEADER, String(this.#skipped))
      if (more && this.#lastKey !== null) this.#exchange.header('link', this.#options.linkAfter(this.#lastKey))
      this.#exchange.send(200, JSON_TYPE, this.#out.view())
    }
    this.#end()
  }

  /**
   * Sends the buffered output if it is large enough, and requests the next page of the scan once
   * the socket has accepted it. Each page is requested in a new turn of the event loop, so that
   * other requests are served in between.
   */
  #flush(): void {
    const { barrier, context, isHead } = this.#exchange
    const next = barrier.around(() => this.#next())
    if (this.#options.limit !== null || this.#out.length < this.#chunkBytes) {
      context.clock.soon(next)
      return
    }
    this.#stream ??= this.#exchange.beginStream(JSON_TYPE, SKIPPED_KEYS_HEADER)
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
