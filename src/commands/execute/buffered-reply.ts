/**
 * BufferedReply: holds a reply that cannot be sent yet, because the client's earlier commands are
 * still unanswered or because the reply is not complete. The object can be reused after `moveTo`.
 */
import { type ErrorCounter, type Protocol, type ReplySink, ReplyWriter } from '../reply-writer.ts'

/** Size of the reply buffer. Most replies are shorter. */
const SLAB_BYTES = 512

export class BufferedReply implements ReplySink {
  readonly errors: ErrorCounter | null
  readonly #slabBytes: number
  #reply: ReplyWriter | null = null
  readonly #chunks: { readonly buffer: Buffer; readonly end: number }[] = []
  #bytes = 0

  constructor(errors: ErrorCounter | null = null, slabBytes: number = SLAB_BYTES) {
    this.errors = errors
    this.#slabBytes = slabBytes
  }

  /** Starts a reply in the given protocol version. */
  open(protocol: Protocol): this {
    this.reply.protocol = protocol
    return this
  }

  get reply(): ReplyWriter {
    this.#reply ??= new ReplyWriter(this, this.#slabBytes)
    return this.#reply
  }

  get bytes(): number {
    return this.#bytes + this.reply.length
  }

  take(buffer: Buffer, end: number): boolean {
    this.#bytes += end
    // A small copy comes from the pool of Node.js, and is cheaper than a new buffer for the writer.
    const isCopied = end <= SLAB_BYTES
    this.#chunks.push({ buffer: isCopied ? Buffer.from(buffer.subarray(0, end)) : buffer, end })
    return isCopied
  }

  /** Appends the buffered reply to `target`, and empties this buffer. */
  moveTo(target: ReplyWriter): void {
    if (this.#chunks.length > 0) for (const { buffer, end } of this.#chunks.splice(0)) target.adopt(buffer, end)
    this.#bytes = 0
    this.reply.moveTo(target)
  }
}

/** A sink that discards all replies, for example after CLIENT REPLY OFF. */
export const NOWHERE: ReplySink = { take: () => true }
