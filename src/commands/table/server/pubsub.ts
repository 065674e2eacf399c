/**
 * The Pub/Sub commands. The cache forwards published messages to the other members, and the class
 * `PubSub` keeps the subscriptions of this member's clients. The command PUBSUB reports on the
 * whole cluster, except on the port for cluster clients, where it covers only this member, as in
 * Redis Cluster.
 */
import type { Limits } from '../../../cache/cache.ts'
import { ByteWriter } from '../../../lib/bytes.ts'
import { forEachInSlices } from '../../../lib/time-slice.ts'
import type { Done } from '../../../model/errors.ts'
import type { Arguments } from '../../arguments.ts'
import { membersFor } from '../../execute/member-commands.ts'
import { ReplyError } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { keyOfChannel } from '../../session/keyspace-events.ts'
import { type ChannelKind, MEMBER_CHANNEL, SHARD_CHANNEL } from '../../session/pubsub.ts'
import type { Session } from '../../session/session.ts'
import type { NameQuery } from '../../session/subscription-reports.ts'
import { cheapPatternArgument, checkChannel } from '../arguments/name-argument.ts'
import { ALL_KEYS, helpRow, NO_KEY, ONE_KEY, replyWhen, replyWithResult } from '../builders.ts'
import type { Call, CommandRow } from '../command.ts'

/**
 * The operations that differ between the three kinds of subscriptions: channels, shard channels and
 * patterns.
 */
interface Kind {
  /** Throws `ReplyError` if the name is too long, or a pattern too costly. */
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
  check: cheapPatternArgument,
  names: (session) => session.patterns,
  add: (session, name) => session.server.pubsub.subscribePattern(name, session.control),
  remove: (session, name) => session.server.pubsub.unsubscribePattern(name, session.control),
}

const SHARD_CHANNELS: Kind = {
  check: checkChannel,
  names: (session) => session.shardChannels,
  add: (session, name) => session.server.pubsub.subscribe(name, session.control, 'shard'),
  remove: (session, name) => session.server.pubsub.unsubscribe(name, session.control, 'shard'),
}

const KINDS = [CHANNELS, PATTERNS, SHARD_CHANNELS]

