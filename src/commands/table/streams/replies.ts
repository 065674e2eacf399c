/** Helpers that turn the results of internal stream commands into RESP replies. */
import { refusalOf, StreamRefusal, StringReader } from '../../../collections/index.ts'
import { putStreamId } from '../../../model/stream-id.ts'
import type { Arguments } from '../../arguments.ts'
import { NO_SUCH_KEY, ReplyError } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { writeStrings } from '../collections/actions.ts'
import type { OneOperation } from '../command.ts'

/** Returns the Redis error text for the reason why a stream command was refused. */
export type Refusals = (refusal: StreamRefusal, args: Arguments) => string

const fields = new StringReader()
const idText = Buffer.allocUnsafeSlow(128)

export function writeId(reply: ReplyWriter, results: StringReader): void {
  reply.bulk(idText, 0, putStreamId(results.buffer, results.next().start, idText))
}

export function writeInteger(reply: ReplyWriter, results: StringReader): void {
  reply.integer(results.integer())
}

/**
 * Writes a stream entry: its ID, and an array of its fields and values, or null if it was deleted.
 */
export function writeEntry(reply: ReplyWriter, results: StringReader): void {
  reply.array(2)
  writeId(reply, results)
  const { buffer, start, end, isNull } = results.next()
  if (isNull) reply.nilArray()
  else writeStrings(reply, fields.over(buffer, start, end))
}

export function writeEntries(reply: ReplyWriter, results: StringReader): void {
  reply.array(results.count() / 2)
  while (results.hasMore) writeEntry(reply, results)
}

/** The NOGROUP error, in latin1, for commands with a key and a group in arguments 1 and 2. */
export const noKeyOrGroup: Refusals = (_, args) =>
  `NOGROUP No such key '${args.text(1, 'latin1')}' or consumer group '${args.text(2, 'latin1')}'`

/** Returns the errors, in latin1, for subcommands with a key and a group in arguments 2 and 3. */
export function refusalsOfSubcommand(noStream: string = NO_SUCH_KEY): Refusals {
  return (refusal, args) => {
    if (refusal === StreamRefusal.NoStream) return noStream
    if (refusal === StreamRefusal.GroupExists) return 'BUSYGROUP Consumer Group name already exists'
    return `NOGROUP No such consumer group '${args.text(3, 'latin1')}' for key name '${args.text(2, 'latin1')}'`
  }
}

/**
 * Returns the action of a stream command that has one operation and can be refused, for example
 * because its group does not exist. `refusals` supplies the error text.
 */
export function refusable(
  refusals: Refusals,
  prepare: OneOperation['prepare'],
  writeReply: OneOperation['writeReply'],
): OneOperation {
  return {
    kind: 'one',
    prepare,
    needsArguments: () => true,
    writeReply: (reply, outcome, args, nowMs) => {
      const refusal = refusalOf(outcome)
      if (refusal !== null) reply.error(refusals(refusal, args), 'latin1')
      else writeReply(reply, outcome, args, nowMs)
    },
  }
}

export function subcommandSyntaxError(args: Arguments): ReplyError {
  const [container, name] = [args.text(0).toUpperCase(), args.text(1)]
  return new ReplyError(`ERR unknown subcommand or wrong number of arguments for '${name}'. Try ${container} HELP.`)
}
