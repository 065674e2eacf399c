/**
 * Stream inbox: limits the time for which a member applies replication streams in one turn.
 *
 * A replica that is behind reads megabytes at once, and applying them takes hundreds of ms. So once
 * a turn of the event loop has spent its allowed time on replication messages, further messages
 * wait here, and the streams are served round robin. A waiting message is not acknowledged, so the
 * sender's limit for unacknowledged bytes also limits this queue (backpressure). A waiting message
 * is applied even if its connection has closed, because a primary that has crashed cannot send it
 * again.
 *
 * Primaries do not wait for their replicas, so a replica that is always busy could fall behind
 * forever. To catch up, it spends up to `STREAM_SHARE` times as long on the streams as on its other
 * work.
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
   * Waiting messages are copied into pooled memory. An ordinary buffer that lives that long would
   * move to V8's old generation, and only a full garbage collection would free it.
   */
  readonly #memory = new MessagePool()
  readonly #endTurnSoon: () => void
  /** The time spent on stream messages in this turn, in ms. */
  #spentMs = 0
  /**
   * If the previous turn of the event loop ran out of time while replication messages were still
   * waiting, this is when it stopped applying them, in monotonic ms. Otherwise it is `null`.
   */
  #pausedMs: number | null = null
  /**
   * The time spent on everything except stream messages in the previous turn of the event loop, in
   * ms.
   */
  #lastOtherMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#endTurnSoon = coalesced(clock, 'soon', () => this.#endTurn())
  }

  /**
   * Wraps the handlers of a replication stream. The wrapper passes the messages on in order, but
   * delays them when the current turn of the event loop has spent too much time on streams. The
   * handlers must not keep the buffers of the messages.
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
    // The time allowed for replication messages in this turn of the event loop is a multiple of the
    // time that all other work takes. That work is measured over the last two turns, and the
    // smaller value is used. So a single slow turn does not cause a second long one.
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
