/** Waits for sockets in tests with virtual time. */
import type { FakeClock } from '../support/fake-clock.ts'
import { until } from '../support/until.ts'

/**
 * Returns the result of the promise. Virtual time runs ten times as fast as real time meanwhile, so
 * that the sockets can keep up.
 */
export async function passing<T>(clock: FakeClock, promise: Promise<T>): Promise<T> {
  let done = false
  const settle = (): void => {
    done = true
  }
  promise.then(settle, settle)
  let lastMs = performance.now()
  await until(() => {
    const nowMs = performance.now()
    if (!done) clock.advance((nowMs - lastMs) * 10)
    lastMs = nowMs
    return done
  }, 'the call to settle')
  return promise
}
