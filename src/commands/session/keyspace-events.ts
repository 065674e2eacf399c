/**
 * KeyspaceEvents: publishes changes of keys to the channels `__keyspace@DB__:KEY` and
 * `__keyevent@DB__:EVENT`, as the keyspace notifications of Redis.
 *
 * Each member publishes all changes of the cluster to its own subscribers, and listens for changes
 * only while it has subscribers. `notify-keyspace-events` selects the events. CONFIG SET changes
 * this setting at all members, because a client may set it at one member and subscribe at another.
 * Members also exchange the setting when they first see each other, and the most recently set value
 * wins. So the setting survives as long as any member runs.
 *
 * Unlike in Redis, a subscriber gets events only for keys that its user may read.
 */
import type { Cache, MemberCall } from '../../cache/cache.ts'
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import { atMost, mapped, shortText } from '../../lib/protobuf.ts'
import type { ChangeListener, KeyEvent } from '../../model/key-event.ts'
import { MemberSync } from '../member-sync.ts'
import type { PubSub } from './pubsub.ts'

/** The name of the CONFIG parameter that selects the events. */
export const KEYSPACE_EVENTS = 'notify-keyspace-events'

/**
 * The classes of keyspace events that the flag `A` stands for. The class `d` (module events) is
 * accepted but never fires, because there are no modules.
 */
const ALL = 'g$lshzxetd'
/** All flags, in the order in which CONFIG GET returns them. */
const FLAGS = `${ALL}nKE`

interface Setting {
  readonly flags: string
  /**
   * The cluster time, in ms, at which CONFIG SET changed `notify-keyspace-events`. It is 0 if the
   * value comes from this member's startup options, so that other members never adopt that value.
   */
  readonly ms: number
}

const SETTING = mapped(
  proto.KeyspaceEvents,
  (setting: Setting) => setting,
  ({ flags, ms }) => ({ flags: shortText(flags), ms: atMost(ms, 2 ** 47 - 1, 'the time of a setting') }),
)
/**
 * The call by which two members reconcile `notify-keyspace-events`: the request has the caller's
 * setting, and the response has the newer of the two members' settings.
 */
const EXCHANGE: MemberCall<Setting, Setting> = { kind: CallKind.KEYSPACE_EVENTS, request: SETTING, response: SETTING }

type Members = Pick<Cache, 'cluster' | 'topology' | 'nowMs'>

export class KeyspaceEvents implements ChangeListener {
  /**
   * Exchanges the value of `notify-keyspace-events` with the other members. After `sync.run`, all
   * reachable members have the newest value.
   */
  readonly sync: MemberSync
  /** Some clients, such as Traefik, rely on a subscription without waiting for its confirmation. */
  readonly beginsAtOnce = true
  readonly #cache: Members
  readonly #pubsub: PubSub
  #flags: ReadonlySet<string>
  #setMs = 0
  /**
   * The function that unsubscribes from the cluster's key changes. `null` while no client is
   * subscribed to keyspace events.
   */
  #stop: (() => void) | null = null
  #isObserving = false
  #waiting: (() => void)[] = []

  constructor(cache: Members, pubsub: PubSub, flags: string) {
    this.#cache = cache
    this.#pubsub = pubsub
    this.#flags = parse(flags)
    this.sync = new MemberSync(cache, (member, done) =>
      cache.cluster.ask([member], EXCHANGE, this.#setting, (_error, responses) => {
        const [setting] = responses ?? []
        if (setting === undefined) done(false)
        else this.#adopt(setting, () => done(true))
      }),
    )
    cache.cluster.answer(EXCHANGE, (setting, respond) => this.#adopt(setting, () => respond(this.#setting)))
  }

