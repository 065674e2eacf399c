/**
 * Remote receivers: REDIRECT of CLIENT TRACKING to a connection at another member.
 *
 * The receiver is the connection that gets the invalidations of a tracked client. The tracked
 * client's member sends reports with invalidations to the receiver's member, one at a time, and
 * empty ones as heartbeats. So each report proves that no earlier invalidation is missing. If a
 * report is not confirmed, the sending member closes its tracked clients. If reports stop arriving,
 * the receiver is repeatedly told to drop all cached values, until those clients are certainly
 * closed.
 */
import type { Cache, MemberCall } from '../../../cache/cache.ts'
import { type Clock, coalesced, type Timer } from '../../../lib/clock.ts'
import { block, list, nullable, struct, text, u32, u48 } from '../../../lib/layout.ts'
import { CallKind } from '../../../model/call-kind.ts'
import { type Done, mapDone } from '../../../model/errors.ts'
import { deliver, type ReceiverLink, type TrackedClient, type TrackedSession, userOf } from './tracked-client.ts'

/**
 * The interval at which a member sends an empty report as a heartbeat if it has no invalidations to
 * send.
 */
const BEAT_MS = 500
/**
 * If no report has arrived from another member for this long, invalidations may have been lost. The
 * REDIRECT targets are then told to drop all cached values, and again every `BEAT_MS`.
 */
const SILENT_MS = 1500
/**
 * If the member of a REDIRECT target does not confirm a report of invalidations within this time,
 * the sending member closes the connections of the affected tracked clients.
 */
const UNCONFIRMED_MS = 3000
/**
 * If no report has arrived from another member for this long, that member has certainly closed its
 * tracked clients. Their REDIRECT targets then no longer need to be told to drop their values.
 */
const FORGOTTEN_MS = BEAT_MS + UNCONFIRMED_MS + 2 * BEAT_MS
/**
 * If the changed keys that are queued for the next report exceed this many bytes, the receivers are
 * told to drop all cached values instead of single keys.
 */
const MAX_WAITING_BYTES = 4 * 1024 * 1024
/** Each queued key counts this many bytes toward `MAX_WAITING_BYTES` in addition to its length. */
const KEY_OVERHEAD_BYTES = 64

interface Invalidation {
  readonly id: number
  /** The user of the tracked client. */
  readonly user: string
  /** The changed keys. `null` tells the receiver to drop all values. */
  readonly keys: readonly Buffer[] | null
}

interface Report {
  /**
   * Identifies the sequence of reports that this report belongs to, by the ID of its first tracked
   * client. A member's name would not do: if an earlier sequence has broken off and lost
   * invalidations, reports of a new sequence must not hide that.
   */
  readonly from: number
  /**
   * The IDs of all connections at the receiving member that are REDIRECT targets of the sending
   * member's clients.
   */
  readonly receivers: readonly number[]
  readonly invalidations: readonly Invalidation[]
}

/**
 * The result of looking up a client ID: the member to which that client is connected, and the
 * client's user.
 */
export interface Whereabouts {
  readonly member: string
  readonly user: string
}

const FIND: MemberCall<number, Whereabouts | null> = {
  kind: CallKind.FindClient,
  request: u48,
  response: nullable(struct({ member: text, user: text })),
}

/**
 * The call that sends a report of invalidations to another member. The response lists the REDIRECT
 * targets that have disconnected or that refused an invalidation.
 */
const REPORT: MemberCall<Report, readonly number[]> = {
  kind: CallKind.Invalidations,
  request: struct({
    from: u48,
    receivers: list(u32, u48),
    invalidations: list(u32, struct({ id: u48, user: text, keys: nullable(list(u32, block)) })),
  }),
  response: list(u32, u48),
}

type Members = Pick<Cache, 'cluster' | 'topology'>

export class RemoteReceivers {
  readonly #cache: Members
  readonly #clock: Clock
  readonly #sessions: ReadonlyMap<number, TrackedSession>
  /**
   * One link for each other member at which a client of this member has its REDIRECT target, by
   * member name.
   */
  readonly #links = new Map<string, Link>()
  /**
   * The silence timer of each sending link, by `Report.from`. If it fires before the link's next
   * report, the receivers are told to drop all values.
   */
  readonly #silences = new Map<number, Timer>()

