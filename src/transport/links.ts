/**
 * Links: the streams between this member and the live processes of the others.
 *
 * This member opens one stream per channel to each member. A handshake exchanges identities and
 * protocol versions. A broken stream is opened again after 50 ms, doubling up to 1 s, with jitter.
 * Incoming streams are accepted after their handshake, also from processes that gossip has not
 * reported yet. When a process ends, its streams are closed.
 *
 * Both messages of the handshake are padded to more than one packet. So on a network path that
 * loses large packets, the handshake fails. Without the padding, the stream would open, break at
 * its first large message, and repeat that forever.
 */

import * as proto from '../generated/peer.ts'
import { MalformedError, NO_BYTES } from '../lib/bytes.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { decode, encode, shortText } from '../lib/protobuf.ts'
import type { Random } from '../lib/random.ts'
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../model/peer-protocol.ts'
import { processFromProto } from '../model/proto-values.ts'
import {
  ABOVE_ANY_MTU_BYTES,
  type Address,
  CHANNELS,
  type Channel,
  type MessageStream,
  type MessageStreamHandlers,
  type StreamTransport,
} from './transport.ts'

export interface PeerIdentity {
  readonly name: string
  readonly generation: number
}

/** One open stream to a process of a member. */
export interface Link {
  readonly peer: PeerIdentity
  readonly channel: Channel
  /**
   * Queues a message for sending. `headroom` is the number of unused bytes before the message in
   * its underlying buffer. If the transport's header fits into these bytes, the message is sent
   * without being copied. The caller must then leave the buffer unchanged until the peer has
   * acknowledged the message. For `sent`, see `MessageStream.send`.
   */
  send(message: Buffer, headroom?: number, sent?: () => void): void
  readonly queuedBytes: number
  /**
   * Closes the stream, and calls the handler `closed` in a later turn. An outgoing link is then
   * dialled again. May be called twice.
   */
  close(): void
}

export interface LinkHandlers {
  message(message: Buffer): void
  /** Called when the link has ended. An outgoing link is dialled again automatically. */
  closed(reason: string): void
}

export interface LinkUser {
  /** Called when an outgoing link has completed its handshake. Returns its handlers. */
  dialled(link: Link): LinkHandlers
  /** Called when an incoming link has completed its handshake. Returns its handlers. */
  accepted(link: Link): LinkHandlers
}

export interface LinksOptions {
  readonly self: () => PeerIdentity
  readonly clusterId: string
  readonly streams: StreamTransport
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /**
   * Called when an outgoing stream broke or could not be opened, so that membership can probe the
   * member.
   */
  readonly onTrouble?: (name: string) => void
}

/**
 * The reason that a peer is given when its handshake is rejected. The text reveals nothing about
 * this member, because anybody may connect.
 */
type Refusal = 'another cluster' | 'another protocol' | 'another member, or another generation of it' | 'no hello'
/**
 * Both handshake messages are padded, so that the handshake fails on a network path that loses
 * large packets. The first message (the hello) must stay within the few KiB allowed for untrusted
 * connections (grpc.ts). The response is larger than even a jumbo frame.
 */
const HELLO_PADDING = Buffer.alloc(2000)
const WELCOME_PADDING = Buffer.alloc(ABOVE_ANY_MTU_BYTES)
const FIRST_RETRY_MS = 50
const MAX_RETRY_MS = 1000

export class Links {
  readonly #options: LinksOptions
  readonly #users = new Map<Channel, LinkUser>()
  readonly #peers = new Map<string, PeerLinks>()
  /** The open incoming streams, kept so that `close` can close them. */
  readonly #accepted = new Set<MessageStream>()
  #closed = false

