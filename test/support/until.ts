/**
 * Waiting in real time. No test depends on the speed of the machine, so limits only detect hangs.
 */
import { setTimeout as sleep } from 'node:timers/promises'

/** The limit for anything that must happen: a reply, a start, an exit. */
export const PATIENCE_MS = 120_000

/** A grace period or timeout that no test reaches: a test that waits for it hangs. */
export const HOUR_MS = 3_600_000

/** Options of a `JackdawClient` with the real clock. */
export const PATIENT_CLIENT = { connectTimeoutMs: PATIENCE_MS, requestTimeoutMs: PATIENCE_MS } as const

const MAX_PAUSE_MS = 20
const STEADY_TURNS = 25

/**
 * Polls until `done` returns true, often at first. A rejection counts as false. Only benchmarks,
 * which move gigabytes, pass `limitMs`.
 */
export async function until(
  done: () => boolean | Promise<boolean>,
  what: string = String(done),
  limitMs: number = PATIENCE_MS,
): Promise<void> {
  const startedMs = performance.now()
  let cause: unknown
  for (;;) {
    const result = done()
    try {
      if (await result) return
    } catch (error) {
      cause = error
    }
    const waitedMs = performance.now() - startedMs
    if (waitedMs > limitMs) throw new Error(`waited ${limitMs} ms for ${what}`, { cause })
    await sleep(Math.min(waitedMs / 10, MAX_PAUSE_MS))
  }
}

/**
 * Returns a count of a server in this process when the count has stopped changing. It waits for
 * turns of the event loop, so the server gets as many chances on a slow machine as on a fast one.
 */
export async function steady(count: () => number): Promise<number> {
  let last = count()
  for (let turns = 0; turns < STEADY_TURNS; turns++) {
    await sleep(1)
    if (count() !== last) turns = 0
    last = count()
  }
  return last
}
