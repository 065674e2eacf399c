/**
 * Message wait: holds the reply of a script until the other members have its messages. A script
 * publishes at its primary, so the client's next message could otherwise overtake it on another
 * link. A link keeps its order, so it is enough to wait for the script's last message.
 */
import type { Clock } from '../../lib/clock.ts'
import { MAX_MESSAGE_WAIT_MS } from '../options.ts'

export class MessageWait {
  /** The number of messages that this member has published, and so the number of the latest. */
  published = 0
  readonly #clock: Clock
  /** What waits for each message that is under way, by its number. */
  readonly #waiting = new Map<number, (() => void) | null>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records a new message, and returns its number for `end`. */
  begin(): number {
    this.#waiting.set(++this.published, null)
    return this.published
  }

  /** Records that a message has reached all members, or has failed. */
  end(message: number): void {
    const done = this.#waiting.get(message)
    this.#waiting.delete(message)
    done?.()
  }

  /** Calls `done` after the `end` of a message, or after `MAX_MESSAGE_WAIT_MS`. */
  after(message: number, done: () => void): void {
    const earlier = this.#waiting.get(message)
    if (earlier === undefined) {
      done()
      return
    }
    const timer = this.#clock.after(MAX_MESSAGE_WAIT_MS, () => this.end(message))
    this.#waiting.set(message, () => {
      timer.cancel()
      earlier?.()
      done()
    })
  }
}
