/**
 * The subcommands of CLIENT for client-side caching: TRACKING, CACHING, GETREDIR and TRACKINGINFO.
 * Errors are those of Redis 7.2.
 */

import { Op } from '../../../cache/operation.ts'
import { overLimit } from '../../../model/errors.ts'
import { membersFor } from '../../execute/member-commands.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { type TrackedClient, type TrackingOptions, userOf } from '../../session/tracked-client.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { directRows, replyWhen } from '../builders.ts'
import type { Call, CommandFlag, CommandRow } from '../command.ts'
import { errorText } from '../outcome-reply.ts'

const FLAGS: readonly CommandFlag[] = ['noscript', 'loading', 'stale']
/** The limit for the total bytes of all prefixes that one client tracks. */
const MAX_PREFIX_BYTES = 64 * 1024

const NO_RECEIVER = 'ERR The client ID you want redirect to does not exist'

const row = directRows('connection', (name) => (name === 'TRACKING' ? 'O(N) with N prefixes.' : 'O(1)'))

export const TRACKING_HELP: readonly string[] = [
  'CACHING (YES|NO)',
  '    Remember, or do not remember, the keys of the next command in OPTIN or OPTOUT mode.',
  'GETREDIR',
  '    Return the ID of the client that gets the invalidation messages of this connection.',
  'TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]] [OPTIN] [OPTOUT] [NOLOOP]',
  '    Notify this connection when keys it has read change.',
  'TRACKINGINFO',
  '    Return the tracking options of this connection.',
]

export const TRACKING_COMMANDS: readonly CommandRow[] = [
  row(
    'TRACKING',
    -3,
    FLAGS,
    'Notifies the connection when keys it has read change.',
    'ON | OFF [REDIRECT client-id] [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]',
    '6.0.0',
    track,
  ),
  row(
    'CACHING',
    3,
    FLAGS,
    'Selects whether the keys of the next command are tracked.',
    'YES | NO',
    '6.0.0',
    selectCaching,
  ),
  row(
    'GETREDIR',
    2,
    FLAGS,
    'Returns the ID of the client that gets the invalidation messages.',
    '',
    '6.0.0',
    ({ session, reply }) => reply.integer(session.tracking?.options.redirect ?? -1),
  ),
  row('TRACKINGINFO', 2, FLAGS, 'Returns the tracking options of the connection.', '', '6.2.0', describe),
]

function track(call: Call): void {
  const { args, session, reply } = call
  const { prefixes, ...options } = readOptions(call)
  if (args.is(2, 'OFF')) {
    session.server.tracking.turnOff(session)
    reply.ok()
    return
  }
  if (!args.is(2, 'ON')) throw new ReplyError(SYNTAX_ERROR)
  refuse(options, prefixes, session.tracking)
  replyWhen<string | null>(
    call,
    (done) => turnOn(call, options, prefixes, done),
    (reply, error) => (error === null ? reply.ok() : reply.error(error)),
  )
}

/**
 * Turns tracking on. With REDIRECT, it first looks for the target client, which may be connected to
 * any member. `done` gets the text of an error, or `null`.
 */
function turnOn(
  call: Call,
  options: TrackingOptions,
  prefixes: readonly string[],
  done: (error: string | null) => void,
): void {
  const { session } = call
  const { sessions, tracking, remoteReceivers } = session.server
  const found = (user: string, member: string | null): void => {
    if (user !== userOf(session)) done('NOPERM the client to redirect to has another user')
    else if (session.control.ended) done(null)
    else {
      let open = member === null ? 1 : 2
      const ready = (): void => void (--open === 0 && done(null))
      tracking.turnOn(session, options, prefixes, ready)
      if (member !== null) remoteReceivers.attach(session.tracking as TrackedClient, member, ready)
    }
  }
  const here = options.redirect === 0 ? session : sessions.get(options.redirect)
  if (here !== undefined) found(userOf(here), null)
  else
    remoteReceivers.find(
      membersFor(call),
      options.redirect,
      session.boundary.around((error, there) => {
        if (there !== null) found(there.user, there.member)
        else done(error === null ? NO_RECEIVER : errorText(error, Op.Get))
      }),
    )
}

