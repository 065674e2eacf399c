/** Locks: connects this member's two sides of requests over several slots, holder and primary. */
import type { Counters } from '../counters.ts'
import type { AtomicRequests } from '../remote/atomic-requests.ts'
import type { RequestRouter } from '../remote/request-router.ts'
import type { ReplicaReads } from '../replica-reads.ts'
import { CopiesGroup } from './holder/copies-group.ts'
import { PartsGroup } from './holder/parts-group.ts'
import { Primaries } from './holder/primaries.ts'
import { type RunGroup, Scheduler } from './holder/scheduler.ts'
import { OwnCalls } from './own-calls.ts'
import { CommitRecords } from './primary/commit-records.ts'
import { CopyServer } from './primary/copy-server.ts'
import { LockTable } from './primary/lock-table.ts'
import { LockedWrites } from './primary/locked-writes.ts'
import { PartRunner, type PartRunnerContext } from './primary/part-runner.ts'
import { Recovery } from './primary/recovery.ts'

export interface LocksContext extends Omit<PartRunnerContext, 'calls' | 'locks' | 'writes' | 'records'> {
  readonly atomicRequests: AtomicRequests
  readonly router: RequestRouter
  readonly replicaReads: ReplicaReads
  readonly counters: Counters
}

/** Serves the calls of holders, and returns the queue for this member's own requests. */
export function startLocks(uses: LocksContext): Scheduler {
  const { context, router, gate } = uses
  const calls = new OwnCalls(context)
  const locks = new LockTable(context, router, gate)
  const writes = new LockedWrites(context)
  const records = new CommitRecords(context, calls)
  const runner = new PartRunner({ ...uses, calls, locks, writes, records })
  const copies = new CopyServer(context, calls, locks, writes, records, gate)
  const primaries = new Primaries(context, calls)
  new Recovery({ context, calls, locks, records, runner, copies, holders: primaries })
  const forGroups = { ...uses, primaries }
  const run: RunGroup = (group, ended) =>
    new (group.jobs[0]?.parts ? PartsGroup : CopiesGroup)(forGroups, group, ended).start()
  return new Scheduler(context, run, (name) => primaries.silent.has(name))
}
