/**
 * Elapsed time of this thread in ms. On Linux, without the time in which the thread waited for a
 * CPU because other processes used it.
 */
import { existsSync, openSync, readSync } from 'node:fs'

const SCHEDULE = '/proc/thread-self/schedstat'
const schedule = existsSync(SCHEDULE) ? openSync(SCHEDULE, 'r') : null
const scheduled = Buffer.alloc(64)

export function elapsedMs(): number {
  if (schedule === null) return performance.now()
  const length = readSync(schedule, scheduled, 0, scheduled.length, 0)
  const waitedNs = Number(scheduled.toString('latin1', 0, length).split(' ')[1])
  return performance.now() - waitedNs / 1e6
}
