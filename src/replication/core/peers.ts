/**
 * What replication needs of the connections between members. `node.ts` passes `Links` and `Calls`,
 * tests pass fakes.
 */
import type { CallKind } from '../../generated/peer.ts'
export interface PeerIdentity {
  readonly name: string
  readonly generation: number
}

/**
 * Whether `a` and `b` have the same member name and generation, and so identify the same process.
 */
export function sameProcess(a: PeerIdentity | null, b: PeerIdentity | null): boolean {
  return a?.name === b?.name && a?.generation === b?.generation
}

export interface PeerLink {
  readonly peer: PeerIdentity
  /**
   * Queues a message for sending. `headroom` is the number of unused bytes before the message in
   * its underlying buffer. If the transport's header fits into these bytes, the message is sent
   * without being copied. The caller must then leave the buffer unchanged until the peer has
   * acknowledged the message.
   */
  send(message: Buffer, headroom?: number): void
  /** Closes the connection. The `closed` event follows in a later turn of the event loop. */
  close(): void
}

export interface PeerLinkEvents {
  message(message: Buffer): void
  closed(reason: string): void
}

export interface PeerCalls {
  isOpen(name: string): boolean
  /**
   * Sends a request to a member. `done` gets the response and a `null` failure, or a failure and no
   * body.
   */
  call(
    name: string,
    kind: CallKind,
    body: Buffer,
    timeoutMs: number,
    done: (failure: string | null, body: Buffer | null) => void,
  ): void
  tell(name: string, kind: CallKind, body: Buffer): void
  handle(
    kind: CallKind,
    handler: (from: PeerIdentity, body: Buffer, respond: ((body: Buffer) => void) | null) => void,
  ): void
  onOpen(listener: (peer: PeerIdentity) => void): void
}
