/**
 * Long scans: scripts that go through a large database that is not sharded. As one atomic request,
 * such a script would block its member until the others declare it dead. So it runs in time slices,
 * like a script without keys in a sharded database. It stays at the primary, where its commands
 * need no round trip. The member of the client asks for the reply until it is there.
 */
import type { Cache, MemberCall } from '../../../cache/cache.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { block, nullable, struct, text } from '../../../lib/layout.ts'
import { CallKind } from '../../../model/call-kind.ts'
import { ERRORS } from '../../../model/errors.ts'
import type { Arguments } from '../wire/arguments.ts'

/** A question is answered after this time, also if the script still runs. Below any timeout. */
const POLL_MS = 250
/** Without a question for this long, the client counts as gone, and its reply is dropped. */
const ABANDONED_MS = 3000
/** An ended run is remembered for this long, so that a repeated question does not restart it. */
const REMEMBERED_MS = 60_000
/** A script is stopped if it neither scans further nor makes the database smaller for this long. */
const STUCK_MS = 2000

const LOST = Buffer.from(`-${ERRORS.OUTCOME_UNKNOWN.resp} the member that ran the script did not return its reply\r\n`)

/** Only the first question of a run has the request. The response is `null` until it has ended. */
const REPLY: MemberCall<{ readonly id: string; readonly request: Buffer }, Buffer | null> = {
  kind: CallKind.LongScan,
  request: struct({ id: text, request: block }),
  response: nullable(block),
}

/** Starts a script, and returns a function that says that its client is gone. */
export type StartScan = (request: Buffer, done: (reply: Buffer) => void) => () => void

interface Run {
  /** `null` until the script has ended. */
  reply: Buffer | null
  /** Answers the open question. */
  respond: (() => void) | null
  abandoned: Timer | null
  stop: () => void
}

export class LongScans {
  readonly #cache: Cache
  readonly #clock: Clock
  readonly #start: StartScan
  /** The runs for other members. */
  readonly #runs = new Map<string, Run>()

  constructor(cache: Cache, clock: Clock, start: StartScan) {
    this.#cache = cache
    this.#clock = clock
    this.#start = start
    cache.cluster.answer(REPLY, ({ id, request }, respond) => {
      const run = this.#runs.get(id) ?? (request.length > 0 ? this.#begin(id, request) : null)
      if (run === null) respond(LOST)
      else this.#answer(run, respond)
    })
  }

  /** Runs a script at a member. `id` must be unique in the cluster. */
  run(
    member: string,
    id: string,
    request: Buffer,
    client: { readonly gone: boolean },
    done: (reply: Buffer) => void,
  ): void {
    if (member !== this.#cache.topology.self) {
      this.#ask(member, { id, request }, client, done)
      return
    }
    let timer: Timer
    const watch = (): void => {
      timer = this.#clock.after(POLL_MS, () => (client.gone ? stop() : watch()))
    }
    watch()
    const stop = this.#start(request, (reply) => {
      timer.cancel()
      done(reply)
    })
  }

  #ask(
    member: string,
    question: { readonly id: string; readonly request: Buffer },
    client: { readonly gone: boolean },
    done: (reply: Buffer) => void,
  ): void {
    this.#cache.cluster.ask([member], REPLY, question, (_error, responses) => {
      const [reply = LOST] = responses ?? []
      if (reply !== null || client.gone) done(reply ?? LOST)
      else this.#ask(member, { id: question.id, request: NO_BYTES }, client, done)
    })
  }

  #begin(id: string, request: Buffer): Run {
    const run: Run = { reply: null, respond: null, abandoned: null, stop: () => {} }
    this.#runs.set(id, run)
    run.stop = this.#start(request, (reply) => {
      run.reply ??= reply
      run.respond?.()
      this.#clock.after(REMEMBERED_MS, () => this.#runs.delete(id))
    })
    return run
  }

  #answer(run: Run, respond: (reply: Buffer | null) => void): void {
    run.respond?.()
    run.abandoned?.cancel()
    const timer = this.#clock.after(POLL_MS, () => run.respond?.())
    run.respond = () => {
      const { reply } = run
      timer.cancel()
      run.respond = null
      if (reply !== null) run.reply = LOST
      run.abandoned = this.#clock.after(ABANDONED_MS, () => {
        run.reply = LOST
        run.stop()
      })
      respond(reply)
    }
    if (run.reply !== null) run.respond()
  }
}

/** Tells a script that works through its database from one that loops. */
export class ScanProgress {
  readonly #cache: Cache
  readonly #clock: Clock
  /** The highest cursor, and the lowest number of keys, so far. */
  #cursor = 0
  #keys = Number.POSITIVE_INFINITY
  #progressMs: number

  constructor(cache: Cache, clock: Clock) {
    this.#cache = cache
    this.#clock = clock
    this.#progressMs = clock.now()
  }

  /** A command of the script has ended. Cursors ascend, and the last page has cursor 0. */
  replied(args: Arguments, reply: Buffer): void {
    if (!args.is(0, 'SCAN')) return
    const next = /^\*2\r\n\$\d+\r\n(\d+)/.exec(reply.toString('latin1', 0, 32))?.[1]
    const cursor = next === '0' ? Number.POSITIVE_INFINITY : Number(next ?? 0)
    if (cursor > this.#cursor) this.#progressMs = this.#clock.now()
    this.#cursor = Math.max(this.#cursor, cursor)
  }

  get isStuck(): boolean {
    const keys = this.#cache.local.size
    if (keys < this.#keys) this.#progressMs = this.#clock.now()
    this.#keys = Math.min(this.#keys, keys)
    return this.#clock.now() - this.#progressMs > STUCK_MS
  }
}