const PUBSUB_HELP = [
  'CHANNELS [<pattern>]',
  '    Return the channels with subscribers, optionally those that match <pattern>.',
  'NUMPAT',
  '    Return the number of patterns with subscribers.',
  'NUMSUB [<channel> ...]',
  '    Return the number of subscribers for each channel.',
  'SHARDCHANNELS [<pattern>]',
  '    Same as CHANNELS for shard channels.',
  'SHARDNUMSUB [<shardchannel> ...]',
  '    Same as NUMSUB for shard channels.',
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
    summary: 'Sends a message to all subscribers of a channel, on all members. Returns the count.',
    since: '2.0.0',
    complexity: 'O(N+M) with N listeners and M patterns.',
    syntax: 'channel message',
    action: { kind: 'direct', run: (call) => publish(call, 'channel') },
  },
  {
    name: 'SSUBSCRIBE',
    arity: -2,
    flags: ['pubsub', 'noscript', 'loading', 'stale'],
    keys: NO_KEY,
    routedBy: ALL_KEYS,
    channels: 'all',
    group: 'pubsub',
    summary: 'Subscribes to shard channels, on any member. They get only the messages of SPUBLISH.',
    since: '7.0.0',
    complexity: 'O(N) with N channels.',
    syntax: 'shardchannel [shardchannel ...]',
    action: { kind: 'direct', run: (call) => subscribe(call, 'ssubscribe', SHARD_CHANNELS) },
  },
  {
    name: 'SUNSUBSCRIBE',
    arity: -1,
    flags: ['pubsub', 'noscript', 'loading', 'stale'],
    keys: NO_KEY,
    routedBy: ALL_KEYS,
    group: 'pubsub',
    summary: 'Unsubscribes from shard channels, or from all if none is given.',
    since: '7.0.0',
    complexity: 'O(N) with N channels.',
    syntax: '[shardchannel [shardchannel ...]]',
    action: { kind: 'direct', run: (call) => unsubscribe(call, 'sunsubscribe', SHARD_CHANNELS) },
  },
  {
    name: 'SPUBLISH',
    arity: 3,
    flags: ['pubsub', 'loading', 'stale', 'fast'],
    keys: NO_KEY,
    routedBy: ONE_KEY,
    channels: 'first',
    group: 'pubsub',
    summary: 'Same as `PUBLISH` for a shard channel.',
    since: '7.0.0',
    complexity: 'O(N) with N listeners.',
    syntax: 'shardchannel message',
    action: { kind: 'direct', run: (call) => publish(call, 'shard') },
  },
  {
    name: 'PUBSUB',
    arity: -2,
    flags: [],
    keys: NO_KEY,
    group: 'pubsub',
    summary: 'Container for commands about subscriptions.',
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
          summary: 'Returns the channels with subscribers.',
          since: '2.8.0',
          complexity: 'O(N) with N channels.',
          syntax: '[pattern]',
          action: { kind: 'direct', run: (call) => listChannels(call, 'channel') },
        },
        {
          name: 'NUMSUB',
          arity: -2,
          flags: ['pubsub', 'loading', 'stale'],
          keys: NO_KEY,
          group: 'pubsub',
          summary: 'Returns the number of subscribers for each channel.',
          since: '2.8.0',
          complexity: 'O(N) with N channels asked for.',
          syntax: '[channel [channel ...]]',
          action: { kind: 'direct', run: (call) => countSubscribers(call, 'channel') },
        },
        {
          name: 'NUMPAT',
          arity: 2,
          flags: ['pubsub', 'loading', 'stale'],
          keys: NO_KEY,
          group: 'pubsub',
          summary: 'Returns the number of patterns with subscribers.',
          since: '2.8.0',
          complexity: 'O(N) with N patterns.',
          syntax: '',
          action: { kind: 'direct', run: countPatterns },
        },
        {
          name: 'SHARDCHANNELS',
          arity: -2,
          flags: ['pubsub', 'loading', 'stale'],
          keys: NO_KEY,
          group: 'pubsub',
          summary: 'Returns the shard channels with subscribers.',
          since: '7.0.0',
          complexity: 'O(N) with N channels.',
          syntax: '[pattern]',
          action: { kind: 'direct', run: (call) => listChannels(call, 'shard') },
        },
        {
          name: 'SHARDNUMSUB',
          arity: -2,
          flags: ['pubsub', 'loading', 'stale'],
          keys: NO_KEY,
          group: 'pubsub',
          summary: 'Returns the number of subscribers for each shard channel.',
          since: '7.0.0',
          complexity: 'O(N) with N channels asked for.',
          syntax: '[shardchannel [shardchannel ...]]',
          action: { kind: 'direct', run: (call) => countSubscribers(call, 'shard') },
        },
        helpRow('PUBSUB', 'pubsub', '6.2.0', PUBSUB_HELP),
      ],
    },
  },
]

/** Removes all subscriptions of a session without a reply. */
export function unsubscribeAll(session: Session): void {
  for (const kind of KINDS) {
    for (const name of kind.names(session)) kind.remove(session, name)
    kind.names(session).clear()
  }
  session.subscribedBytes = 0
}

function subscribe(call: Call, word: string, kind: Kind): void {
  const { args, session, cache } = call
  for (let i = 1; i < args.count; i++) kind.check(args, i, cache.limits)
  const names = kind.names(session)
  const confirmations: [name: string, subscriptions: number][] = []
  for (let i = 1; i < args.count; i++) {
    const name = args.text(i, 'latin1')
    if (!names.has(name)) {
      names.add(name)
      kind.add(session, name)
      session.subscribedBytes += name.length
    }
    confirmations.push([name, countOf(session, kind)])
  }
  const begin = (ready: () => void): void => session.server.keyspaceEvents.subscribed(ready)
  session.holdsMessages = true
  replyWhen(call, begin, (reply) => {
    session.holdsMessages = false
    for (const [name, subscriptions] of confirmations)
      confirm(reply, session, word, Buffer.from(name, 'latin1'), subscriptions)
  })
}

