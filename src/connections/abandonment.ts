/**
 * Abandonment: decides whether a client has given up its waiting requests. Such a client may have
 * written newer values on another connection, so its input must not be executed any more.
 *
 * A close looks like a half-close until the member sends something: a closed socket then answers
 * with a reset. So a client has given up if it has closed its side, and has waited for
 * `HALF_CLOSE_MS` without a reply. A client that accepts a reply after closing its side has only
 * half-closed, and is still served.
 */
import type { Socket } from 'node:net'
import { HALF_CLOSE_MS } from '../cache/options.ts'
import type { Peer } from '../requests/work-limit.ts'
import { sentBytes } from './shared-read-buffer.ts'
import { peerStateOf } from './socket-buffers.ts'

export class Abandonment implements Peer {
  readonly #socket: Socket
  readonly #counter: { abandonedTotal: number }
  /** The sum of the waits since the last reply, and the bytes sent at the end of the last wait. */
  #waitedMs = 0
  #sentBytes = 0
  #state: 'open' | 'closed' | 'half-closed' | 'given up' = 'open'

  constructor(socket: Socket, counter: { abandonedTotal: number }) {
    this.#socket = socket
    this.#counter = counter
  }

  /** Records the end of a wait that the member has imposed on the client's input. */
  waited(ms: number): void {
    this.#noticeReplies()
    this.#waitedMs += ms
  }

  /** Forgets the waits, once all input has been executed. Some clients turn their replies off. */
  reset(): void {
    this.#waitedMs = 0
  }

  /** If true, the caller must drop the input and send `ABANDONED`. Cheap unless it has waited. */
  hasGivenUp(): boolean {
    if (this.#waitedMs > 0) this.#noticeReplies()
    if (this.#waitedMs === 0 || this.#state === 'given up') return this.#state === 'given up'
    const peer = peerStateOf(this.#socket)
    if (peer === 'open' || (peer === 'closed' && this.#state === 'half-closed')) return false
    this.#state = peer === 'reset' || this.#waitedMs >= HALF_CLOSE_MS ? 'given up' : 'closed'
    if (this.#state === 'given up') this.#counter.abandonedTotal++
    return this.#state === 'given up'
  }

  #noticeReplies(): void {
    const bytes = sentBytes(this.#socket)
    if (bytes === this.#sentBytes) return
    this.#sentBytes = bytes
    this.#waitedMs = 0
    if (this.#state === 'closed') this.#state = 'half-closed'
  }
}
