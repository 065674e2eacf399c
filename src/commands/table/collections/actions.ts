/**
 * Helpers for the Redis commands on collections. Each Redis command is translated into an internal
 * collection command (`src/collections`), which the primary of the key executes. The results of
 * that internal command are then translated into the reply.
 */

import type { Execute } from '../../../cache/cache.ts'
import { Flag, Op, Operation, type Outcome } from '../../../cache/operation.ts'
import { MAX_UNIT_RESULT_BYTES } from '../../../cache/response-room.ts'
import {
  buildCollection,
  type CommandCode,
  ElementSource,
  StringReader,
  stringBytes,
  writesCollection,
} from '../../../collections/index.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { budget, Cost } from '../../../model/command-budget.ts'
import type { Entry, ValueKind } from '../../../model/entry.ts'
import { CacheError, ERRORS, failureOf } from '../../../model/errors.ts'
import type { CollectionKind } from '../../../model/item.ts'
import type { EventCode } from '../../../model/key-event.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { on } from '../builders.ts'
import type { AtomicCommand, OneOperation } from '../command.ts'
import { CommandWriter, INTEGER_BYTES } from './command-writer.ts'

const KEY_AT = 1
/** Limit for the timeout of a blocking command. As in Redis, the end time must fit in 63 bits. */
export const MAX_TIMEOUT_MS: number = 2 ** 63 - 2 ** 42
/** A string is longer by at least this much in RESP than in a collection. */
const LEAST_FRAME_BYTES = 3
const NO_ITEMS: readonly Buffer[] = []
const strings = new StringReader()
/** The operation for the steps of atomic commands, each of which is executed at once. */
const step = new Operation()
/**
 * The encoder for commands on collections. One shared instance is enough, because each command is
 * encoded completely before the next one begins.
 */
export const commandWriter: CommandWriter = new CommandWriter()

/**
 * Sets up `operation` to run the collection command `code` on the key in argument `i`, with `list`
 * as the command's arguments.
 */
export function prepareStrings(
  args: Arguments,
  operation: Operation,
  i: number,
  code: CommandCode,
  ...list: readonly (Buffer | number | bigint)[]
): Operation {
  return prepareList(args, operation, i, code, list)
}

/**
 * Sets up `operation` to run the collection command `code` on the key in argument `i`. The
 * command's arguments are `list`, followed by the client's arguments from index `restAt` on.
 */
export function prepareList(
  args: Arguments,
  operation: Operation,
  i: number,
  code: CommandCode,
  list: readonly (Buffer | number | bigint)[],
  restAt: number = args.count,
): Operation {
  let bytes = 0
  for (const item of list) bytes += typeof item === 'object' ? stringBytes(item.length) : INTEGER_BYTES
  for (let at = restAt; at < args.count; at++) bytes += stringBytes(args.length(at))
  commandWriter.begin(code, bytes)
  for (const item of list) {
    if (typeof item === 'object') commandWriter.string(item, 0, item.length)
    else commandWriter.integer(item)
  }
  for (let at = restAt; at < args.count; at++) commandWriter.string(args.buffer, args.start(at), args.end(at))
  return commandWriter.end(on(operation, codeOf(code), args, i))
}

/** Executes the command `code` on the key in argument `i`, as a part of an atomic command. */
export function runCommand(
  execute: Execute,
  args: Arguments,
  i: number,
  code: CommandCode,
  ...list: readonly (Buffer | number | bigint)[]
): StringReader {
  try {
    return resultsOf(execute(prepareList(args, step, i, code, list)))
  } finally {
    step.setKey(NO_BYTES).setValue(NO_BYTES)
  }
}

/**
 * Reads the elements of the key in argument `i`, as a part of an atomic command. Throws
 * `CacheError` if its type is not in `kinds`. The elements are valid until the next write.
 */
export function sourceAt(args: Arguments, execute: Execute, i: number, kinds: readonly ValueKind[]): ElementSource {
  const operation = on(new Operation(), Op.Get, args, i)
  operation.flags = Flag.AnyType
  const { entry } = execute(operation)
  if (entry !== null && !kinds.includes(entry.kind)) throw new CacheError('WRONG_TYPE', ERRORS.WRONG_TYPE.meaning)
  return new ElementSource(entry)
}

/**
 * Builds a new collection from its encoded `items`, and stores it under the key in
 * argument `i`, replacing any old value. If the collection is empty, the key is deleted instead.
 * Returns the number of items. `event` is the keyspace event to report for the write. For use
 * within an atomic command.
 */
