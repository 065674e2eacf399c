/**
 * PubSub: the subscriptions of this member's clients.
 *
 * Names are bytes, stored as latin1 strings. A message costs one lookup for its channel and one
 * match for each pattern.
 *
 * A message for many receivers is delivered in time slices, and later messages wait behind it. So
 * each receiver gets all messages in the order in which they were published. A client that
 * unsubscribes before a message reaches it does not get the message. If more than
 * `MAX_WAITING_BYTES` wait, each further message first delivers the oldest ones, which slows down
 * publishers to the pace of delivery.
 */
import type { Clock } from '../../../lib/clock.ts'
import { matchesGlob } from '../../../lib/glob.ts'
import { TimeSlice } from '../../../lib/time-slice.ts'

/**
 * For messages between the RESP servers of the members, about scripts. The first byte is the type.
 * Clients cannot use it.
 */
export const MEMBER_CHANNEL: Buffer = Buffer.from('\0scripts')
/** The channels of keyspace notifications begin with it. */
const KEY_EVENTS = '__key'

/**
 * A small message for up to this many receivers is delivered at once, if no other message waits.
 */
const FEW_RECEIVERS = 64
const SMALL_BYTES = 4096
/** Memory of a waiting message for each receiver. */
const RECEIVER_BYTES = 8
const MAX_WAITING_BYTES = 16 * 1024 * 1024

/** A message that is being delivered to those who were subscribed when it was published. */
interface Delivery {
  readonly pattern: Buffer | null
  readonly channel: Buffer
  readonly message: Buffer
  readonly key: Buffer | null
  readonly receivers: readonly Receiver[]
  /** Receivers that are subscribed now. */
  readonly listening: ReadonlySet<Receiver>
  /** Index of the next receiver. */
  next: number
}

/**
 * Receives messages; implemented by `Connection`. The methods are called during a publish and must
 * not subscribe or unsubscribe.
 */
export interface Receiver {
  /** Whether the user of the receiver may read the key now. */
  mayRead(key: Buffer): boolean
  message(channel: Buffer, message: Buffer): void
  patternMessage(pattern: Buffer, channel: Buffer, message: Buffer): void
}

interface Pattern {
  readonly bytes: Buffer
  readonly receivers: Set<Receiver>
}

export class PubSub {
  readonly #channels = new Map<string, Set<Receiver>>()
  readonly #patterns = new Map<string, Pattern>()
  readonly #clock: Clock
  readonly #turn: TimeSlice
  readonly #waiting: Delivery[] = []
  #waitingBytes = 0
  deliveredTotal = 0
  /** Number of channels and patterns with subscribers that may match those of key events. */
  #keyEventNames = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#turn = new TimeSlice(clock)
  }

  get channelCount(): number {
    return this.#channels.size
  }

  get patternCount(): number {
    return this.#patterns.size
  }

  /** Whether a client may have subscribed to events of `KeyspaceEvents`. */
  get hearsKeyEvents(): boolean {
    return this.#keyEventNames > 0
  }

  channels(): Iterable<string> {
    return this.#channels.keys()
  }

  patterns(): Iterable<string> {
    return this.#patterns.keys()
  }

  subscribers(channel: string): number {
    return this.#channels.get(channel)?.size ?? 0
  }

  subscribe(channel: string, receiver: Receiver): void {
    const receivers = this.#channels.get(channel)
    if (receivers === undefined) {
      this.#channels.set(channel, new Set([receiver]))
      if (channel.startsWith(KEY_EVENTS)) this.#keyEventNames++
    } else receivers.add(receiver)
  }

  unsubscribe(channel: string, receiver: Receiver): void {
    const receivers = this.#channels.get(channel)
    if (!receivers?.delete(receiver) || receivers.size > 0) return
    this.#channels.delete(channel)
    if (channel.startsWith(KEY_EVENTS)) this.#keyEventNames--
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
   * A message about a `key` reaches only those who may read the key. The key must not change.
   */
  deliver(channel: Buffer, message: Buffer, key: Buffer | null = null): number {
    const channelReceivers = this.#channels.get(channel.toString('latin1'))
    let delivered = channelReceivers === undefined ? 0 : this.#begin(null, channel, message, key, channelReceivers)
    for (const { bytes, receivers } of this.#patterns.values()) {
      if (matchesGlob(bytes, channel)) delivered += this.#begin(bytes, channel, message, key, receivers)
    }
    this.deliveredTotal += delivered
    return delivered
  }

  #begin(
    pattern: Buffer | null,
    channel: Buffer,
    message: Buffer,
    key: Buffer | null,
    listening: ReadonlySet<Receiver>,
  ): number {
    if (this.#waiting.length === 0 && listening.size <= (message.length <= SMALL_BYTES ? FEW_RECEIVERS : 1)) {
      for (const receiver of listening) hand(receiver, pattern, channel, message, key)
      return listening.size
    }
    const receivers = [...listening]
    this.#waiting.push({
      pattern,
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
    const turn = this.#turn.begin()
    for (let delivery = this.#waiting[0]; delivery !== undefined; delivery = this.#waiting[0]) {
      while (handNext(delivery)) {
        if (turn.overNow()) {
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

/** Compares the part of the pattern before its first special character. */
function mayMatchKeyEvents(pattern: string): boolean {
  const literal = pattern.replace(/[*?[\\].*/s, '')
  return literal.startsWith(KEY_EVENTS) || (literal !== pattern && KEY_EVENTS.startsWith(literal))
}

/**
 * Delivers the message to the next receiver that is still subscribed. Returns false if there is
 * none.
 */
function handNext(delivery: Delivery): boolean {
  const { pattern, channel, message, key, receivers, listening } = delivery
  while (delivery.next < receivers.length) {
    const receiver = receivers[delivery.next++] as Receiver
    if (!listening.has(receiver)) continue
    hand(receiver, pattern, channel, message, key)
    return true
  }
  return false
}

function hand(receiver: Receiver, pattern: Buffer | null, channel: Buffer, message: Buffer, key: Buffer | null): void {
  if (key !== null && !receiver.mayRead(key)) return
  if (pattern === null) receiver.message(channel, message)
  else receiver.patternMessage(pattern, channel, message)
}
