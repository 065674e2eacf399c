/**
 * CLUSTER, ASKING, READONLY and READWRITE: the commands for Redis Cluster clients, which send each
 * command directly to the primary of its key. The port for standalone clients refuses CLUSTER
 * SLOTS, SHARDS and NODES, because some clients switch to cluster mode if one of these succeeds.
 */
import { SLOT_COUNT, slotIn } from '../../../model/slot.ts'
import { onAllMembers } from '../../execute/member-commands.ts'
import { NOT_AN_INTEGER, ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { containerRow, directRows, helpRow, replyWhen } from '../builders.ts'
import type { Call, CommandFlag, CommandRow, MemberPart, SessionCommand } from '../command.ts'
import { COPIES, INFO, NODES, nodeId, OWNERS, type RenderedReply, SHARDS, SLOTS } from './cluster-replies.ts'

const PLAIN: readonly CommandFlag[] = ['loading', 'stale']
const FAST: readonly CommandFlag[] = ['fast', 'loading', 'stale']

/**
 * Limit for CLUSTER GETKEYSINSLOT. Hash tags can put many keys into one slot, and the reply is
 * built without interruption.
 */
const MAX_LISTED_KEYS = 10_000

/**
 * How stale, in ms, the reads of a client may be after READONLY, if the option `maxStaleMs` is not
 * set.
 */
const READONLY_STALE_MS = 1000

const HELP = [
  'COPIES',
  '    Return the zone of each member, and the slots that it has a copy of.',
  'COUNTKEYSINSLOT <slot>',
  '    Return the number of keys in <slot> that this member stores.',
  'EVICTIONS',
  '    Return the run ID of each member, and the number of entries that it has evicted.',
  'FAILOVER TAKEOVER',
  '    Serve the slots that wait for an absent member, without its entries.',
  'GETKEYSINSLOT <slot> <count>',
  '    Return up to <count> of these keys, at most 10000.',
  'INFO',
  '    Return the state of the cluster: whether each slot has a primary.',
  'KEYSLOT <key>',
  '    Return the slot of <key>.',
  'MYID',
  '    Return the ID of this member.',
  'NODES',
  '    Return the members and their slots, one per line.',
  'OWNERS',
  '    Return the primary of each slot, one byte per slot.',
  'REPORT [RANGES]',
  '    Return the state and statistics of all members as JSON.',
  'SHARDS',
  '    Return the slots of each member.',
  'SLOTS',
  '    Return the slot ranges with the addresses of their primaries.',
]

const row = directRows('cluster', (name, flags) =>
  flags === FAST || name === 'MYID' || name === 'COUNTKEYSINSLOT' ? 'O(1)' : 'O(N) with N slots or keys.',
)

/** Returns the run ID of this member and the number of its evictions, separated by a space. */
const evictionsHere: MemberPart = (_args, server) => {
  const info = new Map(server.info(0).flatMap(({ fields }) => fields))
  return `${info.get('run_id')} ${info.get('evicted_keys') ?? 0}`
}

const evictions = onAllMembers(
  evictionsHere,
  (reply, parts) => {
    reply.array(parts.length)
    for (const part of parts) {
      const [runId = '', count = 0] = part.split(' ')
      reply.array(2)
      reply.text(runId)
      reply.integer(Number(count))
    }
  },
  true,
)

export const CLUSTER_COMMANDS: readonly CommandRow[] = [
  containerRow('CLUSTER', 'cluster', '3.0.0', 'Container for cluster commands.', [
    row('SLOTS', 2, PLAIN, 'Returns the slot ranges with their primaries. Only on port 6380.', '', '3.0.0', map(SLOTS)),
    row('SHARDS', 2, PLAIN, 'Returns the slots of each member. Only on port 6380.', '', '7.0.0', map(SHARDS)),
    row(
      'NODES',
      2,
      PLAIN,
      'Returns the members and their slots, one per line. Only on port 6380.',
      '',
      '3.0.0',
      map(NODES),
    ),
    row('OWNERS', 2, PLAIN, 'Returns the primary of each slot, one byte per slot.', '', '0.1.0', rendered(OWNERS)),
    row('COPIES', 2, PLAIN, 'Returns the slots that each member has a copy of.', '', '0.1.0', rendered(COPIES)),
    row(
      'INFO',
      2,
      PLAIN,
      'Returns the state of the cluster: whether each slot has a primary.',
      '',
      '3.0.0',
      rendered(INFO),
    ),
    row('REPORT', -2, PLAIN, 'Returns the same JSON as `GET /cluster`.', '[RANGES]', '0.1.0', report),
    row('EVICTIONS', 2, PLAIN, 'Returns the number of entries that each member has evicted.', '', '0.2.0', evictions),
    row(
      'FAILOVER',
      -2,
      ['admin', 'noscript', 'stale'],
      'Serves the slots that wait for an absent member, without its entries. Returns the count. Fails in a store without a majority.',
      'TAKEOVER',
      '0.2.0',
      ({ args, cache, reply }) => {
        if (args.count !== 3 || !args.is(2, 'TAKEOVER')) throw new ReplyError(SYNTAX_ERROR)
        const slots = cache.topology.forceFailover()
        if (typeof slots !== 'number') throw slots
        reply.integer(slots)
      },
    ),
    row('MYID', 2, PLAIN, 'Returns the ID of this member: the SHA-1 of its name.', '', '3.0.0', ({ cache, reply }) =>
      reply.text(nodeId(cache.topology.self)),
    ),
    row('KEYSLOT', 3, PLAIN, 'Returns the slot of a key.', 'key', '3.0.0', ({ args, reply }) =>
      reply.integer(slotIn(0, args.buffer, args.start(2), args.end(2))),
    ),
    row(
      'COUNTKEYSINSLOT',
      3,
      PLAIN,
      'Returns the number of keys in a slot that this member stores.',
      'slot',
      '3.0.0',
      ({ args, cache, reply }) => reply.integer(cache.topology.keysHere(slotArgument(args, 'ERR Invalid slot'))),
    ),
    row(
      'GETKEYSINSLOT',
      4,
      PLAIN,
      'Returns keys in a slot that this member stores, at most 10,000.',
      'slot count',
      '3.0.0',
      keysInSlot,
    ),
    helpRow('CLUSTER', 'cluster', '5.0.0', HELP),
  ]),
  {
    ...row(
      'ASKING',
      1,
      FAST,
      'Executes the next command through this member, without a redirect. For clients that received an `ASK` redirect.',
      '',
      '3.0.0',
      (call) => {
        call.session.asking = true
        ok(call)
      },
    ),
    categories: ['connection'],
  },
  {
    ...row(
      'READONLY',
      1,
      FAST,
      'Allows this connection to read from replicas that are at most `maxStaleMs` old, or 1 s without that option.',
      '',
      '3.0.0',
      (call) => {
        call.session.maxStaleMs = call.cache.maxStaleMs || READONLY_STALE_MS
        ok(call)
      },
    ),
    categories: ['connection'],
  },
  {
    ...row('READWRITE', 1, FAST, 'Makes all reads of this connection current.', '', '3.0.0', (call) => {
      call.session.maxStaleMs = 0
      ok(call)
    }),
    categories: ['connection'],
  },
]

function ok({ reply }: Call): void {
  reply.ok()
}

function rendered(shape: RenderedReply): SessionCommand['run'] {
  return ({ cache, reply }) => shape.write(reply, cache.topology.snapshot())
}

function map(shape: RenderedReply): SessionCommand['run'] {
  return (call) => {
    if (!call.session.server.cluster) throw new ReplyError('ERR This instance has cluster support disabled')
    rendered(shape)(call)
  }
}

function keysInSlot({ args, cache, session, reply }: Call): void {
  const invalid = 'ERR Invalid slot or number of keys'
  const slot = slotArgument(args, invalid)
  const count = integerArgument(args, 3)
  if (count < 0) throw new ReplyError(invalid)
  const listed = cache.topology.listKeysHere(slot, Math.min(Number(count), MAX_LISTED_KEYS))
  const keys = listed.filter((key) => session.user?.mayRead(key) === true)
  reply.array(keys.length)
  for (const key of keys) reply.bulk(key)
}

function report(call: Call): void {
  const { args, cache } = call
  const withRanges = args.count === 3 && args.is(2, 'RANGES')
  if (args.count > 2 && !withRanges) throw new ReplyError(SYNTAX_ERROR)
  replyWhen<object>(
    call,
    (done) => cache.topology.report(withRanges, done),
    (reply, told) => reply.verbatim('txt', JSON.stringify(told)),
  )
}

function slotArgument(args: Call['args'], invalid: string): number {
  const word = args.text(2)
  if (!/^-?[0-9]{1,15}$/.test(word)) throw new ReplyError(NOT_AN_INTEGER)
  const slot = Number(word)
  if (slot < 0 || slot >= SLOT_COUNT) throw new ReplyError(invalid)
  return slot
}
