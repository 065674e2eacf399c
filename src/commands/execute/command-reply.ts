/**
 * CommandReply: collects the reply of a command in memory, for scripts and atomic units, which do
 * not write to a connection.
 */
import { type Protocol, type ReplySink, ReplyWriter } from '../reply-writer.ts'

const SLAB_BYTES = 16 * 1024

export class CommandReply implements ReplySink {
  readonly writer = new ReplyWriter(this, SLAB_BYTES)
  #chunks: Buffer[] = []

  constructor(protocol: Protocol = 2) {
    this.open(protocol)
  }

  open(protocol: Protocol): this {
    this.writer.protocol = protocol
    return this
  }

  take(buffer: Buffer, end: number): boolean {
    const copy = Buffer.allocUnsafeSlow(end)
    buffer.copy(copy, 0, 0, end)
    this.#chunks.push(copy)
    return true
  }

  /**
   * Returns the collected reply and empties the collector. The reply has its own buffer, which
   * later commands do not overwrite.
   */
  toOwnBuffer(): Buffer {
    return this.#chunks.length === 0 ? this.writer.withdraw(true) : this.toBuffer()
  }

  /**
   * Returns the collected reply and empties the collector. The next command may overwrite the
   * returned buffer.
   */
  toBuffer(): Buffer {
    const last = this.writer.withdraw()
    if (this.#chunks.length === 0) return last
    const reply = Buffer.concat([...this.#chunks, last])
    // Free the chunks now, because a large reply is copied again before any garbage collection.
    for (const { buffer } of this.#chunks) (buffer as ArrayBuffer).transfer(0)
    this.#chunks = []
    return reply
  }
}
