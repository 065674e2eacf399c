/**
 * The counters of the cache. An operation is counted by the member that received it from the
 * client, even if another member executes it.
 */
import { Op, type Outcome } from './operation.ts'

export type CacheStats = Readonly<
  Omit<Counters, 'count' | 'countForwarded' | 'countRead' | 'addOperations'> &
    Record<'nearLimitWritesTotal' | 'recallsTotal' | 'loanBytes', number>
>

export class Counters {
  /**
   * Reads that have returned a value or a miss. A read is counted when it ends, at the same time as
   * its hit. Otherwise a read that waits for a primary would count as a miss first, and as a hit
   * later.
   */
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
  /** Reads that were answered with a borrowed value. */
  borrowedReadsTotal = 0
  /** Reads of single keys that were passed on to another member. A retry does not count. */
  forwardedReadsTotal = 0
  /**
   * The number of requests that are currently queued because their slot has no reachable primary.
   */
  queued = 0
  queuedTotal = 0
  /**
   * Requests that this member has executed for its own clients, as primary, replica or borrower.
   */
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

  /** Counts an operation that begins, unless it is a read. */
  count(code: Op): void {
    if (isRead(code)) return
    if (code === Op.Delete) this.deletesTotal++
    else if (code === Op.Lease || code === Op.Require || code === Op.Describe) this.otherOperationsTotal++
    else this.setsTotal++
  }

  countForwarded(code: Op): void {
    if (isRead(code)) this.forwardedReadsTotal++
  }

  /** Adds what `count` and `countRead` have counted in `other`. */
  addOperations(other: Counters): void {
    this.getsTotal += other.getsTotal
    this.hitsTotal += other.hitsTotal
    this.setsTotal += other.setsTotal
    this.deletesTotal += other.deletesTotal
    this.otherOperationsTotal += other.otherOperationsTotal
  }

  /** Counts an operation that has ended, if it is a read. A read that failed has no outcome. */
  countRead(code: Op, outcome: Outcome | null): void {
    if (!isRead(code) || outcome === null) return
    this.getsTotal++
    if (outcome.existed) this.hitsTotal++
  }
}

function isRead(code: Op): boolean {
  return code === Op.Get || code === Op.ReadString || code === Op.ReadCollection
}
