/**
 * The counters of the cache. An operation is counted by the member that received it from the
 * client, even if another member executes it.
 */
import { Op, type Outcome } from './operation.ts'

export type CacheStats = Readonly<Omit<Counters, 'count' | 'countHit'> & { nearLimitWritesTotal: number }>

export class Counters {
  getsTotal = 0
  hitsTotal = 0
  /** All writes except deletions of keys. */
  setsTotal = 0
  deletesTotal = 0
  /** Operations that neither read nor write a value, such as leases. */
  otherOperationsTotal = 0
  transactionsTotal = 0
  /**
   * Two counters for the reads that accept stale data and whose key has its primary on another
   * member. The first counts the reads that this member's replica answered. The second counts the
   * reads that were forwarded.
   */
  replicaReadsServedTotal = 0
  replicaReadsForwardedTotal = 0
  /**
   * The number of requests that are currently queued because their slot has no reachable primary.
   */
  queued = 0
  queuedTotal = 0
  /** Requests that this member has executed for its own clients, as primary or replica. */
  localTotal = 0
  /**
   * The number of requests that were forwarded to another member, and how many of these went to
   * another zone.
   */
  forwardedTotal = 0
  crossZoneTotal = 0
  /**
   * Requests from other members that this member has refused, as it is not the primary of their
   * slot.
   */
  refusedTotal = 0
  retriedTotal = 0
  timedOutTotal = 0

  count(code: Op): void {
    if (isRead(code)) this.getsTotal++
    else if (code === Op.Delete) this.deletesTotal++
    else if (code === Op.Lease || code === Op.Require || code === Op.Describe) this.otherOperationsTotal++
    else this.setsTotal++
  }

  countHit(code: Op, outcome: Outcome | null): void {
    if (isRead(code) && outcome?.existed) this.hitsTotal++
  }
}

function isRead(code: Op): boolean {
  return code === Op.Get || code === Op.ReadString || code === Op.ReadCollection
}
