/**
 * InFlightRequest: a command in progress, and its place in the order of the client's replies.
 *
 * The objects are reused. Most commands on local keys finish synchronously, so a client needs only
 * one object for all of them. The others come from a pool that all connections share.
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
import type { TrackedRead } from '../session/tracked-client.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { Rank } from '../table/rank.ts'
import { BufferedReply } from './buffered-reply.ts'
import type { ReadsBehind } from './reads-behind.ts'
import type { Lane, OrderedCommand } from './request-order.ts'

/** Empty arguments, passed to commands whose reply does not depend on their arguments. */
export const NO_ARGUMENTS = new Arguments()

/** The room of an idle request. A real one would keep its connection in memory. */
const NO_ROOM = null as unknown as Room

/**
 * The pool keeps at most this many idle requests after a burst. Each request takes one or two KiB
 * of memory.
 */
const MAX_IDLE_REQUESTS = 2048

/** Receives the result of the operation. */
export interface RequestOwner {
  countError(request: InFlightRequest, text: string, isOfScript: boolean): void
  arrived(request: InFlightRequest, result: Outcome | CacheError): void
}

export class InFlightRequest implements OrderedCommand {
  operation: Operation = new Operation()
  readonly done: Done<Outcome>
  owner: RequestOwner | null = null
  /** True once the call that has begun the command has returned without its reply. */
  isLate = false
  /** True once the reply is complete. */
  isFinished = false
  /** True once the command may leave the queue: it has finished, and its call has returned. */
  hasEnded = false
  /** True if the command has a start time of its own, not that of its socket read. */
  isTimed = false
  /** True if the command began behind another one, so that client memory is reserved for it. */
  isCharged = false
  /** False if the code of the command may still refer to this object after the reply. */
  isReusable = true
  command: ResolvedCommand | null = null
  args: Arguments = NO_ARGUMENTS
  silent = false
  lane: Lane | null = null
  mayRepeat = false
  isSplit = false
  rank: Rank = Rank.None
  moreLanes: Lane[] | null = null
  /** The memory of the arguments that the command keeps until it has finished. */
  bytes = 0
  /** The number of keys that the work limit has charged for the command. */
  workKeys = 0
  startedMs = 0
  /** The reservation of client memory for the reply. Valid until the reply has been written. */
  room: Room = NO_ROOM
  /** Buffers the reply of this request until the client's earlier commands have been answered. */
  readonly held: BufferedReply
  isHeld = false
  /** Set if the request stands for several GETs, which have been executed. */
  reads: ReadsBehind | null = null
  next: InFlightRequest | null = null
  /** The number of messages that the command has yet to send. `null` if it publishes none. */
  unsentMessages: number | null = null
  /** Publishes the command's next message, while that message waits for earlier commands. */
  publish: (() => void) | null = null
  /** The keys that the command reads, if the client tracks them. Set until the reply is written. */
  read: TrackedRead | null = null
  readonly timing: Timing
  readonly #key = Buffer.alloc(PREFIX_BYTES + MAX_LOGGED_BYTES)
  #keyBytes = 0

  constructor(clock: Clock) {
    this.timing = new Timing(clock)
    this.held = new BufferedReply({ countError: (text, isOfScript) => this.owner?.countError(this, text, isOfScript) })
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

  /** Puts a request back into the pool. Its command must have finished. */
  giveBack(request: InFlightRequest): void {
    request.owner = null
    request.room = NO_ROOM
    request.release()
    if (this.#idle.length < MAX_IDLE_REQUESTS) this.#idle.push(request)
  }
}
