/** MULTI queue: the commands between MULTI and EXEC, and the reasons why EXEC may fail. */
import type { User } from '../../access/index.ts'
import type { Cache } from '../../cache/cache.ts'
import { Op } from '../../cache/operation.ts'
import type { Arguments } from '../arguments.ts'
import { ReplyError } from '../reply-error.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { failureText } from '../table/failure-reply.ts'
import { OPERATION_OVERHEAD_BYTES } from '../table/outcome-reply.ts'
import { denialOf } from '../table/permissions.ts'
import { checkArgumentCount } from './admission.ts'
import type { Queued } from './transaction.ts'

/** Memory that a queued command uses in addition to its arguments. */
const QUEUED_OVERHEAD_BYTES = 480
/**
 * Memory for the position of one argument: two 32-bit offsets, in an array that grows by doubling.
 */
const ARGUMENT_OVERHEAD_BYTES = 16

/** The commands that are executed immediately instead of being queued, even after MULTI. */
export const NOT_QUEUED: ReadonlySet<string> = new Set(['multi', 'exec', 'discard', 'watch', 'quit', 'reset'])

export class MultiQueue {
  readonly #commands: Queued[] = []
  /** The user who sent MULTI. */
  readonly #user: User | null
  readonly #maxBytes: number
  #bytes = 0
  #aborted = false

  constructor(user: User | null, maxBytes: number) {
    this.#user = user
    this.#maxBytes = maxBytes
  }

  get commands(): readonly Queued[] {
    return this.#commands
  }

  /** Estimated memory of the queued commands, in bytes. */
  get bytes(): number {
    return this.#bytes
  }

  get writes(): boolean {
    return this.#commands.some(({ command }) => command.writes)
  }

  /** True if a command was refused after MULTI, so that EXEC must fail. */
  get aborted(): boolean {
    return this.#aborted
  }

  abort(): void {
    this.#aborted = true
  }

  /** Queues a command with a copy of its arguments. Throws `ReplyError` if it is over a limit. */
  add(command: ResolvedCommand, args: Arguments, cache: Pick<Cache, 'cluster' | 'hasRoom'>): void {
    // Refuse a write for lack of memory only if this member is the whole cluster. Otherwise the key
    // may belong to another member, whose memory is checked at EXEC.
    if (command.row.flags.includes('denyoom') && cache.cluster.alone && !cache.hasRoom) {
      throw new ReplyError(failureText('OUT_OF_MEMORY', Op.Get))
    }
    const { kind } = command.action
    if (kind !== 'one' && kind !== 'many') checkArgumentCount(args)
    const copy = args.copyAll()
    const bytesPerArgument = kind === 'many' ? OPERATION_OVERHEAD_BYTES : ARGUMENT_OVERHEAD_BYTES
    this.#bytes += copy.buffer.length + QUEUED_OVERHEAD_BYTES + (args.count - 1) * bytesPerArgument
    if (this.#bytes > this.#maxBytes) {
      throw new ReplyError(`ERR the transaction is over the limit of ${this.#maxBytes} bytes`)
    }
    this.#commands.push({ command, args: copy })
  }

  /**
   * Throws EXECABORT if a command was refused after MULTI, or if the permissions of `user`, who
   * sends EXEC, do not allow all queued commands.
   */
  checkExec(user: User | null): void {
    if (
      user !== null &&
      user !== this.#user &&
      this.#commands.some(({ command, args }) => denialOf(user, command, args) !== null)
    ) {
      throw new ReplyError('EXECABORT Transaction discarded because the permissions of the user have changed.')
    }
    if (this.#aborted) throw new ReplyError('EXECABORT Transaction discarded because of previous errors.')
  }
}

/**
 * Converts the error for an EXEC that was itself refused, for example because it had arguments,
 * into the EXECABORT error that Redis sends.
 */
export function execAbortOf(error: unknown): unknown {
  if (!(error instanceof ReplyError)) return error
  const reason = error.message.replace(/^ERR /, '')
  return new ReplyError(`EXECABORT Transaction discarded because of: ${reason}`, error.encoding)
}
