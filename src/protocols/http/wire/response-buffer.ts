/**
 * Response buffer: collects responses, so that those to a pipeline leave in one write. Thousands of
 * small packets would fill the receive buffer of a client that writes before it reads.
 *
 * All connections of a listener share the buffer. It holds the bytes of one connection at a time,
 * which flushes them before it returns to the event loop.
 */
import { buffers } from '../../../lib/buffer-pool.ts'

const BUFFER_BYTES = 64 * 1024

export interface ResponseSink {
  /**
   * Sends `buffer[0, length)`. Returns false if the sink keeps the buffer. It must then release the
   * buffer to the pool.
   */
  take(buffer: Buffer, length: number): boolean
}

export class ResponseBuffer {
  #buffer = buffers.take(BUFFER_BYTES)
  #length = 0
  #sink: ResponseSink | null = null

  /** Appends `before` and `after` as Latin-1, and between them a copy of `body`. */
  append(sink: ResponseSink, before: string, body: Buffer, after: string = ''): void {
    const bytes = before.length + body.length + after.length
    if (sink !== this.#sink || this.#length + bytes > this.#buffer.length) this.flush()
    if (bytes > this.#buffer.length) this.#exchangeFor(bytes)
    this.#sink = sink
    const buffer = this.#buffer
    const bodyAt = this.#length + buffer.write(before, this.#length, 'latin1')
    buffer.set(body, bodyAt)
    if (after !== '') buffer.write(after, bodyAt + body.length, 'latin1')
    this.#length += bytes
  }

  flush(): void {
    const length = this.#length
    if (length === 0) return
    this.#length = 0
    if (this.#sink?.take(this.#buffer, length) === false) this.#buffer = buffers.take(BUFFER_BYTES)
    else if (this.#buffer.length > BUFFER_BYTES) this.#exchangeFor(BUFFER_BYTES)
  }

  #exchangeFor(bytes: number): void {
    buffers.release(this.#buffer)
    this.#buffer = buffers.take(bytes)
  }
}