  /** The flags as CONFIG GET returns them. */
  get flags(): string {
    return format(this.#flags)
  }

  /**
   * Sets `notify-keyspace-events` at all members. When `done` is called, the new value is in effect
   * at every member that has responded. The other members receive it later.
   */
  set(flags: string, done: () => void): void {
    this.sync.run(() => {
      const setting = { flags: format(parse(flags)), ms: Math.max(this.#cache.nowMs, this.#setMs + 1) }
      this.#adopt(setting, () => this.sync.run(done))
    })
  }

  /**
   * Call this after a client has subscribed to a channel or pattern. `ready` is called once the
   * client is sure to receive the keyspace events of the whole cluster, usually within a second.
   */
  subscribed(ready: () => void): void {
    if (this.#pubsub.hearsKeyEvents) this.sync.run(() => this.#observe(ready))
    else ready()
  }

  changed(key: string, database: number, { notifications, isNew }: KeyEvent): void {
    if (!this.#isWanted) {
      // Keep the listener until it is ready, or the commands in `#waiting` would get no reply.
      if (this.#isObserving) this.#end()
      return
    }
    if (isNew && this.#flags.has('n')) this.#publish(key, database, 'new')
    for (const { flag, name } of notifications) if (this.#flags.has(flag)) this.#publish(key, database, name)
  }

  /**
   * Does nothing: like FLUSHALL, an invalidation by tag or prefix publishes no events for the keys
   * that it removes.
   */
  invalidated(): void {}

  /**
   * Does nothing: if this member has missed key changes, their events are lost, just as they are
   * for a subscriber that was disconnected.
   */
  reset(): void {}

  get #setting(): Setting {
    return { flags: this.flags, ms: this.#setMs }
  }

  /**
   * Adopts a value of `notify-keyspace-events` if it was set later than this member's value. If
   * both have the same time, the flags that sort higher win, so that all members choose the same.
   */
  #adopt({ flags, ms }: Setting, ready: () => void): void {
    if (ms > this.#setMs || (ms === this.#setMs && ms > 0 && format(parse(flags)) > this.flags)) {
      this.#flags = parse(flags)
      this.#setMs = ms
      // Forward the new setting to all other members, because the member that sent it may stop
      // before it has told them.
      this.sync.reset()
    }
    this.#observe(ready)
  }

  get #isWanted(): boolean {
    return this.#pubsub.hearsKeyEvents && (this.#flags.has('K') || this.#flags.has('E'))
  }

  #observe(ready: () => void): void {
    if (!this.#isWanted || this.#isObserving) {
      ready()
      return
    }
    this.#waiting.push(ready)
    this.#stop ??= this.#cache.cluster.observe(this, () => {
      this.#isObserving = true
      for (const next of this.#waiting.splice(0)) next()
    })
  }

  #end(): void {
    this.#stop?.()
    this.#stop = null
    this.#isObserving = false
  }

  #publish(key: string, database: number, event: string): void {
    const bytes = (text: string): Buffer => Buffer.from(text, 'latin1')
    const name = bytes(key)
    if (this.#flags.has('K')) this.#pubsub.deliver(bytes(`__keyspace@${database}__:${key}`), bytes(event), name)
    if (this.#flags.has('E')) this.#pubsub.deliver(bytes(`__keyevent@${database}__:${event}`), name, name)
  }
}

/** Returns the key in the name of a `__keyspace@DB__:KEY` channel, or `null` for other channels. */
export function keyOfChannel(channel: string): Buffer | null {
  const [, key] = /^__keyspace@\d+__:(.*)/s.exec(channel) ?? []
  return key === undefined ? null : Buffer.from(key, 'latin1')
}

/**
 * Validates a value of `notify-keyspace-events`. Returns the reason why CONFIG SET must refuse it,
 * or `null` if it is valid.
 */
export function refusalOfFlags(flags: string): string | null {
  if (flags.includes('m')) return 'key miss events (m) are not supported'
  return [...flags].every((flag) => flag === 'A' || FLAGS.includes(flag))
    ? null
    : "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."
}

function format(flags: ReadonlySet<string>): string {
  const letters = [...FLAGS].filter((flag) => flags.has(flag)).join('')
  return letters.startsWith(ALL) ? `A${letters.slice(ALL.length)}` : letters
}

function parse(flags: string): ReadonlySet<string> {
  return new Set(flags.replaceAll('A', ALL))
}
