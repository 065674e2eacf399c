/**
 * Remote receivers: supports the option REDIRECT of CLIENT TRACKING when its target, the receiver
 * of the invalidations, is connected to another member than the tracked client.
 *
 * The tracked client's member sends the invalidations to the receiver's member in messages called
 * reports. It sends an empty report as a heartbeat if it has no invalidations. Each report must be
 * confirmed before the next one is sent, so a report proves that no earlier invalidation is
 * missing.
 *
 * If a report is not confirmed, the sending member closes the connections of its tracked clients.
 * If reports stop arriving, the receiving member repeatedly tells the receiver to drop all cached
 * values, until the tracked clients are certain to have been closed.
 */
import type { Cache, MemberCall } from '../../cache/cache.ts'
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import { type Clock, coalesced, type Timer } from '../../lib/clock.ts'
import { mapped } from '../../lib/protobuf.ts'
import { type Done, mapDone } from '../../model/errors.ts'
import { deliver, type ReceiverLink, type TrackedClient, type TrackedSession, userOf } from './tracked-client.ts'

/**
 * A member that forwards CLIENT TRACKING invalidations to another member sends an empty message at
 * this interval, as a heartbeat, while it has no invalidations to send.
 */
const BEAT_MS = 500
/**
 * If a member that forwards invalidations to this member has sent nothing for this long, not even a
 * heartbeat, invalidations may have been lost. The REDIRECT targets at this member are then told to
 * drop all cached values, and are told so again every `BEAT_MS`.
 */
const SILENT_MS = 1500
/**
 * When a member forwards invalidations to the member of a REDIRECT target, it waits this long for a
 * confirmation. Without one, it closes the connections of the affected tracked clients.
 */
const UNCONFIRMED_MS = 3000
/**
 * If a member that forwards invalidations to this member has sent nothing for this long, it has
 * certainly given up and closed its tracked clients. This member then stops telling their REDIRECT
 * targets to drop all cached values.
 */
const FORGOTTEN_MS = BEAT_MS + UNCONFIRMED_MS + 2 * BEAT_MS
/**
 * The limit for the bytes of invalidated keys that wait to be forwarded to another member. Above
 * it, the queued keys are replaced by one message for each REDIRECT target, which tells it to drop
 * all cached values.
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
   * The ID of the link that sent this report. A link carries the invalidations from one member to
   * another, and has the ID of its first tracked client. The sender's member name would not do as
   * an ID: if an old link has broken and lost invalidations, the heartbeats of a new link from the
   * same member would hide that loss.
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
  kind: CallKind.FIND_CLIENT,
  request: mapped(
    proto.FindClientRequest,
    (id) => ({ id }),
    ({ id }) => id,
  ),
  response: mapped(
    proto.FindClientResponse,
    (found) => ({ found: found ?? undefined }),
    ({ found }) => found ?? null,
  ),
}

/**
 * The call that forwards a batch of invalidations (a `Report`) to another member. The response
 * lists the REDIRECT targets there that have disconnected or refused an invalidation.
 */
const REPORT: MemberCall<Report, readonly number[]> = {
  kind: CallKind.INVALIDATIONS,
  request: mapped(
    proto.InvalidationsRequest,
    (report) => ({
      ...report,
      invalidations: report.invalidations.map(({ id, user, keys }) => ({
        id,
        user,
        keys: keys ?? [],
        isAll: keys === null,
      })),
    }),
    (report) => ({
      ...report,
      invalidations: report.invalidations.map(({ id, user, keys, isAll }) => ({ id, user, keys: isAll ? null : keys })),
    }),
  ),
  response: mapped(
    proto.InvalidationsResponse,
    (ids) => ({ ids }),
    ({ ids }) => ids,
  ),
}

type Members = Pick<Cache, 'cluster' | 'topology'>

export class RemoteReceivers {
  readonly #cache: Members
  readonly #clock: Clock
  readonly #sessions: ReadonlyMap<number, TrackedSession>
  /**
   * The links over which this member forwards invalidations to REDIRECT targets at other members.
   * There is one link for each such member, keyed by member name.
   */
  readonly #links = new Map<string, Link>()
  /**
   * A heartbeat timeout for each link over which another member forwards invalidations to this
   * member, keyed by the link's ID (`Report.from`). If a timer fires, invalidations may have been
   * lost, so the link's REDIRECT targets are told to drop all cached values.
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
   * Starts forwarding the invalidations of a tracked client to its REDIRECT target, which is
   * connected to `member`. A first message is sent to `member` right away. `ready` is called when
   * `member` has confirmed that message, or when the tracked client has been disconnected for lack
   * of a confirmation.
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
  /**
   * The callbacks of newly attached clients. They run when the other member has confirmed the next
   * message of this link.
   */
  #ready: (() => void)[] = []
  /**
   * While the link is idle, this timer triggers the next heartbeat. While a message to the other
   * member is in flight, it is the timeout for the confirmation.
   */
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
