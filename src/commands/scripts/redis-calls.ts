/**
 * RedisCalls: executes the commands that Lua scripts send with `redis.call` and `redis.pcall`.
 *
 * A call is checked as in Redis (arity, `noscript`, ACL, read-only scripts), and its result is a
 * RESP reply. An atomic script gets that reply at once, so it may call no command that waits for
 * other members. Its messages are deferred until its writes stand. A script in time slices sends
 * each command as a separate request (`sliced-calls.ts`).
 *
 * `script-runner.ts` decides how a script runs, and `scripting/` converts between RESP and Lua.
 */
import type { Attempt } from '../../cache/attempt.ts'
import type { Cache, Execute } from '../../cache/cache.ts'
import { operationRow } from '../../cache/operation.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import type { Logger } from '../../lib/logger.ts'
import { OVER_LIMIT, overLimit } from '../../model/errors.ts'
import { isSharded, slotIn } from '../../model/slot.ts'
import {
  type Protocol,
  type ScriptEngine,
  type ScriptInput,
  ScriptStopped,
  type TimeBudget,
} from '../../scripting/index.ts'
import { Arguments } from '../arguments.ts'
import { type AtomicCommands, executeCommand } from '../execute/atomic-commands.ts'
import { CommandReply } from '../execute/command-reply.ts'
import { runDirect } from '../execute/direct-command.ts'
import { rememberKeys } from '../execute/pipeline.ts'
import { isOnKeys } from '../execute/transaction.ts'
import { ReplyError } from '../reply-error.ts'
import { errorOf } from '../reply-writer.ts'
import type { KeylessRun, ScriptUnit, Session } from '../session/session.ts'
import { checkChannel } from '../table/arguments/name-argument.ts'
import type { Call } from '../table/command.ts'
import { type CommandTable, type ResolvedCommand, resolveCommand, UnknownCommandError } from '../table/command-table.ts'
import { keyAfter } from '../table/key-positions.ts'
import { writeCacheError } from '../table/outcome-reply.ts'
import { type Denial, denialOf } from '../table/permissions.ts'

export interface RedisCallsOptions {
  readonly cache: Cache
  readonly engine: ScriptEngine
  readonly table: CommandTable
  readonly atomic: AtomicCommands
  readonly logger: Logger
}

/** One attempt of an atomic script. */
interface AtomicCalls {
  /** Executes the command that is encoded in a range of Lua's memory, and returns its reply. */
  call(memory: Buffer, start: number, end: number, protocol: Protocol): Buffer
  /** Whether the script has only scanned collections, and deleted keys and members. */
  isInvalidating(): boolean
}

/** The state of a script that runs atomically, and its access to the keys. */
interface Atomic {
  readonly execute: Execute
  readonly attempt: Attempt
  readonly time: TimeBudget
  readonly keys: readonly Buffer[]
  readonly unit: Pick<ScriptUnit, 'database' | 'spansSlots'>
  /** The `keys` as latin1, once a script with several slots has been confined to them. */
  declared: Set<string> | null
  /** True if the script runs at the primary of an unsharded database, so all keys are local. */
  readonly hasDatabase: boolean
  readonly mayRestart: boolean
  readonly keyless: KeylessRun | undefined
  /** True once the script has called its first command. */
  hasCalled: boolean
  /** The kinds of its commands on keys so far, as bits of `Step`. */
  steps: number
  /** True once a key of another slot was refused. Further refusals are not logged. */
  wasConfined: boolean
  /** The replies to TIME, which must be the same in every attempt on working copies. */
  readonly times: Buffer[]
  timesRead: number
}

/** The state in which the commands of one script are executed. */
interface Context {
  readonly session: Session
  readonly readOnly: boolean
  /** `null` if the script is not atomic: each of its commands is then a request of its own. */
  readonly atomic: Atomic | null
  readonly caller?: SlicedCaller
}

/** A script in time slices, see `sliced-calls.ts`. */
export interface SlicedCaller {
  readonly session: Session
  readonly readOnly: boolean
  /** Executes a command on keys, which has passed the checks, as a request of its own. */
  send(command: ResolvedCommand, args: Arguments, reply: CommandReply, done: (reply: Buffer) => void): void
}

