/**
 * Room queue: decides when a request may produce a large response (backpressure). The cache asks
 * before it executes anything, see `cache/response-room.ts`.
 *
 * A request gets room, which is memory reserved for its response, if that response fits into the
 * budget of all clients, and no earlier request is waiting for memory. A response of unknown size
 * fits if any of the budget is left.
 *
 * Slow downloads can hold the budget for minutes. So smaller responses may overtake the queue, on a
 * reserve above the budget. Each takes at most half of what is left of that reserve, which leaves
 * room for still smaller ones. A script or transaction may begin on the reserve too: its result is
 * usually small, and a large one uses up the reserve until it has been read.
 *
 * Some responses would not fit even if all clients read their output. So one response at a time may
 * exceed the budget: either such an oversized response, or one of unknown size. This exception is
 * called the overdraft, and ends when the client has read that response. Every request is thus
 * served eventually, provided that clients read their output. To ensure that, clients that do not
 * read are disconnected while a request waits.
 */
import { ABANDONED } from '../cache/requester.ts'
import { type ResponseRoom, SMALL_RESULT_BYTES, UNKNOWN_BYTES } from '../cache/response-room.ts'
import { type Clock, coalesced } from '../lib/clock.ts'
import { TimeSlice } from '../lib/time-slice.ts'
import { CacheError } from '../model/errors.ts'
import type { Ports, SendQueues } from './send-queues.ts'

/**
 * While requests wait for response memory, clients are checked regularly. A client is disconnected
 * if this many checks in a row find that it has not read its output. Checks are counted instead of
 * time, so that a pause of this process cannot get a client disconnected. Lower: clients on slow
 * networks lose their connections. Higher: a client that hangs delays the large responses of others
 * for longer.
 */
const MAX_STALLED_CHECKS = 5
const CHECK_MS = 1000
/**
 * A client counts as reading its output only once at least this many more bytes were sent to it.
 * Fewer bytes prove nothing, because HTTP/2 sends answers to pings even while a response is
 * stalled.
 */
const MIN_READ_BYTES = 16 * 1024
/** The reserve for responses that overtake the queue, as a fraction of the budget. */
const RESERVE_SHARE = 1 / 8
/**
 * No response of unknown size may skip the queue while the budget is exceeded by this fraction.
 * Lower: the forwarded parts of long lists exceed it, and scripts wait. Higher: the peak of memory
 * rises.
 */
const EXCESS_SHARE = 1 / 3

/** The part of `ClientAccount` that the queue uses. */
interface Account {
  readonly client: { measureOutput(): number }
  readonly flow: { readonly socket: Ports }
  readonly outputBytes: number
  readonly responseBytes: number
  readonly isClosed: boolean
  rooms: number
  reservedBytes: number
}

/** The part of `ClientMemory` that the queue uses. */
interface Memory {
  readonly limits: { readonly totalBytes: number }
  readonly maxResponseBytes: number
  readonly usedBytes: number
  readonly outputBytes: number
  readonly rooms: RoomQueue
  withOutput(): Account[]
  evict(account: Account, reason: string): void
}

interface Waiter {
  readonly room: Room
  readonly bytes: number
  readonly done: (error: CacheError | null) => void
}

interface Overdraft {
  readonly account: Account
  /**
   * One request at a time is allowed to exceed the memory budget of all clients. This field is that
   * request's memory reservation. It becomes `null` once the response is written.
   */
  room: Room | null
  /**
   * How many bytes of the one response that may exceed the memory budget were written, but not yet
   * read by the client.
   */
  unreadBytes: number
}

interface Stall {
  /** The total bytes that had been sent to the client when it was last seen to read its output. */
  readonly sentBytes: number
  /** The most bytes that the kernel has held for the client since then. */
  readonly queuedBytes: number
  readonly checks: number
}

