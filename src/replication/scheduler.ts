/**
 * Scheduler: runs the periodic work of all parts of replication from one timer.
 *
 * While slots, copies or members are changing, a tick comes every `TICK_MS`, and the checks that
 * examine all slots (the reviews) run once a second. In a quiet cluster both are rarer, so that an
 * idle member uses little CPU time. `options.ts` has the periods.
 */

import { untilNext } from '../lib/clock.ts'
import type { Conflicts } from './conflicts/conflicts.ts'
import type { Context } from './core/context.ts'
import type { Volume } from './core/volume.ts'
import type { Lifecycle } from './lifecycle.ts'
import type { LocalReplicas } from './local-replicas.ts'
import type { MemoryPressure } from './memory/memory-pressure.ts'
import {
  BEAT_MS,
  CHANGE_REVIEW_MS,
  FAST_TICKS_MS,
  OFFER_SCAN_MS,
  QUIET_REVIEW_MS,
  QUIET_TICK_MS,
  REVIEW_MS,
  TICK_MS,
} from './options.ts'
import type { Failover } from './ownership/failover.ts'
import type { Fence } from './ownership/fence.ts'
import type { MajorityLease } from './ownership/majority-lease.ts'
import type { Stability } from './ownership/stability.ts'
import type { OwnershipTransfer } from './ownership/transfer.ts'
import type { InSyncSets } from './replicas/in-sync-sets.ts'
import type { Replicas } from './replicas/replicas.ts'
import type { TagRuleSync } from './tag-rule-sync.ts'
import type { UnassignedCopies } from './unassigned-copies.ts'

export interface ScheduledParts {
  readonly conflicts: Conflicts
  readonly failover: Failover
  readonly fence: Fence
  readonly lease: MajorityLease
  readonly lifecycle: Lifecycle
  readonly localReplicas: LocalReplicas
  readonly pressure: MemoryPressure
  readonly replicas: Replicas
  readonly sets: InSyncSets
  readonly stability: Stability
  readonly tagRules: TagRuleSync
  readonly transfer: OwnershipTransfer
  readonly unassigned: UnassignedCopies
  readonly volume: Volume
}

export class Scheduler {
  readonly #context: Context
  readonly #parts: ScheduledParts
  readonly #wake: () => void
  /** The time of the last tick, in monotonic ms. */
  #tickedMs = 0
  /** When slots, copies or members were last changing, in monotonic ms. */
  #changedMs = 0

  /**
   * The scheduler calls `wake` when it needs the next `tick` soon, even if the last `tick` has
   * returned a long delay.
   */
  constructor(context: Context, parts: ScheduledParts, wake: () => void) {
    this.#context = context
    this.#parts = parts
    this.#wake = wake
  }

  /** Switches to fast ticks, because a slot, a copy or a member has changed. */
  noteChange(): void {
    this.#changedMs = this.#context.clock.cachedNow()
    this.#wake()
  }

  /** Runs the work that is due. Returns the time until the next tick, in ms. */
  tick(): number {
    const { changes, clock, partition } = this.#context
    const { conflicts, failover, fence, lease, lifecycle, pressure, replicas } = this.#parts
    const { sets, stability, tagRules, transfer, volume } = this.#parts
    const nowMs = clock.now()
    const lastMs = this.#tickedMs
    // Timers may fire a little early. A margin is added to the time, so that work that is due at
    // this tick is not put off to the next one.
    this.#tickedMs = nowMs + TICK_MS / 5
    const isDue = (periodMs: number, phaseMs: number = 0): boolean =>
      Math.floor((this.#tickedMs - phaseMs) / periodMs) > Math.floor((lastMs - phaseMs) / periodMs)
    fence.tick(nowMs)
    lease.tick()
    conflicts.tick(stability.checkCalm(nowMs))
    if (this.#isChanging(nowMs)) this.#changedMs = nowMs
    const hasChanged = nowMs - this.#changedMs < CHANGE_REVIEW_MS
    // The three periodic reviews below each read all slots. They are scheduled in different ticks,
    // to keep each pause of the event loop short.
    const reviewsSlots = hasChanged || isDue(QUIET_REVIEW_MS)
    if (isDue(REVIEW_MS)) this.#reviewPrimaries(nowMs, reviewsSlots)
    if (isDue(REVIEW_MS, QUIET_TICK_MS)) this.#reviewCopies(nowMs, hasChanged || isDue(QUIET_REVIEW_MS, QUIET_TICK_MS))
    if (isDue(REVIEW_MS, 2 * QUIET_TICK_MS)) volume.review(nowMs)
    failover.tick(nowMs)
    replicas.tick(nowMs)
    if (nowMs - this.#changedMs < FAST_TICKS_MS || isDue(REVIEW_MS)) sets.review()
    volume.recordChanges()
    pressure.tick(hasChanged)
    tagRules.tick(nowMs)
    changes.tick(nowMs)
    const isBeat = isDue(replicas.quietBeatMs)
    // Anti-entropy runs just before the heartbeats, so that its message with the digests can serve
    // as the heartbeat.
    if (isBeat) replicas.compareInSync(nowMs)
    for (const sender of replicas.all()) if (isBeat || (sender.isObserver && isDue(BEAT_MS))) sender.sendHeartbeat()
    transfer.checkPending(nowMs)
    const isOfferDue =
      (lifecycle.isStopping && !transfer.isPending) ||
      ((reviewsSlots || transfer.isDiskFailing) && isDue(OFFER_SCAN_MS))
    if (isOfferDue && nowMs >= lifecycle.offersFromMs) transfer.offer(nowMs)
    const isObserved = changes.observes || changes.isObserved
    if (nowMs - this.#changedMs < FAST_TICKS_MS || isObserved || partition === 'refuse') return TICK_MS
    const delayMs = untilNext(clock, QUIET_TICK_MS)
    fence.delayTick(Math.max(0, delayMs - TICK_MS))
    return delayMs
  }

  #isChanging(nowMs: number): boolean {
    const { failover, replicas, transfer } = this.#parts
    return this.#context.leaving() || failover.unownedSlots > 0 || transfer.isPending || replicas.isChanging(nowMs)
  }

  #reviewPrimaries(nowMs: number, reviewsSlots: boolean): void {
    const { replicas, stability } = this.#parts
    stability.review(nowMs)
    if (!reviewsSlots) return
    replicas.review(nowMs)
    stability.raiseRanks(nowMs)
  }

  #reviewCopies(nowMs: number, reviewsSlots: boolean): void {
    const { localReplicas, unassigned } = this.#parts
    localReplicas.markSilentOutOfSync(nowMs)
    if (reviewsSlots || unassigned.exist) unassigned.review()
  }
}
