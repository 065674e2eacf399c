/**
 * Fence: protects against a split brain. It stops the execution of requests until other members
 * have confirmed the slots of this member.
 *
 * A process that was paused, or that no member has acknowledged for a while, does not know whether
 * its slots were taken over. It asks the others for their terms, and continues when all have
 * responded, or after `FENCE_MS` (`LONG_FENCE_MS` after a long absence). A member that was cut off
 * asks twice: once when the acknowledgements stop, and again when they resume, because the first
 * question may not have reached anybody.
 *
 * If the streams to all other members have broken, those members may find the ports of this member
 * closed and declare it dead within 100 ms. So this member is fenced at once. It stays fenced until
 * a stream is open again and it has asked for the terms, or until it has declared the others dead.
 */
import type { SlotSet } from '../../model/slot-set.ts'
import type { Context } from '../core/context.ts'
import { AFTER_STALL_MS, FENCE_MS, ISOLATED_MS, LONG_FENCE_MS, LONG_PAUSE_MS, RETRY_MS, STALL_MS } from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { Failover } from './failover.ts'

export class Fence {
  readonly #context: Context
  readonly #replicas: Pick<Replicas, 'heardMs' | 'cutOffFrom'>
  readonly #failover: Pick<Failover, 'query' | 'cancelAll'>
  #lastTickMs: number
  /** When the last pause of the event loop ended, in monotonic ms. */
  #resumedMs = Number.NEGATIVE_INFINITY
  /** When the last script ended, in monotonic ms. */
  #workedMs = Number.NEGATIVE_INFINITY
  #untilMs = 0
  #silent = false
  #silentSinceMs = 0
  /** Since when all streams have been broken, in monotonic ms. `null` while one is open. */
  #cutOffSinceMs: number | null = null
  /** Whether this member has announced that it has left the cluster. */
  hasLeft = false

  constructor(
    context: Context,
    replicas: Pick<Replicas, 'heardMs' | 'cutOffFrom'>,
    failover: Pick<Failover, 'query' | 'cancelAll'>,
  ) {
    this.#context = context
    this.#replicas = replicas
    this.#failover = failover
    this.#lastTickMs = context.clock.now()
  }