function unsubscribe({ args, session, reply }: Call, word: string, kind: Kind): void {
  const names = kind.names(session)
  const leaving = args.count > 1 ? [] : [...names]
  for (let i = 1; i < args.count; i++) leaving.push(args.text(i, 'latin1'))
  for (const name of leaving) {
    if (names.delete(name)) {
      kind.remove(session, name)
      session.subscribedBytes -= name.length
    }
    confirm(reply, session, word, Buffer.from(name, 'latin1'), countOf(session, kind))
  }
  if (leaving.length === 0) confirm(reply, session, word, null, countOf(session, kind))
}

/**
 * Returns the number of subscriptions to report in the reply to SUBSCRIBE, UNSUBSCRIBE and their
 * variants. As in Redis, shard channels are counted separately from channels and patterns.
 */
function countOf({ shardChannels, subscriptions }: Session, kind: Kind): number {
  return kind === SHARD_CHANNELS ? shardChannels.size : subscriptions - shardChannels.size
}

/**
 * Confirms a subscription or its removal to the client. The confirmation is a push message, so
 * CLIENT REPLY OFF does not suppress it.
 */
function confirm(reply: ReplyWriter, session: Session, word: string, name: Buffer | null, subscriptions: number): void {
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

function publish(call: Call, kind: ChannelKind): void {
  const { args, cache, session } = call
  checkChannel(args, 1, cache.limits)
  const name = args.bytes(1)
  if (name.equals(MEMBER_CHANNEL) || name.equals(SHARD_CHANNEL))
    throw new ReplyError('ERR this channel is reserved for messages between members')
  const channel = kind === 'shard' ? SHARD_CHANNEL : args.copy(1)
  const message = kind === 'shard' ? new ByteWriter(64).block(name).raw(args.bytes(2)).toBuffer() : args.copy(2)
  session.holdsMessages = true
  replyWithResult<number>(
    call,
    (done) =>
      session.server.handover.whenSubscribed(channel.length + message.length, () =>
        cache.cluster.publish(channel, message, done, call.sent),
      ),
    (reply, receivers) => reply.integer(receivers),
  )
  session.holdsMessages = false
}

function listChannels(call: Call, kind: ChannelKind): void {
  if (call.args.count > 3) {
    throw new ReplyError(
      `ERR unknown subcommand or wrong number of arguments for '${call.args.text(1, 'latin1')}'. Try PUBSUB HELP.`,
      'latin1',
    )
  }
  const { args, cache, session } = call
  const matching = args.count > 2 ? Buffer.from(cheapPatternArgument(args, 2, cache.limits)) : null
  const found: string[] = []
  const judge = (name: string): void => {
    const key = keyOfChannel(name)
    if (key === null || session.user?.mayRead(key) === true) found.push(name)
  }
  replyWithResult<void>(
    call,
    (done) => forEachName(call, { kind, matching }, judge, done),
    (reply) => {
      reply.array(found.length)
      for (const name of found) reply.bulk(Buffer.from(name, 'latin1'))
    },
  )
}

/**
 * PUBSUB NUMPAT. A pattern counts once, however many clients at however many members are subscribed
 * to it.
 */
function countPatterns(call: Call): void {
  let count = 0
  replyWithResult<void>(
    call,
    (done) => forEachName(call, { kind: 'pattern', matching: null }, () => count++, done),
    (reply) => reply.integer(count),
  )
}

function forEachName(call: Call, query: NameQuery, each: (name: string) => void, done: Done<void>): void {
  const { boundary, clock, server } = call.session
  const visit = (name: string | null): boolean => {
    if (name !== null) each(name)
    return true
  }
  const reported: Done<Iterable<string | null>> = (error, names) => {
    if (error !== null) done(error, null)
    else forEachInSlices(clock, names, visit, () => done(null, undefined))
  }
  server.subscriptions.names(query, membersFor(call), boundary.around(reported))
}

function countSubscribers(call: Call, kind: ChannelKind): void {
  const { args, session } = call
  const channels = Array.from({ length: args.count - 2 }, (_, i) => args.copy(i + 2))
  replyWithResult<readonly number[]>(
    call,
    (done) =>
      session.server.subscriptions.subscribers({ kind, channels }, membersFor(call), session.boundary.around(done)),
    (reply, counts) => {
      // The reply is a flat array in RESP3 too, not a map, as in Redis.
      reply.array(channels.length * 2)
      for (const [i, channel] of channels.entries()) {
        reply.bulk(channel)
        reply.integer(counts[i] as number)
      }
    },
  )
}
