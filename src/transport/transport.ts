/**
 * Transport: the interfaces of the network, which is real or simulated.
 *
 * There are three kinds: packets that may be lost (gossip), short exchanges (push/pull and pings
 * over TCP), and long-lived ordered streams between two members (requests, replication, snapshots).
 * They are implemented in udp.ts, tcp.ts and grpc.ts, and in memory under test/support. Addresses
 * have the form `host:port` and identify nobody.
 *
 * Callbacks come in a later turn of the event loop, and never after `close`.
 */
import type { Done } from '../model/errors.ts'

/**
 * Limit for a message of a stream, which is enough for one entry with the largest value. A longer
 * message breaks the stream.
 */
export const MAX_MESSAGE_BYTES = 64 * 1024 * 1024

/**
 * A message size that exceeds every common MTU, even that of jumbo frames. A message of this size
 * fills at least one packet completely, so it tests whether full-size packets get through.
 */
export const ABOVE_ANY_MTU_BYTES = 10_000

/** `host:port`. An IPv6 host is in brackets. */
export type Address = string

export interface PacketTransport {
  /**
   * The maximum size of a packet, chosen so that it fits into one Ethernet frame. `send` throws a
   * `RangeError` for a larger packet.
   */
  readonly maxPacketBytes: number
  /** Sends a packet, best effort. A network error counts as a lost packet. */
  send(to: Address, packet: Buffer): void
  /** Sets the single handler for incoming packets. The handler may keep the buffer. */
  onPacket(receive: (packet: Buffer, from: Address) => void): void
}

/**
 * The error for a refused connection: the host is reachable, but nothing listens at the port. A
 * firewall that rejects connections causes the same error.
 */
export class RefusedError extends Error {}

export interface ExchangeTransport {
  /**
   * Sends one message and waits for the response. `done` is called exactly once, with the response
   * or an error, at the latest after `timeoutMs`. A closed port is a `RefusedError`.
   */
  exchange(to: Address, message: Buffer, timeoutMs: number, done: Done<Buffer, Error>): void
  /**
   * Sets the only handler for incoming exchanges. The handler must call `respond` once, or the
   * sender's exchange times out.
   */
  onExchange(handle: (message: Buffer, from: Address, respond: (response: Buffer) => void) => void): void
}

/** Requests and replication use separate streams, so that replication delays no request. */
export type Channel = 'request' | 'replication'

export const CHANNELS: readonly Channel[] = ['request', 'replication']

export interface MessageStream {
  /**
   * Queues a message. Messages arrive in order, and none is lost while the stream is open. If the
   * stream has ended, the message is dropped. The message is copied before this function returns,
   * unless `headroom` is given. `headroom` is the number of unused bytes before the message in its
   * underlying buffer. With it, the buffer must not change until the receiver has acknowledged the
   * message or the stream has ended. `sent` is called in a later turn, when the kernel has the
   * message, and on a dialled stream the peer's kernel has room for it (`send-window.ts`). If the
   * stream breaks first, `sent` may or may not be called.
   */
  send(message: Buffer, headroom?: number, sent?: () => void): void
  /** Bytes that were queued and not sent yet. */
  readonly queuedBytes: number
  /**
   * Closes the stream without calling the handler `closed`. May be called twice. A request stream
   * discards its unsent messages when it is closed or breaks, because those calls may be retried
   * over another path. `hasLeft` means that the peer has left the cluster and executes nothing
   * more, so the connection need not be closed at once.
   */
  close(hasLeft?: boolean): void
}

export interface MessageStreamHandlers {
  /**
   * Called when the other side has accepted an outgoing stream. Only the simulated network calls
   * this handler, and grpc.ts does not.
   */
  opened?(): void
  /** Called for each received message. The handler may keep the buffer. */
  message(message: Buffer): void
  /** Called once when the stream has ended, or could not be opened. */
  closed(reason: string): void
}

/**
 * A handler that is called for each incoming stream, and returns the event handlers for that
 * stream. It must call `introduced` once the peer has identified itself. Until then, the transport
 * accepts only a short message from the peer.
 */
export type AcceptStream = (stream: MessageStream, channel: Channel, introduced: () => void) => MessageStreamHandlers

export interface StreamTransport {
  dial(to: Address, channel: Channel, handlers: MessageStreamHandlers): MessageStream
  /** Sets the single handler for incoming streams. */
  onStream(accept: AcceptStream): void
}