  constructor(cache: Members, clock: Clock, sessions: ReadonlyMap<number, TrackedSession>) {
    this.#cache = cache
    this.#clock = clock
    this.#sessions = sessions
    cache.cluster.answer(FIND, (id, respond) => {
      const session = sessions.get(id)
      respond(session === undefined ? null : { member: cache.topology.self, user: userOf(session) })
    })
    cache.cluster.answer(REPORT, (report, respond) => respond(this.#receive(report)))
  }

  /**
   * Asks `members` which of them has the client with this ID. `done` receives `null` if none has
   * it.
   */
  find(members: readonly string[], id: number, done: Done<Whereabouts | null>): void {
    const first = mapDone(done, (all: readonly (Whereabouts | null)[]) => all.find((one) => one !== null) ?? null)
    this.#cache.cluster.ask(members, FIND, id, first)
  }

  /**
   * Starts sending the invalidations of a tracked client to its REDIRECT target at `member`.
   * `ready` is called when `member` has confirmed the first report, or when the client has been
   * closed because it did not.
   */
  attach(client: TrackedClient, member: string, ready: () => void): void {
    const link =
      this.#links.get(member) ??
      new Link(this.#cache, this.#clock, client.session.id, member, () => this.#links.delete(member))
    this.#links.set(member, link)
    link.attach(client, ready)
  }

  #receive({ from, receivers, invalidations }: Report): number[] {
    const refused = invalidations.filter(
      ({ id, user, keys }) =>
        !deliver(this.#sessions.get(id), user, keys?.map((key) => key.toString('latin1')) ?? null),
    )
    this.#silences.get(from)?.cancel()
    this.#silences.delete(from)
    if (receivers.length > 0) this.#expect(from, receivers, 0, SILENT_MS)
    return [...refused.map(({ id }) => id), ...receivers.filter((id) => !this.#sessions.has(id))]
  }

  #expect(from: number, receivers: readonly number[], silentMs: number, waitMs: number): void {
    const timer = this.#clock.after(waitMs, () => {
      for (const session of receivers.map((id) => this.#sessions.get(id)))
        if (session !== undefined) deliver(session, userOf(session), null)
      if (silentMs + waitMs < FORGOTTEN_MS) this.#expect(from, receivers, silentMs + waitMs, BEAT_MS)
      else this.#silences.delete(from)
    })
    this.#silences.set(from, timer)
  }
}

/**
 * Sends invalidations to one other member, for all tracked clients of this member whose REDIRECT
 * targets are connected there.
 */
class Link implements ReceiverLink {
  readonly #cache: Members
  readonly #clock: Clock
  readonly #id: number
  readonly #member: string
  readonly #onEnd: () => void
  readonly #clients = new Set<TrackedClient>()
  readonly #reportSoon: () => void
  #waiting: Invalidation[] = []
  #waitingBytes = 0
  /** Callbacks to run when the next report is confirmed. */
  #ready: (() => void)[] = []
  /** The timer of the next heartbeat, or of the time limit of the report in progress. */
  #timer: Timer | null = null
  #state: 'idle' | 'reporting' | 'ended' = 'idle'

  constructor(cache: Members, clock: Clock, id: number, member: string, onEnd: () => void) {
    this.#cache = cache
    this.#clock = clock
    this.#id = id
    this.#member = member
    this.#onEnd = onEnd
    this.#reportSoon = coalesced(clock, 'soon', () => this.#report())
  }

  attach(client: TrackedClient, ready: () => void): void {
    client.link = this
    this.#clients.add(client)
    this.#ready.push(ready)
    this.#reportSoon()
  }

  detach(client: TrackedClient): void {
    client.link = null
    this.#clients.delete(client)
  }

  send({ options, session }: TrackedClient, keys: readonly string[] | null): void {
    const bytes = keys?.map((key) => Buffer.from(key, 'latin1')) ?? null
    this.#waiting.push({ id: options.redirect, user: userOf(session), keys: bytes })
    for (const key of keys ?? ['']) this.#waitingBytes += KEY_OVERHEAD_BYTES + key.length
    if (this.#waitingBytes > MAX_WAITING_BYTES) {
      const byReceiver = new Map(this.#waiting.map((one) => [`${one.id} ${one.user}`, { ...one, keys: null }]))
      this.#waiting = [...byReceiver.values()]
      this.#waitingBytes = 0
    }
    this.#reportSoon()
  }

  #report(): void {
    if (this.#state !== 'idle') return
    const receivers = [...new Set([...this.#clients].map(({ options }) => options.redirect))]
    const report = { from: this.#id, receivers, invalidations: this.#waiting }
    const readyAfter = this.#ready.length
    this.#state = 'reporting'
    this.#waiting = []
    this.#waitingBytes = 0
    this.#timer?.cancel()
    this.#timer = this.#clock.after(UNCONFIRMED_MS, () => this.#end())
    this.#cache.cluster.ask([this.#member], REPORT, report, (_error, responses) => {
      if (this.#state === 'ended') return
      const [lost] = responses ?? []
      if (lost === undefined) return this.#end()
      this.#timer?.cancel()
      this.#state = 'idle'
      for (const client of this.#clients) if (lost.includes(client.options.redirect)) client.loseReceiver()
      for (const ready of this.#ready.splice(0, readyAfter)) ready()
      if (this.#waiting.length + this.#ready.length > 0) this.#report()
      else if (receivers.length === 0) this.#end()
      else this.#timer = this.#clock.after(BEAT_MS, () => this.#report())
    })
  }

  /**
   * Ends the link and closes the connections of its tracked clients. Otherwise these clients could
   * go on caching values whose invalidations no longer reach their REDIRECT targets.
   */
  #end(): void {
    this.#state = 'ended'
    this.#timer?.cancel()
    this.#onEnd()
    for (const client of this.#clients) {
      client.loseReceiver()
      client.session.control.end()
    }
    for (const ready of this.#ready.splice(0)) ready()
  }
}
