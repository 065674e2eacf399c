/**
 * Response buffer: collects the responses of all connections of a listener, and sends them at the
 * end of the event-loop turn, as Redis does.
 *
 * Responses to a pipeline then leave in one write. The writes to different connections directly
 * follow each other, so a proxy on the same machine is woken once and not for each response.
 */
import { buffers, MIN_POOLED_BYTES } from '../../../lib/buffer-pool.ts'
import { type Clock, coalesced } from '../../../lib/clock.ts'

const BUFFER_BYTES = 64 * 1024

export interface ResponseSink {
  /**
   * Writes `buffer[start, end)` to the socket. Returns true if the buffer may be reused at once.
   * Otherwise the sink calls `release`, if given, when the write has ended. The sink must not
   * append to the `ResponseBuffer` during this call.
   */
  take(buffer: Buffer, start: number, end: number, release?: () => void): boolean
}

export class ResponseBuffer {
  #buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES)
  #length = 0
  /**
   * The buffer holds the responses of many connections, one after the other. For each stretch of
   * it, these arrays record the connection that it goes to and the offset at which it ends.
   */
  readonly #sinks: (ResponseSink | null)[] = []
  readonly #ends: number[] = []
  #parts = 0
  readonly #flushSoon: () => void

  constructor(clock: Clock) {
    this.#flushSoon = coalesced(clock, 'soon', () => this.flush())
  }

  /**
   * Buffers a response for the connection `sink`: the text `before`, a copy of `body`, and the text
   * `after`. Both texts are encoded as Latin-1.
   */
  append(sink: ResponseSink, before: string, body: Buffer, after: string = ''): void {
    const bytes = before.length + body.length + after.length
    if (bytes >= MIN_POOLED_BYTES) {
      this.#sendInOwnBuffer(sink, before, body, after)
      return
    }
    if (this.#length + bytes > BUFFER_BYTES) this.flush()
    this.#length = writeTo(this.#buffer, this.#length, before, body, after)
    if (this.#parts === 0 || this.#sinks[this.#parts - 1] !== sink) this.#sinks[this.#parts++] = sink
    this.#ends[this.#parts - 1] = this.#length
    this.#flushSoon()
  }

  flush(): void {
    let isFree = true
    for (let i = 0, start = 0; i < this.#parts; i++) {
      const end = this.#ends[i] as number
      if (this.#sinks[i]?.take(this.#buffer, start, end) === false) isFree = false
      this.#sinks[i] = null
      start = end
    }
    this.#parts = this.#length = 0
    if (!isFree) this.#buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES)
  }

  #sendInOwnBuffer(sink: ResponseSink, before: string, body: Buffer, after: string): void {
    this.flush()
    const buffer = buffers.take(before.length + body.length + after.length)
    const release = (): void => buffers.release(buffer)
    if (sink.take(buffer, 0, writeTo(buffer, 0, before, body, after), release)) release()
  }
}

/**
 * Writes `before`, `body` and `after` to `buffer` at the offset `at`, and returns the offset after
 * them.
 */
function writeTo(buffer: Buffer, at: number, before: string, body: Buffer, after: string): number {
  const bodyAt = at + buffer.write(before, at, 'latin1')
  buffer.set(body, bodyAt)
  return bodyAt + body.length + (after === '' ? 0 : buffer.write(after, bodyAt + body.length, 'latin1'))
}
