/**
 * Atomic commands: executes commands together and without interruption, as one atomic request of
 * the cache. This is needed for commands whose operations depend on earlier results, such as LMOVE,
 * and for transactions that are long or have such a command or a script. If all keys are in one
 * slot, the commands are sent to the primary of that slot, in this wire format:
 *
 *     request   u8 2 | u8 protocol | u16 watches x (block key | u48 ms | u16 counter |
 *               text writer) | u32 commands x command
 *     command   u8 database | block script, or empty | u32 x block: its keys, or the arguments
 *     result    u8 0, 1 if a watched key has changed, 2 after an exception, or 3 if a script was
 *               stopped and all writes were undone | block replies
 */
import { type Attempt, SCRIPT_STOPPED } from '../../cache/attempt.ts'
import type { AtomicRequest, Cache, Execute } from '../../cache/cache.ts'
import { ReadCheck } from '../../cache/locks/read-check.ts'
import { executeMany } from '../../cache/many-operations.ts'
import {
  AckMode,
  Condition,
  copyOutcome,
  Flag,
  Op,
  Operation,
  type Outcome,
  operationRow,
} from '../../cache/operation.ts'
import { MAX_LOCKED_KEYS } from '../../cache/options.ts'
import { MAX_UNIT_RESULT_BYTES, SMALL_RESULT_BYTES } from '../../cache/response-room.ts'
import { ByteReader, ByteWriter, MalformedError, NO_BYTES } from '../../lib/bytes.ts'
import type { Logger } from '../../lib/logger.ts'
import { budget, Cost } from '../../model/command-budget.ts'
import { CacheError, type Done, failureOf, isLimit } from '../../model/errors.ts'
import { slotOf } from '../../model/slot.ts'
import { DATABASES } from '../../model/stored-key.ts'
import { rethrowIfFatal } from '../../requests/error-boundary.ts'
import { MAX_MEMORY_BYTES, TimeBudget } from '../../scripting/index.ts'
import { type Arguments, argumentsOf, readArguments } from '../arguments.ts'
import { ReplyError } from '../reply-error.ts'
import { errorOf, type Protocol, type ReplyWriter } from '../reply-writer.ts'
import { splitReadKeys } from '../session/read-keys.ts'
import type { PreparedScript, ScriptUnit, Session, Watch } from '../session/session.ts'
import type { AtomicCommand, OneOperation, SavedOutcome } from '../table/command.ts'
import { type CommandTable, type ResolvedCommand, resolveCommand } from '../table/command-table.ts'
import { errorText, NO_ROOM_FOR_REPLY, outcomeBytes, writeCacheError } from '../table/outcome-reply.ts'
import { CommandReply } from './command-reply.ts'
import { wayOfCommand } from './command-way.ts'
import { AFTER_REFUSAL, isLimitError } from './limit-errors.ts'
import { isLong, LongCommand, UNIT_PART_KEYS } from './long-command.ts'
import { adaptTo } from './pipeline.ts'
import {
  findsKeys,
  isRepeatable,
  keysOf,
  leavesSlot,
  mayWrite,
  storedKeysOf,
  type UnitCommand,
  usesOtherKeys,
} from './unit-command.ts'

/**
 * The first byte of an atomic request between members tells its type. This value marks a list of
 * commands, whereas 0 and 1 mark a single script.
 */
export const COMMANDS_REQUEST = 2
const READ_ONLY_SCRIPT = 1
const KEYS_CHANGED = 1
const FAILED = 2
const STOPPED = 3
/**
 * All replies of one atomic request (such as a transaction) share a size limit. This many bytes of
 * that limit are set aside for each command, so that there is always space for its error reply.
 */
const SHORT_REPLY_BYTES = 256
/**
 * All replies of one atomic request (such as a transaction) share a size limit. A script starts
 * only if this many bytes of that limit are still free. Lua's memory limit keeps a script from
 * returning more than this, so its reply always fits, and items that it has popped are never lost.
 */
const SCRIPT_REPLY_BYTES = MAX_MEMORY_BYTES / 2

/** The operation of each command that has only one. It is executed at once. */
const reused = new Operation()

/** A script without keys has called a command that asks all members. Nothing was written. */
export const ASKS_MEMBERS: CacheError = new CacheError('TRY_AGAIN', 'the script needs all members')

export interface AtomicCall {
  readonly session: Session
  readonly protocol: Protocol
  readonly commands: readonly UnitCommand[]
  readonly watches: readonly Watch[]
  /**
   * An optional routing key, including its database prefix. If it is set, the request goes to the
   * primary of this key, regardless of the keys of the commands. The caller must ensure that the
   * commands' keys have the same primary, because their slots are not locked.
   */
  readonly route?: Buffer
}

