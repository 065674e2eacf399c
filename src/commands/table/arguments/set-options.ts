/**
 * Options of SET. As in Redis, all options are checked before the expiry value.
 *
 * An option must not be combined with a conflicting one. IFEQ, IFVERSION, IFLEASE and TAGS must not
 * be repeated, and only they allocate during parsing. Other options may be repeated:
 * `SET k v EX 10 EX 20` is valid, and the last value applies.
 */

import { Condition, ExpiryMode, Flag, type Operation, type Outcome } from '../../../cache/operation.ts'
import { tagList } from '../../../model/tags.ts'
import { parseVersion } from '../../../model/version.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { replyValue } from '../builders.ts'
import { type ExpiryFormat, expiryFormat, setExpiry } from './expiry-argument.ts'
import { integerArgument } from './integer-argument.ts'
import { tagArguments } from './tag-arguments.ts'

const OPTIONS_AT = 3
/**
 * The maximum length of a version argument. A version contains the name of a member, which has at
 * most 128 characters.
 */
const MAX_VERSION_BYTES = 300
const INVALID_VERSION = 'ERR the version must come from GETENTRY'

/**
 * Applies the options after `SET key value` to the operation. `command` is the name in error
 * messages. Throws `ReplyError`.
 */
export function applySetOptions(args: Arguments, operation: Operation, command: string = 'set'): void {
  let format: ExpiryFormat | null = null
  let amountAt = 0
  for (let i = OPTIONS_AT; i < args.count; i++) {
    const { condition } = operation
    if (args.is(i, 'NX') && (condition === Condition.Always || condition === Condition.IfAbsent)) {
      operation.condition = Condition.IfAbsent
    } else if (args.is(i, 'XX') && (condition === Condition.Always || condition === Condition.IfPresent)) {
      operation.condition = Condition.IfPresent
    } else if (args.is(i, 'IFEQ') && condition === Condition.Always && i + 1 < args.count) {
      const expected = args.bytes(++i)
      operation.condition = Condition.IfEqual
      operation.comparedBytes = expected.length
      operation.setValue(Buffer.concat([expected, operation.valueBytes()]))
    } else if (args.is(i, 'IFVERSION') && condition === Condition.Always && i + 1 < args.count) {
      requireVersion(operation, args, ++i)
    } else if (args.is(i, 'IFLEASE') && condition === Condition.Always && i + 1 < args.count) {
      requireLease(operation, args, ++i)
    } else if (
      args.is(i, 'TAGS') &&
      operation.tagsLength === 0 &&
      (operation.flags & Flag.KeepTags) === 0 &&
      i + 1 < args.count
    ) {
      const count = Number(integerArgument(args, ++i))
      if (count !== 0) operation.setTags(tagList(tagArguments(args, i + 1, count)))
      i += count
    } else if (args.is(i, 'KEEPTAGS') && operation.tagsLength === 0) {
      operation.flags |= Flag.KeepTags
    } else if (args.is(i, 'GET')) {
      operation.flags |= Flag.WantOld
    } else if (args.is(i, 'KEEPTTL') && format === null) {
      operation.setExpiry(ExpiryMode.Keep)
    } else {
      const said = expiryFormat(args, i)
      const other = operation.expiry === ExpiryMode.Keep || (format !== null && format !== said)
      if (said === null || other || i + 1 === args.count) throw new ReplyError(SYNTAX_ERROR)
      format = said
      amountAt = ++i
    }
  }
  if (format !== null) setExpiry(operation, args, amountAt, format, command)
}

/** Makes the operation conditional on the version in argument `i`, as GETENTRY returns it. */
export function requireVersion(operation: Operation, args: Arguments, i: number): void {
  operation.condition = Condition.IfVersion
  readVersion(operation, args, i, INVALID_VERSION)
}

/** Makes the operation conditional on the lease token in argument `i`, as GETLEASE returns it. */
export function requireLease(operation: Operation, args: Arguments, i: number): void {
  operation.condition = Condition.IfLease
  readVersion(operation, args, i, 'ERR the token must come from GETLEASE')
}

function readVersion(operation: Operation, args: Arguments, i: number, error: string): void {
  const version = args.length(i) > MAX_VERSION_BYTES ? null : parseVersion(args.text(i))
  if (version === null) throw new ReplyError(error)
  operation.setVersion(version.ms, version.counter, version.writer)
}

/** Whether `replySet` needs the arguments. An expiry alone does not affect the reply. */
export function affectsSetReply(args: Arguments): boolean {
  return args.count > OPTIONS_AT && (args.count !== OPTIONS_AT + 2 || expiryFormat(args, OPTIONS_AT) === null)
}

/**
 * Writes the reply of SET. With the option GET, it is the old value. Otherwise it is OK, or null if
 * a condition such as NX was not met. An expiry time in the past also gives OK.
 */
export function replySet(reply: ReplyWriter, outcome: Outcome, args: Arguments): void {
  let refused = false
  for (let i = OPTIONS_AT; i < args.count; i++) {
    if (args.is(i, 'GET')) {
      replyValue(reply, outcome)
      return
    }
    if (args.is(i, 'NX')) refused = outcome.existed
    else if (args.is(i, 'TAGS')) i += 1 + Number(integerArgument(args, i + 1))
    else if (args.is(i, 'XX')) refused = !outcome.existed
    else if (args.is(i, 'IFEQ') || args.is(i, 'IFVERSION') || args.is(i, 'IFLEASE')) {
      refused = !outcome.written
      // Skip the argument of this condition (a value, version or lease token), because it could be
      // mistaken for an option.
      i++
    }
  }
  if (refused) reply.nil()
  else reply.ok()
}
