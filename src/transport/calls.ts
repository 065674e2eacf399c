/**
 * Calls: requests and notifications between members, over the request channel.
 *
 * All calls of one turn of the event loop to one member are sent as one message. Numbers match
 * responses to calls. `CallKind` in `peer.proto` defines the bodies. A message is any number of:
 *
 *     u8 kind | u8 shape | u32 call number | u32 length | body
 *     shapes: 0 notification, 1 call, 2 response, 3 refused, 4 response too large
 *
 * Two members have two request connections, one opened by each. Calls normally use the connection
 * that the caller has opened, so they arrive in order. Batches of forwarded client operations need
 * no order, so a batch may use the other connection if it can share a message with responses that
 * are waiting there. Two members that forward to each other then need half as many messages.
 *
 * A call fails with `unreachable` if it was certainly not sent, `lost` if it may have arrived
 * (broken connection or timeout), `busy` if too much is queued for the member (backpressure), and
 * `refused` if the receiver does not know the kind or cannot read the body. A request that exceeds
 * the size limit of a message fails with `too large` before it is sent. If the response exceeds
 * that limit, the call fails with `response too large`, although the request was executed. Other
 * calls on the connection are not affected.
 */

import assert from 'node:assert/strict'
import { CallKind } from '../generated/peer.ts'
import { ByteReader, ByteWriter, MalformedError, NO_BYTES } from '../lib/bytes.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Link, LinkHandlers, LinkUser, PeerIdentity } from './links.ts'
import { MAX_MESSAGE_BYTES } from './transport.ts'

export type CallFailure = 'unreachable' | 'lost' | 'busy' | 'refused' | 'too large' | 'response too large'
/**
 * The callback of a call to another member. The failures `unreachable`, `busy` and `too large` may
 * be reported synchronously, and all other results come in a later turn of the event loop. The body
 * is valid until the callback returns. The callback is called once, unless it throws a
 * `MalformedError`: it is then called again with `lost`.
 */
export type CallDone = (failure: CallFailure | null, body: Buffer | null) => void
/**
 * Handles a call or a notification. `respond` is `null` for a notification. Otherwise the handler
 * must call it once, or the call times out. `respond` copies the response. The handler may keep
 * `body`, which is a view of the received message.
 */
export type CallHandler = (from: PeerIdentity, body: Buffer, respond: ((body: Buffer) => void) | null) => void

/**
 * The type of an item in a message: a notification, a call, or one of the three answers to a call.
 */
const Shape = { Notification: 0, Call: 1, Response: 2, Refused: 3, ResponseTooLarge: 4 } as const
type Shape = (typeof Shape)[keyof typeof Shape]

const HEADER_BYTES = 10
const MAX_BODY_BYTES = MAX_MESSAGE_BYTES - HEADER_BYTES

/**
 * Calls are normally collected and sent as one message at the end of the turn. If the message would
 * grow beyond this size, it is sent at once.
 */
const FLUSH_BYTES = 1024 * 1024
/** Limit for the bytes queued for one member. Further calls fail with `busy`. */
const MAX_QUEUED_BYTES = 64 * 1024 * 1024
const OUTBOX_BYTES = 4096
/**
 * The timeout for a batch of forwarded requests that is sent on an incoming connection, which the
 * peer has opened. If the batch gets no response in this time, the connection is considered dead
 * and is closed. For outgoing connections, keepalive pings detect a failure just as fast (grpc.ts).
 */
const SILENT_MS = 3000

interface Pending {
  readonly done: CallDone
  /** When the call times out, in monotonic ms. */
  readonly deadlineMs: number
}

export interface CallsStats {
  readonly sentTotal: number
  readonly messagesTotal: number
  readonly failedTotal: number
}

