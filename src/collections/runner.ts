/**
 * Command runner: executes encoded commands on the value of an entry.
 *
 *     command   u8 code | arguments, as strings
 */

import { MalformedError } from '../lib/bytes.ts'
import type { Delta } from '../model/delta.ts'
import { type Entry, isCollection } from '../model/entry.ts'
import type { ErrorCode } from '../model/errors.ts'
import { EventCode } from '../model/key-event.ts'
import { giveAway } from '../model/own-buffer.ts'
import { Call, type CollectionCommand } from './call.ts'
import { type Collection, NoRoomError } from './collection.ts'
import { HASH_COMMANDS, type HashCommand } from './hashes.ts'
import { LIST_COMMANDS, type ListCommand } from './lists.ts'
import { SET_COMMANDS, type SetCommand } from './sets.ts'
import { SORTED_SET_COMMANDS, type SortedSetCommand } from './sorted-sets.ts'
import { STREAM_COMMANDS, type StreamCommand } from './streams/entry-commands.ts'
import { GROUP_COMMANDS, type GroupCommand } from './streams/group-commands.ts'

/** The first byte of an encoded command. Each code belongs to exactly one of these groups. */
export type CommandCode = HashCommand | SetCommand | ListCommand | SortedSetCommand | StreamCommand | GroupCommand

const COMMANDS: readonly (CollectionCommand | undefined)[] = Array.from(
  { length: 256 },
  (_, code) =>
    HASH_COMMANDS[code] ??
    SET_COMMANDS[code] ??
    LIST_COMMANDS[code] ??
    SORTED_SET_COMMANDS[code] ??
    STREAM_COMMANDS[code] ??
    GROUP_COMMANDS[code],
)

/** Whether the command with this code can change a collection. */
export function writesCollection(code: number): boolean {
  return (COMMANDS[code]?.event ?? null) !== null
}

export class CommandRunner extends Call {
  /**
   * Executes the command in `command[start, end)` on the live entry `found`, or on an empty
   * collection if `found` is `null`. Returns `null` on success. Otherwise returns an error code,
   * and nothing was changed. The results and the changed value are valid until the next call. The
   * value of `found` may be changed in place.
   */
  run(command: Buffer, start: number, end: number, found: Entry | null): ErrorCode | null {
    const row = COMMANDS[command[start] as number]
    if (row === undefined) return 'INTERNAL'
    if (found === null) this.collection.create(row.kind)
    else if (found.kind !== row.kind) return 'WRONG_TYPE'
    else this.collection.open(found.value, found.valueStart, found.valueEnd)
    this.args.over(command, start + 1, end)
    this.results.reset()
    this.count = 0
    this.changed = false
    this.event = row.event ?? EventCode.PlainSet
    this.effect = null
    try {
      const error = row.run(this)
      if (this.changed) this.collection.finish()
      if (found !== null && this.collection.hasOwnBuffer) giveAway(this.collection.buffer)
      return error
    } catch (error) {
      if (error instanceof MalformedError) return 'INTERNAL'
      if (error instanceof NoRoomError) return error.code
      throw error
    }
  }

  /**
   * Replays a delta (a command that the primary has executed) on the entry `found`, which must have
   * the version that the primary had before the command. A delta without a command changes only the
   * expiry. Returns false if the delta cannot be applied.
   */
  follow({ command, start, end }: Delta, found: Entry): boolean {
    if (start < end) {
      this.isRepeated = true
      const error = this.run(command, start, end, found)
      this.isRepeated = false
      return error === null && this.changed
    }
    this.collection.open(found.value, found.valueStart, found.valueEnd)
    return isCollection(found.kind)
  }
}

const creator = new CommandRunner()

/**
 * Executes a command with encoded arguments on an empty collection, and returns the collection. It
 * is valid until the next call. Throws `MalformedError` if the command fails.
 */
export function createCollection(code: CommandCode, strings: Buffer): Collection {
  const command = Buffer.concat([Buffer.of(code), strings])
  const error = creator.run(command, 0, command.length, null)
  if (error !== null) throw new MalformedError(error)
  return creator.collection
}
