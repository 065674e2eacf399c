/**
 * InFlightRequest: a command's operation in progress, and its place in the order of the client's
 * replies.
 *
 * The objects are reused. An operation on a local key finishes synchronously, so a client needs
 * only one object for all such operations. For keys at other members, the objects come from a pool
 * that all connections share.
 */
import { Operation, type Outcome } from '../../cache/operation.ts'
import type { Room } from '../../connections/room-queue.ts'
import { copyBytes, NO_BYTES } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import type { CacheError, Done } from '../../model/errors.ts'
import { clientKey, PREFIX_BYTES } from '../../model/stored-key.ts'
import { Timing } from '../../model/timing.ts'
import { MAX_LOGGED_BYTES } from '../../observability/slow-log.ts'
import { Arguments } from '../arguments.ts'
import type { ErrorCounter } from '../reply-writer.ts'
import type { TrackedRead } from '../session/tracked-client.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { BufferedReply } from './buffered-reply.ts'

/** Empty arguments, passed to commands whose reply does not depend on their arguments. */
export const NO_ARGUMENTS = new Arguments()

/**
 * The pool keeps at most this many idle requests after a burst. Each request takes one or two KiB
 * of memory.
 */
const MAX_IDLE_REQUESTS = 2048

type RequestState = 'idle' | 'running' | 'late' | 'finished'

/** Receives the result of the operation. */
export interface RequestOwner {
  readonly errors: ErrorCounter
  arrived(request: InFlightRequest, result: Outcome | CacheError): void
}

export class InFlightRequest {
  operation: Operation = new Operation()
  readonly done: Done<Outcome>
  owner: RequestOwner | null = null
  state: RequestState = 'idle'
  command: ResolvedCommand | null = null
  args: Arguments = NO_ARGUMENTS
  silent = false
  slot = 0
  startedMs = 0
  /**
   * The reservation of client memory for this request's reply. It is `null` again once the reply
   * has been written.
   */
  room: Room | null = null
  /** Buffers the reply of this request until the client's earlier commands have been answered. */
  readonly held: BufferedReply
  isHeld = false
  next: InFlightRequest | null = null
  /** The keys that the command reads, if the client tracks them. Set until the reply is written. */
  read: TrackedRead | null = null
  readonly timing: Timing
  readonly #key = Buffer.alloc(PREFIX_BYTES + MAX_LOGGED_BYTES)
  #keyBytes = 0

  constructor(clock: Clock) {
    this.timing = new Timing(clock)
    this.held = new BufferedReply({ countError: (text, isOfScript) => this.owner?.errors.countError(text, isOfScript) })
    this.done = (error, outcome) => this.owner?.arrived(this, error === null ? outcome : error)
  }

  /**
   * The beginning of the request's key, without the database prefix, as `keepKey` has saved it for
   * the slow log.
   */
  get key(): Buffer {
    return clientKey(this.#key.subarray(0, this.#keyBytes))
  }

  /**
   * Copies the beginning of the key for the slow log, because the input buffer may be overwritten
   * before the operation finishes.
   */
  keepKey(): void {
    const { key, keyStart, keyEnd } = this.operation
    this.#keyBytes = Math.min(keyEnd - keyStart, this.#key.length)
    copyBytes(key, keyStart, keyStart + this.#keyBytes, this.#key, 0)
  }

  /**
   * Drops the references to the input buffer and to the client, so that an idle request does not
   * keep them in memory.
   */
  release(): void {
    this.operation.key = NO_BYTES
    this.operation.value = NO_BYTES
    this.operation.requester = null
    this.operation.room = null
    this.args = NO_ARGUMENTS
  }
}

export class InFlightRequestPool {
  readonly #clock: Clock
  readonly #idle: InFlightRequest[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  take(owner: RequestOwner): InFlightRequest {
    const request = this.#idle.pop() ?? new InFlightRequest(this.#clock)
    request.owner = owner
    return request
  }

  /** Puts a request back into the pool. Its operation must have finished. */
  giveBack(request: InFlightRequest): void {
    request.owner = null
    request.state = 'idle'
    request.release()
    if (this.#idle.length < MAX_IDLE_REQUESTS) this.#idle.push(request)
  }
}
