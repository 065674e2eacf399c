/**
 * KeyTracking: tells clients that use client-side caching which keys have changed (CLIENT
 * TRACKING).
 *
 * As in Redis, a table records which clients have read which keys. A key is removed from the table
 * when its readers have been told of a change. Keys of different databases are not distinguished.
 * If the table exceeds its size limit, its oldest keys are invalidated as if they had changed.
 * Clients in broadcast mode are told of all changed keys with their prefixes, in one message for
 * all changes of an event-loop turn.
 *
 * Messages are sent at the end of the turn, so a client that changes a key gets its reply first.
 */
import type { Cluster } from '../../cache/cache.ts'
import type { Clock } from '../../lib/clock.ts'
import type { ChangeListener, KeyEvent } from '../../model/key-event.ts'
import { TrackedClient, type TrackedSession, type TrackingOptions } from './tracked-client.ts'

/**
 * Default limit for the number of tracked keys. Each tracked key takes about 300 bytes of the heap.
 */
const MAX_KEYS = 100_000
/** If the tracked keys are longer than this on average, fewer of them are tracked. */
const BYTES_PER_KEY = 1024

/**
 * The number of counters, 4 bytes each, in the hash filter that tells quickly whether a key may be
 * tracked. Must be a power of two.
 */
const FILTER_BUCKETS = 2 ** 18
/**
 * A counting filter tells quickly whether a key may be tracked. To keep hashing cheap, the filter
 * hashes only this many characters at the end of each key.
 */
const HASHED_LENGTH = 32
/**
 * The number of hash values for which the latest change is recorded. With fewer, more keys that a
 * forwarded script has read are invalidated needlessly.
 */
const CHANGE_BUCKETS = 2 ** 14

/**
 * The clients that track one key prefix in broadcast mode (BCAST), and the changes to report to
 * them.
 */
interface Prefix {
  readonly clients: Set<TrackedClient>
  /**
   * The keys that have changed in this event-loop turn. Each maps to the client that made its last
   * change, so that NOLOOP can skip that client.
   */
  readonly changed: Map<string, string>
}

export class KeyTracking implements ChangeListener {
  readonly #cluster: Pick<Cluster, 'observe'>
  readonly #clock: Clock
  /** The clients with tracking turned on, by client ID. */
  readonly #clients = new Map<number, TrackedClient>()
  /**
   * For each tracked key, the IDs of the clients that have read it, including some that have
   * disconnected. The keys are in the order of their first read.
   */
  readonly #readers = new Map<string, Set<number>>()
  /** The total length of the tracked keys. */
  #keyBytes = 0
  /**
   * A counting filter: the number of tracked keys for each hash value. A count of 0 shows that a
   * changed key is not tracked, which is the common case. This check is several times cheaper than
   * looking the key up in a `Map`.
   */
  readonly #filter = new Uint32Array(FILTER_BUCKETS)
  readonly #prefixes = new Map<string, Prefix>()
  /** The keys that have changed in this event-loop turn, by the client that must be told. */
  readonly #changed = new Map<TrackedClient, Set<string>>()
  /** The number of changes that were reported so far. */
  changes = 0
  /** The number of the latest change by the hash of its key, and of the latest one of many keys. */
  readonly #lastChange = new Float64Array(CHANGE_BUCKETS)
  #lastWideChange = 0
  #isDue = false
  #maxKeys = MAX_KEYS
  /**
   * The function that unsubscribes from the cluster's key changes. `null` while no client has
   * tracking turned on.
   */
  #stop: (() => void) | null = null
  #isObserving = false
  #waiting: (() => void)[] = []

  constructor(cluster: Pick<Cluster, 'observe'>, clock: Clock) {
    this.#cluster = cluster
    this.#clock = clock
  }

  get clients(): number {
    return this.#clients.size
  }

  get keys(): number {
    return this.#readers.size
  }

