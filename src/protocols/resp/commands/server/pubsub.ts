/**
 * The Pub/Sub commands. The cache sends messages to the other members; `PubSub` has the
 * subscriptions of this one. PUBSUB covers this member only.
 */
import type { Limits } from '../../../../cache/cache.ts'
import { Op } from '../../../../cache/operation.ts'
import { matchesGlob } from '../../../../lib/glob.ts'
import { forEachInSlices } from '../../../../lib/time-slice.ts'
import { keyOfChannel } from '../../session/keyspace-events.ts'
import { MEMBER_CHANNEL } from '../../session/pubsub.ts'
import type { Session } from '../../session/session.ts'
import type { Arguments } from '../../wire/arguments.ts'
import { ReplyError } from '../../wire/reply-error.ts'
import type { ReplyWriter } from '../../wire/reply-writer.ts'
import { checkChannel, patternArgument } from '../arguments/name-argument.ts'
import { helpRow, NO_KEY, replyWhen } from '../builders.ts'
import type { Call, CommandRow, DeferredReply } from '../command.ts'
import { errorText } from '../outcome-reply.ts'

/** Limit for the names of all subscriptions of one client. */
const MAX_NAME_BYTES = 1024 * 1024
const NAME_OVERHEAD_BYTES = 64

/** The difference between subscriptions to channels and to patterns. */
interface Kind {
  /** Throws `ReplyError` if the name is too long. */
  readonly check: (args: Arguments, i: number, limits: Limits) => void
  readonly names: (session: Session) => Set<string>
  readonly add: (session: Session, name: string) => void
  readonly remove: (session: Session, name: string) => void
}

const CHANNELS: Kind = {
  check: checkChannel,
  names: (session) => session.channels,
  add: (session, name) => session.server.pubsub.subscribe(name, session.control),
  remove: (session, name) => session.server.pubsub.unsubscribe(name, session.control),
}

const PATTERNS: Kind = {
  check: patternArgument,
  names: (session) => session.patterns,
  add: (session, name) => session.server.pubsub.subscribePattern(name, session.control),
  remove: (session, name) => session.server.pubsub.unsubscribePattern(name, session.control),
}

const PUBSUB_HELP = [
  'CHANNELS [<pattern>]',
  '    Return the channels with subscribers on this member, optionally those that match <pattern>.',
  'NUMPAT',
  '    Return the number of patterns with subscribers on this member.',
  'NUMSUB [<channel> ...]',
  '    Return the number of subscribers on this member for each channel.',
]

export const PUBSUB_COMMANDS: readonly CommandRow[] = [
  {
    name: 'SUBSCRIBE',
    arity: -2,
    flags: ['pubsub', 'noscript', 'loading', 'stale'],
    keys: NO_KEY,
    channels: 'all',
    group: 'pubsub',
    summary: 'Subscribes to channels.',
    since: '2.0.0',
    complexity: 'O(N) with N channels.',
    syntax: 'channel [channel ...]',
    action: { kind: 'direct', run: (call) => subscribe(call, 'subscribe', CHANNELS) },
  },
  {
    name: 'UNSUBSCRIBE',
    arity: -1,
    flags: ['pubsub', 'noscript', 'loading', 'stale'],
    keys: NO_KEY,
    group: 'pubsub',
    summary: 'Unsubscribes from channels, or from all if none is given.',
    since: '2.0.0',
    complexity: 'O(N) with N channels.',
    syntax: '[channel [channel ...]]',
    action: { kind: 'direct', run: (call) => unsubscribe(call, 'unsubscribe', CHANNELS) },
  },
  {
    name: 'PSUBSCRIBE',
    arity: -2,
    flags: ['pubsub', 'noscript', 'loading', 'stale'],
    keys: NO_KEY,
    channels: 'patterns',
    group: 'pubsub',
    summary: 'Subscribes to all channels that match patterns.',
    since: '2.0.0',
    complexity: 'O(N) with N patterns.',
    syntax: 'pattern [pattern ...]',
    action: { kind: 'direct', run: (call) => subscribe(call, 'psubscribe', PATTERNS) },
  },
  {
    name: 'PUNSUBSCRIBE',
    arity: -1,
    flags: ['pubsub', 'noscript', 'loading', 'stale'],
    keys: NO_KEY,
    group: 'pubsub',
    summary: 'Unsubscribes from patterns, or from all if none is given.',
    since: '2.0.0',
    complexity: 'O(N) with N patterns.',
    syntax: '[pattern [pattern ...]]',
    action: { kind: 'direct', run: (call) => unsubscribe(call, 'punsubscribe', PATTERNS) },
  },
  {
    name: 'PUBLISH',
    arity: 3,
    flags: ['pubsub', 'loading', 'stale', 'fast'],
    keys: NO_KEY,
    channels: 'first',
    group: 'pubsub',
    summary: 'Sends a message to all subscribers of a channel, on all members. Returns their number.',
    since: '2.0.0',
    complexity: 'O(N+M) with N listeners and M patterns.',
    syntax: 'channel message',
    action: { kind: 'direct', run: publish },
  },
  {
    name: 'PUBSUB',
    arity: -2,
    flags: [],
    keys: NO_KEY,
    group: 'pubsub',
    summary: 'Container for commands about subscriptions on this member.',
    since: '2.8.0',
    complexity: 'Depends on the subcommand.',
    syntax: 'subcommand [argument ...]',
    action: {
      kind: 'container',
      subcommands: [
        {
          name: 'CHANNELS',
          arity: -2,
          flags: ['pubsub', 'loading', 'stale'],
          keys: NO_KEY,
          group: 'pubsub',
          summary: 'Returns the channels with subscribers on this member.',
          since: '2.8.0',
          complexity: 'O(N) with N channels.',
          syntax: '[pattern]',
          action: { kind: 'direct', run: listChannels },
        },
        {
          name: 'NUMSUB',
          arity: -2,
          flags: ['pubsub', 'loading', 'stale'],
          keys: NO_KEY,
          group: 'pubsub',
          summary: 'Returns the number of subscribers on this member for each channel.',
          since: '2.8.0',
          complexity: 'O(N) with N channels asked for.',
          syntax: '[channel [channel ...]]',
          action: { kind: 'direct', run: countSubscribers },
        },
        {
          name: 'NUMPAT',
          arity: 2,
          flags: ['pubsub', 'loading', 'stale'],
          keys: NO_KEY,
          group: 'pubsub',
          summary: 'Returns the number of patterns with subscribers on this member.',
          since: '2.8.0',
          complexity: 'O(1)',
          syntax: '',
          action: { kind: 'direct', run: ({ session, reply }) => reply.integer(session.server.pubsub.patternCount) },
        },
        helpRow('PUBSUB', 'pubsub', '6.2.0', PUBSUB_HELP),
      ],
    },
  },
]

