/**
 * Batch: encoded operations for one member, with their callbacks. It keeps the bytes until all
 * operations are answered, so that unanswered ones can be retried. Batches are reused.
 */

import { ByteReader, ByteWriter, NO_BYTES } from '../../lib/bytes.ts'
import type { Done } from '../../model/errors.ts'
import type { Timing } from '../../model/timing.ts'
import { type Op, Operation, type Outcome, operationRow, type Requester } from '../operation.ts'
import { FULL_BATCH_BYTES } from '../options.ts'
import type { ResponseRoom } from '../response-room.ts'
import { MAX_BATCH_OPERATIONS } from './batch-messages.ts'
import { readOperation, writeOperation } from './operation-messages.ts'

const COUNT_BYTES = 2
const SENT_BYTES = 6
const SLOT_BYTES = 2
const LENGTH_BYTES = 4
/**
 * The initial buffer size of a batch in bytes. It is small because many batches can exist at once:
 * while a member does not respond, as many as one batch per client piles up for it.
 */
const CAPACITY = 512
const NOBODY: Done<Outcome> = () => {}

/** An operation that must be retried, with its callback. The operation is a deep copy. */
export interface Unexecuted {
  readonly operation: Operation
  readonly done: Done<Outcome>
}

/**
 * The operations of one connection on one slot that must be retried. Each connection has its own
 * queue, so that a connection that waits for response memory does not delay other connections.
 */
export interface SlotRetry {
  readonly slot: number
  readonly account: object | undefined
  deadlineMs: number
  /** The number of operations whose retry is in progress as a single request, outside any batch. */
  inFlight: number
  /** Operations to retry, in order, once `inFlight` is 0. */
  readonly queue: Unexecuted[]
}

/**
 * Operations of different kinds never share a batch.
 *
 * - `plain`: operations for a primary, which responds at once.
 * - `acknowledged`: writes for a primary that responds only after a replica has acknowledged them.
 * - `replica-read`: reads that the receiver answers from its replica.
 */
export type BatchKind = 'plain' | 'acknowledged' | 'replica-read'

export class Batch {
  /** The name of the member that receives the batch. */
  name = ''
  kind: BatchKind = 'plain'
  /** Identifies the batch in `Operation.batch`. Unique on this member, and above 0. */
  number = 0
  deadlineMs = 0
  /** When the batch's first operation was received, by `Clock.now`. */
  receivedMs = 0
  /** True if the batch was sent and its response was lost, so it may have been executed. */
  isLost = false
  /**
   * The number of operations that are answered. Results arrive in order, so this is also the index
   * of the next unanswered operation.
   */
  answered = 0
  readonly #writer = new ByteWriter(CAPACITY)
  count = 0
  sent: Buffer = NO_BYTES
  readonly #dones: Done<Outcome>[] = []
  readonly #starts: number[] = []
  readonly #keyStarts: number[] = []
  readonly #keyEnds: number[] = []
  readonly #hasPredecessor: boolean[] = []
  readonly #requesters: (Requester | null)[] = []
  readonly #rooms: (ResponseRoom | null)[] = []
  readonly #timings: (Timing | null)[] = []
  /** The operations of this batch that are being retried, by slot. */
  readonly retries = new Map<number, SlotRetry[]>()

  /** Starts a new batch. */
  open(name: string, kind: BatchKind, number: number, deadlineMs: number, receivedMs: number): this {
    this.kind = kind
    this.name = name
    this.number = number
    this.deadlineMs = deadlineMs
    this.receivedMs = receivedMs
    this.answered = 0
    this.isLost = false
    this.#writer.u16(0).u48(0)
    return this
  }

  /** Prepares the batch for reuse after all operations are answered, and drops all references. */
  clear(): void {
    for (let i = 0; i < this.count; i++) {
      this.#dones[i] = NOBODY
      this.#requesters[i] = null
      this.#rooms[i] = null
      this.#timings[i] = null
    }
    this.count = 0
    this.sent = NO_BYTES
    this.#writer.reset()
    this.retries.clear()
  }

  /** The size of the batch's buffer in bytes. */
  get capacity(): number {
    return this.#writer.capacity
  }

  get isFull(): boolean {
    return this.count === MAX_BATCH_OPERATIONS || this.#writer.length >= FULL_BATCH_BYTES
  }

  add(operation: Operation, slot: number, done: Done<Outcome>, maxStaleMs: number = 0): void {
    const i = this.count++
    const writer = this.#writer
    this.#starts[i] = writer.length
    writeOperation(writer.u16(slot), operation, maxStaleMs)
    const keyEnd = writer.length - (operation.valueEnd - operation.valueStart) - LENGTH_BYTES
    this.#keyEnds[i] = keyEnd
    this.#keyStarts[i] = keyEnd - (operation.keyEnd - operation.keyStart)
    this.#dones[i] = done
    this.#hasPredecessor[i] = operation.batch === this.number
    operation.batch = this.number
    this.#requesters[i] = operation.requester
    this.#rooms[i] = operation.room
    this.#timings[i] = operation.timing
  }

  /**
   * Completes the message and returns it. `sentMs` comes from `HybridClock.sentMs`. Nothing can be
   * added afterwards. The bytes are valid until `clear`.
   */
  body(sentMs: number): Buffer {
    const body = this.#writer.view()
    body.writeUInt16BE(this.count)
    body.writeUIntBE(sentMs, COUNT_BYTES, SENT_BYTES)
    this.sent = body
    return body
  }

  done(i: number): Done<Outcome> {
    return this.#dones[i] as Done<Outcome>
  }

  code(i: number): Op {
    return this.sent[(this.#starts[i] as number) + SLOT_BYTES] as Op
  }

  slot(i: number): number {
    return this.sent.readUInt16BE(this.#starts[i] as number)
  }

  keyStart(i: number): number {
    return this.#keyStarts[i] as number
  }

  keyEnd(i: number): number {
    return this.#keyEnds[i] as number
  }

  /** Decodes operation `i` from the sent message, and returns a deep copy for a retry. */
  operation(i: number): Operation {
    const operation = readOperation(
      new ByteReader(this.sent, (this.#starts[i] as number) + SLOT_BYTES),
      new Operation(),
    )
    operation.requester = this.#requesters[i] as Requester | null
    operation.room = this.#rooms[i] as ResponseRoom | null
    operation.timing = this.#timings[i] as Timing | null
    if (this.isLost) operation.lostSince(this.sent.readUIntBE(COUNT_BYTES, SENT_BYTES))
    return operation.copy()
  }

  /** Whether the batch has an earlier operation of the same caller on the same slot. */
  hasPredecessor(i: number): boolean {
    return this.#hasPredecessor[i] as boolean
  }

  /**
   * Returns the indices of the unanswered operations that must not be resent. These are the
   * operations that are followed in this batch by a pipelined write to the same key. That later
   * write may have been executed already. A resent write would then undo it, and a resent read
   * would wrongly see it.
   */
  overwritten(): ReadonlySet<number> {
    const overwritten = new Set<number>()
    const keys = new Set<string>()
    for (let i = this.count - 1; i >= this.answered; i--) {
      const key = this.sent.toString('latin1', this.keyStart(i), this.keyEnd(i))
      if (keys.has(key)) overwritten.add(i)
      if (this.hasPredecessor(i) && operationRow(this.code(i))?.writes) keys.add(key)
    }
    return overwritten
  }
}
