/**
 * Stream inbox: limits the time for which a member applies replication streams in one turn.
 *
 * A replica that is behind reads megabytes at once, and applying them takes hundreds of ms. So
 * messages wait here once the time budget of the turn is spent, and the streams are served round
 * robin. A waiting message is not acknowledged, so the window of its sender limits the queue
 * (backpressure). It is applied even if its link has closed, because its primary may have crashed.
 *
 * Primaries do not wait for their replicas. A member that is always busy therefore gives the
 * streams a multiple of the time that its other work takes.
 */
import { type Clock, coalesced } from '../../lib/clock.ts'
import { MessagePool } from '../../lib/message-pool.ts'
import type { PeerLinkEvents } from '../core/peers.ts'
import { STREAM_SHARE, STREAM_TURN_MS } from '../options.ts'

export class StreamInbox {
  readonly #clock: Clock
  /** The waiting messages of each stream. The first stream in the map is served next. */
  readonly #waiting = new Map<PeerLinkEvents, Buffer[]>()
  /**
   * Waiting messages are copied to pooled memory, because only a full garbage collection would free
   * a buffer that has waited.
   */
  readonly #memory = new MessagePool()
  readonly #endTurnSoon: () => void
  /** The time spent on stream messages in this turn, in ms. */
  #spentMs = 0
  /** When the last turn ended with waiting messages, in monotonic ms, or `null`. */
  #pausedMs: number | null = null
  /** The time that other work than the streams took in the previous turn, in ms. */
  #lastOtherMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#endTurnSoon = coalesced(clock, 'soon', () => this.#endTurn())
  }

  /**
   * Returns handlers that pass messages to `stream` in order, within the time budget. `stream` must
   * not keep the buffers of the messages.
   */
  before(stream: PeerLinkEvents): PeerLinkEvents {
    return { message: (message) => this.#received(stream, message), closed: (reason) => stream.closed(reason) }
  }

  close(): void {
    this.#waiting.clear()
  }

  #received(stream: PeerLinkEvents, message: Buffer): void {
    if (this.#waiting.size === 0 && this.#spentMs < STREAM_TURN_MS) this.#apply(stream, message)
    else {
      const waiting = this.#waiting.get(stream) ?? []
      waiting.push(this.#memory.copyOf(message))
      this.#waiting.set(stream, waiting)
    }
    if (this.#spentMs > 0) this.#endTurnSoon()
  }

  #apply(stream: PeerLinkEvents, message: Buffer): void {
    const beganMs = this.#clock.now()
    stream.message(message)
    this.#spentMs += this.#clock.now() - beganMs
  }

  #endTurn(): void {
    const otherMs = this.#pausedMs === null ? 0 : this.#clock.now() - this.#pausedMs
    // The budget follows the shorter of the last two turns, so that a single long turn is not made
    // longer still.
    const shareMs = Math.max(STREAM_TURN_MS, STREAM_SHARE * Math.min(otherMs, this.#lastOtherMs))
    this.#lastOtherMs = otherMs
    for (const [stream, messages] of this.#waiting) {
      if (this.#spentMs >= shareMs) break
      const message = messages.shift() as Buffer
      this.#waiting.delete(stream)
      if (messages.length > 0) this.#waiting.set(stream, messages)
      this.#apply(stream, message)
      this.#memory.free(message)
    }
    this.#spentMs = 0
    this.#pausedMs = this.#waiting.size > 0 ? this.#clock.now() : null
    if (this.#waiting.size > 0) this.#endTurnSoon()
  }
}
