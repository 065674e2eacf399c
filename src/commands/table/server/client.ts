/**
 * CLIENT: settings of this connection, and commands on the connections of all members.
 */

import { ACK_MODES, MAX_STALE_MS } from '../../../cache/operation.ts'
import { overLimit } from '../../../model/errors.ts'
import type { Arguments } from '../../arguments.ts'
import { onAllMembers } from '../../execute/member-commands.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { type ClientType, clientLine, typeOf } from '../../session/client-line.ts'
import type { RespServerState, Session } from '../../session/session.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { containerRow, directRows, helpRow, replyOk } from '../builders.ts'
import type { Call, CommandFlag, CommandRow } from '../command.ts'
import { TRACKING_COMMANDS, TRACKING_HELP } from './client-tracking.ts'

/**
 * The maximum length of a client name or library name. The member keeps these names in memory and
 * returns them in CLIENT LIST.
 */
const MAX_NAME_BYTES = 1024
/** Limit for CLIENT PAUSE, so that a forgotten pause ends. */
const MAX_PAUSE_MS = 60_000

const PLAIN: readonly CommandFlag[] = ['noscript', 'loading', 'stale']
const ADMIN: readonly CommandFlag[] = ['admin', 'noscript', 'loading', 'stale']

const HELP = [
  'ACK [LOCAL|REPLICA|ALL]',
  '    Return or set when writes of this connection are acknowledged: by the primary, by one replica, or by all replicas.',
  'CAPA <capability> [<capability> ...]',
  '    Accepted for compatibility.',
  'GETNAME',
  '    Return the name of this connection.',
  'ID',
  '    Return the ID of this connection.',
  'INFO',
  '    Return information about this connection.',
  'KILL <ip:port>',
  '    Close the connection from <ip:port>.',
  'KILL <option> <value> [<option> <value> [...]]',
  '    Close the connections that match all options: ADDR, LADDR, TYPE, USER, ID; SKIPME (yes|no).',
  'LIST [TYPE <type>] [ID <id> [<id> ...]]',
  '    Return information about all connections.',
  'MAINT_NOTIFICATIONS (ON|OFF) [MOVING-ENDPOINT-TYPE type]',
  '    Notify this connection before the member closes it, so that the client can reconnect in time.',
  'MAXSTALE [<milliseconds>]',
  '    Return or set the maximum staleness of replica reads for this connection. 0: read from the primary.',
  'NO-EVICT (ON|OFF)',
  '    Accepted for compatibility.',
  'NO-TOUCH (ON|OFF)',
  '    Do not count reads of this connection as accesses for eviction.',
  'PAUSE <timeout> [WRITE|ALL]',
  '    Delay the commands of all clients for <timeout> milliseconds, at most 60000.',
  'REPLY (ON|OFF|SKIP)',
  '    Turn replies to this connection on or off, or skip the next one.',
  'SETINFO <option> <value>',
  '    Set information about the client library: LIB-NAME, LIB-VER.',
  'SETNAME <name>',
  '    Set the name of this connection.',
  'UNBLOCK <clientid> [TIMEOUT|ERROR]',
  '    End the command for which a client waits, as after its timeout or with an error.',
  'UNPAUSE',
  '    Resume clients after PAUSE.',
  ...TRACKING_HELP,
]

const row = directRows('connection', (name) =>
  name === 'LIST' || name === 'KILL' ? 'O(N) with N connections.' : 'O(1)',
)

