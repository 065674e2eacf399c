/**
 * Search stream: sends all matching keys page by page, as fast as the client reads.
 *
 * A message has about 64 KiB of keys and values, or one larger entry. That size is below the
 * default message size limit of gRPC clients. While the client does not read, the scan pauses and
 * nothing is buffered. After `stallTimeoutMs` without reading, the call fails. The scan also ends
 * if the call is cancelled or its deadline passes.
 */
import type { ServerWritableStream } from '@grpc/grpc-js'
import type { Scan } from '../../cache/cache.ts'
import { showAsJson } from '../../collections/index.ts'
import { ByteWriter, NO_BYTES } from '../../lib/bytes.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Entry } from '../../model/entry.ts'
import { CacheError } from '../../model/errors.ts'
import type { ErrorBoundary } from '../../requests/error-boundary.ts'
import { encodeCursor, encodeEntry } from './entry-encoding.ts'
import type { GrpcCounters } from './grpc-stats.ts'
import type { SearchRequest } from './messages.ts'
import { statusOf } from './status.ts'

const MESSAGE_BYTES = 64 * 1024
/** The first size of the buffer for the last key. */
const KEY_BYTES = 64

export type SearchCall = ServerWritableStream<unknown, Buffer>

export interface SearchStreamOptions {
  readonly clock: Clock
  readonly counters: GrpcCounters
  /**
   * How long the client may leave a message unread before the call fails. 0 disables this timeout.
   */
  readonly stallTimeoutMs: number
}

export class SearchStream {
  readonly #call: SearchCall
  readonly #scan: Scan
  readonly #boundary: ErrorBoundary
  readonly #options: SearchStreamOptions
  readonly #limit: number
  readonly #hasValues: boolean
  readonly #lastKey = new ByteWriter(KEY_BYTES)
  /** The encoded entries of the next message. */
  #entries: Buffer[] = []
  #bytes = 0
  #count = 0
  #stall: Timer | null = null
  #deadline: Timer | null = null
  #ended = false

  constructor(
    { limit, values }: SearchRequest,
    call: SearchCall,
    scan: Scan,
    boundary: ErrorBoundary,
    options: SearchStreamOptions,
  ) {
    this.#boundary = boundary
    this.#call = call
    this.#scan = scan
    this.#options = { ...options, clock: boundary.clock(options.clock) }
    this.#limit = limit === 0 ? Number.POSITIVE_INFINITY : limit
    this.#hasValues = values
  }

  start(): void {
    this.#call.on('cancelled', () => this.#end())
    // A timer ends the scan at the deadline of the call, because grpc-js emits no 'cancelled' event
    // for the deadline while the client does not read.
    const { clock } = this.#options
    const deadlineMs = Number(this.#call.getDeadline())
    if (Number.isFinite(deadlineMs)) this.#deadline = clock.after(deadlineMs - clock.wallMs(), () => this.#end())
    this.#next()
  }

  #next(): void {
    if (this.#ended) return
    this.#scan.next((error, page) => {
      if (this.#ended) return
      if (error !== null) this.#fail(error)
      else this.#sendPage(page.entries[Symbol.iterator](), page.done)
    })
  }

  /** Sends the rest of a page, beginning with `first`, and then requests the following page. */
  #sendPage(entries: Iterator<Entry>, isLast: boolean, first: IteratorResult<Entry> = entries.next()): void {
    if (this.#ended) return
    const { clock } = this.#options
    for (let next = first; !next.done; next = entries.next()) {
      const entry = next.value
      if (this.#count === this.#limit) {
        this.#finish(this.#lastKey.view())
        return
      }
      const refusal = this.#hasValues ? showAsJson(entry) : null
      if (refusal !== null) {
        this.#fail(refusal)
        return
      }
      if (this.#bytes > 0 && this.#bytes + entry.bytes > MESSAGE_BYTES) {
        this.#send(this.#lastKey.view(), () => clock.queue.add(() => this.#sendPage(entries, isLast, next)))
        return
      }
      const { key, keyStart, keyEnd } = entry
      this.#entries.push(encodeEntry(entry, key, keyStart, keyEnd))
      this.#bytes += entry.bytes
      this.#count++
      this.#lastKey.reset()
      this.#lastKey.raw(key, keyStart, keyEnd)
    }
    if (isLast) this.#finish(NO_BYTES)
    else clock.soon(() => this.#next())
  }

  /**
   * Sends the collected entries as one message, and calls `next` when the message has been sent. So
   * only one message is in flight (backpressure). Without this wait, grpc-js would buffer 16
   * messages of any size, and could not end the call cleanly after its deadline.
   */
  #send(cursor: Buffer, next: () => void): void {
    const { clock, counters, stallTimeoutMs } = this.#options
    const message = Buffer.concat([...this.#entries, encodeCursor(cursor)])
    this.#entries = []
    this.#bytes = 0
    if (stallTimeoutMs > 0) {
      this.#stall = clock.after(stallTimeoutMs, () => {
        counters.timeoutsTotal++
        this.#fail(new CacheError('REQUEST_TIMEOUT', 'the client did not read the response in time'))
      })
    }
    this.#call.write(
      message,
      this.#boundary.around(() => {
        this.#stall?.cancel()
        if (!this.#ended) next()
      }),
    )
  }

  #finish(cursor: Buffer): void {
    this.#send(cursor, () => {
      this.#end()
      this.#call.end()
    })
  }

  #fail(error: CacheError): void {
    this.#end()
    this.#call.emit('error', statusOf(error))
  }

  #end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#stall?.cancel()
    this.#deadline?.cancel()
    this.#scan.close()
  }
}
