/**
 * Key watches: report changes of the keys that have a given prefix in database 0, for `GET /watch`
 * and the gRPC method `Watch`. A watch reports no values and no past changes. So its first message
 * is `reset`, which tells the client that any key may have changed.
 *
 * A watch has one batch of changes on its way to the client, and collects the next batch meanwhile.
 * If the collected batch grows beyond its limit, a single `reset` replaces it. So a slow client
 * costs a fixed amount of memory, and learns that it has missed something.
 */
import type { AccessControl, User } from '../access/index.ts'
import type { Cache } from '../cache/cache.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import { CacheError } from '../model/errors.ts'
import type { ChangeListener, KeyEvent } from '../model/key-event.ts'
import { ErrorBoundary } from './error-boundary.ts'

/**
 * Limit for the key watches of one protocol server, because each change of a key is compared with
 * the prefix of every watch.
 */
const MAX_WATCHES = 1000
/**
 * Size limit for one batch of changes. The size of a change is the length of its key plus
 * `CHANGE_BYTES`.
 */
const MAX_BATCH_BYTES = 256 * 1024
const CHANGE_BYTES = 40
/** If no key has changed for this long, the client gets an empty batch as a heartbeat. */
const HEARTBEAT_MS = 500

export interface Change {
  /**
   * The kind of change. The cause `invalidate` means that all keys with the prefix in `key` were
   * invalidated. The cause `reset` means that any key may have changed.
   */
  readonly cause: KeyEvent['cause'] | 'invalidate' | 'reset'
  /** The bytes of the key as latin1. Empty for `reset`. */
  readonly key: string
}

const RESET: Change = { cause: 'reset', key: '' }

export interface WatchOutput {
  /** The error boundary of the request. An exception that it catches also stops the watch. */
  readonly boundary: ErrorBoundary
  /** Sends a batch of changes to the client. Calls `sent` when the connection has accepted it. */
  write(changes: readonly Change[], sent: () => void): void
  /** Called when this member ends the watch. The client should start a new one. */
  end(reason: CacheError): void
}

interface WatchParts {
  readonly access: AccessControl
  readonly cache: Pick<Cache, 'cluster' | 'limits'>
  readonly clock: Clock
}

export class KeyWatches {
  readonly #parts: WatchParts
  /**
   * The active watches. The map leads from each watch's output (its client) to the function that
   * stops the watch.
   */
  readonly #watches = new Map<WatchOutput, () => void>()
  #closed = false

  constructor(parts: WatchParts) {
    this.#parts = parts
    parts.access.onChange(() => this.#endAll(usersChanged()))
  }

  /**
   * Starts a watch that reports changes of the keys that have `prefix` and that the user may read.
   * Reports begin in a later turn of the event loop. Returns a function that stops the watch.
   * Throws `CacheError`.
   */
  start(prefix: Buffer, user: User, output: WatchOutput): () => void {
    const { access, cache, clock } = this.#parts
    if (prefix.length > cache.limits.maxKeyBytes)
      throw new CacheError('QUERY_INVALID', 'the prefix is longer than the longest key')
    if (this.#watches.size >= MAX_WATCHES)
      throw new CacheError('TRY_AGAIN', `this member already has ${MAX_WATCHES} watches`)
    if (this.#closed) throw stopping()
    // Refuse the watch if the users were reloaded since the client's login was checked. That can
    // happen because a gRPC client can send its request message long after the headers that carry
    // its login.
    if (access.configured && access.user(user.name) !== user) throw usersChanged()
    const boundary = new ErrorBoundary((error) => {
      stop()
      output.boundary.fail(error)
    })
    const watch = new Watch(prefix.toString('latin1'), user, output, boundary.clock(clock))
    const stopObserving = cache.cluster.observe(watch, () => watch.reset())
    const stop = (): void => {
      this.#watches.delete(output)
      stopObserving()
      watch.stop()
    }
    this.#watches.set(output, stop)
    return stop
  }

  /** Ends all watches, and refuses new ones. */
  close(): void {
    this.#closed = true
    this.#endAll(stopping())
  }

  #endAll(reason: CacheError): void {
    for (const [output, stop] of this.#watches) {
      stop()
      output.boundary.around(() => output.end(reason))()
    }
  }
}

class Watch implements ChangeListener {
  readonly #prefix: string
  readonly #user: User
  readonly #output: WatchOutput
  readonly #clock: Clock
  #batch: Change[] = []
  #batchBytes = 0
  #state: 'idle' | 'sending' | 'stopped' = 'idle'
  #heartbeat: Timer | null = null

  constructor(prefix: string, user: User, output: WatchOutput, clock: Clock) {
    this.#prefix = prefix
    this.#user = user
    this.#output = output
    this.#clock = clock
  }

  changed(key: string, database: number, { cause }: KeyEvent): void {
    if (database === 0 && key.startsWith(this.#prefix) && this.#mayRead(key)) this.#add({ cause, key })
  }

  invalidated(prefix: string, database: number): void {
    if (database !== 0 || !(prefix.startsWith(this.#prefix) || this.#prefix.startsWith(prefix))) return
    // If the user may not read the invalidated prefix, do not reveal it, and send `reset` (any key
    // may have changed) instead. The client must still be told, because it may be allowed to read
    // some keys with this prefix.
    if (this.#mayRead(prefix)) this.#add({ cause: 'invalidate', key: prefix })
    else this.reset()
  }

  reset(): void {
    this.#batch = []
    this.#batchBytes = 0
    this.#add(RESET)
  }

  stop(): void {
    this.#state = 'stopped'
    this.#heartbeat?.cancel()
  }

  #mayRead(key: string): boolean {
    return this.#user.readsAllKeys || this.#user.mayRead(Buffer.from(key, 'latin1'))
  }

  #add(change: Change): void {
    this.#batch.push(change)
    this.#batchBytes += change.key.length + CHANGE_BYTES
    if (this.#batchBytes > MAX_BATCH_BYTES) this.reset()
    else if (this.#state === 'idle') this.#sendSoon()
  }

  #sendSoon(): void {
    this.#state = 'sending'
    this.#heartbeat?.cancel()
    this.#clock.soon(() => {
      this.#batchBytes = 0
      if (this.#state !== 'stopped') this.#output.write(this.#batch.splice(0), () => this.#sent())
    })
  }

  #sent(): void {
    if (this.#state === 'stopped') return
    this.#state = 'idle'
    if (this.#batch.length > 0) this.#sendSoon()
    else this.#heartbeat = this.#clock.after(HEARTBEAT_MS, () => this.#sendSoon())
  }
}

function stopping(): CacheError {
  return new CacheError('TRY_AGAIN', 'this member is stopping')
}

function usersChanged(): CacheError {
  return new CacheError('TRY_AGAIN', 'the users have changed')
}