/** The size of the length that precedes each argument in Lua's memory. */
const LENGTH_BYTES = 4
/**
 * The commands that scripts may not call because they change the session. In Jackdaw they would
 * affect the calling client's session, whereas in Redis they affect only the script.
 */
const CHANGES_SESSION: ReadonlySet<string> = new Set(['select', 'readonly', 'readwrite'])
const UNKNOWN_COMMAND = 'ERR Unknown Redis command called from script'
export const NOT_LOCAL: string = overLimit(
  'Script attempted to access a non local key in a cluster node: ' +
    'declare it in KEYS, or use the store profile or the unshardedDatabases option',
)
const NOT_LOCAL_REPLY = errorReply(NOT_LOCAL)
const WAITS = overLimit(
  'This Redis command waits for other members ' +
    'and is not allowed from script with keys or in an unsharded database',
)
/**
 * The error that aborts an atomic script whose first command is SCAN. In a transaction, the client
 * gets it as a limit error. Otherwise the script is restarted as a non-atomic script, because it
 * has had no effect yet.
 */
const SCANS_FIRST = 'SCAN waits for other members and is not allowed from a script with keys in a transaction'
/** The reply that asks for the restart. Its bytes are a part of the format between members. */
export const RESTART_REPLY: Buffer = Buffer.from(`-ERR ${SCANS_FIRST}\r\n`)
const PUBLISHES_TOO_MUCH = overLimit(
  'A script with keys of several slots can publish at most 4 MiB, or 4000 short messages',
)
const Step = { Scans: 1, DeletesKeys: 2, RemovesMembers: 4, Other: 8 } as const
/** The commands with which a script deletes the keys that an index lists, as Symfony's tags do. */
const INVALIDATION_STEPS: ReadonlyMap<string, number> = new Map([
  ...['sscan', 'zscan', 'hscan'].map((name) => [name, Step.Scans] as const),
  ...['del', 'unlink'].map((name) => [name, Step.DeletesKeys] as const),
  ...['srem', 'zrem', 'hdel'].map((name) => [name, Step.RemovesMembers] as const),
])
const LEFT_SLOT = { hasLeftSlot: true, callsInSlot: 0 } as const
const WRONG_ARITY = 'ERR Wrong number of args calling Redis command from script'

export class RedisCalls {
  readonly #options: RedisCallsOptions
  /**
   * The buffer for the reply of a command that an atomic script calls. All atomic scripts can share
   * one buffer, because their commands reply synchronously.
   */
  readonly #reply = new CommandReply()
  readonly #args = new Arguments()

  constructor(options: RedisCallsOptions) {
    this.#options = options
  }

  /**
   * Returns `redis.call` for one attempt of an atomic script. `times` has the replies to TIME from
   * the earlier attempts, and receives further ones.
   */
  atomically(session: Session, input: ScriptInput, readOnly: boolean, unit: ScriptUnit, times: Buffer[]): AtomicCalls {
    const atomic = this.#atomicOf(session, input, unit, times)
    const context: Context = { session, readOnly, atomic }
    return {
      call: (memory, start, end, protocol) =>
        this.#commandAtOnce(context, argumentsOf(memory, start, end, this.#args), protocol),
      isInvalidating: () => (atomic.steps & ~Step.RemovesMembers) === (Step.Scans | Step.DeletesKeys),
    }
  }

  /** Executes a command of a script in time slices. `done` gets its reply, now or later. */
  separately(caller: SlicedCaller, args: Arguments, protocol: Protocol, done: (reply: Buffer) => void): void {
    const { session, readOnly } = caller
    this.#command({ session, readOnly, atomic: null, caller }, args, new CommandReply(protocol), done)
  }