export function storeCollection(
  execute: Execute,
  args: Arguments,
  i: number,
  kind: CollectionKind,
  items: Buffer,
  event: EventCode,
): number {
  const { buffer, start, end, length } = buildCollection(kind, items)
  const operation = on(new Operation(), length === 0 ? Op.Delete : Op.Set, args, i)
  if (length > 0) {
    operation.setValue(buffer, start, end).kind = kind
    operation.event = event
  }
  execute(operation)
  return length
}

/**
 * Must precede a reply that an atomic command has computed, with `count` encoded strings of `bytes`
 * in total. Throws `CacheError` if the reply is too long, or exceeds the command budget.
 */
export function affordReply(count: number, bytes: number): void {
  if (bytes + count * LEAST_FRAME_BYTES > MAX_UNIT_RESULT_BYTES) throw failureOf('RESPONSE_TOO_LARGE', bytes)
  budget.reserve(count * Cost.reply + bytes * Cost.sentByte)
}

function codeOf(command: CommandCode): Op {
  return writesCollection(command) ? Op.WriteCollection : Op.ReadCollection
}

/**
 * Returns the action of a command that passes its arguments unchanged to the collection command
 * `code`. `check` validates them first, and throws `ReplyError`.
 */
export function collectionAction(
  code: CommandCode,
  writeReply: OneOperation['writeReply'],
  check?: (args: Arguments) => void,
): OneOperation {
  return {
    kind: 'one',
    prepare: (args, operation) => {
      check?.(args)
      prepareList(args, operation, KEY_AT, code, NO_ITEMS, KEY_AT + 1)
    },
    writeReply,
  }
}

/**
 * Returns a reader for the strings that a collection command has returned. It is valid until the
 * next command.
 */
export function resultsOf({ entry }: Outcome): StringReader {
  const { value, valueStart, valueEnd } = entry as Entry
  return strings.over(value, valueStart, valueEnd)
}

/** Replies with the number that a collection command has returned. */
export function replyCount(reply: ReplyWriter, { count }: Outcome): void {
  reply.integer(count)
}

/** Replies with the next result of a collection command, as a bulk string or null. */
export function replyNext(reply: ReplyWriter, results: StringReader): void {
  const { isNull, start, end } = results.next()
  if (isNull) reply.nil()
  else reply.bulk(results.buffer, start, end)
}

/** Replies with the single result of a collection command, as a bulk string or null. */
export function replyString(reply: ReplyWriter, outcome: Outcome): void {
  replyNext(reply, resultsOf(outcome))
}

/** Replies 1 if the single result of a collection command is not null, otherwise 0. */
export function replyExists(reply: ReplyWriter, outcome: Outcome): void {
  reply.integer(resultsOf(outcome).next().isNull ? 0 : 1)
}

export function writeStrings(reply: ReplyWriter, results: StringReader): void {
  reply.array(results.count())
  while (results.hasMore) replyNext(reply, results)
}

export function replyStrings(reply: ReplyWriter, outcome: Outcome): void {
  writeStrings(reply, resultsOf(outcome))
}

/** Replies with a set of strings. */
export function replySet(reply: ReplyWriter, outcome: Outcome): void {
  const results = resultsOf(outcome)
  reply.set(results.count())
  while (results.hasMore) replyNext(reply, results)
}

/** Replies with a map of strings. */
export function replyMap(reply: ReplyWriter, outcome: Outcome): void {
  const results = resultsOf(outcome)
  reply.map(results.count() / 2)
  while (results.hasMore) replyNext(reply, results)
}

/** Replies with pairs of strings: nested in RESP3, as a flat array in RESP2. */
export function replyPairs(reply: ReplyWriter, outcome: Outcome): void {
  const results = resultsOf(outcome)
  if (reply.protocol === 2) {
    writeStrings(reply, results)
    return
  }
  reply.array(results.count() / 2)
  while (results.hasMore) {
    reply.array(2)
    replyNext(reply, results)
    replyNext(reply, results)
  }
}

/**
 * Returns the action of a blocking command such as BLPOP, which waits until it has something to
 * return. Its timeout in seconds is the first argument (`timeoutAt` 1) or the last (-1).
 */
export function blocks(run: AtomicCommand['run'], timeoutAt: 1 | -1): AtomicCommand {
  return { kind: 'atomic', run, timeoutMs: (args) => timeoutArgument(args, timeoutAt === 1 ? 1 : args.count - 1) }
}

function timeoutArgument(args: Arguments, i: number): number {
  const text = args.text(i, 'latin1')
  const ms = Math.ceil(1000 * Number(text))
  if (!/^(0x[\da-f]+|[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?)$/i.test(text))
    throw new ReplyError('ERR timeout is not a float or out of range')
  if (ms < 0) throw new ReplyError('ERR timeout is negative')
  if (ms >= MAX_TIMEOUT_MS) throw new ReplyError('ERR timeout is out of range')
  return ms
}