/**
 * Runs a script that another member has encoded with `PreparedScript.encode`. Returns its reply.
 */
export type ServeScript = (request: Buffer, keys: readonly Buffer[], unit: ScriptUnit) => Buffer

/**
 * One command of an atomic request. If the request came from another member, the field `command` is
 * missing. The command is then looked up by its name in `args` when it is executed, so that an
 * unknown name results in an ordinary error reply.
 */
interface Step extends Pick<UnitCommand, 'args' | 'database'> {
  readonly command?: ResolvedCommand
  readonly script?: Pick<PreparedScript, 'run' | 'readOnly'>
}

interface Request {
  readonly protocol: Protocol
  /** `at` is called once for each index, in order. */
  readonly commands: Pick<readonly Step[], 'length' | 'at'>
  readonly watches: readonly Watch[]
}

/**
 * The result of an atomic request: one reply for each command, or a status code if a watched key
 * has changed, an exception occurred or a script was stopped.
 */
type Result = readonly Buffer[] | typeof KEYS_CHANGED | typeof FAILED | typeof STOPPED

/**
 * The callback of an atomic call, which gets one reply for each command, or `null` if a watched key
 * has changed.
 */
export type AtomicDone = Done<readonly Buffer[] | null>

export class AtomicCommands {
  readonly #table: CommandTable
  readonly #logger: Logger
  /** Encodes the replies of all units, each of them synchronously. */
  readonly #reply = new CommandReply()

  constructor(table: CommandTable, logger: Logger) {
    this.#table = table
    this.#logger = logger
  }

  /** Executes a call of one command outside a transaction. */
  runAlone(call: AtomicCall, done: AtomicDone): void {
    const { session } = call
    if (wayOfCommand(session, call.commands[0] as UnitCommand) === 'checked') this.#readInSteps(call, done)
    else {
      session.order.expect(1)
      this.run(call, done)
    }
  }

  /** Sends each operation of a command with `steps` to its own primary, without locks. */
  #readInSteps(call: AtomicCall, done: AtomicDone): void {
    const { session, protocol } = call
    const { cache, clock, boundary } = session
    const { command, args } = call.commands[0] as UnitCommand
    const reply = new CommandReply(protocol)
    const steps = ((command.action as AtomicCommand).steps as NonNullable<AtomicCommand['steps']>)(args, reply.writer)
    const outcomes = new Map<Operation, Outcome>()
    const check = new ReadCheck(clock)
    const advance = (failure: CacheError | null): void => {
      if (failure !== null) check.failed(failure)
      if (check.mustRepeat) {
        this.run(call, done)
        return
      }
      let operations: readonly Operation[] | null = null
      try {
        const step = steps.next((operation) => {
          const outcome = outcomes.get(operation)
          if (outcome === undefined) throw failure
          return outcome
        })
        if (!step.done) operations = step.value
      } catch (error) {
        if (error instanceof CacheError && error.code === 'TRY_AGAIN') {
          done(error, null)
          return
        }
        writeCacheError(reply.writer, error, this.#logger)
      }
      if (operations === null) done(null, [reply.toBuffer()])
      else execute(operations)
    }
    const execute = (operations: readonly Operation[]): void => {
      for (const operation of operations) {
        adaptTo(session, operation, false, cache)
        operation.flags |= Flag.WantChange
        // A blocked command is woken by a change at the primary, which a replica may still lack.
        operation.maxStaleMs = 0
      }
      const save = (i: number, outcome: Outcome): void => {
        check.saw(outcome)
        outcomes.set(operations[i] as Operation, copyOutcome(outcome))
      }
      executeMany(cache, clock, operations, boundary.around(save), boundary.around(advance))
    }
    advance(null)
  }

  /** Executes a request that could not be executed in parts. */
  runWhole(
    { session, protocol, commands }: AtomicCall,
    execute: Execute,
    attempt: Attempt,
  ): readonly Buffer[] | CacheError {
    const unit = { execute, database: session.database, spansSlots: true, attempt }
    const result = this.#guarded(() => this.#execute({ protocol, commands, watches: [] }, session.cache, unit))
    if (typeof result !== 'number') return result
    return result === STOPPED ? SCRIPT_STOPPED : new CacheError('INTERNAL', 'internal error')
  }

