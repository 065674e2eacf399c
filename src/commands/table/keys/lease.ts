/**
 * The lease commands of Jackdaw, which prevent cache stampedes (see
 * `requests/lease-reads.ts`). On a miss, one client gets a lease on the key, computes the
 * value, and stores it with `SET ... IFLEASE`. GETLEASE never blocks, so the next commands of its
 * connection start without waiting for it. BGETLEASE blocks the connection.
 */

import { Op, type Operation } from '../../../cache/operation.ts'
import { askForLease, MAX_HOLDER_BYTES, MAX_LEASE_MS, MAX_REFRESH_MS } from '../../../cache/stampede-leases.ts'
import { formatVersion } from '../../../model/version.ts'
import type { LeaseRequest, LeaseResult } from '../../../requests/lease-reads.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { requireLease } from '../arguments/set-options.ts'
import { ONE_KEY, on, replyWhen, replyWritten, updates, withValue, writes } from '../builders.ts'
import type { Call, CommandRow } from '../command.ts'
import { errorText } from '../outcome-reply.ts'

function milliseconds(args: Arguments, i: number, name: string, least: number, most: number): number {
  const ms = Number(integerArgument(args, i))
  if (ms < least || ms > most) throw new ReplyError(`ERR ${name} must be from ${least} to ${most} ms`)
  return ms
}

/** Parses the lease duration in argument 2, and REFRESH in the arguments `optionAt` to `end`. */
function readTimes(args: Arguments, optionAt: number, end: number): Pick<LeaseRequest, 'leaseMs' | 'refreshMs'> {
  const leaseMs = milliseconds(args, 2, 'the lease', 1, MAX_LEASE_MS)
  if (end === optionAt) return { leaseMs, refreshMs: 0 }
  if (end !== optionAt + 2 || !args.is(optionAt, 'REFRESH')) throw new ReplyError(SYNTAX_ERROR)
  return { leaseMs, refreshMs: milliseconds(args, optionAt + 1, 'REFRESH', 0, MAX_REFRESH_MS) }
}

function prepareLease(args: Arguments, operation: Operation): void {
  const last = args.count - 1
  const hasHolder = last > 3 && args.is(last - 1, 'HOLDER')
  askForLease(on(operation, Op.Lease, args, 1), readTimes(args, 3, hasHolder ? last - 1 : args.count))
  if (!hasHolder) return
  if (args.length(last) === 0 || args.length(last) > MAX_HOLDER_BYTES)
    throw new ReplyError(`ERR HOLDER must have 1 to ${MAX_HOLDER_BYTES} bytes`)
  withValue(operation, args, last)
}

function waitForLease(call: Call): void {
  const { args, session } = call
  const waitMs = milliseconds(args, 3, 'the wait', 1, MAX_LEASE_MS)
  const { database, room } = session
  const request = { ...readTimes(args, 4, args.count), waitMs, database, key: args.copy(1), requester: session, room }
  replyWhen<LeaseResult>(call, (done) => session.server.leases.read(request, done), writeReply)
}

function writeReply(reply: ReplyWriter, { error, entry, token }: LeaseResult): void {
  if (error !== null) {
    reply.error(errorText(error, Op.Lease))
    return
  }
  reply.array(2)
  if (entry === null) reply.nil()
  else reply.bulk(entry.value, entry.valueStart, entry.valueEnd)
  if (token === null) reply.nil()
  else reply.text(formatVersion(token))
}

export const LEASE_COMMANDS: readonly CommandRow[] = [
  {
    name: 'GETLEASE',
    arity: -3,
    flags: ['write', 'fast', 'noscript', 'no_multi'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary:
      'Returns the value of a key or null, and a token or null. If the value is missing, one client gets a token for `SET ... IFLEASE`.',
    since: '0.1.0',
    complexity: 'O(1)',
    syntax: 'key lease-milliseconds [REFRESH milliseconds] [HOLDER id]',
    action: {
      kind: 'one',
      prepare: prepareLease,
      writeReply: (reply, outcome) => writeReply(reply, { error: null, entry: outcome.entry, token: outcome.token }),
    },
  },
  {
    name: 'BGETLEASE',
    arity: -4,
    flags: ['write', 'blocking', 'noscript', 'no_multi'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Same as GETLEASE, but waits while there is no value and another client has the lease.',
    since: '0.1.0',
    complexity: 'O(1)',
    syntax: 'key lease-milliseconds wait-milliseconds [REFRESH milliseconds]',
    action: { kind: 'direct', run: waitForLease },
  },
  {
    name: 'DELLEASE',
    arity: 3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'string',
    summary: 'Ends a lease without a new value, so that another client gets it. Returns 1 if the token was valid.',
    since: '0.1.0',
    complexity: 'O(1)',
    syntax: 'key token',
    action: {
      kind: 'one',
      prepare: (args, operation) => requireLease(on(operation, Op.Lease, args, 1), args, 2),
      writeReply: replyWritten,
    },
  },
]
