/**
 * Transaction groups: lets this member's transactions over several slots (`cross-slot.ts`) share
 * their locks and messages.
 *
 * A transaction costs several round trips, however small it is. So the waiting transactions are
 * executed one after the other as one transaction, and each sees the writes of those before it.
 * `group-pace.ts` decides how long they collect.
 *
 * The transactions of one pipeline form a chain, and take effect in order. A transaction joins the
 * group of its predecessor, or begins when that predecessor is answered.
 *
 * A group has one short attempt. If it cannot commit, each of its transactions starts again alone.
 * So a transaction neither waits long for the locks of another one, nor gets its refusal. A failure
 * during the commit concerns all transactions of the group.
 */
import { type Clock, coalesced } from '../../lib/clock.ts'
import type { CacheError } from '../../model/errors.ts'
import { AckMode } from '../operation.ts'
import { LOCK_MS, MAX_BATCH_EXECUTION_MS, MAX_GROUP_KEYS, PAUSE_CHECK_MS } from '../options.ts'
import { ABANDONED, isAbandoned } from '../requester.ts'
import { UNKNOWN_BYTES } from '../response-room.ts'
import { GroupPace } from './group-pace.ts'
import type { LockedRunner } from './locked-entries.ts'
import type { CrossSlotRequest, StartedRequest } from './locked-request.ts'
import { type LeaveQueue, queueOf, TransactionQueues } from './transaction-queues.ts'

/** A transaction without an answer. */
interface Job {
  readonly request: CrossSlotRequest
  arrivedMs: number
  /** The neighbours in the chain that have no answer either. */
  previous: Job | null
  next: Job | null
  /** The members of the job's group, while it is one of them. */
  group: Set<Job> | null
  /** False once the job has left a group. */
  mayJoin: boolean
  /** Set when the job, as the first of its chain, has got its turn in `TransactionQueues`. */
  turn: { readonly sinceMs: () => number; readonly leaveQueue: LeaveQueue } | null
}

export class TransactionGroups {
  readonly #clock: Clock
  readonly #attempt: (request: StartedRequest) => void
  readonly #queues: TransactionQueues
  readonly #pace: GroupPace
  readonly #beginSoon: () => void
  /** The jobs that have their turn, and wait for the next group. */
  #waiting: Job[] = []

  /** `attempt` locks, executes and commits a transaction or a group. */
  constructor(clock: Clock, attempt: (request: StartedRequest) => void) {
    this.#clock = clock
    this.#attempt = attempt
    this.#queues = new TransactionQueues(clock)
    this.#pace = new GroupPace(clock, () => this.#begin())
    this.#beginSoon = coalesced(clock, 'soon', () => this.#begin())
  }

  /** Begins a transaction after the earlier ones of its chain. */
  add(request: CrossSlotRequest): void {
    const chain = request.requester?.chain
    const previous = (chain?.last ?? null) as Job | null
    const job = this.#jobOf(request, request.finding === undefined && request.keys.length <= MAX_GROUP_KEYS)
    if (chain !== undefined) chain.last = job
    job.previous = previous
    if (previous === null) this.#start(job)
    else previous.next = job
  }

  /** Begins a transaction again that has left its queue. It keeps its place in its chain. */
  addAgain(request: CrossSlotRequest): void {
    this.#start(this.#jobOf(request, false))
  }

  #jobOf(request: CrossSlotRequest, mayJoin: boolean): Job {
    return { request, arrivedMs: this.#clock.cachedNow(), previous: null, next: null, group: null, mayJoin, turn: null }
  }

