/**
 * SlicedScripts: the scripts that run in time slices on this member. They can outlive their
 * connections (`sliced-calls.ts`), so a member that stops waits for them separately.
 */
import type { Clock } from '../../lib/clock.ts'
import type { ScriptInput } from '../../scripting/index.ts'
import type { Session } from '../session/session.ts'
import type { RedisCalls, RedisCallsOptions } from './redis-calls.ts'
import { SlicedCalls } from './sliced-calls.ts'

export class SlicedScripts {
  readonly #options: RedisCallsOptions
  readonly #calls: RedisCalls
  readonly #running = new Set<SlicedCalls>()
  #onIdle: () => void = () => {}

  constructor(options: RedisCallsOptions, calls: RedisCalls) {
    this.#options = options
    this.#calls = calls
  }

  /** See `SlicedCalls.run`. */
  run(session: Session, input: ScriptInput, readOnly: boolean, done: (reply: Buffer | string) => void): void {
    const script = new SlicedCalls(this.#options, this.#calls, session, readOnly)
    this.#running.add(script)
    script.run(input, (reply) => {
      this.#running.delete(script)
      if (this.#running.size === 0) this.#onIdle()
      done(reply)
    })
  }

  /** Waits up to `graceMs` for the scripts that have written, and stops the remaining ones. */
  async close(clock: Clock, graceMs: number): Promise<void> {
    const unfinished = (): number => [...this.#running].filter(({ session }) => session.mustFinish).length
    if (graceMs > 0 && unfinished() > 0)
      await new Promise<void>((resolve) => {
        const deadline = clock.after(graceMs, resolve)
        this.#onIdle = () => {
          deadline.cancel()
          resolve()
        }
      })
    const scripts = unfinished()
    if (scripts > 0) this.#options.logger.warn({ scripts }, 'stopping scripts that have made only some of their writes')
    for (const script of this.#running) script.stop()
  }
}