  run(call: AtomicCall, done: AtomicDone): void {
    const { session, commands, watches } = call
    const { cache } = session
    const { room } = session
    const hasScript = commands.some(({ script }) => script)
    const named = hasScript ? commands.filter((one) => !findsKeys(session, one)) : commands
    const keyless =
      named.length < commands.length ? { usesKeys: false, publishes: false, asksMembers: false } : undefined
    const keys = call.route === undefined ? keysToLock(named) : [call.route]
    for (const { key } of watches) keys.push(key)
    if (commands.some(({ command }) => command.writes)) {
      session.writes(cache)
      session.writtenSlots = null
    }
    const spansSlots = keyless !== undefined || (hasScript && new Set(keys.map((key) => slotOf(key))).size > 1)
    let result: Result = FAILED
    const writes = commands.some(mayWrite)
    const requestBytes = commands.reduce((sum, { args, script }) => sum + args.span + (script?.bytes ?? 0), 0)
    session.order.atomically({
      keys: [],
      storedKeys: keys,
      keyUse: keyUseOf(call, keys),
      scriptKeys: !hasScript ? undefined : keyless !== undefined || commands.some(leavesSlot) ? 'finds' : 'may-find',
      bytes: requestBytes,
      stores: commands.some(({ command, script }) => command.ifFull !== 'try' || script?.readOnly === false),
      isReadOnly: !writes,
      ack: writes ? session.ack : AckMode.Local,
      requester: session,
      room,
      timing: session.timing,
      origin: session.tracking?.origin ?? '',
      run: (execute, attempt) => {
        const unit = { execute, database: session.database, spansSlots, keyless, attempt }
        if (keyless !== undefined) keyless.asksMembers = false
        result = this.#guarded(() => this.#execute(call, cache, unit))
        // Charge large replies to the client's memory, because they may stay in memory until a
        // replica has acknowledged the writes.
        const bytes = typeof result === 'number' ? 0 : bytesOf(result)
        if (bytes > SMALL_RESULT_BYTES || room?.isBehind) room?.collected(bytes)
      },
      encode: () => encodeCall(call),
      onResult: (received) => {
        result = decodeResult(received, commands.length)
        if (typeof result !== 'number') result = result.map((one, i) => commands[i]?.script?.received(one) ?? one)
      },
      done: (failure) => {
        try {
          if (failure !== null) done(failure, null)
          else if (result === STOPPED) done(keyless?.asksMembers ? ASKS_MEMBERS : SCRIPT_STOPPED, null)
          else if (result === FAILED) done(new CacheError('INTERNAL', 'internal error'), null)
          else done(null, result === KEYS_CHANGED ? null : result)
        } catch (fault) {
          session.boundary.fail(fault)
        }
      },
    })
  }

  /**
   * Executes an atomic request that another member has sent, and returns the encoded result.
   * `cache` operates on the database of the `unit`.
   */
  serve(reader: ByteReader, cache: Cache, unit: Omit<ScriptUnit, 'time'>, serveScript: ServeScript): Buffer {
    return encodeResult(this.#guarded(() => this.#execute(decodeRequest(reader, serveScript), cache, unit)))
  }

  /**
   * Calls `execute`. If it throws, logs the exception and returns `FAILED`. The exception must not
   * propagate into the cache, because the cache may be holding locks. A status code can also
   * be sent on to a client that is connected to another member, which an exception cannot.
   */
  #guarded(execute: () => Result): Result {
    try {
      return execute()
    } catch (fault) {
      rethrowIfFatal(fault)
      this.#logger.error({ err: fault }, 'internal error')
      return FAILED
    }
  }

