/**
 * Replica reads: which copy may answer a read that accepts old data.
 *
 * The copy on this member answers if it is not staler than the read allows. Otherwise a copy in
 * this member's zone is asked, if the primary is in another zone. The primary answers the rest.
 *
 * Clients read their own writes, because a copy must also be younger than the last write to its
 * slot that went through this member. A write is executed before its response arrives, and a copy
 * has every write that is older than its staleness (`SlotOwnership.staleMs`). The rule compares no
 * clocks of two members and no positions of two streams, so it holds when a slot moves. The rule
 * needs no state for connections. After a write, only the reads of its slot go to the primary,
 * until the copy's next heartbeat.
 */
import { SLOT_COUNT } from '../model/slot.ts'
import type { Context } from './context.ts'
import type { Counters } from './counters.ts'
import { Op, type Operation } from './operation.ts'
import { AVOID_COPY_MS, MIN_NEARBY_STALE_MS } from './options.ts'
import type { ClusterInfo } from './topology/cluster-info.ts'

/** Whether a replica may execute this kind of operation, which must not change any entry. */
export function isReplicaRead(code: Op): boolean {
  return code === Op.Get || code === Op.ReadCollection || code === Op.Describe
}

export class ReplicaReads {
  readonly #context: Pick<Context, 'clock' | 'ownership' | 'calls'>
  readonly #clusterInfo: Pick<ClusterInfo, 'zones'>
  readonly #counters: Counters
  /** By slot: when another member last responded to a forwarded write, by `Clock.now`. */
  readonly #writtenMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY)
  /**
   * When a change in the set of this member's primary slots was last noticed, by `Clock.now`, and
   * the version of that set after the change.
   */
  #movedMs = Number.NEGATIVE_INFINITY
  #primaryVersion = 0
  /**
   * For each member that has failed to answer a replica read: until when no further replica reads
   * are sent to it, by `Clock.now`.
   */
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

  /**
   * Records a forwarded write to the slot, so that later reads avoid replicas that lack it. Must be
   * called when the primary has responded, before the client gets the response.
   */
  written(slot: number, nowMs: number = this.#context.clock.now()): void {
    this.#writtenMs[slot] = nowMs
  }

  /**
   * Whether this member's replica may answer a read of one of this member's clients. The replica
   * must be within `maxStaleMs`, and must include the last write that this member forwarded to the
   * slot.
   */
  mayReadHere(slot: number, maxStaleMs: number): boolean {
    return this.hasCopyWithin(slot, this.#limitMs(maxStaleMs, this.#writtenMs[slot] as number))
  }

  /** Whether this member has a copy that is at most `limitMs` old. */
  hasCopyWithin(slot: number, limitMs: number): boolean {
    const { ownership } = this.#context
    const staleMs = ownership.staleMs(slot)
    // Without writes, the primary sends few heartbeats, so an up-to-date replica looks stale. Ask
    // the primary for a confirmation before the staleness reaches the limit.
    if (staleMs > limitMs / 2) ownership.refreshCopy(slot)
    return staleMs <= limitMs
  }

  /**
   * Returns how stale, in whole ms, a replica on another member may be for this read, so that the
   * client still sees its own writes. Only the times of forwarded writes are recorded. If this
   * member was the slot's primary earlier, its writes precede the last change of its primary slots,
   * so the time of that change is used as well.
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

  /**
   * Returns a member of this zone whose replica may answer in place of `primary`, or `null`.
   * O(members of the zone).
   */
  nearbyCopy(operation: Operation, slot: number, primary: string | null): string | null {
    const { calls, clock, ownership } = this.#context
    const { neighbours, distant } = this.#clusterInfo.zones()
    if (neighbours.length === 0 || (primary !== null && !distant.has(primary))) return null
    // This member is the primary but cannot execute the read right now. Do not ask a replica: it
    // may lack recent writes, and the times of local writes are not recorded, so that cannot be
    // checked.
    if (ownership.isPrimary(slot)) return null
    if (this.limitElsewhereMs(operation, slot) < MIN_NEARBY_STALE_MS) return null
    for (let i = 0; i < neighbours.length; i++) {
      const name = neighbours[(slot + i) % neighbours.length] as string
      if (ownership.peerPrimaries(name)?.complete.has(slot) !== true) continue
      if (clock.cachedNow() >= (this.#avoidedUntilMs.get(name) ?? 0) && calls.reaches(name)) return name
    }
    return null
  }

  /**
   * Stops sending replica reads to the member `name` for `AVOID_COPY_MS`, because that member has
   * failed to answer such a read.
   */
  avoid(name: string): void {
    this.#avoidedUntilMs.set(name, this.#context.clock.cachedNow() + AVOID_COPY_MS)
  }

  /** Adds `count` requests that were forwarded to the member `name` to the statistics. */
  countForwarded(name: string, count: number): void {
    this.#counters.forwardedTotal += count
    if (this.#clusterInfo.zones().distant.has(name)) this.#counters.crossZoneTotal += count
  }

  /**
   * Lowers a staleness limit so that a replica must include the write at `writtenMs`. Subtracts 1
   * ms, because a replica of the same millisecond may lack the write.
   */
  #limitMs(maxStaleMs: number, writtenMs: number): number {
    return Math.min(maxStaleMs, this.#context.clock.cachedNow() - writtenMs - 1)
  }
}
