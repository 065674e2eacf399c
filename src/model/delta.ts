/**
 * Delta: the command that turns the previous version of a value into the new one. A replica that
 * has the previous version executes the command, and does not need the whole value.
 */

import { NO_BYTES } from '../lib/bytes.ts'
import { isPatch } from './patch.ts'
import type { Version } from './version.ts'

/** A value of at most this size is replicated whole, and not as a delta. */
export const MIN_DELTA_BYTES = 256

export class Delta implements Version {
  /** The version of the value to which the command applies. */
  ms = 0
  counter = 0
  writer = ''
  /**
   * The encoded command is `command[start, end)`: a command on a collection
   * (`collections/runner.ts`), a patch of a string (`patch.ts`), or empty for a new expiry.
   */
  command: Buffer = NO_BYTES
  start = 0
  end = 0
  /**
   * A hint that the value will probably soon grow by this many bytes, so that the local store can
   * free memory in advance. Not sent to replicas.
   */
  growthBytes = 0

  /**
   * Whether the store derives the new value from the stored one, as for a patch or a new expiry.
   * Until then, the entry of such a write has the length of the new value, but not its bytes.
   */
  get editsStored(): boolean {
    return this.start === this.end || isPatch(this)
  }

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