  #execute({ protocol, watches, commands }: Request, cache: Cache, unit: Omit<ScriptUnit, 'time'>): Result {
    for (const watch of watches) if (!unit.execute(requirement(watch)).requirementMet) return KEYS_CHANGED
    const reply = this.#reply.open(protocol)
    // Drop what an earlier exception may have left.
    reply.toBuffer()
    const time = new TimeBudget()
    let leftBytes = MAX_UNIT_RESULT_BYTES - commands.length * SHORT_REPLY_BYTES
    let hasUnitWritten = false
    let refusesWrites = false
    const replies: Buffer[] = []
    while (replies.length < commands.length) {
      const { command, args, database, script } = commands.at(replies.length) as Step
      let hasWritten = false
      let isOverLimit = false
      const execute: Execute = (operation) => {
        if (database !== unit.database) operation.storeKeys(database)
        // Cap the size of an operation's result only if the operation writes. Reads are not capped,
        // because a command may read a large intermediate result and still have a small reply.
        if (operationRow(operation.code)?.writes)
          operation.maxResultBytes = Math.min(operation.maxResultBytes, leftBytes)
        const outcome = unit.execute(operation)
        hasWritten ||= outcome.written
        hasUnitWritten ||= hasWritten
        isOverLimit ||= isLimit(outcome.error, hasUnitWritten)
        return outcome
      }
      try {
        if (leftBytes < (script === undefined ? 0 : SCRIPT_REPLY_BYTES)) reply.writer.error(NO_ROOM_FOR_REPLY)
        else if (refusesWrites && script?.readOnly === false) reply.writer.error(AFTER_REFUSAL)
        else if (script !== undefined) reply.writer.raw(script.run({ ...unit, execute, database, time }))
        else {
          const resolved = command ?? resolveCommand(this.#table.find(args), args)
          if (refusesWrites && resolved.writes) reply.writer.error(AFTER_REFUSAL)
          else executeCommand(resolved, args, execute, reply.writer, cache.select(database))
        }
      } catch (error) {
        writeCacheError(reply.writer, error, this.#logger)
      }
      let one = reply.toOwnBuffer()
      if (unit.attempt.isCancelled || unit.attempt.isVoid) return STOPPED
      if (one.length > SHORT_REPLY_BYTES + Math.max(0, leftBytes) && !hasWritten) {
        reply.writer.error(NO_ROOM_FOR_REPLY)
        one = reply.toOwnBuffer()
      }
      leftBytes -= Math.max(0, one.length - SHORT_REPLY_BYTES)
      // A script that has caught the error and succeeds does not count as refused.
      const error = errorOf(script === undefined ? one : splitReadKeys(one).reply)
      refusesWrites ||= error !== null && (isOverLimit || isLimitError(error))
      replies.push(one)
    }
    if (refusesWrites) unit.attempt.noteLimit()
    return replies
  }
}

function keyUseOf({ session, commands, route }: AtomicCall, keys: readonly Buffer[]): AtomicRequest['keyUse'] {
  if (route !== undefined || keys.length > MAX_LOCKED_KEYS) return undefined
  if (!commands.some(usesOtherKeys)) return 'named'
  return commands.every(({ script, database }) => !script || isRepeatable(session, database)) ? 'repeatable' : undefined
}

function bytesOf(replies: readonly Buffer[]): number {
  return replies.reduce((sum, { length }) => sum + length, 0)
}

/**
 * Returns the keys of all commands. Beyond the number that can be locked, only their slots matter,
 * so one key stands for each further slot.
 */
function keysToLock(commands: readonly UnitCommand[]): Buffer[] {
  const keys: Buffer[] = []
  let slots: Set<number> | null = null
  for (const command of commands) {
    for (const key of storedKeysOf(command)) {
      if (keys.length > MAX_LOCKED_KEYS) slots ??= new Set(keys.map((one) => slotOf(one)))
      if (slots?.has(slotOf(key))) continue
      keys.push(key)
      slots?.add(slotOf(key))
    }
  }
  return keys
}

/** Executes a command on keys with `execute`, and writes its reply. */
export function executeCommand(
  command: ResolvedCommand,
  args: Arguments,
  execute: Execute,
  reply: ReplyWriter,
  cache: Cache,
): void {
  const { action, ifFull } = command
  if (isLong(command, args)) executeLong(command, args, execute, reply, cache)
  else if (action.kind === 'atomic') executeSteps(command, args, execute, reply, cache)
  else if (action.kind === 'one') {
    try {
      action.prepare(args, reused)
      reused.ifFull = ifFull
      writeOutcome(reply, action, reused.code, execute(reused), args, cache)
    } finally {
      reused.reset(Op.Get)
    }
  } else if (action.kind === 'many') {
    const operations = action.prepare(args, cache.limits)
    const outcomes: (SavedOutcome | null)[] = new Array(operations.length).fill(null)
    for (let i = 0, bytes = 0; i < operations.length; i++) {
      const operation = operations[i] as Operation
      operation.ifFull = ifFull
      const outcome = copyOutcome(execute(operation))
      // Fail the command if its results exceed the size limit. The error cannot hide a completed
      // write from the client, because only read commands have results that large.
      bytes += outcomeBytes(outcome)
      if (bytes > MAX_UNIT_RESULT_BYTES) throw new ReplyError(NO_ROOM_FOR_REPLY)
      outcomes[i] = outcome
      if (operation.code === Op.Require && !outcome.requirementMet) i += operation.skipCount
    }
    action.writeReply(reply, outcomes, args)
  }
}

function executeLong(
  command: ResolvedCommand,
  args: Arguments,
  execute: Execute,
  reply: ReplyWriter,
  cache: Cache,
): void {
  const long = new LongCommand(command, args, cache.limits)
  const partReply = new CommandReply(reply.protocol)
  long.checkUnit(long.keys)
  budget.run(() => {
    budget.reserve(args.count * Cost.argument)
    for (const part of long.inOrder(UNIT_PART_KEYS)) {
      if (!command.writes) budget.spend(part.count * Cost.key)
      executeCommand(command, part, execute, partReply.writer, cache)
      if (!long.add(partReply.toOwnBuffer())) break
      if (long.replyBytes > MAX_UNIT_RESULT_BYTES) throw new ReplyError(NO_ROOM_FOR_REPLY)
    }
  })
  long.writeReply(reply)
}

/** Executes a command whose operations depend on earlier results. */
function executeSteps(
  command: ResolvedCommand,
  args: Arguments,
  execute: Execute,
  reply: ReplyWriter,
  cache: Cache,
): void {
  const action = command.action as AtomicCommand
  action.timeoutMs?.(args)
  const executeOrThrow: Execute = (operation) => {
    budget.spend(Cost.key)
    operation.ifFull = command.ifFull
    const outcome = execute(operation)
    if (outcome.error !== null) throw failureOf(outcome.error, outcome.length)
    if (outcome.written) budget.commit()
    return outcome
  }
  budget.run(() => action.run(args, executeOrThrow, reply, cache))
}

/** Writes the reply of a command with one operation, or the error of its outcome. */
export function writeOutcome(
  reply: ReplyWriter,
  action: OneOperation,
  code: Op,
  outcome: Outcome,
  args: Arguments,
  cache: Cache,
): void {
  if (outcome.error !== null) reply.error(errorText(failureOf(outcome.error, outcome.length), code))
  else action.writeReply(reply, outcome, args, action.needsTime === true ? (outcome.nowMs ?? cache.nowMs) : 0)
}

/** Returns an operation that checks that a watched key still has the version that WATCH saw. */
export function requirement({ key, ms, counter, writer }: Watch): Operation {
  const operation = new Operation().reset(Op.Require).setKey(key).setVersion(ms, counter, writer)
  operation.isStored = true
  operation.condition = Condition.IfUnchanged
  return operation
}

export function encodeCall({ protocol, watches, commands }: Omit<AtomicCall, 'session'>): Buffer {
  const request = new ByteWriter(256).u8(COMMANDS_REQUEST).u8(protocol).u16(watches.length)
  for (const { key, ms, counter, writer } of watches) request.block(key).u48(ms).u16(counter).text(writer)
  request.u32(commands.length)
  for (const one of commands) {
    const { args, database, script } = one
    const words = script === undefined ? args : argumentsOf(keysOf(one))
    request.u8(database).block(script?.encode() ?? NO_BYTES)
    request.u32(words.count)
    for (let i = 0; i < words.count; i++) request.block(words.buffer, words.start(i), words.end(i))
  }
  return request.toBuffer()
}

export function decodeRequest(reader: ByteReader, serveScript: ServeScript): Request {
  const protocol = reader.u8() as Protocol
  const watches: Watch[] = []
  for (let left = reader.u16(); left > 0; left--)
    watches.push({ key: reader.block(), ms: reader.u48(), counter: reader.u16(), writer: reader.text() })
  const length = reader.u32()
  return { protocol, watches, commands: { length, at: () => decodeStep(reader, serveScript) } }
}

/** A command is decoded when it is executed, because its objects are far larger than its bytes. */
function decodeStep(reader: ByteReader, serveScript: ServeScript): Step {
  const database = reader.u8()
  if (database >= DATABASES) throw new MalformedError(`there is no database ${database}`)
  const script = reader.block()
  const args = readArguments(reader)
  if (script.length === 0) return { args, database }
  const run = (unit: ScriptUnit): Buffer => serveScript(script, args.words(), unit)
  return { args, database, script: { run, readOnly: script[0] === READ_ONLY_SCRIPT } }
}

export function encodeResult(result: Result): Buffer {
  if (typeof result === 'number') return Buffer.of(result)
  const writer = new ByteWriter(1 + 4 * result.length + bytesOf(result)).u8(0)
  for (const reply of result) writer.block(reply)
  return writer.view()
}

export function decodeResult(result: Buffer, commands: number): Result {
  const reader = new ByteReader(result)
  const status = reader.u8()
  if (status !== 0) return status === KEYS_CHANGED || status === STOPPED ? status : FAILED
  const replies: Buffer[] = []
  while (replies.length < commands) replies.push(reader.block())
  return replies
}