function readOptions({ args }: Call): TrackingOptions & { readonly prefixes: readonly string[] } {
  const prefixes: string[] = []
  const words = new Set<string>()
  let redirect = 0
  for (let i = 3; i < args.count; i++) {
    const hasNext = i + 1 < args.count
    if (args.is(i, 'REDIRECT') && hasNext) {
      if (redirect !== 0) throw new ReplyError('ERR A client can only redirect to a single other client')
      redirect = Number(integerArgument(args, ++i))
      if (redirect <= 0 || redirect >= 2 ** 48) throw new ReplyError(NO_RECEIVER)
    } else if (args.is(i, 'PREFIX') && hasNext) {
      prefixes.push(args.text(++i, 'latin1'))
    } else {
      const word = ['BCAST', 'OPTIN', 'OPTOUT', 'NOLOOP'].find((known) => args.is(i, known))
      if (word === undefined) throw new ReplyError(SYNTAX_ERROR)
      words.add(word)
    }
  }
  const has = (word: string): boolean => words.has(word)
  return {
    redirect,
    broadcast: has('BCAST'),
    optIn: has('OPTIN'),
    optOut: has('OPTOUT'),
    noLoop: has('NOLOOP'),
    prefixes,
  }
}

/**
 * Throws `ReplyError` for tracking options that conflict with each other or with the current ones.
 */
function refuse(
  { broadcast, optIn, optOut }: TrackingOptions,
  prefixes: readonly string[],
  client: TrackedClient | null,
): void {
  if (!broadcast && prefixes.length > 0) throw new ReplyError('ERR PREFIX option requires BCAST mode to be enabled')
  if (client !== null && client.options.broadcast !== broadcast) throw new ReplyError(switched('BCAST mode on/off'))
  if (broadcast && (optIn || optOut)) throw new ReplyError('ERR OPTIN and OPTOUT are not compatible with BCAST')
  if (optIn && optOut) throw new ReplyError("ERR You can't specify both OPTIN mode and OPTOUT mode")
  if ((optIn && client?.options.optOut) || (optOut && client?.options.optIn))
    throw new ReplyError(switched('OPTIN/OPTOUT mode'))
  const overlap = (a: string, b: string): boolean => a.startsWith(b) || b.startsWith(a)
  const known = [...(client?.prefixes ?? [])]
  for (const [i, prefix] of prefixes.entries()) {
    const existing = known.find((other) => overlap(prefix, other))
    const other = existing ?? prefixes.slice(i + 1).find((next) => overlap(prefix, next))
    if (other === undefined) continue
    const which = existing === undefined ? 'another provided' : 'an existing'
    const rule = 'Prefixes for a single client must not overlap.'
    throw new ReplyError(`ERR Prefix '${prefix}' overlaps with ${which} prefix '${other}'. ${rule}`, 'latin1')
  }
  if ([...known, ...prefixes].reduce((sum, prefix) => sum + prefix.length, 0) > MAX_PREFIX_BYTES)
    throw new ReplyError(overLimit(`the prefixes of a client are limited to ${MAX_PREFIX_BYTES} bytes in all`))
}

function switched(what: string): string {
  return `ERR You can't switch ${what} before disabling tracking for this client, and then re-enabling it with a different mode.`
}

function selectCaching({ args, session, reply }: Call): void {
  const { tracking } = session
  if (tracking === null) {
    throw new ReplyError(
      'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
    )
  }
  const isYes = args.is(2, 'YES')
  if (!isYes && !args.is(2, 'NO')) throw new ReplyError(SYNTAX_ERROR)
  if (isYes && !tracking.options.optIn) {
    throw new ReplyError('ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.')
  }
  if (!isYes && !tracking.options.optOut) {
    throw new ReplyError('ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.')
  }
  tracking.caching = true
  reply.ok()
}

function describe({ session, reply }: Call): void {
  const { tracking } = session
  const flags = tracking === null ? ['off'] : flagsOf(tracking)
  reply.map(3)
  reply.text('flags')
  reply.set(flags.length)
  for (const flag of flags) reply.text(flag)
  reply.text('redirect')
  reply.integer(tracking?.options.redirect ?? -1)
  reply.text('prefixes')
  reply.array(tracking?.prefixes.size ?? 0)
  for (const prefix of tracking?.prefixes ?? []) reply.bulk(Buffer.from(prefix, 'latin1'))
}

function flagsOf({ options, caching, isRedirectBroken }: TrackedClient): string[] {
  const { broadcast, optIn, optOut, noLoop } = options
  const flags: (string | false)[] = [
    'on',
    broadcast && 'bcast',
    optIn && 'optin',
    optIn && caching && 'caching-yes',
    optOut && 'optout',
    optOut && caching && 'caching-no',
    noLoop && 'noloop',
    isRedirectBroken && 'broken_redirect',
  ]
  return flags.filter((flag) => flag !== false)
}
