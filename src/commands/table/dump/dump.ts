/** DUMP and RESTORE, in the format of Redis: see `rdb-value.ts`. */
import { Flag, Op, Operation } from '../../../cache/operation.ts'
import { MalformedError } from '../../../lib/bytes.ts'
import { budget, Cost, MAX_COMMAND_NS, TOO_COSTLY } from '../../../model/command-budget.ts'
import { CacheError } from '../../../model/errors.ts'
import { type Arguments, PAYLOAD_AT } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { AT_MILLISECOND, MILLISECONDS_FROM_NOW, setExpiry } from '../arguments/expiry-argument.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { ONE_KEY, on, reads, writes } from '../builders.ts'
import type { AtomicCommand, CommandRow } from '../command.ts'
import { failureText } from '../failure-reply.ts'
import { errorText } from '../outcome-reply.ts'
import { dumpValue, hasChecksum, type LoadedValue, loadValue } from './rdb-value.ts'

const TTL_AT = 2
const OPTIONS_AT = 4
const MAX_FREQUENCY = 255

const restore: AtomicCommand['run'] = (args, execute, reply, cache) => {
  let replaces = false
  let format = MILLISECONDS_FROM_NOW
  for (let i = OPTIONS_AT; i < args.count; i++) {
    if (args.is(i, 'REPLACE')) replaces = true
    else if (args.is(i, 'ABSTTL')) format = AT_MILLISECOND
    else if (args.is(i, 'IDLETIME') && i + 1 < args.count) checkRange(args, ++i, 'IDLETIME', Number.POSITIVE_INFINITY)
    else if (args.is(i, 'FREQ') && i + 1 < args.count) checkRange(args, ++i, 'FREQ', MAX_FREQUENCY)
    else throw new ReplyError(SYNTAX_ERROR)
  }
  const operation = on(new Operation(), Op.Get, args, 1)
  operation.flags = Flag.NoValue | Flag.NoTouch
  if (!replaces && execute(operation).existed) throw new ReplyError('BUSYKEY Target key name already exists.')
  const ttl = integerArgument(args, TTL_AT)
  if (ttl < 0) throw new ReplyError('ERR Invalid TTL value, must be >= 0')
  const payload = args.bytes(PAYLOAD_AT)
  // Extend the command budget, so that RESTORE can load whatever DUMP has produced. Building a
  // collection takes longer than dumping it.
  budget.extend(MAX_COMMAND_NS)
  budget.spend(payload.length * Cost.byte)
  if (!hasChecksum(payload)) throw new ReplyError('ERR DUMP payload version or checksum are wrong')
  const { kind, value } = load(payload, cache.limits.maxValueBytes)
  on(operation, Op.Set, args, 1).setValue(value).kind = kind
  if (ttl > 0) setExpiry(operation, args, TTL_AT, format, 'restore')
  execute(operation)
  reply.ok()
}

function load(payload: Buffer, maxItemBytes: number): LoadedValue {
  try {
    return loadValue(payload, maxItemBytes)
  } catch (error) {
    if (error instanceof MalformedError) throw new ReplyError('ERR Bad data format')
    if (error instanceof CacheError && error.code === 'COLLECTION_TOO_LARGE')
      throw new ReplyError(failureText(error.code, Op.Set))
    throw error
  }
}

/**
 * Validates IDLETIME or FREQ of RESTORE. The value is then ignored, as Redis does if its eviction
 * policy does not use it.
 */
function checkRange(args: Arguments, i: number, name: string, max: number): void {
  const value = integerArgument(args, i)
  if (value < 0 || value > max)
    throw new ReplyError(`ERR Invalid ${name} value, must be >= 0${max === MAX_FREQUENCY ? ' and <= 255' : ''}`)
}

export const DUMP_COMMANDS: readonly CommandRow[] = [
  {
    name: 'DUMP',
    arity: 2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'generic',
    summary: 'Returns a value of any type in the Redis serialization format, for RESTORE.',
    since: '2.6.0',
    complexity: 'O(N) in the size of the value.',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        on(operation, Op.Get, args, 1).flags = Flag.AnyType
      },
      writeReply: (reply, { entry }) => {
        if (entry === null) reply.nil()
        else if (budget.attempt(() => reply.bulk(dumpValue(entry))) === TOO_COSTLY)
          reply.error(errorText(TOO_COSTLY, Op.Get))
      },
    },
  },
  {
    name: 'RESTORE',
    arity: -4,
    flags: ['write', 'denyoom'],
    keys: writes(ONE_KEY),
    group: 'generic',
    categories: ['dangerous'],
    summary:
      'Stores a value that DUMP returned, here or in Redis. A `ttl` of 0 means no expiry. IDLETIME and FREQ have no effect.',
    since: '2.6.0',
    complexity: 'O(N) in the size of the value.',
    syntax: 'key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]',
    action: { kind: 'atomic', run: restore },
  },
]
