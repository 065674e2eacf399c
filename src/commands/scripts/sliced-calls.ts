/**
 * SlicedCalls: runs a script in time slices, and sends each command as a separate request.
 *
 * - The script is the `Requester` of its writes. So it waits for the disk only once, at its end.
 * - A script that has written outlives its client, because half a flush would leave old values.
 * - In Redis, the DEL of a key that SCAN or KEYS has just returned always gives 1. Such a DEL gets
 *   that reply at once, and the keys are deleted together before the script's next other command or
 *   its reply. If that fails, the script is stopped, so that it cannot report a success.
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
  ScriptStopped,
} from '../../scripting/index.ts'
import { Arguments, argumentsOf as argumentsOfWords } from '../arguments.ts'
import { CommandReply } from '../execute/command-reply.ts'
import { adaptTo } from '../execute/pipeline.ts'
import { TransactionExecutor } from '../execute/transaction.ts'
import { codeOf } from '../reply-error.ts'
import { errorOf } from '../reply-writer.ts'
import type { Session } from '../session/session.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { errorText, writeCacheError } from '../table/outcome-reply.ts'
import { ListedKeys } from './listed-keys.ts'
import { argumentsOf, errorReply, type RedisCalls, type RedisCallsOptions, type SlicedCaller } from './redis-calls.ts'

/**
 * The length of `*1\r\n`. A script's command may run as a transaction of one command, and this
 * array header is then stripped from the reply.
 */
const ARRAY_HEADER_BYTES = 4
const STAR = 0x2a
const ONE = Buffer.from(':1\r\n')
/**
 * The limits for the keys that are deleted together. Higher: other clients wait longer for their
 * locks. Lower: a flush needs more round trips.
 */
const MAX_DELETED_KEYS = 500
const MAX_DELETED_BYTES = 256 * 1024

/** One DEL or UNLINK for the keys whose deletion the script has been promised. */
interface Deletion {
  readonly command: ResolvedCommand
  readonly words: Buffer[]
  bytes: number
}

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
  /** Set if the script has only deleted listed keys since its last SCAN or KEYS. */
  #listed: ListedKeys | null = null
  #deletion: Deletion | null = null
  #isStopped = false
  /** True once Lua has returned or was aborted, perhaps while a command was in progress. */
  #hasEnded = false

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

  /** Ends the script at its next pause, even if it has written. Its client must have left. */
  stop(): void {
    this.#isStopped = true
  }

  get #isAbandoned(): boolean {
    return this.#isStopped || this.session.chain.isRevoked || this.hasGivenUp()
  }

  /** Runs the script. `done` gets its reply in RESP, or the text of the server's error. */
  run(input: ScriptInput, done: (reply: Buffer | string) => void): void {
    const { session } = this
    const client: ScriptClient = {
      call: (request, protocol) => this.#call(request, protocol),
      countKeys: () => new Promise((resolve) => session.cache.size((_, keys) => resolve(keys ?? 0))),
      gone: () => this.#isAbandoned,
      // A closed connection is charged nothing, so its script has only the shared memory.
      ownBytes: () => (session.control.ended ? 0 : this.#ownBytes),
    }
    const confirm = (reply: Buffer): void => {
      session.mustFinish = false
      if (this.#hasWritten)
        session.cache.cluster.sync((error) => done(error === null ? afterWrites(reply) : errorText(error, Op.Get)))
      else done(reply)
    }
    const finish = (reply: Buffer): void => {
      this.#hasEnded = true
      this.#deleteCollected((error) => confirm(error === null ? reply : errorReply(error)))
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
    const args = argumentsOf(request, 0, request.length, new Arguments())
    // The server updates the users of open connections only.
    if (this.session.control.ended) this.session.renewUser()
    if (!this.#takesListedKey(args)) this.#listed = null
    const deletion = this.#deletion
    const mayCollect =
      this.#listed !== null &&
      deletion !== null &&
      deletion.words.length <= MAX_DELETED_KEYS &&
      deletion.bytes < MAX_DELETED_BYTES
    if (deletion === null || mayCollect) return this.#execute(args, protocol)
    return new Promise((resolve, reject) =>
      this.#deleteCollected((error) => {
        if (error !== null) reject(new ScriptStopped(error))
        else if (!this.#hasEnded) resolve(this.#execute(args, protocol))
      }),
    )
  }

  #takesListedKey(args: Arguments): boolean {
    if (args.count !== 2 || !(args.is(0, 'DEL') || args.is(0, 'UNLINK'))) return false
    // A key over the limit would fail the deletion of the others.
    return args.length(1) <= this.session.cache.limits.maxKeyBytes && this.#listed?.take(args.bytes(1)) === true
  }

  #execute(args: Arguments, protocol: Protocol): Buffer | Promise<Buffer> {
    let result: Buffer | null = null
    let done = (reply: Buffer): void => {
      result = reply
    }
    const lists = args.is(0, 'SCAN') || args.is(0, 'KEYS')
    this.#calls.separately(this, args, protocol, (reply) => {
      if (lists && !this.readOnly && reply[0] === STAR) this.#listed = new ListedKeys(reply)
      done(reply)
    })
    return result ?? new Promise((resolve) => (done = resolve))
  }

  send(command: ResolvedCommand, args: Arguments, reply: CommandReply, done: (reply: Buffer) => void): void {
    if (this.#listed === null) {
      this.#request(command, args, reply, done)
      return
    }
    this.#beginWriting()
    this.#deletion ??= { command, words: [args.copy(0)], bytes: 0 }
    this.#deletion.words.push(args.copy(1))
    this.#deletion.bytes += args.length(1)
    done(ONE)
  }

  /** Deletes the collected keys, if any. `done` gets the text of the error, or `null`. */
  #deleteCollected(done: (error: string | null) => void): void {
    const deletion = this.#deletion
    this.#deletion = null
    if (deletion === null) done(null)
    else
      this.#request(deletion.command, argumentsOfWords(deletion.words), new CommandReply(), (reply) =>
        done(errorOf(reply)),
      )
  }

  #beginWriting(): void {
    this.#hasWritten = this.session.mustFinish = true
  }

  #request(command: ResolvedCommand, args: Arguments, reply: CommandReply, done: (reply: Buffer) => void): void {
    const { session } = this
    const { engine, atomic } = this.#options
    if (command.writes) this.#beginWriting()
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
        if (command.writes && bytes.length > SMALL_RESULT_BYTES) this.#ownBytes += bytes.length * MEMORY_PER_REPLY_BYTE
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
