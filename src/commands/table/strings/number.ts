/**
 * Commands that increment a number. The cache stores the sum as a JSON number, so that HTTP returns
 * a number too.
 */
import { Flag, Op, type Operation, type Outcome } from '../../../cache/operation.ts'
import type { Entry } from '../../../model/entry.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { expiryFormat, MILLISECONDS_FROM_NOW, SECONDS_FROM_NOW, setExpiry } from '../arguments/expiry-argument.ts'
import { integerArgument, MIN_INTEGER } from '../arguments/integer-argument.ts'
import { ONE_KEY, on, replyValue, updates, withValue } from '../builders.ts'
import type { CommandRow } from '../command.ts'

const PLUS_ONE = Buffer.from('1')
const MINUS_ONE = Buffer.from('-1')

const MINUS = 0x2d

function addOne(amount: Buffer): (args: Arguments, operation: Operation) => void {
  return (args, operation) => void on(operation, Op.Increment, args, 1).setValue(amount)
}

/** Prepares DECRBY as an increment by the negated argument. */
function subtract(args: Arguments, operation: Operation): void {
  const amount = integerArgument(args, 2)
  if (amount === MIN_INTEGER) throw new ReplyError('ERR decrement would overflow')
  on(operation, Op.Increment, args, 1)
  if (args.buffer[args.start(2)] === MINUS) operation.setValue(args.buffer, args.start(2) + 1, args.end(2))
  else operation.setValue(Buffer.from(String(-amount)))
}

function replySum(reply: ReplyWriter, { entry }: Outcome): void {
  const { value, valueStart, valueEnd } = entry as Entry
  reply.integerText(value, valueStart, valueEnd)
}

/** Reads the options of INCREX, in any order. An option that is repeated is a syntax error. */
function prepareIncrex(args: Arguments, operation: Operation): void {
  on(operation, Op.Increment, args, 1)
  let expiryAt = 0
  let amountAt = 0
  for (let i = 2; i < args.count; i++) {
    const format = expiryFormat(args, i)
    if (args.is(i, 'ENX') && operation.flags === 0) operation.flags = Flag.KeepOldExpiry
    else if (i + 1 < args.count && args.is(i, 'BYINT') && amountAt === 0) amountAt = ++i
    else if (
      i + 1 < args.count &&
      (format === SECONDS_FROM_NOW || format === MILLISECONDS_FROM_NOW) &&
      expiryAt === 0
    ) {
      setExpiry(operation, args, ++i, format, 'increx')
      expiryAt = i
    } else throw new ReplyError(SYNTAX_ERROR)
  }
  if (operation.flags !== 0 && expiryAt === 0) throw new ReplyError(SYNTAX_ERROR)
  if (amountAt === 0) operation.setValue(PLUS_ONE)
  else withValue(operation, args, amountAt)
}

function replyIncrex(reply: ReplyWriter, outcome: Outcome, args: Arguments): void {
  reply.array(2)
  replySum(reply, outcome)
  for (let i = 2; i < args.count; i++) {
    if (!args.is(i, 'BYINT')) continue
    reply.integer(integerArgument(args, i + 1))
    return
  }
  reply.integer(1)
}

export const NUMBER_COMMANDS: readonly CommandRow[] = [
  {
    name: 'INCR',
    arity: 2,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Increments an integer by one. A missing key counts as 0.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: { kind: 'one', prepare: addOne(PLUS_ONE), writeReply: replySum },
  },
  {
    name: 'DECR',
    arity: 2,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Decrements an integer by one. A missing key counts as 0.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: { kind: 'one', prepare: addOne(MINUS_ONE), writeReply: replySum },
  },
  {
    name: 'INCRBY',
    arity: 3,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Increments an integer by a number.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key increment',
    action: {
      kind: 'one',
      prepare: (args, operation) => void withValue(on(operation, Op.Increment, args, 1), args, 2),
      writeReply: replySum,
    },
  },
  {
    name: 'DECRBY',
    arity: 3,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Decrements an integer by a number.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key decrement',
    action: { kind: 'one', prepare: subtract, writeReply: replySum },
  },
  {
    name: 'INCREX',
    arity: -2,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary:
      'Increments an integer and sets its TTL. With `ENX`, only if the key has no TTL, as a rate limit needs. Returns the sum and the increment.',
    since: '8.8.0',
    complexity: 'O(1)',
    syntax: 'key [BYINT increment] [EX seconds | PX milliseconds] [ENX]',
    action: { kind: 'one', prepare: prepareIncrex, needsArguments: () => true, writeReply: replyIncrex },
  },
  {
    name: 'INCRBYFLOAT',
    arity: 3,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Increments a number by a decimal number, in 80-bit floating point. Returns the result.',
    since: '2.6.0',
    complexity: 'O(1)',
    syntax: 'key increment',
    action: {
      kind: 'one',
      prepare: (args, operation) => void withValue(on(operation, Op.IncrementFloat, args, 1), args, 2),
      writeReply: replyValue,
    },
  },
]
