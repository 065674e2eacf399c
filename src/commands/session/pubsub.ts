/**
 * PubSub: the subscriptions of this member's clients.
 *
 * Names are bytes, stored as latin1 strings. A message costs one lookup for its channel and one
 * match for each pattern. Shard channels (SSUBSCRIBE) have a separate namespace, which no pattern
 * matches. Their messages also reach all members, so a subscriber is not bound to a slot.
 *
 * A message for many receivers is delivered in time slices, and later messages wait behind it. So
 * each receiver gets all messages in the order in which they were published. A client that
 * unsubscribes before a message reaches it does not get the message. If more than
 * `MAX_WAITING_BYTES` of messages are queued, each further publish first delivers the oldest queued
 * messages, which slows publishers down to the pace of delivery (backpressure).
 */
import { ByteReader } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import { matchesGlob } from '../../lib/glob.ts'
import { TimeSlice } from '../../lib/time-slice.ts'

/**
 * The internal channel on which members exchange scripts. The first byte of a message is its type.
 * Clients cannot use this channel.
 */
export const MEMBER_CHANNEL: Buffer = Buffer.from('\0scripts')
/**
 * The internal channel that carries all messages of SPUBLISH between members. A message consists of
 * the length-prefixed name of the shard channel, followed by the payload.
 */
export const SHARD_CHANNEL: Buffer = Buffer.from('\0shard')
/** The prefix of all channels of keyspace notifications. */
const KEY_EVENTS = '__key'

/**
 * A small message with at most this many receivers is delivered synchronously, unless earlier
 * messages are still queued.
 */
const FEW_RECEIVERS = 64
const SMALL_BYTES = 4096
/** The memory that a queued message uses for each of its receivers, in bytes. */
const RECEIVER_BYTES = 8
const MAX_WAITING_BYTES = 16 * 1024 * 1024

/** What a receiver has subscribed to: a pattern, a channel or a shard channel. */
type Via = Buffer | ChannelKind
export type ChannelKind = 'channel' | 'shard'

/** A message that is being delivered to those who were subscribed when it was published. */
interface Delivery {
  readonly via: Via
  readonly channel: Buffer
  readonly message: Buffer
  readonly key: Buffer | null
  readonly receivers: readonly Receiver[]
  /**
   * The live set of subscribers. A receiver that has left this set since the message was published
   * is skipped.
   */
  readonly listening: ReadonlySet<Receiver>
  /** The index, in the list of receivers, of the next receiver that gets the message. */
  next: number
}

/**
 * Receives messages; implemented by `Connection`. The methods are called during a publish and must
 * not subscribe or unsubscribe.
 */
export interface Receiver {
  /** Whether the user of the receiver may read the key now. */
  mayRead(key: Buffer): boolean
  message(channel: Buffer, message: Buffer, kind: ChannelKind): void
  patternMessage(pattern: Buffer, channel: Buffer, message: Buffer): void
}

interface Pattern {
  readonly bytes: Buffer
  readonly receivers: Set<Receiver>
}

