/**
 * Commands for monitoring: ROLE, MONITOR, SLOWLOG and LATENCY. They cover this member only.
 * TOP covers the cluster.
 */

import type { SlowRequest } from '../../../observability/slow-log.ts'
import { ReplyError } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { containerRow, directRows, helpRow, replyWhen } from '../builders.ts'
import type { Call, CommandFlag, CommandRow } from '../command.ts'

const ADMIN: readonly CommandFlag[] = ['admin', 'noscript', 'loading', 'stale']
const DEFAULT_COUNT = 10

const row = directRows('server', (name) =>
  name === 'GET' || name === 'HISTORY' ? 'O(N) with N entries returned.' : 'O(1)',
)

export const MONITORING_COMMANDS: readonly CommandRow[] = [
  {
    ...row(
      'ROLE',
      1,
      ['noscript', 'loading', 'stale', 'fast'],
      'Returns `master`: every member accepts writes.',
      '',
      '2.8.12',
      ({ reply }) => {
        reply.array(3)
        reply.text('master')
        reply.integer(0)
        reply.array(0)
      },
    ),
    categories: ['admin', 'dangerous'],
  },
  row(
    'MONITOR',
    1,
    ADMIN,
    'Streams all commands of this member, without credentials.',
    '',
    '1.0.0',
    ({ session, reply }) => {
      session.server.trace.addMonitor(session)
      reply.ok()
    },
  ),
  {
    ...row(
      'TOP',
      1,
      ADMIN,
      'Returns the same JSON as `GET /top`. Only for users who may read all keys.',
      '',
      '0.1.0',
      top,
    ),
    complexity: 'O(N) with N connections. Starts a scan of all keys in the background.',
  },
  containerRow('SLOWLOG', 'server', '2.2.12', 'Container for slow log commands.', [
    row('GET', -2, ADMIN, 'Returns the last slow commands of this member. -1: all.', '[count]', '2.2.12', slowCommands),
    row(
      'EXPLAIN',
      -2,
      ADMIN,
      'Returns the last slow requests of this member, and where their time went. -1: all.',
      '[count]',
      '0.1.0',
      explainSlow,
    ),
    row('LEN', 2, ADMIN, 'Returns the number of entries in the slow log.', '', '2.2.12', ({ session, reply }) => {
      reply.integer(session.server.trace.requests.slowLog.length)
    }),
    row('RESET', 2, ADMIN, 'Clears the slow log.', '', '2.2.12', ({ session, reply }) => {
      session.server.trace.requests.slowLog.clear()
      reply.ok()
    }),
    helpRow('SLOWLOG', 'server', '6.2.0', [
      'GET [<count>]',
      '    Return the last <count> entries (default: 10, -1: all): ID, Unix time, duration in microseconds, arguments, client address, client name.',
      'EXPLAIN [<count>]',
      '    Return the same entries with their time in queue, forward, execute and replicate.',
      'LEN',
      '    Return the number of entries.',
      'RESET',
      '    Clear the slow log.',
    ]),
  ]),
  containerRow('LATENCY', 'server', '2.8.13', 'Container for commands about latency.', [
    row('LATEST', 2, ADMIN, 'Returns the latest latency spike of each event.', '', '2.8.13', latest),
    row('HISTORY', 3, ADMIN, 'Returns the latency spikes of an event.', 'event', '2.8.13', history),
    row('RESET', -2, ADMIN, 'Removes events, or all. Returns the count.', '[event [event ...]]', '2.8.13', reset),
    row(
      'HISTOGRAM',
      -2,
      ADMIN,
      'Returns the distribution of command durations.',
      '[command [command ...]]',
      '7.0.0',
      histogram,
    ),
    helpRow('LATENCY', 'server', '6.2.0', [
      'LATEST',
      '    Return the latest spike of each event: name, Unix time, latest and highest latency in milliseconds.',
      'HISTORY <event>',
      '    Return the spikes of <event>: Unix time and latency in milliseconds.',
      'RESET [<event> ...]',
      '    Remove the spikes of events, or of all.',
      'HISTOGRAM [<command> ...]',
      '    Return the number of calls by duration, for the given commands or for all.',
    ]),
  ]),
]

