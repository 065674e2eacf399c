/** Group run: what the two ways of executing a group have in common. */

import { CacheError } from '../../../model/errors.ts'
import type { CallFailure } from '../../../transport/calls.ts'
import type { Context } from '../../context.ts'
import type { Counters } from '../../counters.ts'
import { notConfirmed } from '../../execute/executor.ts'
import { AckMode } from '../../operation.ts'
import type { RequestRouter } from '../../remote/request-router.ts'
import type { ReplicaReads } from '../../replica-reads.ts'
import type { Job } from './job.ts'
import { type AskForLock, LockHolder, type Share } from './lock-holder.ts'
import type { Primaries } from './primaries.ts'
import type { Retry } from './scheduler.ts'
import type { Group } from './wave.ts'

export interface GroupContext {
  readonly context: Context
  readonly primaries: Primaries
  readonly router: Pick<RequestRouter, 'responseWindow'>
  readonly replicaReads: ReplicaReads
  readonly counters: Counters
}

export abstract class GroupRun<S extends Share> {
  readonly ack: AckMode
  protected readonly uses: GroupContext
  protected readonly group: Group
  protected readonly holder: LockHolder<S>
  protected readonly writes: boolean
  readonly #ended: (retry: Retry) => void

  constructor(uses: GroupContext, group: Group, ended: (retry: Retry) => void, newShare: (name: string) => S) {
    const { ack, request } = group.jobs[0] as Job
    this.ack = ack
    this.uses = uses
    this.group = group
    this.holder = new LockHolder(uses.context, uses.primaries, newShare)
    this.writes = request.writes
    this.#ended = ended
  }

  /** Calls `locked` once all shares are locked. Otherwise the jobs start again. */
  protected lock(ask: AskForLock<S>, locked: () => void): void {
    const { jobs, mixture } = this.group
    const deadlineMs = (jobs[0] as Job).sinceMs + this.uses.context.forwardTimeoutMs
    this.holder.acquire(deadlineMs, mixture !== 'related', ask, (isLocked) => (isLocked ? locked() : this.retry()))
  }

  /** Releases the locks. The unanswered jobs start again at once. */
  protected end(): void {
    this.holder.end()
    this.#ended('at-once')
  }

  /** Like `end`, after a lock was refused or lost. */
  protected retry(): void {
    const { jobs, mixture } = this.group
    const isMerged = mixture !== 'related'
    const { haveRoutesChanged } = this.holder
    if (isMerged && !haveRoutesChanged) for (const job of jobs) job.joins = 'related'
    this.holder.end()
    this.#ended(haveRoutesChanged ? 'moved' : isMerged ? 'at-once' : 'later')
  }

  /** Like `end`, after an obstacle that may concern only some of the jobs. Each then runs alone. */
  protected dissolve(): void {
    for (const job of this.group.jobs) job.joins = 'none'
    this.end()
  }

  /** Returns the error of a write that has no result. */
  protected errorOfLost(isWritten: boolean): CacheError | null {
    if (isWritten) return this.ack === AckMode.Local ? null : notConfirmed()
    return new CacheError('OUTCOME_UNKNOWN', 'a member or a connection failed: the request may have been executed')
  }
}

/** Whether a call that has failed in this way may have been executed. */
export function isUnknown(failure: CallFailure | null): boolean {
  return failure === 'lost' || failure === 'response too large'
}
