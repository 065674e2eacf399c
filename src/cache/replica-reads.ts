/**
 * Replica reads: decides which replica may answer a read that accepts stale data.
 *
 * The replica on this member answers if it is not staler than the read allows. Otherwise, if the
 * primary is in another zone, a replica in this member's zone is asked. The primary answers all
 * other reads.
 *
 * Clients still read their own writes. For each slot, this member records when it got the response
 * to the last write that it forwarded. A replica may answer only if its staleness
 * (`SlotOwnership.staleMs`) is less than the time since that response, because it then has the
 * write. So after a write, the reads of that slot go to the primary until the replica's next
 * heartbeat.
 *
 * This rule needs no state per connection. It also holds when a slot moves, because it compares
 * neither the clocks of two members nor positions in two replication streams.
 */
import { SLOT_COUNT } from '../model/slot.ts'
import type { Context } from './context.ts'
import type { Counters } from './counters.ts'
import { Op, type Operation } from './operation.ts'
import { AVOID_COPY_MS, MIN_NEARBY_STALE_MS } from './options.ts'
import type { ClusterInfo } from './topology/cluster-info.ts'

/** Whether a replica may execute this kind of operation, which must not change any entry. */
export function isReplicaRead(code: Op): boolean {
  return code === Op.Get || code === Op.ReadString || code === Op.ReadCollection || code === Op.Describe
}

export class ReplicaReads {
  readonly #context: Pick<Context, 'clock' | 'ownership' | 'calls'>
  readonly #clusterInfo: Pick<ClusterInfo, 'zones'>
  readonly #counters: Counters
  /** By slot: when another member last responded to a forwarded write, by `Clock.now`. */
  readonly #writtenMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY)
  /**
   * `#movedMs` is when this member last noticed that it had gained or lost primary slots, by
   * `Clock.now`. `#primaryVersion` is the version of its set of primary slots after that change.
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

  /** Whether this member has a replica of the slot whose staleness is at most `limitMs`. */
  hasCopyWithin(slot: number, limitMs: number): boolean {
    const { ownership } = this.#context
    const staleMs = ownership.staleMs(slot)
    // Without writes, the primary sends few heartbeats, so an up-to-date replica looks stale. Ask
    // the primary for a confirmation before the staleness reaches the limit.
    if (staleMs > limitMs / 2) ownership.refreshCopy(slot)
    return staleMs <= limitMs
  }

  /**
   * Returns how stale, in whole ms, a replica on another member may be for this read. The client
   * must see its own writes, so the replica must be newer than the last write that this member
   * forwarded to the slot. This member may also have written to the slot as its former primary, and
   * such writes are not recorded. So the replica must also be newer than the last change of this
   * member's primary slots.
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
   * Returns the name of a member in this member's zone whose replica may answer the read in place
   * of `primary`. Returns `null` if there is none. O(members of the zone).
   */
  nearbyCopy(operation: Operation, slot: number, primary: string | null): string | null {
    const { calls, clock, ownership } = this.#context
    const { neighbours, distant } = this.#clusterInfo.zones()
    if (neighbours.length === 0 || (primary !== null && !distant.has(primary))) return null
    // This member is the primary but cannot execute the read right now. Do not ask a replica,
    // because it may lack this member's recent writes. Whether it has them cannot be checked,
    // because only the times of forwarded writes are recorded.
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
   * Returns the staleness limit `maxStaleMs`, lowered so that any replica within the limit has the
   * write that was made at `writtenMs`. One more ms is subtracted, because a replica that was
   * current in the same millisecond may still lack the write.
   */
  #limitMs(maxStaleMs: number, writtenMs: number): number {
    return Math.min(maxStaleMs, this.#context.clock.cachedNow() - writtenMs - 1)
  }
}
