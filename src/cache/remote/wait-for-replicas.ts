/**
 * The command WAIT: counts the replicas that have the writes of a connection.
 *
 * The primary of each slot reports a span for each replica: for how many ms the replica has been
 * receiving all writes. A replica counts if its span reaches back to the connection's first
 * unconfirmed write. So a temporary replica counts too, if the writes are newer than the start of
 * its span.
 *
 * Members compare durations, not clock times. The asking member measures the age of the write only
 * when the primary's response has arrived, so a network delay can only lower the count.
 *
 * A slot transfer keeps all writes, so the new primary is asked. A failover may lose writes, so the
 * count is then 0.
 */
import type { Context } from '../context.ts'
import { ASK_MS, QUEUE_RETRY_MS } from '../options.ts'
import { WAIT } from './call-table.ts'
import { gather, MemberCalls } from './member-calls.ts'

/** Limit for the timeout of a `WAIT` call from another member. */
const MAX_CONFIRM_MS = 3_600_000

interface Wait {
  /** When the connection's first unconfirmed write began, by `Clock.now`. */
  readonly sinceMs: number
  readonly wanted: number
  readonly deadlineMs: number
}

interface Question {
  readonly slots: readonly number[]
  readonly wanted: number
  readonly ageMs: number
  readonly timeoutMs: number
}

/**
 * A callback that gets one duration per replica: the replica has all writes of that many past ms.
 * The callback gets `null` if the asked member is not the primary of all slots, or did not respond.
 */
type SpansDone = (spansMs: readonly number[] | null) => void

export class WaitForReplicas {
  readonly #context: Context
  readonly #calls: MemberCalls

  constructor(context: Context) {
    const { ownership } = context
    this.#context = context
    this.#calls = new MemberCalls(context.calls)
    this.#calls.handle(WAIT, ({ generation, ...question }, respond) => {
      // Refuse if the caller expects another generation (process start) of this primary. The
      // primary has then restarted without the caller's knowledge, and may have lost the writes.
      if (question.slots.some((slot) => (ownership.term(slot)?.generation ?? 0) !== generation)) respond(null)
      else this.#spansHere({ ...question, timeoutMs: Math.min(question.timeoutMs, MAX_CONFIRM_MS) }, respond)
    })
  }

  /**
   * Implements WAIT: counts the replicas that have all writes since `sinceMs`. See
   * `Cluster.confirm`.
   */
  count(slots: Iterable<number>, sinceMs: number, wanted: number, timeoutMs: number, done: (n: number) => void): void {
    this.#count([...slots], { sinceMs, wanted, deadlineMs: this.#context.clock.now() + timeoutMs }, done)
  }

  #count(slots: readonly number[], wait: Wait, done: (replicas: number) => void): void {
    const { ownership } = this.#context
    if (slots.length === 0 || slots.some((slot) => ownership.failedOverMs(slot) >= wait.sinceMs)) {
      done(0)
      return
    }
    // `route` returns `null` for a slot that is locked on this member, so check `isPrimary` first.
    const byRoute = Map.groupBy(slots, (slot) => (ownership.isPrimary(slot) ? 'here' : ownership.route(slot)))
    gather(
      [...byRoute],
      ([route, own], counted: (replicas: number) => void) => this.#countAt(route, own, wait, counted),
      (counts) => done(Math.min(...counts)),
    )
  }

  /**
   * Asks one primary how many of its replicas have the writes. If they are too few and time is
   * left, starts the whole count for these slots again after a pause.
   */
  #countAt(route: string | null, slots: readonly number[], wait: Wait, done: (replicas: number) => void): void {
    const { clock, ownership } = this.#context
    const { sinceMs, wanted, deadlineMs } = wait
    const answered: SpansDone = (spansMs) => {
      const nowMs = clock.now()
      const replicas = spansMs?.filter((spanMs) => spanMs > nowMs - sinceMs).length ?? 0
      if (replicas >= wanted || nowMs >= deadlineMs) done(replicas)
      else clock.after(Math.min(QUEUE_RETRY_MS, deadlineMs - nowMs), () => this.#count(slots, wait, done))
    }
    const timeoutMs = Math.max(0, Math.ceil(deadlineMs - clock.now()))
    const question = { slots, wanted, ageMs: clock.now() - sinceMs, timeoutMs }
    if (route === null) answered(null)
    else if (route === 'here') this.#spansHere(question, answered)
    else {
      const generation = Math.min(...slots.map((slot) => ownership.term(slot)?.generation ?? 0))
      this.#calls.call(route, WAIT, { ...question, generation }, timeoutMs + ASK_MS, (_failure, spansMs) =>
        answered(spansMs),
      )
    }
  }

  #spansHere({ slots, wanted, ageMs, timeoutMs }: Question, done: SpansDone): void {
    const { clock, ownership } = this.#context
    if (ownership.fenced) {
      done(null)
      return
    }
    ownership.replicaSpans(slots, wanted, ageMs, timeoutMs, (spansMs) => {
      // Do not claim that a replica has writes from before the last failover. They may have been
      // lost, and the caller may not know of the failover yet.
      const failedOverMs = slots.reduce((ms, slot) => Math.max(ms, ownership.failedOverMs(slot)), -Infinity)
      done(spansMs?.map((spanMs) => Math.min(spanMs, clock.now() - failedOverMs)) ?? null)
    })
  }
}
