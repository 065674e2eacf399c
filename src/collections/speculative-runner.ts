/**
 * Speculative execution: finds out what commands would return and change, and leaves the collection
 * as it was. The commands run in place and are undone, so the cost does not depend on the size of
 * the collection.
 */
import { NO_BYTES } from '../lib/bytes.ts'
import { budget } from '../model/command-budget.ts'
import { Entry } from '../model/entry.ts'
import type { ErrorCode } from '../model/errors.ts'
import type { EventCode } from '../model/key-event.ts'
import { UndoLog } from '../model/undo-log.ts'
import { MAX_COLLECTION_BYTES } from './collection.ts'
import { HashCommand } from './hashes.ts'
import { stringEnd } from './item-encoding.ts'
import { CommandRunner, writesCollection } from './runner.ts'
import { SetCommand } from './sets.ts'
import { SortedSetCommand } from './sorted-sets.ts'

/** The outcome of one speculatively executed command. The fields are those of `Call`. */
export interface SpeculatedCommand {
  readonly error: ErrorCode | null
  readonly count: number
  readonly results: Buffer
  readonly changed: boolean
  readonly event: EventCode
  readonly effect: Buffer | null
  /** The command has removed the last item. */
  readonly emptied: boolean
}

export class SpeculativeRunner extends CommandRunner {
  /**
   * The value of the collection after the commands that have been executed speculatively so far.
   */
  readonly #current = new Entry()

  /**
   * Executes commands speculatively on the collection in `found`, and then undoes them. The
   * `earlier` commands run first, only to produce the state that `commands` start from. Returns the
   * outcomes of `commands`. Stops after a command that empties the collection, or when the results
   * reach `maxResultBytes` in total. Set `isFull` if the store is full: a command that makes the
   * value larger then fails with `OUT_OF_MEMORY`.
   */
  runAll(
    found: Entry,
    earlier: readonly Buffer[],
    commands: readonly Buffer[],
    { isFull, maxResultBytes }: { readonly isFull: boolean; readonly maxResultBytes: number },
  ): SpeculatedCommand[] {
    const undoLog = new UndoLog().of(found.value, found.valueStart, found.valueEnd)
    const maxValueBytes = isFull ? found.valueEnd - found.valueStart : Number.POSITIVE_INFINITY
    const speculated: SpeculatedCommand[] = []
    let resultBytes = 0
    this.#current.setValue(found.value, found.valueStart, found.valueEnd).kind = found.kind
    try {
      budget.run(() => {
        // These commands have succeeded before, and must not be refused now.
        budget.commit()
        for (const command of earlier) this.#try(command, undoLog, Number.POSITIVE_INFINITY)
      })
      for (const command of commands) {
        const error = this.#try(command, undoLog, maxValueBytes)
        const { count, event, effect } = this
        const changed = error === null && this.changed
        const emptied = changed && this.collection.length === 0
        const results = error === null ? Buffer.from(this.results.view()) : NO_BYTES
        speculated.push({ error, count, results, changed, event, effect, emptied })
        resultBytes += results.length + (effect?.length ?? 0)
        if (emptied || resultBytes >= maxResultBytes) break
      }
      return speculated
    } finally {
      undoLog.undo()
      this.collection.undoLog = null
      this.#current.setValue(NO_BYTES)
    }
  }

  #try(command: Buffer, undoLog: UndoLog, maxValueBytes: number): ErrorCode | null {
    const { collection } = this
    collection.undoLog = writesCollection(command[0] as number) ? undoLog : null
    const error = this.run(command, 0, command.length, this.#current)
    if (error !== null || !this.changed) return error
    const { buffer, start, end } = collection
    if (end - start > MAX_COLLECTION_BYTES) return 'COLLECTION_TOO_LARGE'
    if (end - start > maxValueBytes) return 'OUT_OF_MEMORY'
    // Copy a value that may be in the collection's reused buffer, because the next command may
    // overwrite that buffer.
    if (buffer === this.#current.value || collection.hasOwnBuffer) this.#current.setValue(buffer, start, end)
    else this.#current.setValue(Buffer.from(buffer.subarray(start, end)))
    return null
  }
}

/** The commands whose second argument is a random seed (see `randomItems`). */
const RANDOM: ReadonlySet<number | undefined> = new Set([
  HashCommand.Random,
  SetCommand.Random,
  SetCommand.Pop,
  SortedSetCommand.Random,
])

export function isRandomCommand(code: number | undefined): boolean {
  return RANDOM.has(code)
}

/** Whether two encoded commands are equal apart from their random seeds. */
export function isSameCommand(one: Buffer, other: Buffer): boolean {
  if (one[0] !== other[0]) return false
  return isRandomCommand(one[0]) ? withoutRandomNumber(one).equals(withoutRandomNumber(other)) : one.equals(other)
}

function withoutRandomNumber(command: Buffer): Buffer {
  const at = stringEnd(command, 1)
  return Buffer.concat([command.subarray(0, at), command.subarray(stringEnd(command, at))])
}
