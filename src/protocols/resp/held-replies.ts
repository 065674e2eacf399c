/**
 * Held replies: the output of one connection that waits at the reply gate (`model/reply-gate.ts`).
 *
 * Commands do not wait for the gate, only their bytes do. So a pipeline runs at full speed, and all
 * its writes share one wait. Output behind a held reply is held too, which keeps the order.
 */
import type { ReplyGate } from '../../model/reply-gate.ts'

export class HeldReplies {
  bytes = 0
  readonly #gate: ReplyGate
  readonly #send: (buffer: Buffer, end: number) => void

  /** `send` passes released replies to the socket. `bytes` no longer includes them by then. */
  constructor(gate: ReplyGate, send: (buffer: Buffer, end: number) => void) {
    this.#gate = gate
    this.#send = send
  }

  /** Whether the next output must be passed to `add`. */
  holds(acknowledgesWrites: boolean): boolean {
    return this.bytes > 0 || (acknowledgesWrites && !this.#gate.isOpen)
  }

  /** Takes the replies `buffer[0, end)`, which must not change until they are sent. */
  add(buffer: Buffer, end: number): void {
    this.bytes += end
    this.#gate.after(() => {
      this.bytes -= end
      this.#send(buffer, end)
    })
  }

  /** Calls `then` when the replies that are held now have been sent. */
  after(then: () => void): void {
    if (this.bytes === 0) then()
    else this.#gate.after(then)
  }
}
