/**
 * Commands about the server: INFO, CONFIG, TIME, WAIT, LOLWUT and DEBUG.
 */

import { DEFAULT_USER } from '../../../access/index.ts'
import type { DatabaseSize } from '../../../cache/cache.ts'
import { matchesGlob } from '../../../lib/glob.ts'
import { type Done, overLimit } from '../../../model/errors.ts'
import { SlotSet } from '../../../model/slot-set.ts'
import type { Arguments } from '../../arguments.ts'
import { askOthers } from '../../execute/member-commands.ts'
import { NOT_AN_INTEGER, ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { infoText, isWanted, keyspaceSection } from '../../session/info.ts'
import { KEYSPACE_EVENTS } from '../../session/keyspace-events.ts'
import type { RespServerState } from '../../session/session.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { cheapPatternArgument } from '../arguments/name-argument.ts'
import { containerRow, directRows, helpRow, replyOk, replyWhen, replyWithResult, writeHelp } from '../builders.ts'
import type { Call, CommandFlag, CommandRow } from '../command.ts'

/** Limit for the number of patterns in one CONFIG GET. */
const MAX_PATTERNS = 256

/**
 * The timeout for counting the keys of all members for INFO. If it expires, INFO omits the Keyspace
 * section. There is no such timeout if the client has asked for that section by name.
 */
const MAX_KEYSPACE_MS = 500

const ADMIN: readonly CommandFlag[] = ['admin', 'noscript', 'loading', 'stale']

const CONFIG_HELP = [
  'GET <pattern>',
  '    Return the parameters that match <pattern>.',
  'SET <directive> <value>',
  '    Set a parameter.',
  'RESETSTAT',
  '    Reset the statistics of INFO.',
]

const DEBUG_HELP = [
  'ERROR <string>',
  '    Return an error that begins with <string>.',
  'PROTOCOL <type>',
  '    Return a value of <type>: string, integer, double, null, array, set, map, push, verbatim, true, false, bignum.',
  'SLEEP <seconds>',
  '    Block this client only.',
]

/**
 * The longest time that WAIT blocks. It also applies to the timeout 0, which means "forever" in
 * Redis.
 */
const MAX_WAIT_MS = 600_000
/** Upper bound for the number of replicas in WAIT. */
const MAX_REPLICAS = 0xffff

const BIRD = String.raw`
    __
 __( o)>
 \ <_. )
  '---'`

const row = directRows('server', () => 'O(1)')

const NO_PERSISTENCE = 'ERR this member keeps its data in memory only: see the dataDir option'

/**
 * Returns the command table's row for a Redis command that does not apply to Jackdaw. The command
 * always replies with an error that gives `reason`.
 */
function failing(name: string, arity: number, syntax: string, since: string, reason: string): CommandRow {
  const flags: readonly CommandFlag[] = name === 'SAVE' || name === 'SHUTDOWN' ? [...ADMIN, 'no_multi'] : ADMIN
  return row(name, arity, flags, `Always fails: ${reason}.`, syntax, since, () => {
    throw new ReplyError(`ERR ${reason}`)
  })
}

export const SERVER_COMMANDS: readonly CommandRow[] = [
  {
    ...row(
      'INFO',
      -1,
      ['loading', 'stale'],
      'Returns information and statistics about the server.',
      '[section [section ...]]',
      '1.0.0',
      info,
    ),
    categories: ['dangerous'],
  },
  row(
    'TIME',
    1,
    ['loading', 'stale', 'fast'],
    'Returns the cluster time: Unix time in seconds, and microseconds.',
    '',
    '2.6.0',
    time,
  ),
  row('LOLWUT', -1, ['readonly', 'fast'], 'Returns a bird and the version.', '[VERSION version]', '5.0.0', lolwut),
  {
    ...row(
      'WAIT',
      3,
      ['blocking', 'noscript'],
      'Waits until replicas have acknowledged the writes of this connection. Returns the count.',
      'numreplicas timeout',
      '3.0.0',
      wait,
    ),
    categories: ['connection'],
  },
  containerRow('CONFIG', 'server', '2.0.0', 'Container for configuration commands.', [
    row('GET', -3, ADMIN, 'Returns parameters by name or pattern.', 'parameter [parameter ...]', '2.0.0', configGet),
    row(
      'SET',
      -4,
      ADMIN,
      'Sets parameters of all members, each until it restarts. `notify-keyspace-events` outlives a rolling update.',
      'parameter value [parameter value ...]',
      '2.0.0',
      { kind: 'direct', run: configSet, part: setParameters },
    ),
    row('RESETSTAT', 2, ADMIN, 'Resets the statistics of INFO.', '', '2.0.0', ({ session, reply }) => {
      session.server.resetStats()
      reply.ok()
    }),
    row('REWRITE', 2, ADMIN, 'Always fails: there is no configuration file.', '', '2.8.0', () => {
      throw new ReplyError('ERR The server is running without a config file')
    }),
    helpRow('CONFIG', 'server', '5.0.0', CONFIG_HELP),
  ]),
  failing('SAVE', 1, '', '1.0.0', 'use BGSAVE, which does not block'),
  row('BGSAVE', -1, ADMIN, 'Writes a snapshot to the data directory, in the background.', '[SCHEDULE]', '1.0.0', save),
  row('BGREWRITEAOF', 1, ADMIN, 'Same as BGSAVE: the snapshot replaces the log.', '', '1.0.0', save),
  {
    ...row(
      'LASTSAVE',
      1,
      ['loading', 'stale', 'fast'],
      'Returns the Unix time of the last snapshot, in seconds.',
      '',
      '1.0.0',
      lastSave,
    ),
    categories: ['admin', 'dangerous'],
  },
  failing('SHUTDOWN', -1, '[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]', '1.0.0', 'stop the process or delete its pod'),
  failing('REPLICAOF', 3, 'host port', '5.0.0', 'members replicate by themselves'),
  row(
    'DEBUG',
    -2,
    ADMIN,
    'For testing clients. Needs the `debugCommands` option.',
    'subcommand [argument ...]',
    '1.0.0',
    debug,
  ),
]

function save({ args, session, reply }: Call): void {
  const { snapshots } = session.server
  if (snapshots === null) throw new ReplyError(NO_PERSISTENCE)
  const begins = snapshots.beginSnapshot()
  if (snapshots.stats().hasFailed) throw new ReplyError('ERR changes are not written to disk: see the log')
  if (!begins && !args.is(1, 'SCHEDULE')) throw new ReplyError('ERR Background save already in progress')
  reply.simple(args.is(0, 'BGSAVE') ? 'Background saving started' : 'Background append only file rewriting started')
}

function lastSave({ session, reply }: Call): void {
  reply.integer(Math.floor((session.server.snapshots?.stats().snapshotMs ?? 0) / 1000))
}

/**
 * INFO. The Keyspace section counts the keys of the whole cluster. On the port for cluster clients,
 * it counts only the slots of which this member is the primary. Clients use INFO as a health check,
 * so it must not hang: the section is left out if the other members do not answer in time, unless
 * the client has asked for it by name.
 */
function info(call: Call): void {
  const { args, session, cache } = call
  const wanted: string[] = []
  for (let i = 1; i < args.count; i++) wanted.push(args.text(i).toLowerCase())
  const others = (): ReturnType<typeof session.server.info> =>
    wanted.join() === 'keyspace' ? [] : session.server.info(session.database)
  const write = (reply: ReplyWriter, sizes: readonly DatabaseSize[] | null): void =>
    reply.verbatim('txt', infoText(sizes === null ? others() : [...others(), keyspaceSection(sizes)], wanted))
  if (!isWanted('keyspace', wanted)) write(call.reply, null)
  else if (session.server.cluster || cache.cluster.alone) write(call.reply, cache.cluster.sizesHere())
  else if (wanted.includes('keyspace')) replyWithResult(call, (done) => cache.cluster.sizes(done), write)
  else if (call.mustNotWait === true) write(call.reply, null)
  else replyWhen(call, (done) => sizesInTime(call, done), write)
}

function sizesInTime({ session, cache }: Call, done: (sizes: readonly DatabaseSize[] | null) => void): void {
  let isLate = false
  const timer = session.clock.after(MAX_KEYSPACE_MS, () => {
    isLate = true
    done(null)
  })
  cache.cluster.sizes((_error, sizes) => {
    timer.cancel()
    if (!isLate) done(sizes)
  })
}

/**
 * Returns the cluster time, which decides when keys expire. It can differ from the clock of this
 * machine.
 */
function time({ cache, reply }: Call): void {
  const ms = cache.nowMs
  reply.array(2)
  reply.text(String(Math.floor(ms / 1000)))
  reply.text(String((ms % 1000) * 1000))
}

/**
 * Executes WAIT. The server starts to record which slots a client writes to only after the client's
 * first WAIT. That first WAIT therefore waits for the replicas of all slots, which is slower but
 * correct. If a slot has had a failover since the client's first unconfirmed write, that write may
 * be lost, so WAIT returns 0 until the client writes again.
 */
function wait(call: Call): void {
  const { args, session, cache } = call
  const wanted = readNumber(args.text(1), NOT_AN_INTEGER)
  const timeoutMs = readNumber(args.text(2), 'ERR timeout is not an integer or out of range')
  if (timeoutMs < 0) throw new ReplyError('ERR timeout is negative')
  const written = session.writtenSlots
  const slots = written === null || written.size === 0 ? SlotSet.all() : [...written]
  session.writtenSlots ??= new Set()
  // Find the time of the oldest write to confirm: the first write since the last WAIT, or else the
  // one that the last WAIT could not confirm. At most one of the two fields is set.
  const since = session.unconfirmedSince ?? session.askedSince
  session.askedSince = since
  session.unconfirmedSince = null
  const replicas = Math.min(Math.max(wanted, 0), MAX_REPLICAS)
  // As in Redis, WAIT does not block in a transaction. Other clients may wait for its memory.
  const limitMs = call.isOfTransaction ? 1 : Math.min(timeoutMs || MAX_WAIT_MS, MAX_WAIT_MS)
  replyWhen<number>(
    call,
    (done) => cache.cluster.confirm(slots, since ?? cache.cluster.cachedNowMs, replicas, limitMs, done),
    (reply, confirmed) => {
      if (confirmed > 0) session.askedSince = null
      reply.integer(confirmed)
    },
  )
}

function readNumber(word: string, text: string): number {
  if (!/^-?[0-9]{1,15}$/.test(word)) throw new ReplyError(text)
  return Number(word)
}

function lolwut({ args, session, reply }: Call): void {
  // Redis accepts the option VERSION for LOLWUT. Its value is validated here, but has no effect.
  if (args.count > 2 && args.is(1, 'VERSION')) integerArgument(args, 2)
  reply.verbatim('txt', `${BIRD}\n\nJackdaw ver. ${session.server.version}\n`)
}

function configGet(call: Call): void {
  const { args, session, cache } = call
  if (args.count - 2 > MAX_PATTERNS) throw new ReplyError(overLimit(`too many patterns: the limit is ${MAX_PATTERNS}`))
  const { settings, keyspaceEvents } = session.server
  const found = new Set<string>()
  for (let i = 2; i < args.count; i++) {
    const pattern = cheapPatternArgument(args, i, cache.limits)
    for (const name of settings.names())
      if (matchesGlob(pattern, Buffer.from(name), 0, name.length, true)) found.add(name)
  }
  const write = (reply: ReplyWriter): void => {
    reply.map(found.size)
    for (const name of found) {
      reply.text(name)
      reply.text(settings.get(name, session.database))
    }
  }
  // Before replying with `notify-keyspace-events`, synchronize it with the other members, because
  // this member may have just joined and not have the current value yet.
  if (found.has(KEYSPACE_EVENTS)) replyWhen(call, (done) => keyspaceEvents.sync.run(done), write)
  else write(call.reply)
}

function configSet(call: Call): void {
  const { args, session } = call
  const { access, keyspaceEvents } = session.server
  if (args.count % 2 !== 0) throw new ReplyError(SYNTAX_ERROR)
  let flags: string | null = null
  for (let i = 2; i < args.count; i += 2) {
    if (args.text(i).toLowerCase() === KEYSPACE_EVENTS) flags = args.text(i + 1)
    else if (access.isRemote(session.user)) {
      access.log.denied(session.client, DEFAULT_USER, 'command', 'config|set')
      throw new ReplyError(`NOPERM without configured users, other machines may set only '${KEYSPACE_EVENTS}'`)
    }
  }
  setParameters(args, session.server)
  const setElsewhere = (done: Done<unknown>): void => {
    if (flags === null) askOthers(call, done)
    // Members that are unreachable now receive the new `notify-keyspace-events` later.
    else keyspaceEvents.set(flags, () => (args.count === 4 ? done(null, null) : askOthers(call, done)))
  }
  replyWithResult(call, setElsewhere, replyOk)
}

/**
 * Sets all parameters or none, as in Redis 7.0. `notify-keyspace-events` is only validated here,
 * and `configSet` sets it.
 */
function setParameters(args: Arguments, { settings }: RespServerState): string {
  const known = new Set(settings.names())
  for (let i = 2; i < args.count; i += 2) {
    if (!known.has(args.text(i).toLowerCase()))
      throw new ReplyError(`ERR Unknown option or number of arguments for CONFIG SET - '${args.text(i)}'`)
  }
  const wanted = new Map<string, string>()
  for (let i = 2; i + 1 < args.count; i += 2) {
    const name = args.text(i).toLowerCase()
    const value = args.text(i + 1)
    const refusal = wanted.has(name) ? 'duplicate parameter' : settings.refusal(name, value)
    if (refusal !== null)
      throw new ReplyError(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${refusal}`)
    wanted.set(name, value)
  }
  for (const [name, value] of wanted) if (name !== KEYSPACE_EVENTS) settings.set(name, value)
  return ''
}

function debug(call: Call): void {
  const { args, session, reply } = call
  if (!session.server.debugCommands) {
    throw new ReplyError(
      'ERR DEBUG command not allowed. If the enable-debug-command option is set to "local", you can run it from a local connection, ' +
        'otherwise you need to set this option in the configuration file, and then restart the server.',
    )
  }
  if (args.is(1, 'SLEEP') && args.count === 3) {
    const seconds = Number(args.text(2))
    if (!(seconds >= 0)) throw new ReplyError('ERR value is not a valid float')
    const later = call.later()
    session.clock.after(seconds * 1000, () => {
      later.reply.ok()
      later.finish()
    })
  } else if (args.is(1, 'ERROR') && args.count === 3) {
    reply.error(args.text(2))
  } else if (args.is(1, 'PROTOCOL') && args.count === 3) {
    const write = SAMPLES[args.text(2).toLowerCase()]
    if (write === undefined) throw new ReplyError(SYNTAX_ERROR)
    write(reply)
  } else if (args.is(1, 'HELP') && args.count === 2) {
    writeHelp(reply, 'DEBUG', DEBUG_HELP)
  } else {
    throw new ReplyError(`ERR unknown subcommand or wrong number of arguments for '${args.text(1)}'. Try DEBUG HELP.`)
  }
}

/** One reply of each type for DEBUG PROTOCOL. */
const SAMPLES: Readonly<Record<string, (reply: ReplyWriter) => void>> = {
  string: (reply) => reply.text('Hello World'),
  integer: (reply) => reply.integer(12345),
  double: (reply) => reply.double(2.5),
  null: (reply) => reply.nil(),
  array: (reply) => {
    reply.array(3)
    for (let i = 0; i < 3; i++) reply.integer(i)
  },
  set: (reply) => {
    reply.set(3)
    for (let i = 0; i < 3; i++) reply.integer(i)
  },
  map: (reply) => {
    reply.map(3)
    for (let i = 0; i < 3; i++) {
      reply.integer(i)
      reply.boolean(i === 1)
    }
  },
  push: (reply) => {
    reply.push(2)
    reply.text('server-cpu-usage')
    reply.integer(42)
  },
  verbatim: (reply) => reply.verbatim('txt', 'This is a verbatim\nstring'),
  true: (reply) => reply.boolean(true),
  false: (reply) => reply.boolean(false),
  bignum: (reply) => reply.bigNumber(1_234_567_999_999_999_999_999_999_999_999_999_999n),
}