/** Removes all subscriptions of a session without a reply. */
export function unsubscribeAll(session: Session): void {
  for (const kind of [CHANNELS, PATTERNS]) {
    for (const name of kind.names(session)) kind.remove(session, name)
    kind.names(session).clear()
  }
}

function subscribe(call: Call, word: string, kind: Kind): void {
  const { args, session, cache } = call
  for (let i = 1; i < args.count; i++) kind.check(args, i, cache.limits)
  let bytes = 0
  for (const { names } of [CHANNELS, PATTERNS])
    for (const name of names(session)) bytes += name.length + NAME_OVERHEAD_BYTES
  for (let i = 1; i < args.count; i++) bytes += args.length(i) + NAME_OVERHEAD_BYTES
  if (bytes > MAX_NAME_BYTES)
    throw new ReplyError(`ERR the names that a client listens to are limited to ${MAX_NAME_BYTES} bytes in all`)
  const names = kind.names(session)
  const confirmations: [name: string, subscriptions: number][] = []
  for (let i = 1; i < args.count; i++) {
    const name = args.text(i, 'latin1')
    if (!names.has(name)) {
      names.add(name)
      kind.add(session, name)
    }
    confirmations.push([name, session.subscriptions])
  }
  const begin = (ready: () => void): void => session.server.keyspaceEvents.subscribed(ready)
  replyWhen(call, begin, (reply) => {
    for (const [name, subscriptions] of confirmations)
      confirm(reply, session, word, Buffer.from(name, 'latin1'), subscriptions)
  })
}

function unsubscribe({ args, session, reply }: Call, word: string, kind: Kind): void {
  const names = kind.names(session)
  const leaving = args.count > 1 ? [] : [...names]
  for (let i = 1; i < args.count; i++) leaving.push(args.text(i, 'latin1'))
  for (const name of leaving) {
    if (names.delete(name)) kind.remove(session, name)
    confirm(reply, session, word, Buffer.from(name, 'latin1'))
  }
  if (leaving.length === 0) confirm(reply, session, word, null)
}

/** Confirmations are push messages, so CLIENT REPLY OFF does not suppress them. */
function confirm(
  reply: ReplyWriter,
  session: Session,
  word: string,
  name: Buffer | null,
  subscriptions: number = session.subscriptions,
): void {
  const write = (target: ReplyWriter): void => {
    target.push(3)
    target.text(word)
    if (name === null) target.nil()
    else target.bulk(name)
    target.integer(subscriptions)
  }
  if (session.replyMode === 'on') write(reply)
  else session.control.send(write)
}

function publish(call: Call): void {
  const { args, cache, session } = call
  checkChannel(args, 1, cache.limits)
  const channel = args.copy(1)
  if (channel.equals(MEMBER_CHANNEL)) throw new ReplyError('ERR this channel is reserved for scripts')
  let later: DeferredReply | null = null
  let replied = false
  session.publishing = true
  cache.cluster.publish(channel, args.copy(2), (error, receivers) => {
    replied = true
    const reply = later === null ? call.reply : later.reply
    if (error === null) reply.integer(receivers)
    else reply.error(errorText(error, Op.Get))
    later?.finish()
  })
  session.publishing = false
  if (!replied) later = call.later()
}

function listChannels(call: Call): void {
  if (call.args.count > 3) {
    throw new ReplyError(
      `ERR unknown subcommand or wrong number of arguments for '${call.args.text(1, 'latin1')}'. Try PUBSUB HELP.`,
      'latin1',
    )
  }
  if (call.args.count > 2) patternArgument(call.args, 2, call.cache.limits)
  const later = call.later()
  const { args, reply } = later
  const { clock, server, user } = call.session
  const pattern = args.count > 2 ? args.bytes(2) : null
  const found: Buffer[] = []
  const judge = (name: string): boolean => {
    const channel = Buffer.from(name, 'latin1')
    const key = keyOfChannel(name)
    if (key !== null && user?.mayRead(key) !== true) return true
    if (pattern === null || matchesGlob(pattern, channel)) found.push(channel)
    return true
  }
  forEachInSlices(clock, server.pubsub.channels(), judge, () => {
    reply.array(found.length)
    for (const channel of found) reply.bulk(channel)
    later.finish()
  })
}

function countSubscribers({ args, session, reply }: Call): void {
  // An array of pairs in RESP3 too, as in Redis.
  reply.array((args.count - 2) * 2)
  for (let i = 2; i < args.count; i++) {
    reply.bulk(args.buffer, args.start(i), args.end(i))
    reply.integer(session.server.pubsub.subscribers(args.text(i, 'latin1')))
  }
}
