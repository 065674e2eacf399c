/**
 * Commands on the expiry time of a key.
 *
 * The primary of the key evaluates the conditions NX, XX, GT and LT. A key without an expiry time
 * counts as one that expires infinitely late, as in Redis.
 */
import { Condition, ExpiryMode, Flag, Op } from '../../../cache/operation.ts'
import { NEVER } from '../../../model/entry.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'
import {
  AT_MILLISECOND,
  AT_SECOND,
  type ExpiryFormat,
  MILLISECONDS_FROM_NOW,
  SECONDS_FROM_NOW,
  setAnyExpiry,
} from '../arguments/expiry-argument.ts'
import { ONE_KEY, on, reads, replyWritten, writes } from '../builders.ts'
import type { CommandRow, OneOperation } from '../command.ts'

const OPTIONS_AT = 3
/** Replies of TTL for a key that does not exist, and for one that does not expire. */
const NO_KEY = -2
export const NO_EXPIRY = -1

/** Parses NX, XX, GT and LT. Throws `ReplyError` if they conflict. */
function conditionOf(args: Arguments): Condition {
  let [nx, xx, gt, lt] = [false, false, false, false]
  for (let i = OPTIONS_AT; i < args.count; i++) {
    if (args.is(i, 'NX')) nx = true
    else if (args.is(i, 'XX')) xx = true
    else if (args.is(i, 'GT')) gt = true
    else if (args.is(i, 'LT')) lt = true
    else throw new ReplyError(`ERR Unsupported option ${args.text(i)}`)
  }
  if (nx && (xx || gt || lt))
    throw new ReplyError('ERR NX and XX, GT or LT options at the same time are not compatible')
  if (gt && lt) throw new ReplyError('ERR GT and LT options at the same time are not compatible')
  if (nx) return Condition.IfPersistent
  if (gt) return Condition.IfLater
  if (lt) return xx ? Condition.IfVolatileAndEarlier : Condition.IfEarlier
  return xx ? Condition.IfVolatile : Condition.Always
}

function expire(format: ExpiryFormat, command: string): OneOperation {
  return {
    kind: 'one',
    prepare: (args, operation) => {
      on(operation, Op.Expire, args, 1)
      if (args.count > OPTIONS_AT) operation.condition = conditionOf(args)
      setAnyExpiry(operation, args, 2, format, command)
    },
    writeReply: replyWritten,
  }
}

/**
 * Returns the action of TTL or one of its variants, such as PTTL. The function `amount` converts
 * the key's expiry time to the number in the reply.
 */
function look(amount: (expiresAtMs: number, nowMs: number) => number): OneOperation {
  return {
    kind: 'one',
    needsTime: true,
    prepare: (args, operation) => {
      on(operation, Op.Get, args, 1).flags = Flag.NoValue | Flag.NoTouch
    },
    writeReply: (reply, { entry }, _args, nowMs) => {
      if (entry === null) reply.integer(NO_KEY)
      else reply.integer(entry.expiresAtMs === NEVER ? NO_EXPIRY : amount(entry.expiresAtMs, nowMs))
    },
  }
}

/** Converts milliseconds to the nearest second, as Redis does. */
function inSeconds(ms: number): number {
  return Math.floor((ms + 500) / 1000)
}

/**
 * Returns the remaining TTL. It is at least 0, because the key may have expired since it was read,
 * and the clocks of members can differ.
 */
export function remainingMs(expiresAtMs: number, nowMs: number): number {
  return Math.max(0, Math.ceil(expiresAtMs - nowMs))
}

export const EXPIRE_COMMANDS: readonly CommandRow[] = [
  {
    name: 'EXPIRE',
    arity: -3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'generic',
    summary: 'Sets the TTL of a key in seconds.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key seconds [NX | XX | GT | LT]',
    action: expire(SECONDS_FROM_NOW, 'expire'),
  },
  {
    name: 'PEXPIRE',
    arity: -3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'generic',
    summary: 'Sets the TTL of a key in milliseconds.',
    since: '2.6.0',
    complexity: 'O(1)',
    syntax: 'key milliseconds [NX | XX | GT | LT]',
    action: expire(MILLISECONDS_FROM_NOW, 'pexpire'),
  },
  {
    name: 'EXPIREAT',
    arity: -3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'generic',
    summary: 'Sets the expiry time of a key as a Unix time in seconds.',
    since: '1.2.0',
    complexity: 'O(1)',
    syntax: 'key unix-time-seconds [NX | XX | GT | LT]',
    action: expire(AT_SECOND, 'expireat'),
  },
  {
    name: 'PEXPIREAT',
    arity: -3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'generic',
    summary: 'Sets the expiry time of a key as a Unix time in milliseconds.',
    since: '2.6.0',
    complexity: 'O(1)',
    syntax: 'key unix-time-milliseconds [NX | XX | GT | LT]',
    action: expire(AT_MILLISECOND, 'pexpireat'),
  },
  {
    name: 'TTL',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'generic',
    summary: 'Returns the remaining TTL of a key in seconds. -1: no expiry; -2: the key does not exist.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: look((expiresAtMs, nowMs) => inSeconds(remainingMs(expiresAtMs, nowMs))),
  },
  {
    name: 'PTTL',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'generic',
    summary: 'Returns the remaining TTL of a key in milliseconds. -1: no expiry; -2: the key does not exist.',
    since: '2.6.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: look(remainingMs),
  },
  {
    name: 'EXPIRETIME',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'generic',
    summary: 'Returns the expiry time of a key as a Unix time in seconds. -1: no expiry; -2: the key does not exist.',
    since: '7.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: look(inSeconds),
  },
  {
    name: 'PEXPIRETIME',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'generic',
    summary:
      'Returns the expiry time of a key as a Unix time in milliseconds. -1: no expiry; -2: the key does not exist.',
    since: '7.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: look((expiresAtMs) => expiresAtMs),
  },
  {
    name: 'PERSIST',
    arity: 2,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'generic',
    summary: 'Removes the TTL of a key.',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        on(operation, Op.Expire, args, 1).setExpiry(ExpiryMode.None).condition = Condition.IfVolatile
      },
      writeReply: replyWritten,
    },
  },
]