function top(call: Call): void {
  const { user, server } = call.session
  if (user?.readsAllKeys !== true) throw new ReplyError('NOPERM TOP needs permission to read all keys')
  replyWhen(call, server.top, (reply, report) => reply.text(JSON.stringify(report)))
}

function slowRequests({ args, session }: Call): readonly SlowRequest[] {
  const count = args.count > 2 ? integerArgument(args, 2) : DEFAULT_COUNT
  if (count < -1 || args.count > 3) throw new ReplyError('ERR count should be greater than or equal to -1')
  return session.server.trace.requests.slowLog.newest(count === -1 ? Number.POSITIVE_INFINITY : Number(count))
}

function explainSlow(call: Call): void {
  const { reply } = call
  const entries = slowRequests(call)
  reply.array(entries.length)
  for (const { id, atMs, protocol, command, key, clientAddress, forwardedTo, durationMs, phases } of entries) {
    const fields = Object.entries({
      id,
      time: Math.floor(atMs / 1000),
      protocol,
      command,
      key,
      client: clientAddress,
      'forwarded-to': forwardedTo || null,
      'duration-us': durationMs * 1000,
      'queue-us': phases.queueMs * 1000,
      'waited-for': phases.waitedFor || null,
      'forward-us': phases.forwardMs * 1000,
      'execute-us': phases.executeMs * 1000,
      'replicate-us': phases.replicateMs * 1000,
    })
    reply.map(fields.length)
    for (const [name, value] of fields) {
      reply.text(name)
      if (value === null) reply.nil()
      else if (typeof value === 'number') reply.integer(Math.round(value))
      else reply.bulk(Buffer.from(value, 'latin1'))
    }
  }
}

function slowCommands(call: Call): void {
  const { reply } = call
  const entries = slowRequests(call)
  reply.array(entries.length)
  for (const { id, atMs, durationMs, args: words, clientAddress, clientName } of entries) {
    reply.array(6)
    reply.integer(id)
    reply.integer(Math.floor(atMs / 1000))
    reply.integer(Math.round(durationMs * 1000))
    reply.array(words.length)
    for (const word of words) reply.bulk(Buffer.from(word, 'latin1'))
    reply.text(clientAddress)
    reply.text(clientName)
  }
}

function latest({ session, reply }: Call): void {
  const events = session.server.trace.latency.events()
  reply.array(events.length)
  for (const { name, samples, maxMs } of events) {
    const last = samples.at(-1)
    reply.array(4)
    reply.text(name)
    reply.integer(last?.time ?? 0)
    reply.integer(last?.ms ?? 0)
    reply.integer(maxMs)
  }
}

function history({ args, session, reply }: Call): void {
  const samples = session.server.trace.latency.samplesOf(args.text(2))
  reply.array(samples.length)
  for (const { time, ms } of samples) {
    reply.array(2)
    reply.integer(time)
    reply.integer(ms)
  }
}

function reset({ args, session, reply }: Call): void {
  const { latency } = session.server.trace
  const names = args.count === 2 ? latency.events().map(({ name }) => name) : namesFrom(args, 2)
  reply.integer(names.filter((name) => latency.remove(name)).length)
}

function histogram({ args, session, reply }: Call): void {
  const wanted = new Set(namesFrom(args, 2).map((name) => name.toLowerCase()))
  const commands = session.server.commandTimes().filter(({ name }) => wanted.size === 0 || wanted.has(name))
  reply.map(commands.length)
  for (const { name, calls, buckets } of commands) {
    reply.text(name)
    reply.map(2)
    reply.text('calls')
    reply.integer(calls)
    reply.text('histogram_usec')
    writeBuckets(reply, buckets)
  }
}

/** Writes a cumulative histogram, as Redis does. Buckets without calls are left out. */
function writeBuckets(reply: ReplyWriter, buckets: readonly number[]): void {
  reply.map(buckets.filter((calls) => calls > 0).length)
  let sum = 0
  for (const [power, calls] of buckets.entries()) {
    if (calls === 0) continue
    sum += calls
    reply.integer(2 ** power)
    reply.integer(sum)
  }
}

function namesFrom(args: Call['args'], first: number): string[] {
  return Array.from({ length: args.count - first }, (_, i) => args.text(first + i))
}
