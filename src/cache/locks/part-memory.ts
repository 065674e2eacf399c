/**
 * Part memory: backpressure for the results of requests in parts.
 *
 * A request that holds locks must not wait for memory, and its results are unknown in advance. So
 * memory is checked before it begins, and only few requests begin together: their expected results
 * must fit into `RESPONSE_WINDOW_BYTES`. A connection's last result is the estimate for its next.
 *
 * A request without memory leaves the queue, and so do the later ones of its connection on its
 * slots. Otherwise a client that reads slowly would hold up the requests of others for the same
 * slots.
 */
import { MIN_EXPECTED_RESULT_BYTES } from '../options.ts'
import { type ResponseRoom, UNKNOWN_BYTES } from '../response-room.ts'
import type { PartJob } from './part-job.ts'

export class PartMemory {
  readonly #resume: (job: PartJob) => void
  /** By `ResponseRoom.account`, which identifies a connection. */
  readonly #parked = new Map<object, ParkedJobs>()
  readonly #lastBytes = new WeakMap<object, number>()

  /** `resume` puts a job back into the queue. */
  constructor(resume: (job: PartJob) => void) {
    this.#resume = resume
  }

  expectedBytes({ room }: PartJob): number {
    return Math.max(MIN_EXPECTED_RESULT_BYTES, (room && this.#lastBytes.get(room.account)) ?? 0)
  }

  ended({ room, resultBytes }: PartJob): void {
    if (room !== null && resultBytes > 0) this.#lastBytes.set(room.account, resultBytes)
  }

  /** Takes a new job if it must follow one that has left the queue. */
  keeps(job: PartJob): boolean {
    const parked = job.room === null ? undefined : this.#parked.get(job.room.account)
    if (parked?.holdsUp(job) !== true) return false
    parked.add(job)
    return true
  }

  /** Takes a job without memory out of the queue, with those of `later` that must follow it. */
  park(job: PartJob, later: readonly PartJob[]): void {
    const room = job.room as ResponseRoom
    const parked = new ParkedJobs()
    parked.add(job.withdraw())
    for (const other of later)
      if (!other.isAnswered && other.room?.account === room.account && parked.holdsUp(other))
        parked.add(other.withdraw())
    for (const other of this.#parked.get(room.account)?.jobs ?? []) parked.add(other)
    this.#parked.set(room.account, parked)
    room.wait(UNKNOWN_BYTES, (error) => this.#wake(room.account, error !== null))
  }

  /** Resumes the jobs of a connection that neither wait for memory nor follow one that does. */
  #wake(account: object, hasLeft: boolean): void {
    const parked = new ParkedJobs()
    for (const job of this.#parked.get(account)?.jobs ?? []) {
      if (job.room?.isWaiting || parked.holdsUp(job)) parked.add(job)
      else {
        // Nothing is kept for a client that has left. The queue decides whether its jobs still run.
        if (hasLeft) job.room = null
        this.#resume(job)
      }
    }
    if (parked.jobs.length > 0) this.#parked.set(account, parked)
    else this.#parked.delete(account)
  }
}

/**
 * The jobs of one connection that have left the queue, in order. Only a job that shares a slot with
 * them follows. Any other may belong to an earlier command, whose reply frees their memory. So may
 * a repeated read, which needs no order.
 */
class ParkedJobs {
  readonly jobs: PartJob[] = []
  readonly #slots = new Set<number>()

  holdsUp({ request: { isRepeat, parts } }: PartJob): boolean {
    return !isRepeat && parts.some(({ slot }) => this.#slots.has(slot))
  }

  add(job: PartJob): void {
    this.jobs.push(job)
    job.timing?.wait('response-memory')
    if (!job.request.isRepeat) for (const { slot } of job.request.parts) this.#slots.add(slot)
  }
}