export const CLIENT_COMMAND: CommandRow = containerRow(
  'CLIENT',
  'connection',
  '2.4.0',
  'Container for client connection commands.',
  [
    row(
      'ACK',
      -2,
      PLAIN,
      'Returns or sets when writes of this connection are acknowledged.',
      '[LOCAL | REPLICA | ALL]',
      '0.1.0',
      acknowledge,
    ),
    row('CAPA', -3, PLAIN, 'Accepted for compatibility.', 'capability [capability ...]', '8.0.0', ({ reply }) =>
      reply.ok(),
    ),
    row('ID', 2, PLAIN, 'Returns the ID of this connection.', '', '5.0.0', ({ session, reply }) =>
      reply.integer(session.id),
    ),
    row('INFO', 2, PLAIN, 'Returns information about this connection.', '', '6.2.0', ({ session, reply }) =>
      reply.verbatim('txt', `${clientLine(session)}\n`),
    ),
    row(
      'LIST',
      -2,
      ADMIN,
      'Returns information about all connections.',
      '[TYPE type] [ID id [id ...]]',
      '2.4.0',
      onAllMembers(list, (reply, lines) => reply.verbatim('txt', lines.join('')), true),
    ),
    row('GETNAME', 2, PLAIN, 'Returns the name of this connection.', '', '2.6.9', ({ session, reply }) => {
      if (session.name === '') reply.nil()
      else reply.text(session.name)
    }),
    row(
      'SETNAME',
      3,
      PLAIN,
      'Sets the name of this connection.',
      'connection-name',
      '2.6.9',
      ({ args, session, reply }) => {
        session.name = nameOf(args, 2)
        reply.ok()
      },
    ),
    row(
      'SETINFO',
      4,
      PLAIN,
      'Sets the name or version of the client library.',
      'LIB-NAME libname | LIB-VER libver',
      '7.2.0',
      setInfo,
    ),
    row(
      'MAINT_NOTIFICATIONS',
      -3,
      PLAIN,
      'Notifies this connection before the member closes it, so that the client can reconnect in time.',
      'ON | OFF [MOVING-ENDPOINT-TYPE type]',
      '8.4.0',
      hearMoves,
    ),
    row(
      'MAXSTALE',
      -2,
      PLAIN,
      'Returns or sets the maximum staleness of replica reads for this connection.',
      '[milliseconds]',
      '0.1.0',
      maxStale,
    ),
    row('NO-EVICT', 3, ADMIN, 'Accepted for compatibility.', 'ON | OFF', '7.0.0', ({ args, session, reply }) => {
      session.noEvict = readSwitch(args, 2)
      reply.ok()
    }),
    row(
      'NO-TOUCH',
      3,
      PLAIN,
      'With `ON`, reads of this connection do not count as accesses for eviction.',
      'ON | OFF',
      '7.2.0',
      ({ args, session, reply }) => {
        session.noTouch = readSwitch(args, 2)
        reply.ok()
      },
    ),
    row(
      'REPLY',
      3,
      PLAIN,
      'Turns replies to this connection on or off, or skips the next one.',
      'ON | OFF | SKIP',
      '3.2.0',
      setReply,
    ),
    row(
      'KILL',
      -3,
      ADMIN,
      'Closes connections.',
      'ip:port | option value [option value ...]',
      '2.4.0',
      onAllMembers(kill, replyKilled),
    ),
    row(
      'PAUSE',
      -3,
      ADMIN,
      'Delays the commands of all clients for `timeout` milliseconds, at most 60,000.',
      'timeout [WRITE | ALL]',
      '3.0.0',
      onAllMembers(pause, replyOk),
    ),
    row(
      'UNBLOCK',
      -3,
      ADMIN,
      'Ends a command that waits for its keys.',
      'client-id [TIMEOUT | ERROR]',
      '5.0.0',
      onAllMembers(unblock, (reply, counts) => reply.integer(sum(counts))),
    ),
    row('UNPAUSE', 2, ADMIN, 'Resumes clients after `CLIENT PAUSE`.', '', '6.2.0', onAllMembers(unpause, replyOk)),
    ...TRACKING_COMMANDS,
    helpRow('CLIENT', 'connection', '5.0.0', HELP),
  ],
)

/** Returns the name in argument `i`. Throws `ReplyError` if it has spaces or special characters. */
export function nameOf(args: Arguments, i: number): string {
  const name = printable(args, i)
  if (name === null) throw new ReplyError('ERR Client names cannot contain spaces, newlines or special characters.')
  return name
}

/** Returns `null` unless the argument is printable ASCII without spaces. */
function printable(args: Arguments, i: number): string | null {
  if (args.length(i) > MAX_NAME_BYTES) throw new ReplyError(overLimit(`a name may have ${MAX_NAME_BYTES} bytes`))
  const text = args.text(i, 'latin1')
  return /^[!-~]*$/.test(text) ? text : null
}

function readSwitch(args: Arguments, i: number): boolean {
  if (args.is(i, 'ON')) return true
  if (args.is(i, 'OFF')) return false
  throw new ReplyError(SYNTAX_ERROR)
}

