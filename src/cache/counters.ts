/** The counters of the cache. An operation counts at the member that has received it. */
import { Op, type Outcome } from './operation.ts'

export type CacheStats = Readonly<Omit<Counters, 'count' | 'countHit'>>

export class Counters {
  getsTotal = 0
  hitsTotal = 0
  setsTotal = 0
  deletesTotal = 0
  /** Operations other than reads, SETs and DELETEs, including those in transactions. */
  otherOperationsTotal = 0
  transactionsTotal = 0
  /**
   * Reads that accept stale data and arrived at a member that is not their primary. The first
   * counter has those that the local replica answered, the second those that were forwarded.
   */
  replicaReadsServedTotal = 0
  replicaReadsForwardedTotal = 0
  /** Requests that wait for a primary now. */
  queued = 0
  queuedTotal = 0
  /** Requests that this member has executed for its own clients, as primary or replica. */
  localTotal = 0
  /** Requests that were sent to another member, and those of them that went to another zone. */
  forwardedTotal = 0
  crossZoneTotal = 0
  /** Forwarded requests that this member has refused, because it is not their primary. */
  refusedTotal = 0
  retriedTotal = 0
  timedOutTotal = 0

  count(code: Op): void {
    if (isRead(code)) this.getsTotal++
    else if (code === Op.Set) this.setsTotal++
    else if (code === Op.Delete) this.deletesTotal++
    else this.otherOperationsTotal++
  }

  countHit(code: Op, outcome: Outcome | null): void {
    if (isRead(code) && outcome?.existed) this.hitsTotal++
  }
}

function isRead(code: Op): boolean {
  return code === Op.Get || code === Op.ReadCollection
}
