/**
 * Atomic commands: executes commands together and without interruption, as one atomic request of
 * the cache. For commands whose operations depend on earlier results, and for transactions with
 * such a command. If all keys are in one slot, the commands travel to its primary:
 *
 *     request   u8 2 | u8 protocol | u16 watches x (block key | u48 ms | u16 counter |
 *               text writer) | u32 commands x (u32 arguments x block)
 *     result    u8 0, 1 if a watched key has changed, or 2 after an exception | replies
 */
import type { Cache, Execute } from '../../../cache/cache.ts'
import { Condition, copyOutcome, Op, Operation } from '../../../cache/operation.ts'
import { type ByteReader, ByteWriter, NO_BYTES } from '../../../lib/bytes.ts'
import type { Logger } from '../../../lib/logger.ts'
import { CacheError, type Done, ERRORS } from '../../../model/errors.ts'
import { rethrowIfFatal } from '../../requests/fault-barrier.ts'
import type { SavedOutcome } from '../commands/command.ts'
import { type CommandTable, type ResolvedCommand, resolveCommand } from '../commands/command-table.ts'
import { keyAfter } from '../commands/key-positions.ts'
import { errorText, replyTooLarge, writeCacheError } from '../commands/outcome-reply.ts'
import type { Session, Watch } from '../session/session.ts'
import { Arguments } from '../wire/arguments.ts'
import type { Protocol, ReplyWriter } from '../wire/reply-writer.ts'
import { CommandReply } from './command-reply.ts'

/** The first byte of a request. Scripts have 0 or 1. */
export const COMMANDS_REQUEST = 2
const KEYS_CHANGED = 1
const FAILED = 2

export interface AtomicCall {
  readonly session: Session
  readonly protocol: Protocol
  readonly commands: readonly { readonly command: ResolvedCommand; readonly args: Arguments }[]
  readonly watches: readonly Watch[]
}

/** `command`: `null` for one of another member, which this one may not know. */
interface Request {
  readonly protocol: Protocol
  readonly commands: readonly { readonly command: ResolvedCommand | null; readonly args: Arguments }[]
  readonly watches: readonly Watch[]
}

/** `replies` has one reply for each command. It is `null` if a watched key has changed. */
export type AtomicDone = Done<Buffer | null>

export class AtomicCommands {
  readonly #table: CommandTable
  readonly #logger: Logger
  readonly #maxReplyBytes: number

  /** `maxReplyBytes`: for all commands of a call together. */
  constructor(table: CommandTable, logger: Logger, maxReplyBytes: number) {
    this.#table = table
    this.#logger = logger
    this.#maxReplyBytes = maxReplyBytes
  }

  run(call: AtomicCall, done: AtomicDone): void {
    const { session, commands, watches } = call
    const { cache } = session
    const keys: Buffer[] = []
    for (const { command, args } of commands)
      for (let i = keyAfter(command.row, args, 0); i > 0; i = keyAfter(command.row, args, i)) keys.push(args.copy(i))
    if (commands.some(({ command }) => command.writes)) {
      session.writes(cache)
      session.writtenSlots = null
    }
    let result = NO_BYTES
    cache.atomically({
      keys,
      storedKeys: watches.map(({ key }) => key),
      stores: commands.some(({ command }) => command.row.flags.includes('denyoom')),
      ack: session.ack,
      requester: session,
      timing: session.timing,
      origin: session.tracking?.origin ?? '',
      run: (execute) => {
        result = this.#guarded(() => this.#execute(call, cache, execute))
      },
      encode: () => encodeCall(call),
      onResult: (received) => {
        result = received
      },
      done: (error) => {
        try {
          if (error !== null) done(error, null)
          else if (result[0] === FAILED) done(new CacheError('INTERNAL', 'internal error'), null)
          else done(null, result[0] === KEYS_CHANGED ? null : result.subarray(1))
        } catch (fault) {
          session.barrier.fail(fault)
        }
      },
    })
  }

  /** Executes a request of another member. */
  serve(reader: ByteReader, cache: Cache, execute: Execute): Buffer {
    return this.#guarded(() => this.#serve(reader, cache, execute))
  }