export class RoomQueue {
  /** The memory reserved for responses that are not completely written yet. */
  reservedBytes = 0
  readonly #memory: Memory
  /** The requests that wait for memory, in the order of arrival. */
  readonly #waiting = new Set<Waiter>()
  /**
   * True while a request waits for memory from the clients' budget. Later requests must not reserve
   * memory ahead of that request, or it could starve.
   */
  #isBlocked = false
  /** True if memory was released, and `#serve` has not offered it to the waiting requests yet. */
  #isDue = false
  #overdraft: Overdraft | null = null
  #stalls = new Map<Account, Stall>()
  /** The bytes of the reserve that each connection has taken. */
  readonly #overtakers = new Map<Account, number>()
  /**
   * True if the client has had a reservation before, and was never found with unread output. Such a
   * client frees its memory quickly, so it may use the whole remaining reserve.
   */
  readonly #readsFast = new WeakMap<Account, boolean>()
  readonly #sendQueues: Pick<SendQueues, 'bytesOf' | 'refresh'>
  readonly #timeSlice: TimeSlice
  readonly #serveSoon: () => void
  readonly #checkLater: () => void

  constructor(memory: Memory, clock: Clock, sendQueues: Pick<SendQueues, 'bytesOf' | 'refresh'>) {
    this.#sendQueues = sendQueues
    this.#memory = memory
    this.#timeSlice = new TimeSlice(clock)
    this.#serveSoon = coalesced(clock, 'soon', () => this.#serve())
    this.#checkLater = coalesced(clock, CHECK_MS, () => this.#closeStalled())
  }

  /** Number of waiting requests. */
  get length(): number {
    return this.#waiting.size
  }

  /**
   * The unused part of the memory budget of all clients, in bytes. The one response that is allowed
   * to exceed the budget is not counted as used. The result can be negative.
   */
  get freeBytes(): number {
    const overdraft = this.#overdraft
    const aboveBytes = overdraft === null ? 0 : overdraft.unreadBytes + (overdraft.room?.bytes ?? 0)
    return this.#memory.limits.totalBytes - this.#memory.usedBytes - this.reservedBytes + aboveBytes
  }

  /**
   * Whether the memory budget of all clients has free memory, and no earlier request is waiting for
   * it.
   */
  get isOpen(): boolean {
    return !this.#isBlocked && this.freeBytes > 0
  }

  /**
   * Whether a new request may reserve `bytes` for its response now. Normally the bytes must fit
   * into the memory budget of all clients. As an exception, one request at a time may exceed that
   * budget.
   */
  admits(room: Room, bytes: number): boolean {
    return this.#admits(room, bytes, this.#isBlocked, !this.#isDue)
  }

  add(waiter: Waiter): void {
    this.#waiting.add(waiter)
    this.#isBlocked ||= this.#blocks(waiter)
    this.#checkLater()
  }

