/** Waiting in real time. No test depends on the speed of the machine, so limits only detect hangs. */
import { setTimeout as sleep } from 'node:timers/promises'

/** The limit for anything that must happen: a reply, a start, an exit. */
export const PATIENCE_MS = 120_000

const MAX_PAUSE_MS = 20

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
