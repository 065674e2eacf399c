/**
 * Delta: how the value of an entry follows from its previous version. Replicas that have this
 * version execute the command and do not need the whole value.
 */
import { NO_BYTES } from '../lib/bytes.ts'
import type { Version } from './version.ts'

/** Replicas get smaller values as a whole. */
export const MIN_DELTA_BYTES = 256

export class Delta implements Version {
  /** The previous version. */
  ms = 0
  counter = 0
  writer = ''
  /** A command of `collections/runner.ts` in `command[start, end)`. */
  command: Buffer = NO_BYTES
  start = 0
  end = 0
  /** For the store, and not sent: the value will probably grow by this much soon. */
  growthBytes = 0

  set({ ms, counter, writer }: Version, command: Buffer, start: number, end: number): this {
    this.ms = ms
    this.counter = counter
    this.writer = writer
    this.command = command
    this.start = start
    this.end = end
    this.growthBytes = 0
    return this
  }
}