  /**
   * Schedules a new check of the requests that wait for response memory. Called whenever enough
   * memory may have become available for one of them.
   */
  wake(): void {
    if (this.#waiting.size === 0) return
    this.#isDue = true
    this.#serveSoon()
  }

  /** Called when the unread responses of a connection have changed. */
  outputChanged(account: Account, deltaBytes: number): void {
    if (deltaBytes < 0) this.#refundReserve(account)
    const overdraft = this.#overdraft
    if (overdraft === null && deltaBytes > this.#memory.limits.totalBytes) {
      // This response alone exceeds the clients' memory budget, and its size was not known in
      // advance. Treat it as the one response that may exceed the budget (the overdraft), so that
      // other clients can still use the budget.
      this.#overdraft = { account, room: null, unreadBytes: deltaBytes }
      return
    }
    if (overdraft?.account !== account || (deltaBytes > 0 && overdraft.room === null)) return
    overdraft.unreadBytes = Math.max(0, overdraft.unreadBytes + deltaBytes)
    this.#settle(overdraft)
  }

  /** Charges the reserve with all that the connection holds, once the size of a result is known. */
  chargeReserve(account: Account): void {
    this.#overtakers.set(account, account.reservedBytes + account.responseBytes)
  }

  /** Called when a request has released its whole reservation. */
  released(room: Room): void {
    this.#readsFast.getOrInsert(room.account, true)
    this.#refundReserve(room.account)
    const overdraft = this.#overdraft
    if (overdraft?.room !== room) return
    overdraft.room = null
    this.#settle(overdraft)
  }

  /**
   * Releases the reserved memory of a closed connection, because its requests may never release it.
   */
  closed(account: Account): void {
    this.reservedBytes -= account.reservedBytes
    account.reservedBytes = 0
    this.#overtakers.delete(account)
    if (this.#overdraft?.account === account) this.#overdraft = null
    this.wake()
  }

  #settle({ room, unreadBytes }: Overdraft): void {
    if (room === null && unreadBytes <= SMALL_RESULT_BYTES) this.#overdraft = null
  }

  #admits(room: Room, bytes: number, isBlocked: boolean, mayOverdraw: boolean): boolean {
    const isSmall = bytes !== UNKNOWN_BYTES && room.bytes + bytes <= SMALL_RESULT_BYTES
    if ((isSmall && !room.isBehind) || this.#overdraft?.room === room) return true
    const { freeBytes } = this
    if (!isBlocked && bytes < freeBytes) return true
    const mayOvertake =
      bytes !== UNKNOWN_BYTES || (room.bytes === 0 && -freeBytes < this.#memory.limits.totalBytes * EXCESS_SHARE)
    if (mayOvertake && !room.isBehind && this.#overtake(room, bytes)) return true
    if (!mayOverdraw || this.#overdraft !== null || room.isBehind) return false
    if (bytes !== UNKNOWN_BYTES && bytes < freeBytes + this.#memory.outputBytes) return false
    this.#overdraft = { account: room.account, room, unreadBytes: 0 }
    return true
  }

  /** Takes `bytes` from the reserve, if possible. O(connections that use the reserve). */
  #overtake(room: Room, bytes: number): boolean {
    const { account } = room
    let leftBytes = this.#memory.limits.totalBytes * RESERVE_SHARE
    for (const other of this.#overtakers.keys()) leftBytes -= this.#refundReserve(other)
    const totalBytes = (this.#overtakers.get(account) ?? 0) + bytes
    if (totalBytes > (this.#readsFast.get(account) ? leftBytes : leftBytes / 2)) return false
    if (bytes === UNKNOWN_BYTES) room.isOnReserve = true
    else this.#overtakers.set(account, totalBytes)
    return true
  }

  /** Gives back what the connection no longer holds, and returns what it still has taken. */
  #refundReserve(account: Account): number {
    const takenBytes = Math.min(this.#overtakers.get(account) ?? 0, account.reservedBytes + account.responseBytes)
    if (takenBytes === 0) this.#overtakers.delete(account)
    else this.#overtakers.set(account, takenBytes)
    return takenBytes
  }

  /**
   * Whether later requests must queue behind this waiting request, even if their responses would
   * fit.
   */
  #blocks({ room, bytes }: Waiter): boolean {
    return !room.isBehind && bytes !== UNKNOWN_BYTES && bytes < this.#memory.limits.totalBytes
  }

  /**
   * Grants memory to the waiting requests that fit now, in order. Fails the requests whose client
   * has left or whose response is over the size limit. O(waiting requests).
   */
  #serve(): void {
    this.#isDue = false
    this.#timeSlice.begin()
    let isBlocked = false
    for (const waiter of this.#waiting) {
      const { room, bytes } = waiter
      const error = room.refusalOf(bytes)
      if (error === null && !this.#admits(room, bytes, isBlocked, true)) {
        isBlocked ||= this.#blocks(waiter)
        continue
      }
      this.#waiting.delete(waiter)
      waiter.done(error)
      if (this.#waiting.size > 0 && this.#timeSlice.overNow()) {
        this.wake()
        return
      }
    }
    this.#isBlocked = isBlocked
  }

  /**
   * While requests wait for memory, closes the clients that do not read their output.
   * O(connections).
   */
  #closeStalled(): void {
    const earlier = this.#stalls
    this.#stalls = new Map()
    if (this.#waiting.size === 0) return
    this.#checkLater()
    void this.#sendQueues.refresh()
    const waiting = new Set([...this.#waiting].map(({ room }) => room.account))
    for (const account of this.#memory.withOutput()) {
      const sentBytes = account.client.measureOutput()
      if (account.outputBytes === 0 || (waiting.size === 1 && waiting.has(account))) continue
      this.#readsFast.set(account, false)
      const stall = earlier.get(account)
      // A subscriber with a large backlog of pushed messages counts as stalled even if it reads.
      // Pushed messages have no backpressure, so its backlog could grow without end.
      const lags = account.outputBytes - account.responseBytes > SMALL_RESULT_BYTES
      const queuedBytes = this.#sendQueues.bytesOf(account.flow.socket)
      if (
        stall === undefined ||
        (!lags && Math.max(sentBytes - stall.sentBytes, stall.queuedBytes - queuedBytes) >= MIN_READ_BYTES)
      )
        this.#stalls.set(account, { sentBytes, queuedBytes, checks: 1 })
      else if (stall.checks + 1 < MAX_STALLED_CHECKS)
        this.#stalls.set(account, {
          ...stall,
          queuedBytes: Math.max(stall.queuedBytes, queuedBytes),
          checks: stall.checks + 1,
        })
      else this.#memory.evict(account, 'this connection does not read its output while others wait for memory')
    }
  }
}

/**
 * The memory reserved for the response to one request. The protocol server calls `release` after
 * each response, and can then reuse the object.
 */
export class Room implements ResponseRoom {
  readonly account: Account
  bytes = 0
  /**
   * True while the request holds a memory reservation. While it does, its client is not evicted
   * because of the size of the response.
   */
  isTaken = false
  /** True if the request has overtaken the queue with a response of unknown size. */
  isOnReserve = false
  #isBehind = false
  #isOver = false
  #waits = 0
  readonly #memory: Memory
  readonly #queue: RoomQueue

  /** Do not call this constructor directly: use `ClientAccount.newRoom`. */
  constructor(memory: Memory, account: Account) {
    this.account = account
    this.#memory = memory
    this.#queue = memory.rooms
  }

  get isWaiting(): boolean {
    return this.#waits > 0
  }

  /**
   * True if this response can be sent only after the response to an earlier request of the
   * connection. Such a request must not exceed the memory budget, and must not make others queue
   * behind it. Otherwise the earlier request might never get memory, which would be a deadlock.
   */
  get isBehind(): boolean {
    return this.#isBehind
  }

  set isBehind(isBehind: boolean) {
    this.#isBehind = isBehind
    if (this.#waits > 0) this.#queue.wake()
  }

  /**
   * Releases the memory reservation permanently, because the request has ended. A pending `wait`
   * fails.
   */
  close(): void {
    this.#isOver = true
    this.release()
    if (this.#waits > 0) this.#queue.wake()
  }

  get #isClosed(): boolean {
    return this.#isOver || this.account.isClosed
  }

  /**
   * Returns an error if the client has left or the response would be over its limit, else `null`.
   */
  refusalOf(bytes: number): CacheError | null {
    if (this.#isClosed) return ABANDONED
    return this.#isOverLimit(bytes) ? overLimit(this.#memory.maxResponseBytes) : null
  }

  take(bytes: number): boolean {
    if (this.#isClosed || this.#isOverLimit(bytes) || !this.#queue.admits(this, bytes)) return false
    this.#resize(this.bytes + bytes)
    return true
  }

  wait(bytes: number, done: (error: CacheError | null) => void): void {
    const refusal = this.refusalOf(bytes)
    if (refusal !== null || this.take(bytes)) {
      done(refusal)
      return
    }
    this.#waits++
    const end = (error: CacheError | null): void => {
      this.#waits--
      if (error === null) this.#resize(this.bytes + bytes)
      done(error)
    }
    this.#queue.add({ room: this, bytes, done: end })
  }

  collected(bytes: number): void {
    if (bytes > this.bytes && !this.#isClosed) this.#resize(bytes)
  }

  release(keptBytes: number = 0): void {
    if (keptBytes > SMALL_RESULT_BYTES && !this.#isClosed) this.#resize(keptBytes)
    else if (this.isTaken) {
      this.#resize(0)
      this.isTaken = false
      this.isOnReserve = false
      this.account.rooms--
      this.#queue.released(this)
      this.#queue.wake()
    }
  }

  #isOverLimit(bytes: number): boolean {
    return this.bytes + bytes > this.#memory.maxResponseBytes
  }

  #resize(bytes: number): void {
    if (this.account.isClosed) return
    if (!this.isTaken) this.account.rooms++
    this.isTaken = true
    if (bytes < this.bytes) this.#queue.wake()
    this.#queue.reservedBytes += bytes - this.bytes
    this.account.reservedBytes += bytes - this.bytes
    this.bytes = bytes
    if (this.isOnReserve) this.#queue.chargeReserve(this.account)
  }
}

function overLimit(limitBytes: number): CacheError {
  return new CacheError('RESPONSE_TOO_LARGE', `the response would be over ${limitBytes} bytes: nothing was changed`)
}