  /**
   * Whether this member must not execute requests, because its slots may have been taken over.
   * Every request checks this itself, because after a pause of the process, a request may be
   * handled before any timer has noticed the pause.
   */
  get isFenced(): boolean {
    const { clock, table } = this.#context
    if (this.wasPaused || clock.cachedNow() < this.#untilMs) return true
    return (this.hasLeft || this.#cutOffSinceMs !== null) && table.activeSlots.size > 0
  }

  /**
   * Called when this member announces that it has left the cluster. The other members then take
   * over any slots that it still has, so it must not execute requests for them any more.
   */
  onLeft(): void {
    this.hasLeft = true
  }

  /**
   * Called when a replication stream may have broken or reopened, or when a member is gone. While
   * all of this member's streams are broken, this member is fenced: it executes no requests.
   */
  onStreamsChanged(): void {
    const { clock, logger, routesChangedSoon } = this.#context
    const sinceMs = this.#cutOffSinceMs
    const broken = this.#replicas.cutOffFrom()
    // Other members can declare this member dead at once, without a suspicion period, but only if
    // two of them find its port closed. So this member has to stop executing requests only if it is
    // cut off from at least two members.
    if (sinceMs === null && broken >= 2) {
      this.#cutOffSinceMs = clock.now()
      this.#failover.cancelAll()
      if (this.isFenced) logger.warn({}, 'all streams have broken: fenced until a peer responds or all are dead')
    } else if (sinceMs !== null && broken === 0) {
      this.#cutOffSinceMs = null
      routesChangedSoon()
      if (!Number.isFinite(this.#replicas.heardMs())) return
      const awayMs = ISOLATED_MS + clock.now() - sinceMs
      this.#raise(clock.now(), awayMs, {}, 'a stream is open again: fenced until peers confirm ownership')
    }
  }

  /**
   * Whether the process has just resumed from a long pause. Requests that are read now may have
   * waited in the sockets for an unknown time.
   */
  get wasPaused(): boolean {
    const nowMs = this.#context.clock.cachedNow()
    this.#notice(nowMs)
    return nowMs - this.#resumedMs < AFTER_STALL_MS && this.#context.view().ring.names.length > 1
  }

  tick(nowMs: number): void {
    this.#notice(nowMs)
    this.#lastTickMs = nowMs
    this.#listen(nowMs)
  }

  /**
   * Tells the fence that the next tick is scheduled `ms` later than usual. Otherwise the fence
   * could mistake the gap between the ticks for a pause of the process.
   */
  delayTick(ms: number): void {
    this.#lastTickMs += ms
  }

  /**
   * Called when a script ends. If it has caused a short stall, requests only wait for the fence, so
   * that one client's slow script does not fail the writes of the others.
   */
  noteScript(): void {
    this.#workedMs = this.#context.clock.now()
  }

  #notice(nowMs: number): void {
    const stalledMs = nowMs - this.#lastTickMs
    if (stalledMs < STALL_MS) return
    this.#lastTickMs = nowMs
    if (nowMs - this.#workedMs > AFTER_STALL_MS || stalledMs >= 2 * STALL_MS) this.#resumedMs = nowMs
    this.#raise(
      nowMs,
      stalledMs,
      { stalledMs: Math.round(stalledMs) },
      'event loop was blocked: fenced until peers confirm ownership',
    )
  }

  #listen(nowMs: number): void {
    // While this member is fenced, it does not check whether its peers have stopped acknowledging.
    // If the process was paused, their acknowledgements may have arrived but still be unread.
    if (nowMs < this.#untilMs) return
    const silentMs = Math.max(0, nowMs - this.#replicas.heardMs())
    const silent = Number.isFinite(silentMs) && silentMs >= ISOLATED_MS
    if (silent === this.#silent) return
    this.#silent = silent
    if (silent) this.#silentSinceMs = nowMs
    // If all other members have left the cluster, no fence is raised, because nobody could confirm
    // this member's ownership.
    if (!Number.isFinite(silentMs)) return
    const message = silent
      ? 'no acknowledgement from any peer: fenced until peers confirm ownership'
      : 'peers reachable again: fenced until they confirm ownership'
    this.#raise(
      nowMs,
      silent ? 0 : ISOLATED_MS + nowMs - this.#silentSinceMs,
      { silentMs: Math.round(silentMs) },
      message,
    )
  }

  #raise(nowMs: number, awayMs: number, fields: object, message: string): void {
    this.#failover.cancelAll()
    const { clock, logger, table } = this.#context
    const slots = table.primarySet()
    if (slots.size === 0) return
    const fenceMs = awayMs >= LONG_PAUSE_MS ? LONG_FENCE_MS : FENCE_MS
    const untilMs = nowMs + fenceMs
    this.#untilMs = untilMs
    if (this.#context.view().ring.names.length > 1) logger.warn(fields, message)
    this.#ask(slots, untilMs)
    clock.after(fenceMs, () => this.#context.routesChangedSoon())
  }

  #ask(slots: SlotSet, untilMs: number): void {
    const { clock, table } = this.#context
    this.#failover.query(slots, untilMs - clock.now(), (responses, missing) => {
      for (const response of responses) {
        for (const slot of slots) {
          const term = response.get(slot)?.term ?? null
          if (term !== null) table.adopt(slot, term)
        }
      }
      if (this.#untilMs !== untilMs) return
      if (missing > 0) {
        if (clock.now() + RETRY_MS < untilMs)
          clock.after(RETRY_MS, () => this.#untilMs === untilMs && this.#ask(slots, untilMs))
        return
      }
      this.#untilMs = 0
      this.#context.routesChangedSoon()
    })
  }
}