  /** Starts a job that has no predecessor and is in no group. */
  #start(job: Job): void {
    const { keys, finding } = job.request
    if (job.turn !== null) this.#runAlone(job, () => {})
    else if (isAbandoned(job.request, this.#clock.cachedNow() - job.arrivedMs)) this.#answer(job, ABANDONED)
    else {
      this.#queues.enter(queueOf(keys, finding !== undefined), (sinceMs, leaveQueue) => {
        job.turn = { sinceMs, leaveQueue }
        if (!job.mayJoin) this.#start(job)
        else {
          this.#waiting.push(job)
          this.#beginSoon()
        }
      })
    }
  }

  #answer(job: Job, error: CacheError | null): void {
    const { request, next, turn } = job
    const chain = request.requester?.chain
    if (chain?.last === job) chain.last = null
    job.group = null
    turn?.leaveQueue(error === null)
    request.done(error)
    if (next === null) return
    next.previous = null
    // If this job was dropped because its client has given up, the next one must be dropped too.
    if (error !== null) next.arrivedMs = job.arrivedMs
    if (next.group === null) this.#clock.soon(() => this.#follow(next))
  }

  /** Starts a job whose predecessor is answered. */
  #follow(job: Job): void {
    if (!isHeld(job)) this.#start(job)
    else if (job.request.requester?.chain?.isRevoked) this.#answer(job, ABANDONED)
    else this.#clock.after(PAUSE_CHECK_MS, () => this.#follow(job))
  }

  #begin(): void {
    if (this.#waiting.length === 0 || !this.#pace.mayBegin(this.#waiting.length)) return
    for (const jobs of groupsOf(this.#waiting.splice(0))) {
      const chains = jobs.filter(({ previous }) => previous === null).length
      const ended = (): void => {
        this.#pace.ended(jobs, chains + this.#waiting.length)
        if (this.#waiting.length > 0) this.#beginSoon()
      }
      this.#pace.started(jobs)
      if (jobs.length === 1) this.#runAlone(jobs[0] as Job, ended)
      else this.#runTogether(jobs, ended)
    }
  }

  #runAlone(job: Job, ended: () => void): void {
    const done = (error: CacheError | null): void => {
      ended()
      this.#answer(job, error)
    }
    this.#attempt({ ...job.request, ...(job.turn as NonNullable<Job['turn']>), done })
  }

  #runTogether(jobs: readonly Job[], ended: () => void): void {
    const clock = this.#clock
    const { ack, writes } = (jobs[0] as Job).request
    const startedMs = clock.now()
    const group = new Set(jobs)
    for (const job of jobs) job.group = group
    const run = (operations: LockedRunner): void => {
      const endMs = Math.min(clock.now() + MAX_BATCH_EXECUTION_MS, startedMs + LOCK_MS / 4)
      for (const job of group) {
        const { room, timing } = job.request
        const nowMs = clock.now()
        const mustLeave = isAbandoned(job.request, nowMs - job.arrivedMs) || (job.previous !== null && isHeld(job))
        if (nowMs > endMs || mustLeave || room?.take(UNKNOWN_BYTES) === false) this.#leave(job)
        else {
          timing?.enter('execute', nowMs)
          operations.beginTransaction()
          job.request.run(operations)
          timing?.enter(ack === AckMode.Local ? 'forward' : 'replicate')
        }
      }
    }
    const done = (error: CacheError | null): void => {
      ended()
      const isExecuted = error === null || (writes && error.row.touched !== 'no')
      for (const job of group) {
        if (isExecuted) this.#answer(job, error)
        else this.#leave(job)
      }
    }
    const keys = uniqueKeys(jobs)
    const sinceMs = Math.min(...jobs.map(({ turn }) => turn?.sinceMs() ?? startedMs))
    const turn = { sinceMs: () => sinceMs, leaveQueue: () => {} }
    this.#attempt({ keys, writes, ack, isGroup: true, requester: null, room: null, timing: null, ...turn, run, done })
  }

  /** Takes a job and its successors out of their group. They then run alone, in order. */
  #leave(job: Job): void {
    for (let one: Job | null = job; one?.group != null; one = one.next) {
      one.group.delete(one)
      one.group = null
      one.mayJoin = false
      one.request.timing?.wait('lock')
    }
    if (job.previous === null) this.#clock.soon(() => this.#start(job))
  }
}

/** A key that several jobs use is locked and sent only once. */
function uniqueKeys(jobs: readonly Job[]): Buffer[] {
  const byName = new Map<string, Buffer>()
  for (const { request } of jobs) for (const key of request.keys) byName.set(key.toString('latin1'), key)
  return [...byName.values()]
}

/** Whether a job that has waited for its predecessor must not begin now. */
function isHeld({ request: { requester, writes } }: Job): boolean {
  const chain = requester?.chain
  return chain !== undefined && (chain.isRevoked || (writes && chain.server.pause !== null))
}

/**
 * Divides the first jobs of chains into groups, each with the successors that suit its group. Reads
 * have groups of their own, because they can start again after any failure.
 */
function groupsOf(heads: readonly Job[]): Job[][] {
  const groups: { readonly jobs: Job[]; keys: number }[] = []
  for (const head of heads) {
    let group = groups.findLast((one) => takes(one, head))
    if (group === undefined) {
      group = { jobs: [], keys: 0 }
      groups.push(group)
    }
    for (let job: Job | null = head; job !== null && takes(group, job); job = job.next) {
      group.jobs.push(job)
      group.keys += job.request.keys.length
    }
  }
  return groups.map(({ jobs }) => jobs)
}

function takes(group: { readonly jobs: readonly Job[]; readonly keys: number }, { request, mayJoin }: Job): boolean {
  const { ack, writes } = group.jobs[0]?.request ?? request
  return (
    mayJoin && request.ack === ack && request.writes === writes && group.keys + request.keys.length <= MAX_GROUP_KEYS
  )
}
