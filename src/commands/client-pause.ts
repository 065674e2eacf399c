/** CLIENT PAUSE: the time during which the server holds back all commands, or all writes. */
import type { Clock, Timer } from '../lib/clock.ts'
import type { Pause } from './session/session.ts'

export class ClientPause {
  readonly #clock: Clock
  readonly #onEnd: () => void
  #current: Pause | null = null
  #timer: Timer | null = null

  constructor(clock: Clock, onEnd: () => void) {
    this.#clock = clock
    this.#onEnd = onEnd
  }

  get current(): Pause | null {
    return this.#current
  }

  /**
   * Starts the pause that CLIENT PAUSE has requested. If a pause is already in effect, the two are
   * merged as in Redis: the later end time and the stricter mode win.
   */
  begin(pause: Pause): void {
    const running = this.#current ?? pause
    const untilMs = Math.max(pause.untilMs, running.untilMs)
    this.#current = { untilMs, writesOnly: pause.writesOnly && running.writesOnly }
    this.#timer?.cancel()
    this.#timer = this.#clock.after(untilMs - this.#clock.now(), () => this.end())
  }

  end(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#current = null
    this.#onEnd()
  }
}