  /** The number of pairs of a tracked key and a client that has read it. O(keys). */
  get items(): number {
    let items = 0
    for (const readers of this.#readers.values()) items += readers.size
    return items
  }

  get prefixes(): number {
    return this.#prefixes.size
  }

  /** The limit for the number of tracked keys: `tracking-table-max-keys` of Redis. */
  get maxKeys(): number {
    return this.#maxKeys
  }

  set maxKeys(keys: number) {
    this.#maxKeys = keys
    this.#forgetOldest()
  }

  /**
   * Turns tracking on for a client, or changes its options. `ready` is called once this member
   * receives the key changes of all members, which is immediately or within a second.
   */
  turnOn(session: TrackedSession, options: TrackingOptions, prefixes: readonly string[], ready: () => void): void {
    session.tracking ??= new TrackedClient(session, options, this)
    const client = session.tracking
    client.link?.detach(client)
    client.options = options
    client.isRedirectBroken = false
    this.#clients.set(session.id, client)
    for (const prefix of options.broadcast && prefixes.length === 0 && client.prefixes.size === 0 ? [''] : prefixes) {
      client.prefixes.add(prefix)
      const known = this.#prefixes.get(prefix)
      if (known === undefined) this.#prefixes.set(prefix, { clients: new Set([client]), changed: new Map() })
      else known.clients.add(client)
    }
    if (this.#isObserving) ready()
    else this.#waiting.push(ready)
    this.#stop ??= this.#cluster.observe(this, () => {
      this.#isObserving = true
      for (const next of this.#waiting.splice(0)) next()
    })
  }

  /**
   * Turns CLIENT TRACKING off for a client. Its ID stays in the table of read keys (`#readers`)
   * until the key changes or `remember` prunes the ID. After the last client, the table is cleared.
   */
  turnOff(session: TrackedSession): void {
    const client = session.tracking
    if (client === null) return
    session.tracking = null
    client.link?.detach(client)
    this.#clients.delete(session.id)
    this.#changed.delete(client)
    for (const name of client.prefixes) {
      const prefix = this.#prefixes.get(name)
      prefix?.clients.delete(client)
      if (prefix?.clients.size === 0) this.#prefixes.delete(name)
    }
    if (this.#clients.size > 0) return
    this.#stop?.()
    this.#stop = null
    this.#isObserving = false
    this.#forgetAll()
  }

  /** Records that a client has read a key, so that it is told of the next change. */
  remember(key: string, client: TrackedClient): void {
    const readers = this.#readers.get(key)
    if (readers !== undefined) {
      readers.add(client.session.id)
      if (readers.size > 2 * this.#clients.size)
        for (const id of readers) if (!this.#clients.has(id)) readers.delete(id)
      return
    }
    this.#readers.set(key, new Set([client.session.id]))
    this.#keyBytes += key.length
    ;(this.#filter[bucketOf(key)] as number)++
    this.#forgetOldest()
  }

  /** Whether a key, tracked or not, may have changed since `changes` had the value `since`. */
  mayHaveChanged(key: string, since: number): boolean {
    return this.#lastWideChange > since || (this.#lastChange[bucketOf(key) % CHANGE_BUCKETS] as number) > since
  }

  changed(key: string, _database: number, _event: KeyEvent, origin: string): void {
    const bucket = bucketOf(key)
    this.#lastChange[bucket % CHANGE_BUCKETS] = ++this.changes
    if (this.#filter[bucket] !== 0) this.#invalidate(key, origin)
    // Return early, to avoid creating an iterator for each change in the cluster.
    if (this.#prefixes.size === 0) return
    for (const [prefix, { changed }] of this.#prefixes) {
      if (!key.startsWith(prefix)) continue
      changed.set(key, origin)
      this.#sendSoon()
    }
  }

  /**
   * Tells the tracking clients that all keys with `prefix` were invalidated. A client in broadcast
   * mode whose prefix overlaps is told to drop its whole cache, because the names of the
   * invalidated keys are not known. O(keys).
   */
  invalidated(prefix: string): void {
    this.#lastWideChange = ++this.changes
    for (const key of this.#readers.keys()) if (key.startsWith(prefix)) this.#invalidate(key, '')
    for (const [name, { clients }] of this.#prefixes)
      if (name.startsWith(prefix) || prefix.startsWith(name)) for (const client of clients) client.invalidate(null)
  }

  reset(): void {
    this.#lastWideChange = ++this.changes
    this.#forgetAll()
    this.#changed.clear()
    for (const { changed } of this.#prefixes.values()) changed.clear()
    for (const client of this.#clients.values()) client.invalidate(null)
  }

  #invalidate(key: string, origin: string): void {
    const readers = this.#readers.get(key)
    if (readers === undefined) return
    this.#readers.delete(key)
    this.#keyBytes -= key.length
    ;(this.#filter[bucketOf(key)] as number)--
    for (const id of readers) {
      const client = this.#clients.get(id)
      if (client === undefined || client.options.broadcast) continue
      if (isOwn(client, origin)) {
        // The client has NOLOOP set and made this change itself, so it gets no invalidation. Keep
        // tracking the key for this client anyway. Another member may have reported the change
        // late, after the client has already read and cached the key again.
        this.remember(key, client)
        continue
      }
      const changed = this.#changed.get(client)
      if (changed === undefined) this.#changed.set(client, new Set([key]))
      else changed.add(key)
      this.#sendSoon()
    }
  }

  #forgetAll(): void {
    this.#readers.clear()
    this.#keyBytes = 0
    this.#filter.fill(0)
  }

  #forgetOldest(): void {
    for (const key of this.#readers.keys()) {
      if (this.#readers.size <= this.#maxKeys && this.#keyBytes <= this.#maxKeys * BYTES_PER_KEY) return
      this.#invalidate(key, '')
    }
  }

  #sendSoon(): void {
    if (this.#isDue) return
    this.#isDue = true
    this.#clock.soon(() => {
      this.#isDue = false
      this.#send()
    })
  }

  #send(): void {
    // Send one key in each message, as Redis does.
    for (const [client, keys] of this.#changed) for (const key of keys) client.invalidate([key])
    this.#changed.clear()
    for (const { clients, changed } of this.#prefixes.values()) {
      if (changed.size === 0) continue
      for (const client of clients) {
        const keys = [...changed]
          .filter(([key, origin]) => !isOwn(client, origin) && client.mayKnow(key))
          .map(([key]) => key)
        if (keys.length > 0) client.invalidate(keys)
      }
      changed.clear()
    }
  }
}

/**
 * Returns the index of the key's counter in the filter of tracked keys. The index comes from an
 * FNV-1a hash of the key's last characters.
 */
function bucketOf(key: string): number {
  let hash = 0x811c9dc5
  for (let i = Math.max(0, key.length - HASHED_LENGTH); i < key.length; i++)
    hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  return (hash ^ (hash >>> 16)) & (FILTER_BUCKETS - 1)
}

/** Whether the client itself has made the change, and has asked not to be told (NOLOOP). */
function isOwn(client: TrackedClient, origin: string): boolean {
  return origin !== '' && client.origin === origin
}