  #atomicOf(session: Session, input: ScriptInput, unit: ScriptUnit, times: Buffer[]): Atomic {
    const { script, keys } = input
    const { keyless, attempt, database, time } = unit
    const allowsOom = script.flags?.has('allow-oom') === true
    const ownSlot = attempt.isOnCopies && isInOneSlot(keys, database) ? slotIn(database, keys[0] as Buffer) : null
    const execute: Execute = (operation) => {
      const writes = operationRow(operation.code)?.writes
      if (keyless !== undefined) keyless.usesKeys = true
      if (allowsOom && operation.ifFull === 'refuse') operation.ifFull = 'try'
      // A confined script cannot MOVE or COPY to another database if the destination key may be
      // outside its slot, because that key is not locked.
      const leavesDatabase = (operation.targetDatabase ?? database) !== database
      if (leavesDatabase && !attempt.findsKeys && !session.cache.cluster.alone) {
        const leavesSlot = operation.secondSlotIn(database) !== operation.slotIn(database)
        if (unit.spansSlots || leavesSlot) throw new ReplyError(NOT_LOCAL)
      }
      if (attempt.isOnCopies) {
        const slots = [operation.slotIn(database)]
        if (operationRow(operation.code)?.twoKeys) slots.push(operation.secondSlotIn(database))
        if (writes) for (const slot of slots) session.writtenSlots?.add(slot)
        if (ownSlot !== null && slots.some((slot) => slot !== ownSlot)) Object.assign(script.seen, LEFT_SLOT)
      }
      // Limit the result size of a write to what fits into Lua's memory. Otherwise a pop could
      // remove items that the script cannot receive, and they would be lost.
      if (writes) operation.maxResultBytes = this.#options.engine.maxReplyBytes
      return unit.execute(operation)
    }
    return {
      execute,
      attempt,
      time,
      keys,
      unit,
      declared: null,
      keyless,
      hasDatabase: !isSharded(database) && !attempt.isOnCopies,
      mayRestart: unit.mayRestart === true,
      hasCalled: false,
      steps: 0,
      wasConfined: false,
      times,
      timesRead: 0,
    }
  }

  /**
   * Whether a confined script may use the keys of a command. If the request's keys are all in one
   * slot, it may use any key of that slot. Otherwise it may use only its declared keys. If the
   * cluster has a single member, it may use any key.
   */
  #mayUseKeys(atomic: Atomic, { row }: ResolvedCommand, args: Arguments): boolean {
    const { keys, unit } = atomic
    if (unit.spansSlots) atomic.declared ??= new Set(keys.map((key) => key.toString('latin1')))
    const slot = slotIn(unit.database, keys[0] ?? NO_BYTES)
    for (let i = keyAfter(row, args, 0); i > 0; i = keyAfter(row, args, i)) {
      const isOwn =
        atomic.declared?.has(args.text(i, 'latin1')) ??
        slotIn(unit.database, args.buffer, args.start(i), args.end(i)) === slot
      if (!isOwn) return this.#options.cache.cluster.alone
    }
    return true
  }

  /** Executes a command of an atomic script. */
  #commandAtOnce(context: Context, args: Arguments, protocol: Protocol): Buffer {
    const atomic = context.atomic as Atomic
    // The script has caught the error that should have ended its attempt.
    if (atomic.attempt.isVoid) throw new ScriptStopped(NOT_LOCAL)
    if (!atomic.hasCalled && atomic.keyless === undefined && isSharded(context.session.database) && args.is(0, 'SCAN'))
      throw new ReplyError(`${atomic.mayRestart ? 'ERR' : OVER_LIMIT} ${SCANS_FIRST}`)
    atomic.hasCalled = true
    const found = this.#options.table.find(args)?.subcommandFor(args).formFor(args.count)
    if (found !== undefined && isOnKeys(found) && found.accepts(args.count))
      return this.#commandOnKeys(context, found, args, protocol)
    return this.#otherCommandAtOnce(context, found, args, protocol)
  }

  #otherCommandAtOnce(
    context: Context,
    found: ResolvedCommand | undefined,
    args: Arguments,
    protocol: Protocol,
  ): Buffer {
    const atomic = context.atomic as Atomic
    if (found !== undefined && !isOnKeys(found) && (found.reads || found.writes)) leaveLocks(atomic)
    let result: Buffer | null = null
    this.#command(context, args, this.#reply.open(protocol), (reply) => {
      result = reply
    })
    if (result !== null && atomic.attempt.isOnCopies && args.is(0, 'TIME')) {
      atomic.times[atomic.timesRead] ??= Buffer.from(result)
      return atomic.times[atomic.timesRead++] as Buffer
    }
    if (result !== null) return result
    // An atomic script cannot wait for other members. So a PUBLISH that is still in progress
    // returns 0 as its number of receivers.
    if (found?.publishes) return Buffer.from(':0\r\n')
    leaveLocks(atomic)
    this.#reportRefusal(context, args, WAITS)
    return errorReply(WAITS)
  }

  /**
   * Logs a refused command of a script. On working copies, the entry is deferred, so that only the
   * last attempt is logged.
   */
  #reportRefusal({ session, atomic }: Pick<Context, 'session' | 'atomic'>, args: Arguments, error: string): void {
    const command = this.#options.table.find(args) ?? null
    const report = (): void => session.reportRefusal(command, error, 'call')
    if (atomic?.attempt.isOnCopies) atomic.attempt.defer(report)
    else if (!atomic?.attempt.isVoid) report()
  }

  /** Executes a command on keys for an atomic script. Most calls are of this kind. */
  #commandOnKeys(context: Context, command: ResolvedCommand, args: Arguments, protocol: Protocol): Buffer {
    const { session, readOnly } = context
    const atomic = context.atomic as Atomic
    const { writer } = this.#reply.open(protocol)
    try {
      admitCall(session, command, args, readOnly)
      // A trial gets less time than the execution after it, which must not be stopped.
      atomic.time.writes ||= command.writes && !atomic.attempt.isTrial
      if (atomic.steps < Step.Other) atomic.steps |= INVALIDATION_STEPS.get(command.name) ?? Step.Other
      if (!atomic.attempt.findsKeys && !atomic.hasDatabase && !this.#mayUseKeys(atomic, command, args)) {
        if (!atomic.wasConfined) this.#reportRefusal(context, args, NOT_LOCAL)
        atomic.wasConfined = true
        return NOT_LOCAL_REPLY
      }
      executeCommand(command, args, atomic.execute, writer, session.cache)
    } catch (error) {
      writeCacheError(writer, error, this.#options.logger)
    }
    const reply = this.#reply.toBuffer()
    const error = errorOf(reply)
    if (error !== null) this.#reportRefusal(context, args, error)
    return reply
  }

  /** Executes any other command. `done` gets its reply, during this call or later. */
  #command(
    { session, readOnly, atomic, caller }: Context,
    args: Arguments,
    reply: CommandReply,
    done: (reply: Buffer) => void,
  ): void {
    const { logger, table } = this.#options
    const { cache } = session
    const { writer } = reply
    const replied = (bytes: Buffer): void => {
      const error = errorOf(bytes)
      if (error !== null) this.#reportRefusal({ session, atomic }, args, error)
      done(bytes)
    }
    const finish = (): void => replied(reply.toBuffer())
    try {
      const command = resolved(table, args)
      const { action } = command
      admitCall(session, command, args, readOnly)
      if (action.kind === 'direct' || action.kind === 'container') {
        // Copy the arguments, because the command may use them after this call.
        const call = { args: args.copyAll(), session, cache: session.guardedCache, reply: writer }
        if (command.writes && (atomic?.hasDatabase || cache.cluster.alone)) atomic?.attempt.settle()
        if (atomic?.hasDatabase && action.kind === 'direct' && action.runLocally !== undefined) {
          action.runLocally(call)
          finish()
        } else if (atomic !== null && command.writes && !cache.cluster.alone) throw new ReplyError(WAITS)
        else if (atomic?.attempt.isRevocable && command.publishes) {
          checkChannel(args, 1, cache.limits)
          const kind = command.name === 'spublish' ? 'shard' : 'channel'
          const receivers = cache.cluster.alone ? session.server.pubsub.receivers(args.bytes(1), kind) : 0
          const publish = (): void => this.#publish(command, call)
          if (!atomic.attempt.deferMessage(publish, args.length(1) + args.length(2)))
            throw new ReplyError(PUBLISHES_TOO_MUCH)
          if (atomic.keyless !== undefined) atomic.keyless.publishes = true
          writer.integer(receivers)
          finish()
        } else if (runDirect(command, { ...call, mustNotWait: atomic !== null, isOfScript: true }, finish)) finish()
      } else (caller as SlicedCaller).send(command, args, reply, replied)
    } catch (error) {
      writeCacheError(writer, error, logger)
      finish()
    }
  }

  /** Sends a message that a script has deferred. Nobody gets the reply. */
  #publish(command: ResolvedCommand, call: Pick<Call, 'args' | 'session' | 'cache'>): void {
    const { writer } = new CommandReply()
    try {
      runDirect(command, { ...call, reply: writer, mustNotWait: true, isOfScript: true }, () => {})
    } catch (error) {
      writeCacheError(writer, error, this.#options.logger)
    }
  }
}