  constructor(options: LinksOptions) {
    this.#options = options
    options.streams.onStream((stream, channel, introduced) => this.#accept(stream, channel, introduced))
  }

  /**
   * Sets the subsystem that handles the links of a channel. Must be called before the first `keep`.
   */
  use(channel: Channel, user: LinkUser): void {
    this.#users.set(channel, user)
  }

  /**
   * Opens links to the given peer process, and reopens them whenever they break. Existing links to
   * an earlier process of that member, or to another address, are closed.
   */
  keep(peer: PeerIdentity, address: Address): void {
    if (this.#closed) return
    const known = this.#peers.get(peer.name)
    if (known?.peer.generation === peer.generation && known.address === address) return
    known?.close()
    this.#peers.set(peer.name, new PeerLinks(this.#options, this.#users, peer, address))
  }

  /**
   * Closes the outgoing links to the named member. `hasLeft` means that the member has left the
   * cluster, so the underlying connections may be closed a little later.
   */
  drop(name: string, hasLeft: boolean = false): void {
    this.#peers.get(name)?.close(hasLeft)
    this.#peers.delete(name)
  }

  close(): void {
    this.#closed = true
    for (const name of [...this.#peers.keys()]) this.drop(name)
    for (const stream of this.#accepted) stream.close()
    this.#accepted.clear()
  }

  #accept(stream: MessageStream, channel: Channel, introduced: () => void): MessageStreamHandlers {
    let handlers: LinkHandlers | null = null
    let over = false
    this.#accepted.add(stream)
    const ended = (reason: string): void => {
      if (over) return
      over = true
      this.#accepted.delete(stream)
      if (!this.#closed) handlers?.closed(reason)
    }
    return {
      message: (message) => {
        if (this.#closed || over) return
        if (handlers !== null) {
          handlers.message(message)
          return
        }
        const peer = this.#readHello(message, stream)
        const user = this.#users.get(channel)
        if (peer === null || user === undefined) return
        introduced()
        handlers = user.accepted(
          linkOver(stream, peer, channel, () => this.#options.clock.soon(() => ended('given up here'))),
        )
      },
      closed: ended,
    }
  }

  /**
   * Reads the handshake message (the hello) of an incoming stream, and responds to it. Returns the
   * peer's identity, or `null` if the peer was rejected. The details of a rejection are logged
   * here, and are not sent to the peer.
   */
  #readHello(message: Buffer, stream: MessageStream): PeerIdentity | null {
    const self = this.#options.self()
    let refusal: Refusal
    let why: string
    try {
      const hello = decode(proto.Hello, message)
      const { protocolMin: min, protocolMax: max } = hello
      const [cluster, from, to] = [shortText(hello.cluster), processFromProto(hello.from), processFromProto(hello.to)]
      if (cluster !== this.#options.clusterId) {
        refusal = 'another cluster'
        why = `cluster ${this.#options.clusterId}, not ${cluster}`
      } else if (max < PROTOCOL_MIN || min > PROTOCOL_MAX) {
        refusal = 'another protocol'
        why = `protocol ${PROTOCOL_MIN} to ${PROTOCOL_MAX}, not ${min} to ${max}`
      } else if (to.name !== self.name || to.generation !== self.generation) {
        refusal = 'another member, or another generation of it'
        why = `${self.name} of generation ${self.generation}, not ${to.name} of ${to.generation}`
      } else {
        const protocol = Math.min(max, PROTOCOL_MAX)
        stream.send(encode(proto.Welcome, { protocol, refusal: '', padding: WELCOME_PADDING }))
        return from
      }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      refusal = 'no hello'
      why = error.message
    }
    this.#options.logger.warn({ why }, 'connection of a member rejected')
    stream.send(encode(proto.Welcome, { protocol: 0, refusal, padding: NO_BYTES }))
    return null
  }
}

/** The outgoing links to one process of a member. */
class PeerLinks {
  readonly peer: PeerIdentity
  readonly address: Address
  readonly #options: LinksOptions
  readonly #users: ReadonlyMap<Channel, LinkUser>
  readonly #streams = new Map<Channel, MessageStream>()
  readonly #timers = new Map<Channel, Timer>()
  readonly #handlers = new Map<Channel, LinkHandlers>()
  #closed = false

  constructor(options: LinksOptions, users: ReadonlyMap<Channel, LinkUser>, peer: PeerIdentity, address: Address) {
    this.#options = options
    this.#users = users
    this.peer = peer
    this.address = address
    for (const channel of CHANNELS) if (users.has(channel)) this.#dial(channel, FIRST_RETRY_MS)
  }

  close(hasLeft: boolean = false): void {
    this.#closed = true
    for (const timer of this.#timers.values()) timer.cancel()
    for (const stream of this.#streams.values()) stream.close(hasLeft)
    for (const handlers of this.#handlers.values()) handlers.closed('peer dropped')
    this.#handlers.clear()
  }

  #dial(channel: Channel, retryMs: number): void {
    const user = this.#users.get(channel) as LinkUser
    let established = false
    let over = false
    const ended = (reason: string): void => {
      if (this.#closed || over) return
      over = true
      const handlers = this.#handlers.get(channel)
      this.#handlers.delete(channel)
      handlers?.closed(reason)
      if (this.#closed) return
      this.#options.onTrouble?.(this.peer.name)
      this.#retry(channel, established ? FIRST_RETRY_MS : Math.min(retryMs * 2, MAX_RETRY_MS))
    }
    const stream = this.#options.streams.dial(this.address, channel, {
      message: (message) => {
        if (this.#closed || over) return
        const handlers = this.#handlers.get(channel)
        if (handlers !== undefined) {
          handlers.message(message)
          return
        }
        const refusal = readWelcome(message)
        if (refusal === null) {
          established = true
          this.#handlers.set(
            channel,
            user.dialled(
              linkOver(stream, this.peer, channel, () => this.#options.clock.soon(() => ended('given up here'))),
            ),
          )
        } else {
          this.#options.logger.warn({ peer: this.peer.name, channel, why: refusal }, 'connection rejected by a member')
          over = true
          stream.close()
          this.#retry(channel, MAX_RETRY_MS)
        }
      },
      closed: ended,
    })
    this.#streams.set(channel, stream)
    const self = this.#options.self()
    stream.send(
      encode(proto.Hello, {
        protocolMin: PROTOCOL_MIN,
        protocolMax: PROTOCOL_MAX,
        cluster: this.#options.clusterId,
        from: self,
        to: this.peer,
        padding: HELLO_PADDING,
      }),
    )
  }

  #retry(channel: Channel, delayMs: number): void {
    const jittered = delayMs * (0.5 + this.#options.random.next() / 2)
    this.#timers.set(
      channel,
      this.#options.clock.after(jittered, () => {
        if (!this.#closed) this.#dial(channel, delayMs)
      }),
    )
  }
}

function linkOver(stream: MessageStream, peer: PeerIdentity, channel: Channel, givenUp: () => void): Link {
  return {
    peer,
    channel,
    send: (message, headroom, sent) => stream.send(message, headroom, sent),
    get queuedBytes() {
      return stream.queuedBytes
    },
    close: () => {
      stream.close()
      givenUp()
    },
  }
}

/**
 * Reads the peer's response to this member's handshake message. Returns `null` if the peer has
 * accepted the handshake, and otherwise the reason for the rejection.
 */
function readWelcome(message: Buffer): string | null {
  try {
    const { protocol, refusal } = decode(proto.Welcome, message)
    if (protocol >= PROTOCOL_MIN && protocol <= PROTOCOL_MAX) return null
    return shortText(refusal) || 'it does not speak our protocol'
  } catch {
    return 'its welcome is malformed'
  }
}
