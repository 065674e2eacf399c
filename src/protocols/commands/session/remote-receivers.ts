/**
 * Remote receivers: REDIRECT of CLIENT TRACKING to a connection at another member.
 *
 * The member of the tracked client sends one report at a time to the member of the receiver, also
 * if nothing has changed. So a report proves that no earlier invalidation is missing. Without
 * reports, the receiver is told to drop all values, until its tracked clients are certainly closed.
 * Their member closes them when a report is not confirmed.
 */
import type { Cache, MemberCall } from '../../../cache/cache.ts'
import { type Clock, coalesced, type Timer } from '../../../lib/clock.ts'
import { block, list, nullable, struct, text, u32, u48 } from '../../../lib/layout.ts'
import { CallKind } from '../../../model/call-kind.ts'
import { type Done, mapDone } from '../../../model/errors.ts'
import { deliver, type ReceiverLink, type TrackedClient, type TrackedSession, userOf } from './tracked-client.ts'

/** The interval of heartbeats: reports that are sent although there are no invalidations. */
const BEAT_MS = 500
/**
 * After this time without a report, a receiver is told to drop its values. This is repeated every
 * `BEAT_MS`.
 */
const SILENT_MS = 1500
/** Tracked clients are closed if the receiver's member does not confirm a report in this time. */
const UNCONFIRMED_MS = 3000
/** After this time without a report, the silent member has certainly closed its tracked clients. */
const FORGOTTEN_MS = BEAT_MS + UNCONFIRMED_MS + 2 * BEAT_MS
/** If more bytes of keys wait for a report, the receivers are told to drop all values instead. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024
/** Bytes that each waiting key counts in addition to its length. */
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
   * Identifies the sending `Link` by the ID of its first client. Each link has its own silence
   * timer, so that a new link from the same member cannot hide that an earlier one has lost
   * invalidations.
   */
  readonly from: number
  /** The IDs of all connections at the addressed member to which the sender's clients redirect. */
  readonly receivers: readonly number[]
  readonly invalidations: readonly Invalidation[]
}

/** The member that has a connection, and the user of the connection. */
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
 * The call that sends a report. The response lists the receivers that have disconnected or have
 * another user.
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
  /** The links to the members that have receivers of this member's clients, by member name. */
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

  /** Asks other members for a connection. `null` if none of them has it. */
  find(members: readonly string[], id: number, done: Done<Whereabouts | null>): void {
    const first = mapDone(done, (all: readonly (Whereabouts | null)[]) => all.find((one) => one !== null) ?? null)
    this.#cache.cluster.ask(members, FIND, id, first)
  }

  /**
   * Sends the invalidations of a client to its receiver at `member`. `ready` is called when that
   * member has confirmed a report, or the client was closed.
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

/** The tracked clients of this member whose receivers are at one other member. */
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
   * Ends the link and closes its tracked clients. Their receivers may still be connected, and would
   * miss the invalidations for what these clients read.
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