/** Ends a script without keys, so that it is restarted in time slices. Other scripts go on. */
function leaveLocks({ keyless }: Atomic): void {
  if (keyless === undefined) return
  keyless.asksMembers = true
  throw new ReplyError(WAITS)
}

/**
 * Decodes the arguments of `redis.call` from Lua's memory. Their encoding is documented at
 * `ScriptHost.call`.
 */
export function argumentsOf(memory: Buffer, start: number, end: number, args: Arguments): Arguments {
  args.reset(memory)
  for (let at = start; at < end; ) {
    const from = at + LENGTH_BYTES
    at = from + memory.readUInt32LE(at)
    args.add(from, at)
  }
  return args
}

/**
 * Looks up the command that a script calls, and checks its number of arguments. Throws the error
 * messages that Redis uses in scripts, which differ from those for clients.
 */
function resolved(table: CommandTable, args: Arguments): ResolvedCommand {
  try {
    return resolveCommand(table.find(args), args)
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error
    if (!(error instanceof UnknownCommandError)) throw new ReplyError(WRONG_ARITY)
    // Libraries match the start of the error, so the name and the code of a limit follow it.
    throw new ReplyError(`${UNKNOWN_COMMAND}: ${error.subject}${error.isLimit ? ` (${OVER_LIMIT})` : ''}`, 'latin1')
  }
}

