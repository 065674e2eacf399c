/**
 * MULTI queue: the commands between MULTI and EXEC, and the reasons why EXEC may fail.
 *
 * The arguments are packed into chunks, so a queued command costs about its bytes. EXEC turns the
 * commands into objects, which take far more memory (`executionBytes`) for a short time.
 *
 *     command   u32 arguments x block
 */
import type { User } from '../../access/index.ts'
import type { Cache } from '../../cache/cache.ts'
import { Op } from '../../cache/operation.ts'
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { overLimit } from '../../model/errors.ts'
import { type Arguments, readArguments } from '../arguments.ts'
import { DISCARDED_BECAUSE, ReplyError } from '../reply-error.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { failureText } from '../table/failure-reply.ts'
import { OPERATION_OVERHEAD_BYTES } from '../table/outcome-reply.ts'
import { denialOf } from '../table/permissions.ts'
import { Rank } from '../table/rank.ts'
import { checkArgumentCount } from './admission.ts'
import type { Queued } from './transaction.ts'

/** A chunk is complete when it has this size. */
const CHUNK_BYTES = 16 * 1024
/** Memory that a queued command uses in addition to its packed arguments. */
const QUEUED_OVERHEAD_BYTES = 12
/** Memory of the objects of one command during EXEC. */
const EXECUTION_OVERHEAD_BYTES = 1200
/**
 * Memory for the position of one argument: two 32-bit offsets, in an array that grows by doubling.
 */
const ARGUMENT_OVERHEAD_BYTES = 16

/** The commands that are executed immediately instead of being queued, even after MULTI. */
export const NOT_QUEUED: ReadonlySet<string> = new Set(['multi', 'exec', 'discard', 'watch', 'quit', 'reset'])

export class MultiQueue {
  /** False if a queued command makes EXEC a barrier (`overlap.ts`). */
  overlaps = true
  #commands: ResolvedCommand[] = []
  #chunks: Buffer[] = []
  #lastChunk = new ByteWriter()
  #unpacked: Queued[] | null = null
  /** The user who sent MULTI. */
  readonly #user: User | null
  readonly #maxBytes: number
  readonly #maxExecutionBytes: number
  #length = 0
  #bytes = 0
  #executionBytes = 0
  #writes = false
  #aborted = false

  constructor(user: User | null, maxBytes: number, maxExecutionBytes: number) {
    this.#user = user
    this.#maxBytes = maxBytes
    this.#maxExecutionBytes = maxExecutionBytes
  }

  get length(): number {
    return this.#length
  }

  /** Unpacks the commands for EXEC. No command may be added afterwards. */
  get commands(): readonly Queued[] {
    this.#unpacked ??= [...this.#unpack()]
    return this.#unpacked
  }

  /** Estimated memory that EXEC needs in addition to `bytes`. */
  get executionBytes(): number {
    return this.#executionBytes
  }

  /** Whether the predicate is true for a queued command. Unpacks one command at a time. */
  some(predicate: (queued: Queued) => boolean): boolean {
    return this.#unpack().some(predicate)
  }

  /** Estimated memory of the queued commands, in bytes. */
  get bytes(): number {
    return this.#bytes
  }

  get writes(): boolean {
    return this.#writes
  }

  /** The `Rank` of EXEC. */
  get rank(): Rank {
    const [writes, pushes] = [Rank.Write, Rank.Push].map((wanted) => this.#commands.some(({ rank }) => rank === wanted))
    if (pushes) return writes ? Rank.WriteAndPush : Rank.Push
    return writes ? Rank.Write : Rank.None
  }

  /** The number of queued commands that publish a message. */
  get messages(): number {
    return this.#commands.reduce((sum, { publishes }) => sum + Number(publishes), 0)
  }

  /** True if a command was refused after MULTI, so that EXEC must fail. */
  get aborted(): boolean {
    return this.#aborted
  }

  /** Makes EXEC fail, and frees the commands. */
  abort(): void {
    this.#aborted = true
    this.#writes = false
    this.#commands = []
    this.#chunks = []
    this.#lastChunk = new ByteWriter()
    this.#bytes = 0
    this.#executionBytes = 0
  }

  /** Queues a command with a copy of its arguments. Throws `ReplyError` if it is over a limit. */
  add(command: ResolvedCommand, args: Arguments, cache: Pick<Cache, 'cluster' | 'hasSpace'>): void {
    // Refuse a write for lack of memory only if this member is the whole cluster. Otherwise the key
    // may belong to another member, whose memory is checked at EXEC.
    if (command.row.flags.includes('denyoom') && cache.cluster.alone && !cache.hasSpace) {
      throw new ReplyError(failureText('OUT_OF_MEMORY', Op.Get))
    }
    const { kind } = command.action
    if (kind !== 'one' && kind !== 'many') checkArgumentCount(args)
    if (!this.#aborted) this.#pack(command, args)
    this.#length++
  }

  #pack(command: ResolvedCommand, args: Arguments): void {
    let packedBytes = 4
    for (let i = 0; i < args.count; i++) packedBytes += 4 + args.length(i)
    this.#bytes += packedBytes + QUEUED_OVERHEAD_BYTES
    if (this.#bytes > this.#maxBytes) {
      throw new ReplyError(overLimit(`the transaction is over the limit of ${this.#maxBytes} bytes`))
    }
    const bytesPerArgument = command.action.kind === 'many' ? OPERATION_OVERHEAD_BYTES : ARGUMENT_OVERHEAD_BYTES
    this.#executionBytes += EXECUTION_OVERHEAD_BYTES + (args.count - 1) * bytesPerArgument
    if (this.#executionBytes > this.#maxExecutionBytes) {
      throw new ReplyError(
        overLimit('the transaction has too many commands or keys for the memory of this member: split it'),
      )
    }
    if (this.#lastChunk.length + packedBytes > CHUNK_BYTES) {
      // A chunk with one large command has no unused bytes, so it need not be copied.
      const chunk = this.#lastChunk
      this.#chunks.push(chunk.length > CHUNK_BYTES ? chunk.view() : chunk.toBuffer())
      this.#lastChunk = new ByteWriter(packedBytes)
    }
    this.#commands.push(command)
    this.#writes ||= command.writes
    this.#lastChunk.u32(args.count)
    for (let i = 0; i < args.count; i++) this.#lastChunk.block(args.buffer, args.start(i), args.end(i))
  }

  *#unpack(): Generator<Queued> {
    let index = 0
    for (const chunk of [...this.#chunks, this.#lastChunk.view()]) {
      const reader = new ByteReader(chunk)
      while (reader.remaining > 0)
        yield { command: this.#commands[index++] as ResolvedCommand, args: readArguments(reader) }
    }
  }

  /**
   * Throws EXECABORT if a command was refused after MULTI, or if the permissions of `user`, who
   * sends EXEC, do not allow all queued commands.
   */
  checkExec(user: User | null): void {
    if (
      user !== null &&
      user !== this.#user &&
      this.commands.some(({ command, args }) => denialOf(user, command, args) !== null)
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
  return new ReplyError(DISCARDED_BECAUSE + reason, error.encoding)
}
