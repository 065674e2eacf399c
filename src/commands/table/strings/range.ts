/**
 * Commands on a part of a value.
 */
import { Op, type Operation } from '../../../cache/operation.ts'
import { rangeQuery, StringQuery } from '../../../model/string-query.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { ONE_KEY, on, reads, replyLength, replyValue, withValue, writes } from '../builders.ts'
import type { CommandRow, OneOperation } from '../command.ts'
import { STRING_TOO_LONG } from '../failure-reply.ts'

/**
 * The largest string of Redis (`proto-max-bulk-len`). A longer value is refused with the same error
 * as in Redis. A value within this limit but above `maxValueBytes` is refused by the cache.
 */
const MAX_STRING_BYTES = 512 * 1024 * 1024

function prepareSetRange(args: Arguments, operation: Operation): void {
  const offset = integerArgument(args, 2)
  if (offset < 0) throw new ReplyError('ERR offset is out of range')
  const length = args.length(3)
  withValue(on(operation, Op.SetRange, args, 1), args, 3)
  // SETRANGE with an empty value writes nothing, so its offset need not be checked against the size
  // limit.
  if (length === 0) return
  if (offset > MAX_STRING_BYTES - length) {
    throw new ReplyError(STRING_TOO_LONG)
  }
  operation.offset = Number(offset)
}

function prepareGetRange(args: Arguments, operation: Operation): void {
  const query = rangeQuery(StringQuery.Bytes, integerArgument(args, 2), integerArgument(args, 3), 8)
  on(operation, Op.ReadString, args, 1).setValue(query)
}

const GET_RANGE: OneOperation = { kind: 'one', prepare: prepareGetRange, writeReply: replyValue }

export const RANGE_COMMANDS: readonly CommandRow[] = [
  {
    name: 'APPEND',
    arity: 3,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'string',
    summary: 'Appends to a value. Returns the new length.',
    since: '2.0.0',
    complexity: 'O(N) in the number of written bytes, amortized.',
    syntax: 'key value',
    action: {
      kind: 'one',
      prepare: (args, operation) => void withValue(on(operation, Op.Append, args, 1), args, 2),
      writeReply: replyLength,
    },
  },
  {
    name: 'SETRANGE',
    arity: 4,
    flags: ['write', 'denyoom'],
    keys: writes(ONE_KEY),
    group: 'string',
    summary: 'Overwrites part of a value from an offset. Gaps are filled with zero bytes. Returns the new length.',
    since: '2.2.0',
    complexity: 'O(N) in the number of written bytes, amortized.',
    syntax: 'key offset value',
    action: { kind: 'one', prepare: prepareSetRange, writeReply: replyLength },
  },
  {
    name: 'GETRANGE',
    arity: 4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'string',
    summary: 'Returns part of a value. Both positions are inclusive; negative positions count from the end.',
    since: '2.4.0',
    complexity: 'O(N) in the length of the returned string.',
    syntax: 'key start end',
    action: GET_RANGE,
  },
  {
    name: 'SUBSTR',
    arity: 4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'string',
    summary: 'Old name of GETRANGE.',
    since: '1.0.0',
    complexity: 'O(N) in the length of the returned string.',
    syntax: 'key start end',
    action: GET_RANGE,
  },
]
