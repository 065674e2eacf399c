/**
 * Replica reads: which copy may answer a read that accepts old data.
 *
 * The copy on this member answers if it is not older than the limit of the read. Otherwise a copy
 * in this member's zone is asked, if the primary is in another zone. The primary answers the rest.
 *
 * Clients read their own writes, because a copy must also be younger than the last write to its
 * slot that went through this member. A write is executed before its response arrives, and a copy
 * has everything that was written before its age (`SlotOwnership.staleMs`). The rule compares no
 * clocks of two members and no positions of two streams, so it holds when a slot moves. It needs no
 * state for connections, and a write sends only the reads of its own slot to the primary, until the
 * copy's next heartbeat.
 */
import { SLOT_COUNT } from '../model/slot.ts'
import type { Context } from './context.ts'
import type { Counters } from './counters.ts'
import { Op, type Operation } from './operation.ts'
import { AVOID_COPY_MS, MIN_NEARBY_STALE_MS } from './options.ts'
import type { ClusterInfo } from './topology/cluster-info.ts'

/** Whether a replica may execute the operation. It hides expired entries, and removes none. */
export function isReplicaRead(code: Op): boolean {
  return code === Op.Get || code === Op.ReadCollection || code === Op.Describe
}

export class ReplicaReads {
  readonly #context: Pick<Context, 'clock' | 'ownership' | 'calls'>
  readonly #clusterInfo: Pick<ClusterInfo, 'zones'>
  readonly #counters: Counters
  /** By slot: when another member last responded to a write, in ms of the clock. */
  readonly #writtenMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY)
  /** A time after the last change of this member's primary slots, and their version. */
  #movedMs = Number.NEGATIVE_INFINITY
  #primaryVersion = 0
  /** By member: until when its copies are not asked, in ms of the clock. */
  readonly #avoidedUntilMs = new Map<string, number>()

  constructor(
    context: Pick<Context, 'clock' | 'ownership' | 'calls'>,
    clusterInfo: Pick<ClusterInfo, 'zones'>,
    counters: Counters,
  ) {
    this.#context = context
    this.#clusterInfo = clusterInfo
    this.#counters = counters
  }

  /** Call this when another member has responded to a write, before the client learns of it. */
  written(slot: number, nowMs: number = this.#context.clock.now()): void {
    this.#writtenMs[slot] = nowMs
  }

  /** Whether the copy here may answer a client of this member. */
  mayReadHere(slot: number, maxStaleMs: number): boolean {
    return this.hasCopyWithin(slot, this.#limitMs(maxStaleMs, this.#writtenMs[slot] as number))
  }

  /** Whether this member has a copy that is at most `limitMs` old. */
  hasCopyWithin(slot: number, limitMs: number): boolean {
    const { ownership } = this.#context
    const staleMs = ownership.staleMs(slot)
    // An idle stream is quiet, so its copies seem to grow old.
    if (staleMs > limitMs / 2) ownership.refreshCopy(slot)
    return staleMs <= limitMs
  }

  /**
   * The age in whole ms that a copy on another member may have. Writes that this member has
   * executed itself are not recorded. They are older than the last change of its slots.
   */
  limitElsewhereMs({ maxStaleMs }: Operation, slot: number): number {
    const { clock, ownership } = this.#context
    if (ownership.primaryVersion !== this.#primaryVersion) {
      this.#primaryVersion = ownership.primaryVersion
      this.#movedMs = clock.now()
    }
    const writtenMs = Math.max(this.#writtenMs[slot] as number, this.#movedMs)
    return Math.max(0, Math.floor(this.#limitMs(maxStaleMs, writtenMs)))
  }

  /** A member of this zone to ask in place of `primary`, or `null`. O(members of the zone). */
  nearbyCopy(operation: Operation, slot: number, primary: string | null): string | null {
    const { calls, clock, ownership } = this.#context
    const { neighbours, distant } = this.#clusterInfo.zones()
    if (neighbours.length === 0 || (primary !== null && !distant.has(primary))) return null
    // A primary that has to wait has not recorded its own writes, which a copy may lack.
    if (ownership.isPrimary(slot)) return null
    if (this.limitElsewhereMs(operation, slot) < MIN_NEARBY_STALE_MS) return null
    for (let i = 0; i < neighbours.length; i++) {
      const name = neighbours[(slot + i) % neighbours.length] as string
      if (ownership.peerPrimaries(name)?.complete.has(slot) !== true) continue
      if (clock.cachedNow() >= (this.#avoidedUntilMs.get(name) ?? 0) && calls.reaches(name)) return name
    }
    return null
  }

  /** The member has not answered a read from its copy. */
  avoid(name: string): void {
    this.#avoidedUntilMs.set(name, this.#context.clock.cachedNow() + AVOID_COPY_MS)
  }

  /** Counts requests that were sent to the member. */
  countForwarded(name: string, count: number): void {
    this.#counters.forwardedTotal += count
    if (this.#clusterInfo.zones().distant.has(name)) this.#counters.crossZoneTotal += count
  }

  /** A copy of the same millisecond as the write may be older than it. */
  #limitMs(maxStaleMs: number, writtenMs: number): number {
    return Math.min(maxStaleMs, this.#context.clock.cachedNow() - writtenMs - 1)
  }
}
