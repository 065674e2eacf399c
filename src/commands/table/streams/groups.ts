/** Commands on consumer groups and their pending entries. Errors are those of Redis 7.2. */
import type { Operation, Outcome } from '../../../cache/operation.ts'
import { ClaimOption, GroupCommand, refusalOf, StreamRefusal, type StringReader } from '../../../collections/index.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { Cost } from '../../../model/command-budget.ts'
import type { Arguments } from '../../arguments.ts'
import { checkWork, ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { countArgument, integerArgument } from '../arguments/integer-argument.ts'
import { boundArgument, idArgument, isId, LOWEST_ID } from '../arguments/stream-id-argument.ts'
import { containerRow, helpRow, ONE_KEY, reads, replyOk, SUBCOMMAND_KEY, updates, writes } from '../builders.ts'
import { prepareList, replyCount, replyNext, resultsOf } from '../collections/actions.ts'
import type { CommandRow, OneOperation } from '../command.ts'
import { safeInteger } from './entries.ts'
import {
  noKeyOrGroup,
  type Refusals,
  refusable,
  refusalsOfSubcommand,
  subcommandSyntaxError,
  writeEntry,
  writeId,
  writeInteger,
} from './replies.ts'

/**
 * The empty argument that stands for the current time in a command on a consumer group. The key's
 * primary replaces it with the time when it executes the command.
 */
const NOW = NO_BYTES
const DEFAULT_CLAIMS = 100
/** The limit of Redis for COUNT of XAUTOCLAIM. */
const MAX_CLAIMS = 2n ** 59n - 1n

const XGROUP_REFUSALS: Refusals = refusalsOfSubcommand(
  'ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.',
)

/** Prepares XGROUP CREATE or XGROUP SETID, which both set the position of a group. */
function preparePosition(args: Arguments, operation: Operation): void {
  const isCreate = args.is(1, 'CREATE')
  let mayCreate = 0
  let entriesRead = -1
  for (let i = 5; i < args.count; i++) {
    if (isCreate && args.is(i, 'MKSTREAM')) mayCreate = 1
    else if (args.is(i, 'ENTRIESREAD') && i + 1 < args.count) entriesRead = safeInteger(integerArgument(args, ++i))
    else throw subcommandSyntaxError(args)
    if (entriesRead < -1) throw new ReplyError('ERR value for ENTRIESREAD must be positive or -1')
  }
  const isBound = !isCreate && (args.is(4, '-') || args.is(4, '+'))
  const id = args.is(4, '$') ? NO_BYTES : isBound ? boundArgument(args, 4, 'start') : idArgument(args, 4)
  const code = isCreate ? GroupCommand.Create : GroupCommand.SetId
  prepareList(args, operation, 2, code, [args.bytes(3), id, entriesRead, mayCreate])
}

function prepareAcknowledge(args: Arguments, operation: Operation): void {
  checkWork(args.count * Cost.id)
  const ids = Array.from({ length: args.count - 3 }, (_, i) => idArgument(args, i + 3))
  prepareList(args, operation, 1, GroupCommand.Acknowledge, [args.bytes(2), ...ids])
}

function preparePending(args: Arguments, operation: Operation): void {
  if (args.count === 3) {
    prepareList(args, operation, 1, GroupCommand.PendingSummary, [], 2)
    return
  }
  if (args.count < 6 || args.count > 9) throw new ReplyError(SYNTAX_ERROR)
  const at = args.is(3, 'IDLE') ? 5 : 3
  const minIdleMs = at === 5 ? integerArgument(args, 4) : 0
  if (at + 2 >= args.count) throw new ReplyError(SYNTAX_ERROR)
  const count = integerArgument(args, at + 2)
  const bounds = [boundArgument(args, at, 'start'), boundArgument(args, at + 1, 'end')]
  prepareList(args, operation, 1, GroupCommand.Pending, [args.bytes(2), ...bounds, count, minIdleMs], at + 3)
}

const writePending: OneOperation['writeReply'] = (reply, outcome, args) => {
  const results = resultsOf(outcome)
  if (args.count === 3) return writeSummary(reply, outcome.count, results)
  reply.array(results.count() / 5)
  while (results.hasMore) {
    reply.array(4)
    writeId(reply, results)
    replyNext(reply, results)
    results.next()
    writeInteger(reply, results)
    writeInteger(reply, results)
  }
}

function writeSummary(reply: ReplyWriter, pending: number, results: StringReader): void {
  reply.array(4)
  reply.integer(pending)
  if (pending === 0) {
    reply.nil()
    reply.nil()
    reply.nilArray()
    return
  }
  writeId(reply, results)
  writeId(reply, results)
  reply.array(results.count() / 2)
  while (results.hasMore) {
    reply.array(2)
    replyNext(reply, results)
    replyNext(reply, results)
  }
}

/** Parses an integer argument of XCLAIM or XAUTOCLAIM. `what` names it in the error. */
function claimInteger(args: Arguments, i: number, what: string): number {
  const error = `ERR Invalid ${what} argument for ${args.text(0).toUpperCase()}`
  return safeInteger(countArgument(args, i, error, Number.NEGATIVE_INFINITY))
}

function claimArguments(args: Arguments): { readonly options: number; readonly list: (Buffer | number)[] } {
  const minIdleMs = claimInteger(args, 4, 'min-idle-time')
  checkWork(args.count * Cost.id)
  const ids: Buffer[] = []
  let i = 5
  for (; i < args.count && isId(args, i); i++) ids.push(idArgument(args, i))
  let options = 0
  let time = -1
  let deliveries = -1
  let lastId = LOWEST_ID
  for (; i < args.count; i++) {
    const hasValue = i + 1 < args.count
    if (args.is(i, 'FORCE')) options |= ClaimOption.Force
    else if (args.is(i, 'JUSTID')) options |= ClaimOption.JustId
    else if (hasValue && (args.is(i, 'IDLE') || args.is(i, 'TIME'))) {
      const isIdle = args.is(i, 'IDLE')
      options = isIdle ? options | ClaimOption.IsIdleTime : options & ~ClaimOption.IsIdleTime
      time = claimInteger(args, ++i, isIdle ? 'IDLE option' : 'TIME option')
    } else if (hasValue && args.is(i, 'RETRYCOUNT')) deliveries = claimInteger(args, ++i, 'RETRYCOUNT option')
    else if (hasValue && args.is(i, 'LASTID')) lastId = idArgument(args, ++i)
    else throw new ReplyError(`ERR Unrecognized XCLAIM option '${args.text(i, 'latin1')}'`, 'latin1')
  }
  return { options, list: [NOW, args.bytes(2), args.bytes(3), minIdleMs, options, time, deliveries, lastId, ...ids] }
}

function autoClaimArguments(args: Arguments): ReturnType<typeof claimArguments> {
  const minIdleMs = claimInteger(args, 4, 'min-idle-time')
  const start = boundArgument(args, 5, 'start')
  let options = 0
  let count = DEFAULT_CLAIMS
  for (let i = 6; i < args.count; i++) {
    if (args.is(i, 'JUSTID')) options = ClaimOption.JustId
    else if (args.is(i, 'COUNT') && i + 1 < args.count) {
      const asked = countArgument(args, ++i, 'ERR COUNT must be > 0', 1)
      if (asked > MAX_CLAIMS) throw new ReplyError('ERR COUNT must be > 0')
      count = safeInteger(asked)
    } else throw new ReplyError(SYNTAX_ERROR)
  }
  return { options, list: [NOW, args.bytes(2), args.bytes(3), minIdleMs, options, start, count] }
}

function writeClaimed(reply: ReplyWriter, results: StringReader, count: number, options: number): void {
  reply.array(count)
  for (let left = count; left > 0; left--) {
    if ((options & ClaimOption.JustId) === 0) writeEntry(reply, results)
    else {
      writeId(reply, results)
      results.next()
    }
  }
}

const claim = refusable(
  noKeyOrGroup,
  (args, operation) => void prepareList(args, operation, 1, GroupCommand.Claim, claimArguments(args).list),
  (reply, outcome, args) => {
    const results = resultsOf(outcome)
    writeClaimed(reply, results, results.count() / 2, claimArguments(args).options)
  },
)

const autoClaim = refusable(
  noKeyOrGroup,
  (args, operation) => void prepareList(args, operation, 1, GroupCommand.ClaimIdle, autoClaimArguments(args).list),
  (reply, outcome, args) => {
    const results = resultsOf(outcome)
    const skipClaimed = (): void => {
      for (let left = 2 * outcome.count; left > 0; left--) results.next()
    }
    reply.array(3)
    skipClaimed()
    writeId(reply, results)
    results.rewind()
    writeClaimed(reply, results, outcome.count, autoClaimArguments(args).options)
    reply.array(results.next().count())
    while (results.hasMore) writeId(reply, results)
  },
)

/**
 * Returns the `prepare` function for a subcommand of XGROUP that takes a group name and optionally
 * a consumer name. The internal command `code` receives the values of the list `first` as its first
 * arguments, followed by those names.
 */
function onNames(code: GroupCommand, first: readonly Buffer[] = []): OneOperation['prepare'] {
  return (args, operation) => void prepareList(args, operation, 2, code, first, 3)
}

function replyCountOrZero(reply: ReplyWriter, outcome: Outcome): void {
  reply.integer(refusalOf(outcome) === null ? outcome.count : 0)
}

const destroy: OneOperation = {
  kind: 'one',
  prepare: onNames(GroupCommand.Destroy),
  writeReply: (reply, outcome, args) => {
    if (refusalOf(outcome) === StreamRefusal.NoStream) reply.error(XGROUP_REFUSALS(StreamRefusal.NoStream, args))
    else replyCountOrZero(reply, outcome)
  },
}

const OF_XGROUP = { keys: writes(SUBCOMMAND_KEY), group: 'stream', since: '5.0.0', complexity: 'O(log N)' } as const

const XGROUP_SUBCOMMANDS: readonly CommandRow[] = [
  {
    ...OF_XGROUP,
    name: 'CREATE',
    arity: -5,
    flags: ['write', 'denyoom'],
    summary: 'Creates a consumer group that reads the entries after an ID. `$` is the latest ID.',
    syntax: 'key group <id | $> [MKSTREAM] [ENTRIESREAD entries-read]',
    action: refusable(XGROUP_REFUSALS, preparePosition, replyOk),
  },
  {
    ...OF_XGROUP,
    name: 'SETID',
    arity: -5,
    flags: ['write'],
    summary: 'Sets the ID after which a group reads.',
    syntax: 'key group <id | $> [ENTRIESREAD entries-read]',
    action: refusable(XGROUP_REFUSALS, preparePosition, replyOk),
  },
  {
    ...OF_XGROUP,
    name: 'DESTROY',
    arity: 4,
    flags: ['write'],
    summary: 'Removes a group with its consumers and pending entries. Returns 1 if it existed.',
    complexity: 'O(N) in the number of its consumers and pending entries.',
    syntax: 'key group',
    action: destroy,
  },
  {
    ...OF_XGROUP,
    name: 'CREATECONSUMER',
    arity: 5,
    flags: ['write', 'denyoom'],
    summary: 'Adds a consumer to a group. Returns 1 if it is new.',
    since: '6.2.0',
    syntax: 'key group consumer',
    action: refusable(XGROUP_REFUSALS, onNames(GroupCommand.CreateConsumer, [NOW]), replyCount),
  },
  {
    ...OF_XGROUP,
    name: 'DELCONSUMER',
    arity: 5,
    flags: ['write'],
    summary: 'Removes a consumer with its pending entries, and returns their number.',
    complexity: 'O(N) in the pending entries of the group, or O(log N) if the consumer has none.',
    syntax: 'key group consumer',
    action: refusable(XGROUP_REFUSALS, onNames(GroupCommand.DeleteConsumer), replyCount),
  },
  helpRow('XGROUP', 'stream', '5.0.0', [
    'CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <entries-read>]',
    '    Create a consumer group. MKSTREAM also creates a missing stream.',
    'CREATECONSUMER <key> <group> <consumer>',
    '    Add a consumer to the group.',
    'DELCONSUMER <key> <group> <consumer>',
    '    Remove a consumer and its pending entries.',
    'DESTROY <key> <group>',
    '    Remove the group.',
    'SETID <key> <group> <id|$> [ENTRIESREAD <entries-read>]',
    '    Set the ID after which the group reads.',
  ]),
]

export const STREAM_GROUP_COMMANDS: readonly CommandRow[] = [
  containerRow('XGROUP', 'stream', '5.0.0', 'Container for commands that manage consumer groups.', XGROUP_SUBCOMMANDS),
  {
    name: 'XACK',
    arity: -4,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'stream',
    summary: 'Acknowledges entries for a group. Returns how many of them were pending.',
    since: '5.0.0',
    complexity: 'O(log N) for each ID.',
    syntax: 'key group id [id ...]',
    action: {
      kind: 'one',
      prepare: prepareAcknowledge,
      writeReply: replyCountOrZero,
    },
  },
  {
    name: 'XPENDING',
    arity: -3,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'stream',
    summary: 'Returns a summary of the pending entries of a group, or those between two IDs.',
    since: '5.0.0',
    complexity: 'O(log N) for each consumer, or for each examined entry.',
    syntax: 'key group [[IDLE min-idle-time] start end count [consumer]]',
    action: refusable(noKeyOrGroup, preparePending, writePending),
  },
  {
    name: 'XCLAIM',
    arity: -6,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'stream',
    summary: 'Gives pending entries to a consumer if they have been idle for long enough, and returns them.',
    since: '5.0.0',
    complexity: 'O(log N) for each ID.',
    syntax:
      'key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]',
    action: claim,
  },
  {
    name: 'XAUTOCLAIM',
    arity: -6,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'stream',
    summary:
      'Like `XCLAIM`, for the pending entries from an ID on. Returns the next ID, the claimed entries, and the IDs that the stream no longer has.',
    since: '6.2.0',
    complexity: 'O(log N) for each of up to 10 x COUNT examined entries.',
    syntax: 'key group consumer min-idle-time start [COUNT count] [JUSTID]',
    action: autoClaim,
  },
]
