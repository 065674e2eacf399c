/**
 * Helpers for rows of the command table: positions of keys, common replies, HELP.
 */
import { READS, WRITES } from '../../access/index.ts'
import { Op, type Operation, type Outcome } from '../../cache/operation.ts'
import type { CacheError, Done } from '../../model/errors.ts'
import type { Arguments } from '../arguments.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import {
  type Call,
  type CommandFlag,
  type CommandRow,
  type DeferredReply,
  type KeySpec,
  READS_BY_OPTION,
  type SessionCommand,
} from './command.ts'
import { errorText } from './outcome-reply.ts'

type KeyRange = readonly [first: number, last: number, step: number]

export const NO_KEY: KeySpec = [0, 0, 0, 0, 0]
export const ONE_KEY: KeyRange = [1, 1, 1]
export const TWO_KEYS: KeyRange = [1, 2, 1]
export const ALL_KEYS: KeyRange = [1, -1, 1]
/** All arguments are keys except the last one, such as the timeout of BLPOP. */
export const KEYS_BEFORE_LAST: KeyRange = [1, -2, 1]
/** Keys and values alternate, as in MSET. */
export const PAIRED_KEYS: KeyRange = [1, -1, 2]
/** One key that follows the name of a subcommand, as in OBJECT ENCODING. */
export const SUBCOMMAND_KEY: KeyRange = [2, 2, 1]
/**
 * The placeholder key range for commands whose number of keys is given by a `numkeys` argument.
 * Redis flags such commands as `movablekeys`.
 */
export const COUNTED_KEYS: KeyRange = [0, 0, 0]

/**
 * Declares that a command needs read permission for its keys, because its reply depends on their
 * values.
 */
export const reads = (keys: KeyRange): KeySpec => [...keys, READS, READS]
export const writes = (keys: KeyRange): KeySpec => [...keys, WRITES, WRITES]
/**
 * Declares that a command needs read and write permission for its keys, because it writes them and
 * its reply depends on the old values.
 */
export const updates = (keys: KeyRange): KeySpec => [...keys, READS | WRITES, READS | WRITES]
/**
 * Declares that a command needs neither read nor write permission for its keys, because it returns
 * only metadata, such as whether a key exists.
 */
export const probes = (keys: KeyRange): KeySpec => [...keys, 0, 0]
/** The key spec of SET, which writes the key, and also reads it with an option such as GET. */
export const sets = (keys: KeyRange): KeySpec => [...keys, WRITES | READS_BY_OPTION, WRITES | READS_BY_OPTION]
/** The key spec of commands such as RENAME: the source is read and written, the target written. */
export const MOVED_KEYS: KeySpec = [...TWO_KEYS, READS | WRITES, WRITES]
export const COPIED_KEYS: KeySpec = [...TWO_KEYS, READS, WRITES]

/**
 * Returns a function that builds the command table's rows for commands without keys. All these rows
 * get the given group and complexity.
 */
export function directRows(
  group: CommandRow['group'],
  complexityOf: (name: string, flags: readonly CommandFlag[]) => string,
): (
  name: string,
  arity: number,
  flags: readonly CommandFlag[],
  summary: string,
  syntax: string,
  since: string,
  run: SessionCommand | SessionCommand['run'],
) => CommandRow {
  return (name, arity, flags, summary, syntax, since, run) => {
    const complexity = complexityOf(name, flags)
    return {
      name,
      arity,
      flags,
      keys: NO_KEY,
      group,
      summary,
      since,
      complexity,
      syntax,
      action: typeof run === 'function' ? { kind: 'direct', run } : run,
    }
  }
}

/** Resets `operation` to the operation `code` on the key in argument `i`, and returns it. */
export function on(operation: Operation, code: Op, args: Arguments, i: number): Operation {
  return operation.reset(code).setKey(args.buffer, args.start(i), args.end(i))
}

/** Sets the value of the operation to argument `i`. */
export function withValue(operation: Operation, args: Arguments, i: number): Operation {
  return operation.setValue(args.buffer, args.start(i), args.end(i))
}

export function replyOk(reply: ReplyWriter): void {
  reply.ok()
}

/** Replies with the value, or null if the key does not exist. */
export function replyValue(reply: ReplyWriter, { entry }: Outcome): void {
  if (entry === null) reply.nil()
  else reply.bulk(entry.value, entry.valueStart, entry.valueEnd)
}

export function replyLength(reply: ReplyWriter, { length }: Outcome): void {
  reply.integer(length)
}

export function replyWritten(reply: ReplyWriter, { written }: Outcome): void {
  reply.integer(written ? 1 : 0)
}

/**
 * Runs the possibly asynchronous function `start`, and passes its result to `write`, which writes
 * the reply. `start` delivers the result through a callback instead of a promise, because an atomic
 * script needs the reply synchronously.
 */
export function replyWhen<T = void>(
  call: Call,
  start: (done: (result: T) => void) => void,
  write: (reply: ReplyWriter, result: T) => void,
): void {
  let isDone = false
  let later: DeferredReply | null = null
  start((result) => {
    isDone = true
    try {
      write(later?.reply ?? call.reply, result)
      later?.finish()
    } catch (error) {
      call.session.boundary.fail(error)
    }
  })
  if (!isDone) later = call.later()
}

/** Like `replyWhen`, for a call that can fail. An error of the cache becomes an error reply. */
export function replyWithResult<T>(
  call: Call,
  start: (done: Done<T>) => void,
  write: (reply: ReplyWriter, result: T) => void,
): void {
  replyWhen<Parameters<Done<T>>>(
    call,
    (done) => start((...result) => done(result)),
    (reply, [error, result]) => (error === null ? write(reply, result) : reply.error(errorText(error, Op.Get))),
  )
}

/** Finishes a deferred reply with an error of the cache. */
export function finishWithError(later: DeferredReply, error: CacheError): void {
  later.reply.error(errorText(error, Op.Get))
  later.finish()
}

/**
 * Returns the command table's row for a container command, that is, a command with subcommands,
 * such as CLIENT.
 */
export function containerRow(
  name: string,
  group: CommandRow['group'],
  since: string,
  summary: string,
  subcommands: readonly CommandRow[],
  syntax: string = 'subcommand [argument ...]',
): CommandRow {
  const complexity = 'Depends on the subcommand.'
  const action = { kind: 'container', subcommands } as const
  return { name, arity: -2, flags: [], keys: NO_KEY, group, summary, since, complexity, syntax, action }
}

/**
 * Returns the command table's row for the HELP subcommand of a command such as CLIENT. `lines` is
 * the help text, which describes the other subcommands in the format of Redis.
 */
export function helpRow(
  container: string,
  group: CommandRow['group'],
  since: string,
  lines: readonly string[],
): CommandRow {
  return {
    name: 'HELP',
    arity: 2,
    flags: ['loading', 'stale'],
    keys: NO_KEY,
    group,
    summary: 'Lists the subcommands.',
    since,
    complexity: 'O(1)',
    syntax: '',
    action: { kind: 'direct', run: ({ reply }) => writeHelp(reply, container, lines) },
  }
}

export function writeHelp(reply: ReplyWriter, container: string, lines: readonly string[]): void {
  const all = [
    `${container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
    ...lines,
    'HELP',
    '    Prints this help.',
  ]
  reply.array(all.length)
  for (const line of all) reply.simple(line)
}