export class Calls implements LinkUser {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #handlers = new Map<number, CallHandler>()
  readonly #outboxes = new Map<string, Outbox>()
  /** The incoming connections of each member, by its name. */
  readonly #accepted = new Map<string, Set<Outbox>>()
  readonly #openers: ((peer: PeerIdentity) => void)[] = []
  #sentTotal = 0
  #messagesTotal = 0
  #failedTotal = 0

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  /** Registers the handler for a `CallKind`, which must have none yet. */
  handle(kind: number, handler: CallHandler): void {
    assert(!this.#handlers.has(kind), `call kind ${kind} has a handler already`)
    this.#handlers.set(kind, handler)
  }

  /** Adds a listener that is called whenever an outgoing connection to a member opens. */
  onOpen(listener: (peer: PeerIdentity) => void): void {
    this.#openers.push(listener)
  }

  isOpen(name: string): boolean {
    return this.#outboxes.has(name)
  }

  /** Whether the named peer has an open connection to this member. */
  isReachedBy(name: string): boolean {
    return this.#accepted.has(name)
  }

  /**
   * Returns the generation of the named peer's process at the other end of the outgoing connection,
   * or `undefined` if there is no such connection.
   */
  identityOf(name: string): number | undefined {
    return this.#outboxes.get(name)?.peer.generation
  }

  /**
   * Sends a request to a member. The body is copied, so the caller may reuse its buffer. Requests
   * are normally sent at the end of this turn of the event loop. If `now` is true, this request and
   * everything queued before it are sent at once.
   */
  call(name: string, kind: number, body: Buffer, timeoutMs: number, done: CallDone, now: boolean = false): void {
    const dialled = this.#outboxes.get(name)
    // A primary may wait for its replicas for nearly half of the timeout, which is no silence.
    const mayJoin =
      dialled !== undefined && kind === CallKind.BATCH && timeoutMs > SILENT_MS && timeoutMs / 2 < SILENT_MS
    const outbox = mayJoin ? this.#responding(dialled) : dialled
    const failure = outbox === undefined ? 'unreachable' : outbox.refusal(body.length)
    if (outbox === undefined || failure !== null) {
      this.#failedTotal++
      done(failure, null)
      return
    }
    this.#sentTotal++
    outbox.call(kind, body, outbox === dialled ? timeoutMs : SILENT_MS, done)
    if (now) outbox.flush()
  }

  /**
   * Chooses the connection for a batch of forwarded requests. If an incoming connection from the
   * same peer has responses waiting to be sent, that connection is chosen, so that the batch and
   * the responses share one message. Otherwise the outgoing connection `dialled` is chosen.
   */
  #responding(dialled: Outbox): Outbox {
    const { name, generation } = dialled.peer
    for (const outbox of this.#accepted.get(name) ?? [])
      if (outbox.hasUnsent && outbox.peer.generation === generation) return outbox
    return dialled
  }

  /** Sends a notification, which gets no response. It is dropped if there is no connection. */
  tell(name: string, kind: number, body: Buffer): void {
    if (body.length > MAX_BODY_BYTES)
      this.#logger.warn({ peer: name, kind, bytes: body.length }, 'message to a member is too long')
    else this.#outboxes.get(name)?.put(kind, Shape.Notification, 0, body)
  }

  stats(): CallsStats {
    return { sentTotal: this.#sentTotal, messagesTotal: this.#messagesTotal, failedTotal: this.#failedTotal }
  }

  dialled(link: Link): LinkHandlers {
    const outbox = new Outbox(link, 'dialled', this.#clock, this.#logger, () => this.#messagesTotal++)
    this.#outboxes.set(link.peer.name, outbox)
    for (const listener of this.#openers) listener(link.peer)
    return {
      message: (message) => this.#read(link, outbox, message),
      closed: () => {
        if (this.#outboxes.get(link.peer.name) === outbox) this.#outboxes.delete(link.peer.name)
        this.#failedTotal += outbox.fail()
        // The outgoing connection to the peer has broken, so the peer may be dead. Calls that were
        // sent over the peer's own connections to this member are failed too, even if those
        // connections still look open.
        for (const accepted of this.#accepted.get(link.peer.name) ?? []) accepted.abandonCalls()
      },
    }
  }

  accepted(link: Link): LinkHandlers {
    const outbox = new Outbox(link, 'accepted', this.#clock, this.#logger, () => this.#messagesTotal++)
    const { name } = link.peer
    const outboxes = this.#accepted.get(name) ?? new Set()
    this.#accepted.set(name, outboxes.add(outbox))
    return {
      message: (message) => this.#read(link, outbox, message),
      closed: () => {
        if (outboxes.delete(outbox) && outboxes.size === 0) this.#accepted.delete(name)
        this.#failedTotal += outbox.fail()
      },
    }
  }

  #serve(link: Link, outbox: Outbox, kind: number, shape: number, number: number, body: Buffer): void {
    const handler = this.#handlers.get(kind)
    const fail = (): void => outbox.put(kind, Shape.Refused, number, NO_BYTES)
    if (handler === undefined) {
      if (shape === Shape.Call) fail()
      return
    }
    try {
      handler(link.peer, body, shape === Shape.Call ? (response) => outbox.respond(kind, number, response) : null)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      this.#logger.warn({ peer: link.peer.name, kind, why: error.message }, 'refused an invalid request from a member')
      if (shape === Shape.Call) fail()
    }
  }

  #read(link: Link, outbox: Outbox, message: Buffer): void {
    try {
      const reader = new ByteReader(message)
      while (reader.remaining > 0) {
        const kind = reader.u8()
        const shape = reader.u8()
        const number = reader.u32()
        const body = reader.block()
        if (shape <= Shape.Call) this.#serve(link, outbox, kind, shape, number, body)
        else outbox.receiveResponse(shape, number, body)
      }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      this.#logger.warn(
        { peer: link.peer.name, why: error.message },
        'connection closed: invalid message from a member',
      )
      link.close()
    }
  }
}

/**
 * The sending side of one connection: it collects the calls and responses of the current turn into
 * one message, and keeps the callbacks of calls that await a response.
 */
class Outbox {
  readonly #link: Link
  readonly #side: 'dialled' | 'accepted'
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #sent: () => void
  readonly #writer = new ByteWriter(OUTBOX_BYTES)
  readonly #pending = new Map<number, Pending>()
  /**
   * A single timer handles the timeouts of all calls on this connection. It is not cancelled when a
   * call gets its response, so it may fire when no call is due.
   */
  #timer: Timer | null = null
  #timerMs = Number.POSITIVE_INFINITY
  #nextNumber = 1
  #scheduled = false
  #closed = false

  constructor(link: Link, side: 'dialled' | 'accepted', clock: Clock, logger: Logger, sent: () => void) {
    this.#link = link
    this.#side = side
    this.#clock = clock
    this.#logger = logger
    this.#sent = sent
  }

  get peer(): PeerIdentity {
    return this.#link.peer
  }

  get queuedBytes(): number {
    return this.#link.queuedBytes + this.#writer.length
  }

  get hasUnsent(): boolean {
    return !this.#closed && this.#writer.length > 0
  }

  /**
   * Returns the reason why a call with a body of this size cannot be sent, or `null` if it can be
   * sent.
   */
  refusal(bodyBytes: number): CallFailure | null {
    if (bodyBytes > MAX_BODY_BYTES) return 'too large'
    return this.queuedBytes + bodyBytes > MAX_QUEUED_BYTES ? 'busy' : null
  }

  call(kind: number, body: Buffer, timeoutMs: number, done: CallDone): void {
    const number = this.#nextNumber
    this.#nextNumber = number === 0xffffffff ? 1 : number + 1
    const deadlineMs = this.#clock.now() + timeoutMs
    this.#pending.set(number, { done, deadlineMs })
    this.#expireAt(deadlineMs)
    this.put(kind, Shape.Call, number, body)
  }

  #expireAt(deadlineMs: number): void {
    if (deadlineMs >= this.#timerMs) return
    this.#timer?.cancel()
    this.#timerMs = deadlineMs
    this.#timer = this.#clock.after(deadlineMs - this.#clock.now(), () => this.#expire(deadlineMs))
  }

  #expire(plannedMs: number): void {
    // Timers may fire a little early, so the planned time counts as reached.
    const dueMs = Math.max(plannedMs, this.#clock.now())
    this.#timerMs = Number.POSITIVE_INFINITY
    for (const [number, { done, deadlineMs }] of [...this.#pending]) {
      if (!this.#pending.has(number)) continue
      if (deadlineMs > dueMs) this.#expireAt(deadlineMs)
      else if (this.#side === 'accepted') this.abandonCalls()
      else {
        this.#pending.delete(number)
        done('lost', null)
      }
    }
  }

  respond(kind: number, number: number, body: Buffer): void {
    if (body.length <= MAX_BODY_BYTES) {
      this.put(kind, Shape.Response, number, body)
      return
    }
    this.#logger.warn({ peer: this.peer.name, kind, bytes: body.length }, 'response to a member is too long')
    this.put(kind, Shape.ResponseTooLarge, number, NO_BYTES)
  }

  /**
   * Appends a call, notification or response to the message that is sent at the end of this turn of
   * the event loop. The body must not exceed `MAX_BODY_BYTES`.
   */
  put(kind: number, shape: Shape, number: number, body: Buffer): void {
    if (this.#closed) return
    if (this.#writer.length > 0 && this.#writer.length + HEADER_BYTES + body.length > FLUSH_BYTES) this.flush()
    this.#writer.u8(kind).u8(shape).u32(number).block(body)
    if (this.#scheduled) return
    this.#scheduled = true
    this.#clock.soon(() => {
      this.#scheduled = false
      this.flush()
    })
  }

  receiveResponse(shape: number, number: number, body: Buffer): void {
    const pending = this.#pending.get(number)
    if (pending === undefined) return
    this.#pending.delete(number)
    if (shape !== Shape.Response) {
      pending.done(shape === Shape.ResponseTooLarge ? 'response too large' : 'refused', null)
      return
    }
    try {
      pending.done(null, body)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      this.#logger.warn({ peer: this.#link.peer.name, why: error.message }, 'invalid response from a member')
      pending.done('lost', null)
    }
  }

  /** Closes the connection if it has pending calls, which then fail with `lost`. */
  abandonCalls(): void {
    if (this.#closed || this.#pending.size === 0) return
    this.#closed = true
    this.#link.close()
  }

  /** Fails all pending calls with `lost`, because the connection broke. Returns their number. */
  fail(): number {
    this.#closed = true
    const waiting = [...this.#pending.values()]
    this.#pending.clear()
    this.#timer?.cancel()
    for (const { done } of waiting) done('lost', null)
    return waiting.length
  }

  flush(): void {
    if (this.#closed || this.#writer.length === 0) return
    this.#sent()
    this.#link.send(this.#writer.view())
    this.#writer.recycle()
  }
}