function acknowledge({ args, session, reply }: Call): void {
  if (args.count === 2) {
    for (const [word, mode] of ACK_MODES) if (mode === session.ack) reply.text(word)
    return
  }
  const ack = args.count === 3 ? [...ACK_MODES].find(([word]) => args.is(2, word.toUpperCase()))?.[1] : undefined
  if (ack === undefined) throw new ReplyError(SYNTAX_ERROR)
  session.ack = ack
  reply.ok()
}

function maxStale({ args, session, reply }: Call): void {
  if (args.count === 2) {
    reply.integer(session.maxStaleMs)
    return
  }
  const ms = args.count === 3 && args.length(2) <= 8 && /^\d+$/.test(args.text(2)) ? Number(args.text(2)) : Number.NaN
  if (!(ms <= MAX_STALE_MS))
    throw new ReplyError(`ERR MAXSTALE must be a whole number of milliseconds from 0 to ${MAX_STALE_MS}`)
  session.maxStaleMs = ms
  reply.ok()
}

const ADDRESS_TYPES = ['INTERNAL-IP', 'INTERNAL-FQDN', 'EXTERNAL-IP', 'EXTERNAL-FQDN']

/**
 * Executes CLIENT MAINT_NOTIFICATIONS. All endpoint types except NONE get the same address: clients
 * accept a host name for any of them, and they take a Service for external if its IP address is not
 * in a private range. Without an address, these types are refused, because node-redis fails an
 * assertion if MOVING lacks the address that it has asked for.
 */
function hearMoves({ args, session, reply }: Call): void {
  const hears = readSwitch(args, 2)
  if (args.count !== 3 && !(args.count === 5 && args.is(3, 'MOVING-ENDPOINT-TYPE'))) throw new ReplyError(SYNTAX_ERROR)
  const notice = args.count === 5 && !args.is(4, 'NONE') ? 'with-address' : 'without-address'
  if (notice === 'with-address') {
    if (session.movingAddress === null) throw new ReplyError('ERR the only supported MOVING-ENDPOINT-TYPE is NONE')
    if (!ADDRESS_TYPES.some((type) => args.is(4, type))) throw new ReplyError(SYNTAX_ERROR)
  }
  session.stopNotice = hears ? notice : null
  reply.ok()
  // No address is sent here: while it leads to this member, the client would reconnect in a loop.
  session.tellOfStop('without-address')
}

function setInfo({ args, session, reply }: Call): void {
  const isName = args.is(2, 'LIB-NAME')
  if (!isName && !args.is(2, 'LIB-VER')) throw new ReplyError(`ERR Unrecognized option '${args.text(2)}'`)
  const text = printable(args, 3)
  if (text === null) {
    throw new ReplyError(
      `ERR ${isName ? 'lib-name' : 'lib-ver'} cannot contain spaces, newlines or special characters.`,
    )
  }
  if (isName) session.libName = text
  else session.libVersion = text
  reply.ok()
}

function setReply({ args, session }: Call): void {
  if (args.is(2, 'ON')) {
    session.replyMode = 'on'
    // Send the OK of CLIENT REPLY ON directly to the connection. If replies were off when this
    // command started, its normal reply writer discards everything.
    session.control.send((reply) => reply.ok())
  } else if (args.is(2, 'OFF')) {
    session.replyMode = 'off'
  } else if (args.is(2, 'SKIP')) {
    if (session.replyMode !== 'off') session.replyMode = 'skipping'
  } else {
    throw new ReplyError(SYNTAX_ERROR)
  }
}

function list(args: Arguments, server: RespServerState): string {
  let sessions = [...server.sessions.values()]
  if (args.count === 4 && args.is(2, 'TYPE')) {
    const type = readType(args, 3)
    sessions = sessions.filter((other) => typeOf(other) === type)
  } else if (args.count > 3 && args.is(2, 'ID')) {
    const wanted = new Set<Session>()
    for (let i = 3; i < args.count; i++) {
      if (!/^-?[0-9]{1,15}$/.test(args.text(i))) throw new ReplyError('ERR Invalid client ID')
      const other = server.sessions.get(Number(args.text(i)))
      if (other !== undefined) wanted.add(other)
    }
    sessions = [...wanted]
  } else if (args.count > 2) {
    throw new ReplyError(SYNTAX_ERROR)
  }
  return sessions.map((other) => `${clientLine(other)}\n`).join('')
}

