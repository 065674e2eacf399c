/**
 * GETEX. Without options, it is executed like GET. With an option, it is executed like an EXPIRE
 * that also returns the value.
 *
 * Redis checks the options first, then whether the key exists, and the expiry value last. So an
 * invalid expiry value turns the operation into a read, and the reply is an error only if the key
 * exists.
 */
import { ExpiryMode, Flag, Op, Operation, type Outcome } from '../../../cache/operation.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { type ExpiryFormat, expiryFormat, setExpiry } from '../arguments/expiry-argument.ts'
import { on, replyValue } from '../builders.ts'

const OPTIONS_AT = 2
/**
 * Special results of parsing the options of GETEX, in place of an argument index: the command has
 * no option, or it has the option PERSIST.
 */
const NO_OPTION = 0
const PERSIST = -1

const scratch = new Operation()

/** Prepares the operation of GETEX. Throws `ReplyError` for invalid options. */
export function prepareGetex(args: Arguments, operation: Operation): void {
  const amountAt = option(args)
  if (amountAt === NO_OPTION) {
    on(operation, Op.Get, args, 1)
    return
  }
  on(operation, Op.Expire, args, 1).flags = Flag.WantOld
  if (amountAt === PERSIST) operation.setExpiry(ExpiryMode.None)
  else if (fault(args, amountAt, operation) !== null) on(operation, Op.Get, args, 1).flags = Flag.NoValue | Flag.NoTouch
}

export function replyGetex(reply: ReplyWriter, outcome: Outcome, args: Arguments): void {
  const amountAt = outcome.entry === null ? NO_OPTION : option(args)
  const text = amountAt > 0 ? fault(args, amountAt, scratch) : null
  if (text === null) replyValue(reply, outcome)
  else reply.error(text)
}

/**
 * Parses the options of GETEX. Returns the index of the argument with the expiry value (the last
 * one, if the option is repeated), or the constant `NO_OPTION` or `PERSIST`.
 */
function option(args: Arguments): number {
  let format: ExpiryFormat | null = null
  let found = NO_OPTION
  for (let i = OPTIONS_AT; i < args.count; i++) {
    if (args.is(i, 'PERSIST') && format === null) {
      found = PERSIST
    } else {
      const said = expiryFormat(args, i)
      const other = found === PERSIST || (format !== null && format !== said)
      if (said === null || other || i + 1 === args.count) throw new ReplyError(SYNTAX_ERROR)
      format = said
      found = ++i
    }
  }
  return found
}

/** Whether `replyGetex` needs the arguments, because their expiry may be invalid. */
export function mayBeInvalid(args: Arguments): boolean {
  if (args.count <= OPTIONS_AT + 1) return false
  const isPair = args.count === OPTIONS_AT + 2 && expiryFormat(args, OPTIONS_AT) !== null
  return !isPair || fault(args, OPTIONS_AT + 1, scratch) !== null
}

/** Sets the expiry of the operation. Returns an error reply if the value is invalid. */
function fault(args: Arguments, amountAt: number, operation: Operation): string | null {
  try {
    setExpiry(operation, args, amountAt, expiryFormat(args, amountAt - 1) as ExpiryFormat, 'getex')
    return null
  } catch (error) {
    if (error instanceof ReplyError) return error.message
    throw error
  }
}
