/**
 * SlicedCalls: runs a script in time slices, and sends each command as a separate request.
 *
 * The script is the `Requester` of its writes. So it waits for the disk only once, at its end,
 * instead of after each write.
 *
 * `redis-calls.ts` checks the commands, and `scripting/sliced-script.ts` schedules the slices.
 */
import { Op, type Requester } from '../../cache/operation.ts'
import { SMALL_RESULT_BYTES, UNKNOWN_BYTES } from '../../cache/response-room.ts'
import { ERRORS, SERVER_FAULTS } from '../../model/errors.ts'
import {
  MEMORY_PER_REPLY_BYTE,
  MIN_MEMORY_BYTES,
  type Protocol,
  type ScriptClient,
  type ScriptInput,
} from '../../scripting/index.ts'
import { Arguments } from '../arguments.ts'
import { CommandReply } from '../execute/command-reply.ts'
import { adaptTo } from '../execute/pipeline.ts'
import { TransactionExecutor } from '../execute/transaction.ts'
import { codeOf } from '../reply-error.ts'
import { errorOf } from '../reply-writer.ts'
import type { Session } from '../session/session.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { errorText, writeCacheError } from '../table/outcome-reply.ts'
import { argumentsOf, errorReply, type RedisCalls, type RedisCallsOptions, type SlicedCaller } from './redis-calls.ts'

/**
 * The length of `*1\r\n`. A script's command may run as a transaction of one command, and this
 * array header is then stripped from the reply.
 */
const ARRAY_HEADER_BYTES = 4
const STAR = 0x2a

export class SlicedCalls implements Requester, SlicedCaller {
  readonly syncsLater = true
  readonly session: Session
  readonly readOnly: boolean
  readonly #options: RedisCallsOptions
  readonly #calls: RedisCalls
  #hasWritten = false
  /**
   * The estimated Lua memory, in bytes, that is taken by large replies to the script's writes, such
   * as popped items. This memory is charged to the script's client instead of being shared with
   * other scripts. Otherwise their memory use could abort this script after a pop, and the popped
   * items would be lost.
   */
  #ownBytes = 0

  constructor(options: RedisCallsOptions, calls: RedisCalls, session: Session, readOnly: boolean) {
    this.#options = options
    this.#calls = calls
    this.session = session
    this.readOnly = readOnly
  }

  get gone(): boolean {
    return this.session.gone
  }

  hasGivenUp(): boolean {
    return this.session.hasGivenUp()
  }

  /** Runs the script. `done` gets its reply in RESP, or the text of the server's error. */
  run(input: ScriptInput, done: (reply: Buffer | string) => void): void {
    const { session } = this
    const client: ScriptClient = {
      call: (request, protocol) => this.#call(request, protocol),
      countKeys: () => new Promise((resolve) => session.cache.size((_, keys) => resolve(keys ?? 0))),
      gone: () => this.hasGivenUp(),
      ownBytes: () => this.#ownBytes,
    }
    const finish = (reply: Buffer): void => {
      if (this.#hasWritten)
        session.cache.cluster.sync((error) => done(error === null ? afterWrites(reply) : errorText(error, Op.Get)))
      else done(reply)
    }
    const fail = (error: unknown): void => {
      const reply = new CommandReply()
      writeCacheError(reply.writer, error, this.#options.logger)
      finish(reply.toBuffer())
    }
    const start = (): void => void this.#options.engine.start(input, client).then(finish, fail)
    const { room } = session
    if (room === null) start()
    else
      room.wait(UNKNOWN_BYTES, (error) => {
        // Release the client memory that was just reserved. The script may run for minutes, and
        // each of its commands reserves memory for its own reply.
        room.release()
        if (error === null) start()
        else done(errorText(error, Op.Get))
      })
  }

  #call(request: Buffer, protocol: Protocol): Buffer | Promise<Buffer> {
    let result: Buffer | null = null
    let done = (reply: Buffer): void => {
      result = reply
    }
    const args = argumentsOf(request, 0, request.length, new Arguments())
    this.#calls.separately(this, args, protocol, (reply) => done(reply))
    return result ?? new Promise((resolve) => (done = resolve))
  }

  send(command: ResolvedCommand, args: Arguments, reply: CommandReply, done: (reply: Buffer) => void): void {
    const { session } = this
    const { engine, atomic } = this.#options
    new TransactionExecutor({
      queue: [{ command, args }],
      watches: [],
      session,
      reply: reply.writer,
      clock: session.clock,
      severalSlots: true,
      isExec: false,
      adapt: (operation) => {
        adaptTo(session, operation, command.writes, session.cache)
        // Never read from a replica, because the script could write stale data back.
        operation.maxStaleMs = 0
        if (!command.writes) return
        this.#hasWritten = true
        operation.requester = this
        operation.maxResultBytes = engine.maxReplyBytes
      },
      gone: () => false,
      maxReplyBytes: engine.maxReplyBytes,
      atomic,
      count: () => {},
      runDirect: () => {},
      done: () => {
        const bytes = reply.toBuffer()
        if (command.writes) {
          // A write with locks has no operation that `adapt` could see.
          this.#hasWritten ||= errorOf(bytes) === null
          if (bytes.length > SMALL_RESULT_BYTES) this.#ownBytes += bytes.length * MEMORY_PER_REPLY_BYTE
        }
        // Release the client memory that was reserved for this reply, so that the script's next
        // command can reserve memory for its own reply. Keep only a limited amount for the earlier
        // replies that the script still holds in Lua.
        session.room?.release(Math.min(this.#ownBytes, MIN_MEMORY_BYTES))
        done(bytes[0] === STAR ? bytes.subarray(ARRAY_HEADER_BYTES) : bytes)
      },
    }).run()
  }
}

/** Replaces errors such as `TRYAGAIN`, after which clients would repeat the script's writes. */
function afterWrites(reply: Buffer): Buffer {
  const error = errorOf(reply)
  if (error === null || !SERVER_FAULTS.get(codeOf(error))?.invitesRetry) return reply
  return errorReply(`${ERRORS.OUTCOME_UNKNOWN.resp} the script may have written before it failed with ${error}`)
}
