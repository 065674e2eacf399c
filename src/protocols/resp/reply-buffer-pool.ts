/**
 * ReplyBufferPool: reply buffers that all connections share.
 *
 * A connection borrows a buffer while it writes, which is less than one event-loop turn, so a few
 * buffers serve thousands of connections.
 *
 * Replies from other members and Pub/Sub messages reach many connections in one turn. Each
 * connection then keeps its buffer until the end of the turn, so that its replies leave in one
 * write. If all buffers are borrowed, the connection that has had one for longest flushes early.
 * Allocating more would be expensive: the garbage collector counts the bytes of buffers and would
 * mark the whole heap every few hundred allocations.
 */
import { NOWHERE } from './execute/buffered-reply.ts'
import { type ErrorCounter, type Protocol, type ReplySink, ReplyWriter } from './wire/reply-writer.ts'

export const SLAB_BYTES = 64 * 1024
/** More buffers exist only while more connections cannot return theirs. */
const MAX_SLABS = 16

/** A borrower can flush and return its buffer at any time when asked. */
export interface BufferUser {
  giveBack(): void
}

export class ReplyBufferPool {
  readonly #errors: ErrorCounter | null
  readonly #idle: ReplyWriter[] = []
  /** In the order in which they borrowed. */
  readonly #borrowers = new Set<BufferUser>()

  constructor(errors: ErrorCounter | null = null) {
    this.#errors = errors
  }

  borrow(sink: ReplySink, protocol: Protocol): ReplyWriter {
    const writer = this.#idle.pop() ?? this.#reclaimed() ?? new ReplyWriter(sink, SLAB_BYTES, this.#errors)
    writer.attach(sink, protocol)
    return writer
  }

  /** From now on, the pool may ask the borrower to return its buffer, until `keep` is called. */
  mayReclaim(borrower: BufferUser): void {
    this.#borrowers.add(borrower)
  }

  /** The borrower is writing, or has returned its buffer. */
  keep(borrower: BufferUser): void {
    this.#borrowers.delete(borrower)
  }

  /** Returns a buffer, which must be empty. */
  giveBack(writer: ReplyWriter): void {
    writer.attach(NOWHERE, 2)
    if (this.#idle.length < MAX_SLABS) this.#idle.push(writer)
  }

  #reclaimed(): ReplyWriter | undefined {
    if (this.#borrowers.size < MAX_SLABS) return undefined
    for (const borrower of this.#borrowers) {
      this.#borrowers.delete(borrower)
      borrower.giveBack()
      break
    }
    return this.#idle.pop()
  }
}
