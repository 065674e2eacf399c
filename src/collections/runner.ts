/**
 * Command runner: executes encoded commands on the value of an entry.
 *
 *     command   u8 code | arguments, as strings
 */

import { MalformedError, NO_BYTES } from '../lib/bytes.ts'
import { budget, Cost, TOO_COSTLY } from '../model/command-budget.ts'
import type { Delta } from '../model/delta.ts'
import { type Entry, isCollection, ValueKind } from '../model/entry.ts'
import type { ErrorCode } from '../model/errors.ts'
import { EventCode } from '../model/key-event.ts'
import { giveAway } from '../model/own-buffer.ts'
import { isPatch, isValidPatch, patchedLength } from '../model/patch.ts'
import { compareVersions } from '../model/version.ts'
import { Call, type CollectionCommand } from './call.ts'
import { LONG_WRITE_ITEMS, NoSpaceError } from './collection.ts'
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
    this.plainBytes = 0
    this.changed = false
    this.event = row.event ?? EventCode.PlainSet
    this.effect = null
    budget.begin()
    if (this.isRepeated) budget.commit()
    try {
      if (end - start > LONG_WRITE_ITEMS) {
        const count = this.args.count()
        budget.reserve(count * Cost.argument)
        this.collection.expectItems(count)
      }
      const error = row.run(this)
      if (this.changed) {
        budget.commit()
        this.collection.finish()
      }
      if (found !== null && this.collection.hasOwnBuffer) giveAway(this.collection.buffer)
      return error
    } catch (error) {
      if (error instanceof MalformedError) return 'INTERNAL'
      if (error instanceof NoSpaceError) return error.code
      if (error !== TOO_COSTLY) throw error
      this.collection.undo()
      this.changed = false
      return TOO_COSTLY.code
    } finally {
      budget.end()
    }
  }

  /**
   * Replays a delta (a command that the primary has executed) on the stored entry `found`, and
   * completes `entry`, which has arrived without value and tags. The caller must then pass `entry`
   * and `delta` to the store. Returns false if the delta cannot be applied, for example because it
   * is based on another version.
   */
  follow(delta: Delta, found: Entry, entry: Entry): boolean {
    if (compareVersions(found, delta) !== 0 || compareVersions(entry, found) <= 0) return false
    if (found.tombstone || entry.tombstone) return false
    if (found.isTagInvalidated) {
      // This member has learned of the invalidation before the primary, and has dropped the value.
      // The new version has the same tags, so it is invalid too.
      entry.markTagInvalidated()
      delta.end = delta.start
    }
    entry.copyTags(found).setValue(found.value, found.valueStart, found.valueEnd).kind = found.kind
    if (delta.start === delta.end) return true
    if (isPatch(delta)) {
      entry.setValue(NO_BYTES, 0, patchedLength(delta)).kind = ValueKind.String
      return !isCollection(found.kind) && isValidPatch(delta, found.valueEnd - found.valueStart)
    }
    this.isRepeated = true
    const error = this.run(delta.command, delta.start, delta.end, found)
    this.isRepeated = false
    const { buffer, start, end, growthBytes } = this.collection
    entry.setValue(buffer, start, end)
    delta.growthBytes = growthBytes
    return error === null && this.changed
  }
}
