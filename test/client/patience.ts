/** Waits for sockets in tests with virtual time. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { FakeClock } from '../support/fake-clock.ts'
import { PATIENCE_MS } from '../support/until.ts'

const STEP_MS = 10

/**
 * Returns the result of the promise. Meanwhile, virtual time advances by one step in each turn of
 * the event loop, so the sockets keep up on a machine of any speed.
 */
export async function passing<T>(clock: FakeClock, promise: Promise<T>): Promise<T> {
  let done = false
  const settle = (): void => {
    done = true
  }
  promise.then(settle, settle)
  for (let passedMs = 0; passedMs < PATIENCE_MS; passedMs += STEP_MS) {
    await sleep(1)
    if (done) return promise
    clock.advance(STEP_MS)
  }
  throw new Error(`the call has not settled after ${PATIENCE_MS} ms of virtual time`)
}