function readType(args: Arguments, i: number): ClientType {
  const type = args.text(i).toLowerCase()
  if (type === 'slave') return 'replica'
  if (type === 'normal' || type === 'pubsub' || type === 'master' || type === 'replica') return type
  throw new ReplyError(`ERR Unknown client type '${args.text(i)}'`)
}

/**
 * Executes CLIENT KILL for the clients of this member. Returns the number of closed connections.
 */
function kill(args: Arguments, server: RespServerState, self: Session | null): string {
  const isAddress = args.count === 3
  if (!isAddress && args.count % 2 !== 0) throw new ReplyError(SYNTAX_ERROR)
  const conditions = isAddress ? [(other: Session) => other.address === args.text(2)] : []
  let skipMe = !isAddress
  for (let i = 2; i + 1 < args.count; i += 2) {
    if (args.is(i, 'SKIPME')) {
      if (!args.is(i + 1, 'YES') && !args.is(i + 1, 'NO')) throw new ReplyError(SYNTAX_ERROR)
      skipMe = args.is(i + 1, 'YES')
    } else {
      conditions.push(readCondition(server, args, i))
    }
  }
  const doomed = [...server.sessions.values()].filter(
    (other) => !(skipMe && other === self) && conditions.every((condition) => condition(other)),
  )
  // A client that closes its own connection still gets the reply.
  for (const other of doomed) {
    if (other === self) other.control.end()
    else other.control.destroy()
  }
  return String(doomed.length)
}

function replyKilled(reply: ReplyWriter, counts: readonly string[], { args }: Call): void {
  if (args.count > 3) reply.integer(sum(counts))
  else if (sum(counts) > 0) reply.ok()
  else reply.error('ERR No such client')
}

function sum(counts: readonly string[]): number {
  return counts.reduce((total, count) => total + Number(count), 0)
}

function readCondition(server: RespServerState, args: Arguments, i: number): (other: Session) => boolean {
  const value = args.text(i + 1)
  if (args.is(i, 'ID')) {
    const id = Number(value)
    if (!Number.isSafeInteger(id) || id < 1) throw new ReplyError('ERR client-id should be greater than 0')
    return (other) => other.id === id
  }
  if (args.is(i, 'TYPE')) {
    const type = readType(args, i + 1)
    return (other) => typeOf(other) === type
  }
  if (args.is(i, 'ADDR')) return (other) => other.address === value
  if (args.is(i, 'LADDR')) return (other) => other.localAddress === value
  if (args.is(i, 'USER')) {
    if (server.access.user(value) === null) throw new ReplyError(`ERR No such user '${value}'`)
    return (other) => other.user?.name === value
  }
  throw new ReplyError(SYNTAX_ERROR)
}

function unblock(args: Arguments, server: RespServerState): string {
  const isError = args.count === 4 && args.is(3, 'ERROR')
  if (args.count > 4) throw new ReplyError(SYNTAX_ERROR)
  if (args.count === 4 && !isError && !args.is(3, 'TIMEOUT'))
    throw new ReplyError('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR')
  const client = server.sessions.get(Number(integerArgument(args, 2)))
  return client?.control.unblock(isError ? 'error' : 'timeout') === true ? '1' : '0'
}

function pause(args: Arguments, server: RespServerState): string {
  if (args.count > 4) throw new ReplyError(SYNTAX_ERROR)
  const writesOnly = args.count === 4 && args.is(3, 'WRITE')
  if (args.count === 4 && !writesOnly && !args.is(3, 'ALL'))
    throw new ReplyError('ERR CLIENT PAUSE mode must be WRITE or ALL')
  const word = args.text(2)
  if (!/^-?[0-9]{1,15}$/.test(word)) throw new ReplyError('ERR timeout is not an integer or out of range')
  if (Number(word) < 0) throw new ReplyError('ERR timeout is negative')
  server.setPause({ untilMs: server.clock.now() + Math.min(MAX_PAUSE_MS, Number(word)), writesOnly })
  return ''
}

function unpause(_: Arguments, server: RespServerState): string {
  server.setPause(null)
  return ''
}
