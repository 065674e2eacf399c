/**
 * Parsed batch: a `CommandBatch` that reads consecutive commands directly from the RESP input of
 * one client. See `wire/batch-parser.ts`.
 *
 * Besides plain GET and SET, a batch takes the commands that consist of one operation on one key,
 * are short (`ResolvedCommand.isBatched`), and do not read their arguments for the reply. So the
 * time slice can be checked after the batch.
 */
import type { User } from '../../access/index.ts'
import { AckMode, IS_OPERATION, type Operation, OperationBatch } from '../../cache/operation.ts'
import { Arguments } from '../../commands/arguments.ts'
import type { CommandBatch } from '../../commands/execute/command-batch.ts'
import { ReplyError } from '../../commands/reply-error.ts'
import type { CommandTable, ResolvedCommand } from '../../commands/table/command-table.ts'
import { denialOf } from '../../commands/table/permissions.ts'
import { BATCH_CAPACITY, NO_VALUE } from '../../model/request-batch.ts'
import { argument, type BatchLimits, type OperationParser } from './wire/batch-parser.ts'
import type { Parser } from './wire/parser.ts'

/**
 * A command with more arguments or more bytes than these limits is not added to a batch, but
 * executed on its own. The limits do not apply to plain GET and SET.
 */
const MAX_ARGUMENTS = 99
const MAX_COMMAND_BYTES = 4096

const CR = 0x0d
const LF = 0x0a
const STAR = 0x2a
const ZERO = 0x30

export class ParsedBatch extends OperationBatch implements CommandBatch, OperationParser {
  readonly #table: CommandTable
  readonly #limits: BatchLimits
  readonly #getCommand: ResolvedCommand
  readonly #setCommand: ResolvedCommand
  /** The command of each request that is not a plain GET or SET, by its index in the batch. */
  readonly #commands: ResolvedCommand[]
  readonly #args = new Arguments()
  /**
   * The user whose permissions must be checked for each command. `null` if the user may execute
   * all.
   */
  #limitedUser: User | null = null

  constructor(table: CommandTable, limits: BatchLimits) {
    super()
    this.#table = table
    this.#limits = limits
    this.#getCommand = table.named('GET')
    this.#setCommand = table.named('SET')
    this.#commands = new Array(BATCH_CAPACITY).fill(this.#getCommand)
  }

  /**
   * Reads the commands at the start of the input that belong in one batch and that the user may
   * execute. They remain in the input.
   */
  read(source: Parser, limitedUser: User | null): void {
    this.#limitedUser = limitedUser
    source.readBatch(this.#limits, this, this)
    if (limitedUser !== null) this.count = this.#permittedCount(limitedUser)
  }

  commandOf(i: number): ResolvedCommand {
    const at = this.valueStart[i] as number
    if (at === IS_OPERATION) return this.#commands[i] as ResolvedCommand
    return at === NO_VALUE ? this.#getCommand : this.#setCommand
  }

  exchange(i: number, operation: Operation): Operation {
    const taken = this.operations[i] as Operation
    this.operations[i] = operation
    return taken
  }

  parse(_batch: OperationBatch, at: number, to: number, i: number): number {
    const end = this.#parseCommand(at, to, i)
    if (end < 0) return -1
    const args = this.#args
    const command = this.#commands[i] as ResolvedCommand
    const { action } = command
    if (action.kind !== 'one' || action.needsArguments?.(args)) return -1
    if (this.#limitedUser !== null && denialOf(this.#limitedUser, command, args) !== null) return -1
    const operation = this.operations[i] as Operation
    try {
      action.prepare(args, operation)
    } catch (error) {
      if (error instanceof ReplyError) return -1
      throw error
    }
    // Leave the command out of the batch if its write must be acknowledged by replicas, because a
    // batch is executed synchronously and cannot wait for them.
    if (operation.ack !== AckMode.Local) return -1
    this.keyStart[i] = operation.keyStart
    this.keyEnd[i] = operation.keyEnd
    this.valueStart[i] = IS_OPERATION
    return end
  }

  /**
   * Parses a command into `#args`, and stores it as the command of request `i`. Returns the offset
   * after it, or -1 if it is incomplete or does not belong in a batch. Overwrites `keyStart[i]` and
   * `keyEnd[i]`.
   */
  #parseCommand(from: number, to: number, i: number): number {
    const { buffer, keyStart, keyEnd } = this
    if (buffer[from] !== STAR) return -1
    let at = from + 1
    let count = (buffer[at++] as number) - ZERO
    if (count < 1 || count > 9) return -1
    if (buffer[at] !== CR) {
      const digit = (buffer[at++] as number) - ZERO
      if (digit < 0 || digit > 9) return -1
      count = 10 * count + digit
    }
    if (buffer[at] !== CR || buffer[at + 1] !== LF || count > MAX_ARGUMENTS) return -1
    at += 2
    const end = Math.min(to, from + MAX_COMMAND_BYTES)
    const args = this.#args
    args.reset(buffer)
    for (let k = 0; k < count; k++) {
      at = argument(buffer, at, end, this.#limits.maxValueBytes, keyStart, keyEnd, i)
      if (at < 0) return -1
      args.add(keyStart[i] as number, keyEnd[i] as number)
      if (k > 0) continue
      const command = this.#table.find(args)
      if (command === undefined || !command.isBatched || !command.accepts(count)) return -1
      this.#commands[i] = command
    }
    return at
  }

  /** Returns how many requests from the start of the batch the user may execute. */
  #permittedCount(user: User): number {
    const { buffer, count, keyStart, keyEnd, valueStart } = this
    const reads = user.mayRun('get')
    const writes = user.mayRun('set')
    for (let i = 0; i < count; i++) {
      const start = keyStart[i] as number
      const end = keyEnd[i] as number
      const at = valueStart[i] as number
      if (at === IS_OPERATION) continue
      const isPermitted =
        at === NO_VALUE ? reads && user.mayRead(buffer, start, end) : writes && user.mayWrite(buffer, start, end)
      if (!isPermitted) return i
    }
    return count
  }
}
