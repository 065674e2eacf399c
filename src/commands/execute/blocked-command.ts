/**
 * Blocked command: a command such as BLPOP that waits for data. The command is attempted again
 * after each change of its keys, until it has a non-null reply, times out, or is ended by CLIENT
 * UNBLOCK or a disconnect.
 */
import { NO_BYTES } from '../../lib/bytes.ts'
import type { Timer } from '../../lib/clock.ts'
import { CacheError } from '../../model/errors.ts'
import { ErrorBoundary } from '../../requests/error-boundary.ts'
import type { Attempt, KeyWaiters } from '../../requests/key-waiters.ts'
import { argumentsOf } from '../arguments.ts'
import { KEYS_BEFORE_LAST, MOVED_KEYS } from '../table/builders.ts'
import { keyAfter } from '../table/key-positions.ts'
import type { AtomicCall, AtomicCommands, AtomicDone } from './atomic-commands.ts'
import { slotOfCommand } from './unit-command.ts'

const NULL_REPLIES = ['*-1\r\n', '$-1\r\n', '_\r\n'].map((reply) => Buffer.from(reply))
/**
 * If an attempt of a blocked command fails with `TRY_AGAIN`, for example because a slot could not
 * be locked, the command is attempted again after this delay. If the first attempt fails, the
 * client gets the error instead.
 */
const RETRY_MS = 100
const WRONG_TYPE = Buffer.from('-WRONGTYPE')

export interface BlockedCommandContext {
  readonly atomic: AtomicCommands
  readonly waiters: KeyWaiters
}

/**
 * The ways in which a blocked command can end without data. After `timeout`, the client gets a null
 * reply. After `error`, it gets the error of CLIENT UNBLOCK. After `closed`, it gets nothing,
 * because its connection is closing.
 */
export type WaitEnd = 'timeout' | 'error' | 'closed'

/** The calls of an attempt. `next` takes whether the last one has met a key of another type. */
type Parts = Generator<AtomicCall, void, boolean>

export class BlockedCommand {
  readonly #protocol: 2 | 3
  readonly #stop: () => Promise<boolean>
  readonly #timer: Timer | null
  readonly #done: AtomicDone
  #ended = false
  /** True while an attempt is in progress, which may pop an item. */
  isAttempting = false

  /**
   * Starts the command. A `timeoutMs` of 0 waits without limit. `done` is called once, and never
   * during this call.
   */
  constructor(call: AtomicCall, timeoutMs: number, { atomic, waiters }: BlockedCommandContext, done: AtomicDone) {
    const { session, protocol, commands } = call
    const [{ command, args }] = commands as [AtomicCall['commands'][0]]
    const keys: Buffer[] = []
    for (let i = keyAfter(command.row, args, 0); i > 0; i = keyAfter(command.row, args, i)) keys.push(args.bytes(i))
    const group = command.action.kind === 'atomic' ? command.action.group?.(args) : undefined
    // A command that moves elements, such as BLMOVE, waits only for its source key. Its target key
    // can still make it fail, for example with WRONGTYPE.
    const moves = command.row.keys === MOVED_KEYS
    // If a key is overwritten with a value of another type, a blocked command keeps waiting.
    // XREADGROUP fails instead, because its consumer group was deleted with the stream.
    const waitsForType = !moves && group === undefined
    const pinned = pin(call)
    let isFirst = true
    const attempt = (): Promise<Attempt> =>
      new Promise<Attempt>((resolve, reject) => {
        const wasBlocked = !isFirst
        isFirst = false
        const tracking = command.writes ? session.tracking : null
        for (const key of keys) tracking?.writes(key.toString('latin1'))
        let parts: Parts | null = null
        const finish: AtomicDone = (...result) => {
          this.#timer?.cancel()
          resolve('done')
          this.#done(...result)
        }
        // If this attempt of the blocked command throws, reject the attempt's promise. Otherwise
        // the other clients that are blocked on the same keys would wait forever behind this one.
        const boundary = new ErrorBoundary(reject)
        const tryNext = (found: Attempt, hadWrongType: boolean = false): void => {
          session.room?.release()
          const part = parts?.next(hadWrongType).value ?? undefined
          if (part === undefined || session.gone) {
            tracking?.blocks()
            resolve(part === undefined ? found : 'unfit')
            return
          }
          const tried: AtomicDone = (...result) => {
            const [error, replies] = result
            const reply = replies?.[0] ?? NO_BYTES
            if (NULL_REPLIES.some((one) => one.equals(reply))) tryNext(found)
            else if (wasBlocked && waitsForType && isWrongType(reply)) tryNext('unfit', true)
            else if (wasBlocked && error?.code === 'TRY_AGAIN') {
              tracking?.blocks()
              session.clock.after(RETRY_MS, () => resolve(this.#ended ? 'unfit' : attempt()))
            } else finish(...result)
          }
          atomic.runAlone(part, boundary.around(tried))
        }
        const begin = (fixed: AtomicCall | CacheError): void => {
          if (fixed instanceof CacheError) {
            finish(fixed, null)
            return
          }
          parts = partsOf(fixed, keys)
          // The argument is the result of this attempt if no part finds data. After a pop, the key
          // is then empty, so the other clients that are blocked on it need not try. After a read
          // such as XREAD, they must still try, because each reader may wait for different entries.
          tryNext(command.writes ? 'nothing' : 'unfit')
        }
        pinned.then(begin).catch(reject)
      }).catch((error) => {
        session.boundary.fail(error)
        return 'unfit'
      })
    this.#protocol = protocol
    this.#done = session.boundary.around(done)
    // If the timeout expires before the command was ever attempted, attempt it once, so that a very
    // short timeout does not miss data that is already there.
    const succeedsAtLast = async (): Promise<boolean> => isFirst && (await attempt()) === 'done'
    this.#timer = timeoutMs === 0 ? null : session.clock.after(timeoutMs, () => this.end('timeout', succeedsAtLast))
    this.#stop = waiters.wait({
      database: session.database,
      keys: moves ? keys.slice(0, 1) : keys,
      group,
      attempt: () => {
        this.isAttempting = true
        return attempt().finally(() => {
          this.isAttempting = false
        })
      },
    })
  }

