/**
 * MULTI, EXEC, DISCARD, WATCH and UNWATCH. The executor queues and executes the commands.
 *
 * WATCH records the current version of each key, even if the key does not exist. EXEC requires that
 * the version is unchanged, and the primary checks that within the transaction. So no client has to
 * be notified of changes.
 */
import { Flag, Op, Operation } from '../../../cache/operation.ts'
import { type CacheError, overLimit } from '../../../model/errors.ts'
import { storedKey } from '../../../model/stored-key.ts'
import { ReplyError } from '../../reply-error.ts'
import { ALL_KEYS, NO_KEY, probes } from '../builders.ts'
import type { Call, CommandRow, DeferredReply } from '../command.ts'
import { errorText } from '../outcome-reply.ts'

/** Limit for the watched keys of one client. */
const MAX_WATCHES = 10_000
/**
 * WATCH reads the current version of each of its keys. At most this many of those reads are in
 * flight at a time.
 */
const WATCHES_IN_FLIGHT = 128
const TOO_MANY_WATCHES = overLimit(`a client may watch ${MAX_WATCHES} keys`)

export const TRANSACTION_COMMANDS: readonly CommandRow[] = [
  {
    name: 'MULTI',
    arity: 1,
    flags: ['noscript', 'loading', 'stale', 'fast', 'allow_busy'],
    keys: NO_KEY,
    group: 'transactions',
    summary: 'Starts a transaction. The following commands are queued until EXEC.',
    since: '1.2.0',
    complexity: 'O(1)',
    syntax: '',
    action: {
      kind: 'direct',
      run: ({ session, reply }) => {
        if (session.control.inTransaction) throw new ReplyError('ERR MULTI calls can not be nested')
        session.control.multi()
        reply.ok()
      },
    },
  },
  {
    name: 'EXEC',
    arity: 1,
    flags: ['noscript', 'loading', 'stale'],
    keys: NO_KEY,
    group: 'transactions',
    summary: 'Executes the queued commands, unless a watched key has changed.',
    since: '1.2.0',
    complexity: 'The sum of the queued commands.',
    syntax: '',
    action: {
      kind: 'direct',
      run: ({ session }) => {
        if (!session.control.inTransaction) throw new ReplyError('ERR EXEC without MULTI')
        session.control.exec()
      },
    },
  },
  {
    name: 'DISCARD',
    arity: 1,
    flags: ['noscript', 'loading', 'stale', 'fast', 'allow_busy'],
    keys: NO_KEY,
    group: 'transactions',
    summary: 'Discards the queued commands and stops watching all keys.',
    since: '2.0.0',
    complexity: 'O(N) with N queued commands.',
    syntax: '',
    action: {
      kind: 'direct',
      run: ({ session, reply }) => {
        if (!session.control.inTransaction) throw new ReplyError('ERR DISCARD without MULTI')
        session.control.discard()
        reply.ok()
      },
    },
  },
  {
    name: 'WATCH',
    arity: -2,
    flags: ['noscript', 'loading', 'stale', 'fast', 'allow_busy'],
    keys: probes(ALL_KEYS),
    group: 'transactions',
    summary: 'Watches keys. The next EXEC executes nothing if one of them has changed.',
    since: '2.2.0',
    complexity: 'O(1) for each key.',
    syntax: 'key [key ...]',
    action: { kind: 'direct', run: watch },
  },
  {
    name: 'UNWATCH',
    arity: 1,
    flags: ['noscript', 'loading', 'stale', 'fast', 'allow_busy'],
    keys: NO_KEY,
    group: 'transactions',
    summary: 'Stops watching all keys.',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: '',
    action: {
      kind: 'direct',
      run: ({ session, reply }) => {
        session.watches = []
        reply.ok()
      },
    },
  },
]

function watch(call: Call): void {
  const { session, cache } = call
  if (session.control.inTransaction) throw new ReplyError('ERR WATCH inside MULTI is not allowed')
  if (call.args.count - 1 > MAX_WATCHES) throw new ReplyError(TOO_MANY_WATCHES)
  // Store the keys that still have to be read in the session, not in a closure, so that their
  // memory is freed as soon as the connection closes.
  session.expectWatches(unwatchedKeys(call))
  const before = session.watches.length
  let failed: CacheError | null = null
  let later: DeferredReply | null = null
  let inFlight = 0
  let isStarting = false
  const finish = (): void => {
    const reply = later?.reply ?? call.reply
    if (failed === null) reply.ok()
    else {
      session.watches = session.watches.slice(0, before)
      reply.error(errorText(failed, Op.Get))
    }
    session.expectWatches([])
    later?.finish()
  }
  const proceed = (): void => {
    // Return if this function was re-entered. That happens because the read of a local key calls
    // back synchronously from the loop below. The outer loop starts the next read anyway, so no
    // recursion is needed.
    if (isStarting) return
    isStarting = true
    // Start no further read after a failure: it would only delay the error reply.
    while (failed === null && session.keysToWatch.length > 0 && inFlight < WATCHES_IN_FLIGHT) {
      const operation = new Operation().reset(Op.Get).setKey(session.keysToWatch.pop() as Buffer)
      operation.flags = Flag.NoValue | Flag.NoTouch | Flag.Watch
      inFlight++
      cache.execute(operation, (error, outcome) => {
        inFlight--
        if (outcome === null) failed ??= error
        else if (!session.control.ended)
          session.watch({ key: operation.keyBytes(), ms: outcome.ms, counter: outcome.counter, writer: outcome.writer })
        proceed()
      })
    }
    isStarting = false
    if (inFlight === 0) finish()
  }
  proceed()
  if (inFlight > 0) later = call.later()
}

/**
 * Returns the keys of WATCH that are not watched yet, in reverse order for `pop`. Throws
 * `ReplyError` if there are too many.
 */
function unwatchedKeys({ args, session }: Call): Buffer[] {
  // Compare the keys with their database prefix, because the same name in another database is a
  // different key.
  const known = new Set(session.watches.map(({ key }) => key.toString('latin1')))
  const keys: Buffer[] = []
  for (let i = 1; i < args.count; i++) {
    const name = storedKey(session.database, args.bytes(i)).toString('latin1')
    if (known.has(name)) continue
    known.add(name)
    keys.push(args.copy(i))
  }
  if (session.watches.length + keys.length > MAX_WATCHES) throw new ReplyError(TOO_MANY_WATCHES)
  return keys.reverse()
}
