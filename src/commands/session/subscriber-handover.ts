/**
 * Subscriber handover: keeps messages from being lost while the subscribers of a stopping member
 * connect to another one.
 *
 * Pub/Sub stores nothing, so all members hold back PUBLISH and PUBSUB before the stopping member
 * disconnects its subscribers. The commands continue when the remaining members have gained as many
 * subscriptions as the stopping member has lost, or after `HOLD_MS`. A script cannot wait, so its
 * messages are queued. Keyspace notifications are not held back.
 */
import type { Cache, Cluster, MemberCall } from '../../cache/cache.ts'
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { codecOf } from '../../lib/protobuf.ts'
import { NOTHING, NUMBER } from '../../model/proto-values.ts'

/**
 * How long publishing is held back at most while the subscribers of a stopping member reconnect. A
 * higher value loses fewer messages, but pauses publishers for longer.
 */
export const HOLD_MS = 500
const POLL_MS = 10
/**
 * If the messages that are held back exceed this many bytes, they are sent even though some
 * subscribers have not reconnected yet.
 */
export const MAX_QUEUED_BYTES = 4 * 1024 * 1024
/** Estimated memory of the objects that a queued message keeps alive. */
const MESSAGE_OVERHEAD_BYTES = 1024

const HOLD: MemberCall<proto.HoldMessagesRequest, void> = {
  kind: CallKind.HOLD_MESSAGES,
  request: codecOf(proto.HoldMessagesRequest),
  response: NOTHING,
}
const COUNT: MemberCall<void, number> = { kind: CallKind.SUBSCRIPTIONS, request: NOTHING, response: NUMBER }

/** What the handover needs to know about the clients of this member. */
export interface Subscribers {
  /** Returns the number of subscriptions of all clients, of all kinds. */
  count(): number
  /** Resumes the commands that were held back. */
  resume(): void
}

export class SubscriberHandover {
  readonly #cluster: Cluster
  readonly #self: string
  readonly #clock: Clock
  readonly #subscribers: Subscribers
  /**
   * A stopping member asks the others to hold back Pub/Sub messages while its subscribers
   * reconnect. This map has the timeout of each such request, keyed by the stopping member's name.
   */
  readonly #holds = new Map<string, Timer>()
  readonly #queue: (() => void)[] = []
  #queuedBytes = 0

  constructor({ cluster, topology }: Pick<Cache, 'cluster' | 'topology'>, clock: Clock, subscribers: Subscribers) {
    this.#cluster = cluster
    this.#self = topology.self
    this.#clock = clock
    this.#subscribers = subscribers
    cluster.answer(HOLD, ({ member, holds }, respond) => respond(this.#hold(member, holds)))
    cluster.answer(COUNT, (_, respond) => respond(subscribers.count()))
  }

  get isHolding(): boolean {
    return this.#holds.size > 0
  }

  /**
   * Calls `send` to publish a message of `bytes` bytes. While the subscribers of a stopping member
   * reconnect, the call is queued, and it runs in order afterwards.
   */
  whenSubscribed(bytes: number, send: () => void): void {
    if (!this.isHolding) {
      send()
      return
    }
    this.#queue.push(send)
    this.#queuedBytes += bytes + MESSAGE_OVERHEAD_BYTES
    // If too many bytes of messages are held back, publish them, but not synchronously. The caller
    // may be a script, and the queued PUBLISH commands would overwrite the reply buffer that all
    // scripts share.
    if (this.#queuedBytes > MAX_QUEUED_BYTES) this.#clock.soon(() => this.sendQueue())
  }

  /** Sends the queued messages now. */
  sendQueue(): void {
    this.#queuedBytes = 0
    for (const send of this.#queue.splice(0)) send()
  }

  /**
   * Moves the subscribers of this stopping member to other members, in three steps. First, all
   * members are told to hold back PUBLISH. Then `disconnect` is called to close the subscribers'
   * connections. Finally, `done` is called when the subscribers have subscribed elsewhere. Each
   * callback is called once, within `HOLD_MS`.
   */
  run(disconnect: () => void, done: () => void): void {
    const cluster = this.#cluster
    let phase: 'holding' | 'waiting' | 'done' = 'holding'
    const tell = (holds: boolean, told: () => void): void => {
      this.#hold(this.#self, holds)
      cluster.ask(cluster.others, HOLD, { member: this.#self, holds }, told)
    }
    const finish = (): void => {
      if (phase === 'holding') disconnect()
      phase = 'done'
      deadline.cancel()
      tell(false, () => {})
      done()
    }
    const count = (counted: (elsewhere: number) => void): void =>
      cluster.ask(cluster.others, COUNT, undefined, (_error, counts) => {
        if (phase !== 'done') counted((counts ?? []).reduce((sum, more) => sum + more, 0))
      })
    const awaitCount = (wanted: number): void =>
      count((elsewhere) => (elsewhere >= wanted ? finish() : this.#clock.after(POLL_MS, () => awaitCount(wanted))))
    const deadline = this.#clock.after(HOLD_MS, finish)
    // Count the subscriptions in the whole cluster before disconnecting the subscribers. When the
    // count is back at this value, they have all resubscribed. The round trip for counting also
    // gives messages that are already in flight time to reach the subscribers.
    tell(true, () =>
      count((elsewhere) => {
        const total = elsewhere + this.#subscribers.count()
        phase = 'waiting'
        disconnect()
        awaitCount(total - this.#subscribers.count())
      }),
    )
  }

  #hold(member: string, holds: boolean): void {
    this.#holds.get(member)?.cancel()
    if (holds)
      this.#holds.set(
        member,
        this.#clock.after(HOLD_MS, () => this.#hold(member, false)),
      )
    else if (this.#holds.delete(member) && !this.isHolding) {
      this.sendQueue()
      this.#subscribers.resume()
    }
  }
}