export class PubSub {
  readonly #channels = { channel: new Map<string, Set<Receiver>>(), shard: new Map<string, Set<Receiver>>() }
  readonly #patterns = new Map<string, Pattern>()
  readonly #clock: Clock
  readonly #slice: TimeSlice
  readonly #waiting: Delivery[] = []
  #waitingBytes = 0
  deliveredTotal = 0
  /** Number of subscribed channels and patterns that may match keyspace notifications. */
  #keyEventNames = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#slice = new TimeSlice(clock)
  }

  channelCount(kind: ChannelKind): number {
    return this.#channels[kind].size
  }

  get patternCount(): number {
    return this.#patterns.size
  }

  /**
   * True if a client of this member is subscribed to a channel or pattern that may match keyspace
   * notifications.
   */
  get hearsKeyEvents(): boolean {
    return this.#keyEventNames > 0
  }

  names(kind: ChannelKind | 'pattern'): Iterable<string> {
    return (kind === 'pattern' ? this.#patterns : this.#channels[kind]).keys()
  }

  subscribers(channel: string, kind: ChannelKind): number {
    return this.#channels[kind].get(channel)?.size ?? 0
  }

  /** Returns the number of receivers that a message would have now. */
  receivers(channel: Buffer, kind: ChannelKind): number {
    let count = this.subscribers(channel.toString('latin1'), kind)
    for (const { bytes, receivers } of kind === 'channel' ? this.#patterns.values() : [])
      if (matchesGlob(bytes, channel)) count += receivers.size
    return count
  }

  subscribe(channel: string, receiver: Receiver, kind: ChannelKind = 'channel'): void {
    const receivers = this.#channels[kind].get(channel)
    if (receivers === undefined) {
      this.#channels[kind].set(channel, new Set([receiver]))
      if (kind === 'channel' && channel.startsWith(KEY_EVENTS)) this.#keyEventNames++
    } else receivers.add(receiver)
  }

  unsubscribe(channel: string, receiver: Receiver, kind: ChannelKind = 'channel'): void {
    const receivers = this.#channels[kind].get(channel)
    if (!receivers?.delete(receiver) || receivers.size > 0) return
    this.#channels[kind].delete(channel)
    if (kind === 'channel' && channel.startsWith(KEY_EVENTS)) this.#keyEventNames--
  }

  subscribePattern(pattern: string, receiver: Receiver): void {
    const known = this.#patterns.get(pattern)
    if (known === undefined) {
      this.#patterns.set(pattern, { bytes: Buffer.from(pattern, 'latin1'), receivers: new Set([receiver]) })
      if (mayMatchKeyEvents(pattern)) this.#keyEventNames++
    } else known.receivers.add(receiver)
  }

  unsubscribePattern(pattern: string, receiver: Receiver): void {
    const known = this.#patterns.get(pattern)
    if (!known?.receivers.delete(receiver) || known.receivers.size > 0) return
    this.#patterns.delete(pattern)
    if (mayMatchKeyEvents(pattern)) this.#keyEventNames--
  }

  /**
   * Delivers a message to all subscribers, now or in later time slices. Returns their number. The
   * arguments need to be valid during the call only. O(receivers + patterns).
   *
   * If `key` is given, the message reaches only subscribers that may read that key. The caller must
   * not modify the buffer `key` afterwards.
   */
  deliver(channel: Buffer, message: Buffer, key: Buffer | null = null): number {
    const channelReceivers = this.#channels.channel.get(channel.toString('latin1'))
    let delivered = channelReceivers === undefined ? 0 : this.#begin('channel', channel, message, key, channelReceivers)
    for (const { bytes, receivers } of this.#patterns.values()) {
      if (matchesGlob(bytes, channel)) delivered += this.#begin(bytes, channel, message, key, receivers)
    }
    this.deliveredTotal += delivered
    return delivered
  }

  /**
   * Delivers a message of SPUBLISH to the subscribers of its shard channel, and returns their
   * number. `both` has the length-prefixed channel name, followed by the payload.
   */
  deliverToShard(both: Buffer): number {
    const reader = new ByteReader(both)
    const channel = reader.block()
    const receivers = this.#channels.shard.get(channel.toString('latin1'))
    const delivered =
      receivers === undefined ? 0 : this.#begin('shard', channel, both.subarray(reader.at), null, receivers)
    this.deliveredTotal += delivered
    return delivered
  }

  #begin(via: Via, channel: Buffer, message: Buffer, key: Buffer | null, listening: ReadonlySet<Receiver>): number {
    if (this.#waiting.length === 0 && listening.size <= (message.length <= SMALL_BYTES ? FEW_RECEIVERS : 1)) {
      for (const receiver of listening) hand(receiver, via, channel, message, key)
      return listening.size
    }
    const receivers = [...listening]
    this.#waiting.push({
      via,
      channel: Buffer.from(channel),
      message: Buffer.from(message),
      key,
      receivers,
      listening,
      next: 0,
    })
    this.#waitingBytes += message.length + receivers.length * RECEIVER_BYTES
    if (this.#waiting.length === 1) this.#handOut()
    else if (this.#waitingBytes > MAX_WAITING_BYTES) this.#handOutOldest()
    return receivers.length
  }

  /** Delivers waiting messages until none is left or the time slice ends. */
  #handOut(): void {
    const slice = this.#slice.begin()
    for (let delivery = this.#waiting[0]; delivery !== undefined; delivery = this.#waiting[0]) {
      while (handNext(delivery)) {
        if (slice.overNow()) {
          this.#clock.soon(() => this.#handOut())
          return
        }
      }
      this.#remove(delivery)
    }
  }

  #handOutOldest(): void {
    while (this.#waitingBytes > MAX_WAITING_BYTES) {
      const delivery = this.#waiting[0] as Delivery
      while (handNext(delivery));
      this.#remove(delivery)
    }
  }

  /** Removes the first waiting message. */
  #remove({ message, receivers }: Delivery): void {
    this.#waiting.shift()
    this.#waitingBytes -= message.length + receivers.length * RECEIVER_BYTES
  }
}

/**
 * Whether a subscribed pattern may match a channel of keyspace notifications. Only the part of the
 * pattern before its first wildcard is compared.
 */
function mayMatchKeyEvents(pattern: string): boolean {
  const literal = pattern.replace(/[*?[\\].*/s, '')
  return literal.startsWith(KEY_EVENTS) || (literal !== pattern && KEY_EVENTS.startsWith(literal))
}

/**
 * Delivers the message to the next receiver that is still subscribed. Returns false if there is
 * none.
 */
function handNext(delivery: Delivery): boolean {
  const { via, channel, message, key, receivers, listening } = delivery
  while (delivery.next < receivers.length) {
    const receiver = receivers[delivery.next++] as Receiver
    if (!listening.has(receiver)) continue
    hand(receiver, via, channel, message, key)
    return true
  }
  return false
}

function hand(receiver: Receiver, via: Via, channel: Buffer, message: Buffer, key: Buffer | null): void {
  if (key !== null && !receiver.mayRead(key)) return
  if (typeof via === 'string') receiver.message(channel, message, via)
  else receiver.patternMessage(via, channel, message)
}