  /**
   * Ends the wait of the blocked command. If an attempt to execute the command is still in progress
   * and succeeds, the client gets the reply of that attempt instead of a null or an error.
   * Otherwise an item that the attempt has popped would be lost.
   */
  end(how: WaitEnd, succeedsAtLast?: () => Promise<boolean>): void {
    if (this.#ended) return
    this.#ended = true
    this.#timer?.cancel()
    const nothing = this.#protocol === 3 ? '_\r\n' : '*-1\r\n'
    const reply = { timeout: nothing, error: '-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n', closed: '' }[how]
    void this.#stop().then(async (isDone) => {
      if (!isDone && !(await succeedsAtLast?.())) this.#done(null, [Buffer.from(reply)])
    })
  }
}

/**
 * Replaces arguments that mean "from now on", such as `$` of XREAD, by concrete values. This is
 * done as soon as the command arrives, so that the command does not miss entries that are added
 * while it waits for its first attempt.
 */
function pin(call: AtomicCall): Promise<AtomicCall | CacheError> {
  const [{ command, args, database }] = call.commands as [AtomicCall['commands'][0]]
  const { action } = command
  return new Promise((resolve) => {
    if (action.kind !== 'atomic' || action.pin === undefined) return resolve(call)
    action.pin(args, call.session, (error, fixed) =>
      resolve(error ?? { ...call, commands: [{ command, args: fixed, database }] }),
    )
  })
}

/**
 * Yields the calls to try in turn. If the keys of `BLPOP a b 0` are in several slots, `BLPOP a 0`
 * comes first, because it needs no locks. An item of `b` may be taken only while `a` is empty, so
 * the whole command follows. Only if a key has got another type, the keys are tried one by one.
 */
function* partsOf(call: AtomicCall, keys: readonly Buffer[]): Parts {
  const [{ command, args, database }] = call.commands as [AtomicCall['commands'][0]]
  const {
    keys: [, last],
    keyCountAt,
  } = command.row
  const takesFirstFound = last === KEYS_BEFORE_LAST[1] || keyCountAt !== undefined
  const isSpread = !call.session.cache.cluster.alone && slotOfCommand({ command, args, database }) === null
  // Leave a malformed number of keys, such as `02`, to the command, which refuses it.
  if (!takesFirstFound || !isSpread || (keyCountAt !== undefined && args.text(keyCountAt) !== String(keys.length))) {
    yield call
    return
  }
  const first = keyAfter(command.row, args, 0)
  const words = args.words()
  if (keyCountAt !== undefined) words[keyCountAt] = Buffer.from('1')
  const callFor = (key: Buffer): AtomicCall => ({
    ...call,
    commands: [{ command, args: argumentsOf(words.toSpliced(first, keys.length, key)), database }],
  })
  yield callFor(keys[0] as Buffer)
  if (yield call) for (const key of keys.slice(1)) yield callFor(key)
}

function isWrongType(reply: Buffer): boolean {
  return reply.subarray(0, WRONG_TYPE.length).equals(WRONG_TYPE)
}