  /** The fault barrier within the cache, which may have locked slots and has no client here. */
  #guarded(execute: () => Buffer): Buffer {
    try {
      return execute()
    } catch (fault) {
      rethrowIfFatal(fault)
      this.#logger.error({ err: fault }, 'internal error')
      return Buffer.of(FAILED)
    }
  }

  #serve(reader: ByteReader, cache: Cache, execute: Execute): Buffer {
    const protocol = reader.u8() as Protocol
    const watches: Watch[] = []
    for (let left = reader.u16(); left > 0; left--)
      watches.push({ key: reader.block(), ms: reader.u48(), counter: reader.u16(), writer: reader.text() })
    const commands: { command: null; args: Arguments }[] = []
    for (let left = reader.u32(); left > 0; left--) {
      const args = new Arguments()
      args.reset(reader.buffer)
      for (let more = reader.u32(); more > 0; more--) {
        const length = reader.u32()
        const start = reader.skip(length)
        args.add(start, start + length)
      }
      commands.push({ command: null, args })
    }
    return this.#execute({ protocol, watches, commands }, cache, execute)
  }

  #execute({ protocol, watches, commands }: Request, cache: Cache, execute: Execute): Buffer {
    for (const watch of watches) if (!execute(requirement(watch)).requirementMet) return Buffer.of(KEYS_CHANGED)
    const reply = new CommandReply(protocol)
    const replies = [Buffer.of(0)]
    let bytes = 0
    for (const { command, args } of commands) {
      try {
        executeCommand(command ?? resolveCommand(this.#table.find(args), args), args, execute, reply.writer, cache)
      } catch (error) {
        writeCacheError(reply.writer, error, this.#logger)
      }
      let one = Buffer.from(reply.toBuffer())
      if (bytes + one.length > this.#maxReplyBytes) {
        reply.writer.error(replyTooLarge(this.#maxReplyBytes))
        one = Buffer.from(reply.toBuffer())
      }
      bytes += one.length
      replies.push(one)
    }
    return Buffer.concat(replies)
  }
}

/** Executes a command on keys with `execute`, and writes its reply. */
export function executeCommand(
  { action }: Pick<ResolvedCommand, 'action'>,
  args: Arguments,
  execute: Execute,
  reply: ReplyWriter,
  cache: Cache,
): void {
  if (action.kind === 'atomic') {
    action.timeoutMs?.(args)
    action.run(
      args,
      (operation) => {
        const outcome = execute(operation)
        if (outcome.error !== null) throw new CacheError(outcome.error, ERRORS[outcome.error].meaning)
        return outcome
      },
      reply,
      cache,
    )
  } else if (action.kind === 'one') {
    const operation = new Operation()
    action.prepare(args, operation)
    const outcome = execute(operation)
    if (outcome.error !== null)
      reply.error(errorText(new CacheError(outcome.error, ERRORS[outcome.error].meaning), operation.code))
    else action.writeReply(reply, outcome, args, action.needsTime === true ? cache.nowMs : 0)
  } else if (action.kind === 'many') {
    const operations = action.prepare(args, cache.limits)
    const outcomes: (SavedOutcome | null)[] = new Array(operations.length).fill(null)
    for (let i = 0; i < operations.length; i++) {
      const operation = operations[i] as Operation
      const outcome = copyOutcome(execute(operation))
      outcomes[i] = outcome
      if (operation.code === Op.Require && !outcome.requirementMet) i += operation.skipCount
    }
    action.writeReply(reply, outcomes, args)
  }
}

/** A read of a watched key must return what it did at the time of WATCH. */
export function requirement({ key, ms, counter, writer }: Watch): Operation {
  const operation = new Operation().reset(Op.Require).setKey(key).setVersion(ms, counter, writer)
  operation.isStored = true
  operation.condition = Condition.IfUnchanged
  return operation
}

function encodeCall({ protocol, watches, commands }: AtomicCall): Buffer {
  const request = new ByteWriter(256).u8(COMMANDS_REQUEST).u8(protocol).u16(watches.length)
  for (const { key, ms, counter, writer } of watches) request.block(key).u48(ms).u16(counter).text(writer)
  request.u32(commands.length)
  for (const { args } of commands) {
    request.u32(args.count)
    for (let i = 0; i < args.count; i++) request.block(args.buffer, args.start(i), args.end(i))
  }
  return request.toBuffer()
}
