/**
 * KeyspaceEvents: publishes changes of keys to the channels `__keyspace@DB__:KEY` and
 * `__keyevent@DB__:EVENT`, as the keyspace notifications of Redis.
 *
 * Each member publishes all changes of the cluster to its own subscribers, and observes the changes
 * only while it has some. `notify-keyspace-events` selects the events. CONFIG SET changes it at all
 * members, because a client may subscribe through another one. A member that has started since
 * then asks the others before its first subscription.
 *
 * Unlike in Redis, a subscriber hears only of keys that its user may read.
 */
import type { Cluster } from '../../../cache/cache.ts'
import type { ChangeListener, KeyEvent } from '../../../model/key-event.ts'
import { MEMBER_CHANNEL, type PubSub } from './pubsub.ts'

/** `A` stands for them. There are no streams (`t`) and no modules (`d`). */
const ALL = 'g$lshzxetd'
/** In the order in which CONFIG GET returns them. */
const FLAGS = `${ALL}nKE`

/** Types of messages on `MEMBER_CHANNEL`: the flags follow, and a question for them. */
const FLAGS_ARE = 'E'
const WHICH_FLAGS = 'Q'

export class KeyspaceEvents implements ChangeListener {
  readonly #cluster: Pick<Cluster, 'observe' | 'publish'>
  readonly #pubsub: PubSub
  #flags: ReadonlySet<string>
  /** The flags are those of a CONFIG SET. */
  #isSet = false
  #hasAsked = false
  /** Ends the observation of changes. `null` without subscribers. */
  #stop: (() => void) | null = null
  #isObserving = false
  #waiting: (() => void)[] = []

  constructor(cluster: Pick<Cluster, 'observe' | 'publish'>, pubsub: PubSub, flags: string) {
    this.#cluster = cluster
    this.#pubsub = pubsub
    this.#flags = parse(flags)
  }

  /** The flags as CONFIG GET returns them. */
  get flags(): string {
    const text = [...FLAGS].filter((flag) => this.#flags.has(flag)).join('')
    return text.startsWith(ALL) ? `A${text.slice(ALL.length)}` : text
  }

  /** Sets the flags at all members. */
  set flags(flags: string) {
    this.#tell(FLAGS_ARE + flags, () => {})
  }

  /** Handles a message on `MEMBER_CHANNEL`. */
  receive(message: Buffer): void {
    const text = message.toString('latin1', 0, 1 + FLAGS.length)
    if (text.startsWith(FLAGS_ARE)) {
      this.#flags = parse(text.slice(1))
      this.#isSet = true
      this.#observe(() => {})
    } else if (text === WHICH_FLAGS && this.#isSet) this.#tell(FLAGS_ARE + this.flags, () => {})
  }

  /**
   * A client has subscribed. Calls `ready` when it gets all events, now or within a second or two.
   */
  subscribed(ready: () => void): void {
    if (!this.#pubsub.hearsKeyEvents) ready()
    else if (this.#isSet || this.#hasAsked) this.#observe(ready)
    else {
      this.#hasAsked = true
      this.#tell(WHICH_FLAGS, () => this.#observe(ready))
    }
  }

  changed(key: string, database: number, { notifications, isNew }: KeyEvent): void {
    if (!this.#isWanted) {
      this.#end()
      return
    }
    if (isNew && this.#flags.has('n')) this.#publish(key, database, 'new')
    for (const { flag, name } of notifications) if (this.#flags.has(flag)) this.#publish(key, database, name)
  }

  /** There is no event for each key, as for FLUSHALL. */
  invalidated(): void {}

  /** Events that were missed are lost, as for a subscriber that was disconnected. */
  reset(): void {}

  #tell(message: string, done: () => void): void {
    this.#cluster.publish(MEMBER_CHANNEL, Buffer.from(message), done)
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
    this.#stop ??= this.#cluster.observe(this, () => {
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

/** Returns the key that the name of a channel contains, or `null`. */
export function keyOfChannel(channel: string): Buffer | null {
  const [, key] = /^__keyspace@\d+__:(.*)/s.exec(channel) ?? []
  return key === undefined ? null : Buffer.from(key, 'latin1')
}

/** Returns why CONFIG SET refuses the flags, or `null`. */
export function refusalOfFlags(flags: string): string | null {
  if (flags.includes('m')) return 'key miss events (m) are not supported'
  return [...flags].every((flag) => flag === 'A' || FLAGS.includes(flag))
    ? null
    : "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."
}

function parse(flags: string): ReadonlySet<string> {
  return new Set(flags.replaceAll('A', ALL))
}
