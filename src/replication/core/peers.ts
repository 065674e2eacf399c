/**
 * What replication needs of the connections between members. `node.ts` passes `Links` and `Calls`,
 * tests pass fakes.
 */
import type { CallKind } from '../../model/call-kind.ts'
export interface PeerIdentity {
  readonly name: string
  readonly generation: number
}

/** Whether both are the same process of the same member. */
export function sameProcess(a: PeerIdentity | null, b: PeerIdentity | null): boolean {
  return a?.name === b?.name && a?.generation === b?.generation
}

export interface PeerLink {
  readonly peer: PeerIdentity
  /**
   * Queues a message. With `headroom` free bytes before it, the message is not copied and must not
   * change until it is acknowledged.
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
  /** `failure` is null if `body` is a response. */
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