/** The error replies of Redis 7.0 for a command of a script that the ACL denies. */
const DENIED: Readonly<Record<Denial['reason'], string>> = {
  command: "ERR The user executing the script can't run this command or subcommand",
  key: "ERR The user executing the script can't access at least one of the keys mentioned in the command arguments",
  channel: "ERR The user executing the script can't publish to the channel mentioned in the command",
}

/** Checks that a script may call a command, and reports the call. Throws `ReplyError`. */
function admitCall(session: Session, command: ResolvedCommand, args: Arguments, readOnly: boolean): void {
  session.server.trace.started(session, command, args, 'lua')
  if (command.row.flags.includes('noscript')) throw new ReplyError('ERR This Redis command is not allowed from script')
  if (CHANGES_SESSION.has(command.name))
    throw new ReplyError(overLimit('This Redis command is not allowed from script, because it changes the connection'))
  refuseDenied(session, command, args)
  if (command.reads) rememberKeys(session, command, args)
  if (readOnly && (command.writes || command.publishes))
    throw new ReplyError('ERR Write commands are not allowed from read-only scripts.')
}

function refuseDenied({ user, server, client }: Session, command: ResolvedCommand, args: Arguments): void {
  const denial: Denial | null =
    user === null ? { reason: 'command', object: command.name } : denialOf(user, command, args)
  if (denial === null) return
  server.access.log.denied(client, user?.name ?? '', denial.reason, denial.object, 'lua')
  throw new ReplyError(DENIED[denial.reason])
}

export function isInOneSlot(keys: readonly Buffer[], database: number): boolean {
  return (
    keys.length > 0 && keys.every((key, i) => i === 0 || slotIn(database, key) === slotIn(database, keys[0] as Buffer))
  )
}

export function errorReply(text: string): Buffer {
  return Buffer.from(`-${text}\r\n`)
}
