/**
 * JackdawClient: the client for a cluster. Every member serves every key, so the addresses of any
 * members are sufficient.
 *
 * Concurrent calls may use different connections, so they have no order. Use `await` between calls
 * or `pipeline` if the order matters. Every call accepts `signal` and `timeoutMs`, and rejects with
 * the classes in errors.ts.
 *
 * After a lost connection, the client retries reads and idempotent writes (`set` without a
 * condition, `setMany`, `delete`, `expire`, `persist`, `flush`). It does not retry `increment` or a
 * `set` with a condition, which then fail with `OutcomeUnknownError`.
 *
 * The examples assume `const cache = new JackdawClient(...)` and an empty cache.
 */
import { NotJsonError, ServerError } from './errors.ts'
import { parseInfo, type ServerInfo } from './info.ts'
import { type AsJson, jsonTextOf, parseJson, toJson } from './json.ts'
import { type JsonLoadOptions, type LoadCounters, type LoadOptions, Loads } from './loads.ts'
import { NearCache } from './near-cache.ts'
import {
  type ClientOptions,
  checkKey,
  checkObject,
  checkSignal,
  checkTags,
  checkTtl,
  checkWhole,
  expiryWords,
  readOptions,
  tagWords,
} from './options.ts'
import { type KeysOptions, type SearchOptions, scan, search } from './pages.ts'
import { keysOf, natureOf, refuseUnshareable } from './raw-commands.ts'
import { arrayOf, bytesOf, bytesOrNull, entryOrNull, numberOf, type StoredEntry } from './reply-shape.ts'
import type { Effect } from './request.ts'
import type { Argument, Reply } from './resp.ts'
import type { ConnectionCounters } from './router.ts'
import { type CallOptions, type Command, READ, Sender, type TtlOptions, type WriteOptions } from './sender.ts'
import { untilAborted } from './single-flight.ts'

/** A key is any sequence of bytes. A string is encoded as UTF-8. */
export type Key = string | Uint8Array
export type Value = string | Uint8Array

export interface SetOptions extends WriteOptions {
  /** Stores the value only if the key does not exist. */
  readonly ifAbsent?: boolean | undefined
  /** Stores the value only if the key exists. */
  readonly ifPresent?: boolean | undefined
  /** Stores the value only if the key still has this version, which `getEntry` returned. */
  readonly ifVersion?: string | undefined
  /**
   * Stores the value as JSON, which HTTP returns unchanged. The server rejects invalid JSON.
   * Default: the value is a string.
   */
  readonly json?: boolean | undefined
}

export interface RepeatOptions extends CallOptions {
  /**
   * Set this to true if executing the commands twice has the same result as executing them once.
   * The client may then send them again when their outcome is unknown. Default false.
   */
  readonly idempotent?: boolean | undefined
}

export interface InvalidationResult {
  /**
   * The names of the members that did not respond. Each of them applies the invalidation once it is
   * reachable again.
   */
  readonly unreached: readonly string[]
}

export interface ClientCounters extends ConnectionCounters, LoadCounters {
  /**
   * The number of reads that the near cache (option `near`) has answered from the memory of this
   * process.
   */
  readonly nearHits: number
}

/**
 * Methods such as `getMany` make one call for each key, and run at most this many calls
 * concurrently. The limit keeps the values in flight within the memory of client and server.
 */
const CALLS_AT_A_TIME = 64
/**
 * Methods such as `setMany` make one call for each key. When the values of the calls in flight
 * total this many bytes, the method waits for those calls before it starts more.
 */
const BYTES_AT_A_TIME = 4 * 1024 * 1024
const DEFAULT_LEASE_MS = 10_000
/** The members that an INVALIDATE has not reached, in its status. */
const UNREACHED = /^OK unreached: (.+)/
const NO_KEY = -2
const NO_EXPIRY = -1

export class JackdawClient {
  readonly #sender: Sender
  readonly #near: NearCache | null
  readonly #loads: Loads

  /**
   * Creates a client, which does not connect until its first call. Throws `RangeError` or
   * `TypeError` for invalid options.
   *
   * @example
   * const cache = new JackdawClient({ addresses: ['jackdaw:6379'] })
   * await cache.ping()
   * await cache.close()
   */
  constructor(options: ClientOptions = {}) {
    const settings = readOptions(options)
    this.#sender = new Sender(settings)
    this.#near = settings.near.length === 0 ? null : new NearCache(settings)
    this.#loads = new Loads(this.#sender, this.#near, settings.clock)
  }

  /**
   * Returns the value, or null if the key does not exist.
   *
   * @example
   * await cache.set('icon', Uint8Array.of(1, 2, 3))
   * console.log(await cache.get('icon')) // <Buffer 01 02 03>
   */
  async get(key: Key, options: CallOptions = {}): Promise<Buffer | null> {
    if (this.#near?.covers(key) !== true) return bytesOrNull(await this.#read(key, ['GET', key], options))
    return (await this.#nearOrStored(key, options))?.value ?? null
  }

  #nearOrStored(key: Key, options: CallOptions): Promise<StoredEntry | null> {
    if (this.#near?.covers(key) !== true) return this.getEntry(key, options)
    const { signal, ...shared } = checkObject(options)
    checkSignal(signal)
    return untilAborted(
      this.#near.read(key, () => this.getEntry(key, shared)),
      signal,
    )
  }

  /**
   * Returns the value as UTF-8.
   *
   * @example
   * await cache.set('greeting', 'hello')
   * console.log(await cache.getText('greeting')) // hello
   * console.log(await cache.getText('missing')) // null
   */
  async getText(key: Key, options: CallOptions = {}): Promise<string | null> {
    return (await this.get(key, options))?.toString() ?? null
  }

  /**
   * Returns the parsed JSON value, or null if the key does not exist. `T` is not checked. A value
   * that was stored as text is returned as a string. Rejects with `NotJsonError` for other bytes.
   *
   * @example
   * await cache.setJson('user:7', { name: 'Ada' })
   * console.log(await cache.getJson('user:7')) // { name: 'Ada' }
   */
  async getJson<T = unknown>(key: Key, options: CallOptions = {}): Promise<AsJson<T> | null> {
    const entry = await this.#nearOrStored(key, options)
    return entry === null ? null : parseJson<T>(key, jsonTextOf(entry))
  }

  /**
   * Returns the value with its type and time to live, or null if the key does not exist.
   *
   * @example
   * await cache.set('price', '5')
   * const { version } = await cache.getEntry('price')
   * console.log(await cache.set('price', '6', { ifVersion: version })) // true
   */
  async getEntry(key: Key, options: CallOptions = {}): Promise<StoredEntry | null> {
    return entryOrNull(await this.#read(key, ['GETENTRY', key], options))
  }

  /**
   * Stores a value. Returns false if a condition such as `ifAbsent` was not met.
   *
   * @example
   * await cache.set('greeting', 'hello', { ttlMs: 60_000 })
   * console.log(await cache.set('greeting', 'hi', { ifAbsent: true })) // false
   */
  async set(key: Key, value: Value, options: SetOptions = {}): Promise<boolean> {
    const { ttlMs, tags, ifAbsent = false, ifPresent = false, ifVersion, json = false, ...call } = checkObject(options)
    const condition: Argument[] = []
    if (ifAbsent) condition.push('NX')
    if (ifPresent) condition.push('XX')
    if (ifVersion !== undefined) condition.push('IFVERSION', ifVersion)
    if (Number(ifAbsent) + Number(ifPresent) + Number(ifVersion !== undefined) > 1)
      throw new TypeError('ifAbsent, ifPresent and ifVersion are mutually exclusive')
    const command = [json ? 'SETJSON' : 'SET', key, value, ...expiryWords(ttlMs), ...condition, ...tagWords(tags)]
    return (await this.#write(key, command, condition.length > 0 ? 'once' : 'repeatable', call)) !== null
  }

  /**
   * Stores a value as JSON. Throws `TypeError` for values that JSON does not support, such as
   * `undefined`.
   *
   * @example
   * await cache.setJson('user:7', { name: 'Ada' }, { ttlMs: 60_000, tags: ['users'] })
   */
  async setJson(key: Key, value: unknown, options: Omit<SetOptions, 'json'> = {}): Promise<boolean> {
    return this.set(key, toJson(value), { ...checkObject(options), json: true })
  }

  /**
   * Replaces a JSON value by the result of `change`, and returns the new value. `change` receives
   * the current value, or null if the key does not exist. If another client writes the key in the
   * meantime, `change` is called again with the new value. Rejects with `NotJsonError` if the value
   * was stored as text.
   *
   * Without `ttlMs`, the key keeps its remaining TTL. Without `tags`, it keeps its tags.
   * `timeoutMs` applies to each read and write.
   *
   * @example
   * console.log(await cache.updateJson('cart:7', (cart) => [...(cart ?? []), 'pen'])) // [ 'pen' ]
   */
  async updateJson<T>(
    key: Key,
    change: (value: AsJson<T> | null) => T | AsJson<T> | Promise<T | AsJson<T>>,
    options: WriteOptions = {},
  ): Promise<T | AsJson<T>> {
    const { ttlMs, tags, ...call } = checkObject(options)
    const expiry = expiryWords(ttlMs)
    const tagged = tags === undefined ? ['KEEPTAGS'] : tagWords(tags)
    for (;;) {
      const entry = await this.getEntry(key, call)
      if (entry?.json === false) throw new NotJsonError(Buffer.from(key).toString())
      const value = await change(entry === null ? null : parseJson<T>(key, entry.value))
      const condition = entry === null ? ['NX'] : ['IFVERSION', entry.version]
      const command = [
        'SETJSON',
        key,
        toJson(value),
        ...(ttlMs === undefined ? ['KEEPTTL'] : expiry),
        ...condition,
        ...tagged,
      ]
      if ((await this.#write(key, command, 'once', call)) !== null) return value
    }
  }

  /**
   * Deletes keys and returns how many existed. The count can be too low if a deletion was repeated
   * after a lost connection. `timeoutMs` applies to each key.
   *
   * @example
   * await cache.set('user:7', 'Ada')
   * console.log(await cache.delete(['user:7', 'missing'])) // 1
   */
  async delete(keys: Key | readonly Key[], options: CallOptions = {}): Promise<number> {
    const list = typeof keys === 'string' || keys instanceof Uint8Array ? [keys] : keys
    const deleted = await each(list, async (key) =>
      numberOf(await this.#write(key, ['DEL', key], 'repeatable', options)),
    )
    return deleted.reduce((sum, one) => sum + one, 0)
  }

  /**
   * Deletes all keys with a prefix, page by page, and returns their number. Keys that are written
   * in the meantime may remain.
   *
   * @example
   * await cache.setMany([['user:7', 'Ada'], ['user:8', 'Grace']])
   * console.log(await cache.deleteByPrefix('user:')) // 2
   */
  async deleteByPrefix(prefix: Key, options: CallOptions = {}): Promise<number> {
    if (checkKey(prefix).length === 0) throw new RangeError('the prefix is empty; use flush() to delete all keys')
    return this.#loads.endedBy(null, async () => {
      let deleted = 0
      for await (const keys of search(this.#sender, { ...checkObject(options), prefix }, false))
        deleted += await this.delete(keys, options)
      return deleted
    })
  }

  /**
   * Deletes all keys that were written with any of up to 64 tags, in a time that does not depend on
   * the number of keys. The call resolves even if some members did not respond, and its result
   * names these members.
   *
   * @example
   * await cache.set('user:7', 'Ada', { tags: ['users'] })
   * console.log(await cache.invalidateTags(['users'])) // { unreached: [] }
   * console.log(await cache.getText('user:7')) // null
   */
  async invalidateTags(tags: readonly Key[], options: CallOptions = {}): Promise<InvalidationResult> {
    const command = ['INVALIDATE', 'TAG', ...checkTags(tags)]
    if (tags.length === 0) return { unreached: [] }
    return this.#loads.endedBy({ tags }, () => this.#invalidate(command, options))
  }

  /**
   * Same as `invalidateTags`, for the keys with a prefix of 1 to 254 bytes.
   *
   * @example
   * await cache.set('user:7', 'Ada')
   * console.log(await cache.invalidatePrefix('user:')) // { unreached: [] }
   * console.log(await cache.getText('user:7')) // null
   */
  async invalidatePrefix(prefix: Key, options: CallOptions = {}): Promise<InvalidationResult> {
    return this.#loads.endedBy(null, () => this.#invalidate(['INVALIDATE', 'PREFIX', prefix], options))
  }

  /**
   * Returns the values in the order of the keys, with null for missing ones. `timeoutMs` applies to
   * each key.
   *
   * @example
   * await cache.set('user:7', 'Ada')
   * console.log(await cache.getMany(['user:7', 'missing'])) // [ <Buffer 41 64 61>, null ]
   */
  getMany(keys: readonly Key[], options: CallOptions = {}): Promise<(Buffer | null)[]> {
    return each(keys, (key) => this.get(key, options))
  }

  /**
   * Stores all pairs. `timeoutMs` applies to each of them. If the call rejects, some pairs may have
   * been stored.
   *
   * @example
   * await cache.setMany([['user:7', 'Ada'], ['user:8', 'Grace']], { ttlMs: 60_000 })
   */
  async setMany(entries: Iterable<readonly [Key, Value]>, options: WriteOptions = {}): Promise<void> {
    const set = async (pair: readonly [Key, Value]): Promise<void> => {
      await this.set(...checkPair(pair), options)
    }
    await each(entries, set, (pair) => pair?.[1]?.length ?? 0)
  }

  /**
   * Same as `getMany` for JSON.
   *
   * @example
   * await cache.setJson('user:7', { name: 'Ada' })
   * console.log(await cache.getManyJson(['user:7', 'missing'])) // [ { name: 'Ada' }, null ]
   */
  getManyJson<T = unknown>(keys: readonly Key[], options: CallOptions = {}): Promise<(AsJson<T> | null)[]> {
    return each(keys, (key) => this.getJson<T>(key, options))
  }

  /**
   * Same as `setMany` for JSON.
   *
   * @example
   * const users = [{ id: 7, name: 'Ada' }, { id: 8, name: 'Grace' }]
   * await cache.setManyJson(users.map((user) => [`user:${user.id}`, user]), { ttlMs: 60_000 })
   */
  async setManyJson(entries: Iterable<readonly [Key, unknown]>, options: WriteOptions = {}): Promise<void> {
    const texts = Array.from(checkList(entries), checkPair).map(([key, value]) => [key, toJson(value)] as const)
    await each(
      texts,
      ([key, text]) => this.set(key, text, { ...checkObject(options), json: true }),
      ([, text]) => text.length,
    )
  }

  /**
   * Returns the stored value. If there is none, it calls `load`, stores the result and returns it.
   * Concurrent callers for one key share one read and one `load`, with the options of the first
   * caller. They all receive the same buffer. If `load` throws, they all receive its error, and
   * nothing is cached.
   *
   * Errors of the cache do not reject the call: if the read fails, `load` is called, and if the
   * value cannot be stored, it is still returned. `counters()` counts both kinds of failure.
   * `timeoutMs` applies to the read and again to the write, but not to `load`. A caller's `signal`
   * ends the call for this caller, also during `load`: `AbortSignal.timeout(500)`.
   *
   * If any client sets the key during the load, the loaded value is not stored. A deletion by
   * another client prevents storing only with `leaseMs`. After a write by this client, later
   * callers start a new load.
   *
   * @example
   * const render = async () => '<h1>Home</h1>'
   * const page = await cache.getOrSet('page:home', render, { ttlMs: 60_000 })
   * console.log(page.toString()) // <h1>Home</h1>
   */
  async getOrSet(key: Key, load: () => Value | Promise<Value>, options: LoadOptions = {}): Promise<Buffer> {
    checkLoad(load)
    return this.#loads.getOrSet(key, load, options, 'SET')
  }

  /**
   * Same as `getOrSet` for JSON. Every caller receives its own object, which has been through JSON
   * even if it was just loaded. Stored text is parsed if it is a JSON object or array, and is
   * otherwise returned as a string.
   *
   * @example
   * const loadUser = async (id) => ({ id, name: 'Ada' })
   * const user = await cache.getOrSetJson('user:7', () => loadUser(7), { ttlMs: 30_000 })
   * console.log(user.name) // Ada
   */
  async getOrSetJson<T>(key: Key, load: () => T | Promise<T>, options: JsonLoadOptions<T> = {}): Promise<AsJson<T>> {
    checkLoad(load)
    return parseJson<T>(key, await this.#loads.getOrSet(key, load, options, 'SETJSON'))
  }

  /**
   * Like `getOrSetJson`, but takes a lease on the key first, so that only one of all client
   * processes calls `compute`. The other processes wait for its value. The value is not stored if
   * the key is written, deleted or invalidated meanwhile, or if `compute` takes longer than
   * `leaseMs` (default 10 s).
   *
   * @example
   * const buildReport = async () => ({ orders: 42 })
   * console.log(await cache.getOrCompute('report', 60_000, buildReport)) // { orders: 42 }
   */
  async getOrCompute<T>(
    key: Key,
    ttlMs: number,
    compute: () => T | Promise<T>,
    options: Omit<JsonLoadOptions<T>, 'ttlMs'> = {},
  ): Promise<AsJson<T>> {
    const { leaseMs = DEFAULT_LEASE_MS, ...others } = checkObject(options)
    return this.getOrSetJson(key, compute, { ...others, leaseMs, ttlMs: checkTtl(ttlMs) })
  }

  /**
   * Adds `by` to the integer that is stored under the key, and returns the sum. A missing key
   * counts as 0. The result is exact up to 2^53. Use `command(['INCRBY', ...])` for larger numbers.
   * `ttlMs` applies if the key has no TTL yet, so a counter expires `ttlMs` after its first
   * increment.
   *
   * @example
   * console.log(await cache.increment('requests:ada', 1, { ttlMs: 60_000 })) // 1
   * console.log(await cache.increment('score', 10)) // 10
   */
  async increment(key: Key, by: number = 1, options: TtlOptions = {}): Promise<number> {
    checkWhole('the increment', by, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)
    const { ttlMs, ...call } = checkObject(options)
    if (ttlMs === undefined) return numberOf(await this.#write(key, ['INCRBY', key, by], 'once', call))
    const [sum] = arrayOf(
      await this.#write(key, ['INCREX', key, 'BYINT', by, ...expiryWords(ttlMs), 'ENX'], 'once', call),
    )
    return numberOf(sum)
  }

  /**
   * Returns the remaining time in milliseconds, `Infinity` if the value does not expire, or null if
   * the key does not exist.
   *
   * @example
   * await cache.set('greeting', 'hello')
   * console.log(await cache.ttl('greeting')) // Infinity
   * console.log(await cache.ttl('missing')) // null
   */
  async ttl(key: Key, options: CallOptions = {}): Promise<number | null> {
    const left = numberOf(await this.#read(key, ['PTTL', key], options))
    if (left === NO_KEY) return null
    return left === NO_EXPIRY ? Infinity : left
  }

  /**
   * Sets the time to live of a key. Returns false if the key does not exist.
   *
   * @example
   * await cache.set('greeting', 'hello')
   * console.log(await cache.expire('greeting', 60_000)) // true
   */
  async expire(key: Key, ttlMs: number, options: CallOptions = {}): Promise<boolean> {
    return numberOf(await this.#write(key, ['PEXPIRE', key, checkTtl(ttlMs)], 'repeatable', options)) === 1
  }

  /**
   * Removes the time to live. Returns false if there was none, or if the key does not exist.
   *
   * @example
   * await cache.set('greeting', 'hello', { ttlMs: 60_000 })
   * console.log(await cache.persist('greeting')) // true
   */
  async persist(key: Key, options: CallOptions = {}): Promise<boolean> {
    return numberOf(await this.#write(key, ['PERSIST', key], 'repeatable', options)) === 1
  }

  /**
   * Returns keys by prefix and suffix, sorted by their bytes. The loop requests one page at a time.
   * Bytes that are not UTF-8 become U+FFFD.
   *
   * @example
   * await cache.setMany([['user:7', 'Ada'], ['cart:7', 'pen']])
   * for await (const key of cache.search({ prefix: 'user:' })) console.log(key) // user:7
   */
  async *search(options: SearchOptions = {}): AsyncGenerator<string, void, undefined> {
    for await (const key of this.searchBytes(options)) yield key.toString()
  }

  /**
   * Same as `search`, for keys of any bytes.
   *
   * @example
   * const prefix = Uint8Array.of(0xff)
   * await cache.set(Uint8Array.of(0xff, 0x01), 'hello')
   * for await (const key of cache.searchBytes({ prefix })) console.log(key) // <Buffer ff 01>
   */
  async *searchBytes(options: SearchOptions = {}): AsyncGenerator<Buffer, void, undefined> {
    for await (const keys of search(this.#sender, options, false)) yield* keys
  }

  /**
   * Same as `search`, with the value of each key.
   *
   * @example
   * await cache.set('user:7', 'Ada')
   * for await (const [key, value] of cache.searchEntries({ prefix: 'user:' }))
   *   console.log(key, value.toString()) // user:7 Ada
   */
  async *searchEntries(options: SearchOptions = {}): AsyncGenerator<[key: string, value: Buffer], void, undefined> {
    for await (const items of search(this.#sender, options, true)) {
      for (let i = 0; i < items.length; i += 2) yield [String(items[i]), items[i + 1] as Buffer]
    }
  }

  /**
   * Same as `searchEntries` with the values of `getJson`. Collections are left out.
   *
   * @example
   * await cache.setJson('user:7', { name: 'Ada' })
   * for await (const [key, user] of cache.searchJson({ prefix: 'user:' }))
   *   console.log(key, user.name) // user:7 Ada
   */
  async *searchJson<T = unknown>(
    options: SearchOptions = {},
  ): AsyncGenerator<[key: string, value: AsJson<T>], void, undefined> {
    const { signal, timeoutMs } = checkObject(options)
    // SEARCH does not say whether a value is text or JSON, so each entry is read by itself.
    const read = (key: Buffer): Promise<StoredEntry | null> =>
      this.getEntry(key, { signal, timeoutMs }).catch((error) => {
        if (error instanceof ServerError && error.message.startsWith('WRONGTYPE')) return null
        throw error
      })
    for await (const keys of search(this.#sender, options, false)) {
      for (let at = 0; at < keys.length; at += CALLS_AT_A_TIME) {
        const some = keys.slice(at, at + CALLS_AT_A_TIME)
        for (const [i, entry] of (await Promise.all(some.map(read))).entries())
          if (entry !== null) yield [String(some[i]), parseJson<T>(String(some[i]), jsonTextOf(entry))]
      }
    }
  }

  /**
   * Returns all keys, unsorted. A key that exists during the whole iteration is returned at least
   * once. It may be returned twice while members join or leave the cluster.
   *
   * @example
   * await cache.setMany([['user:7', 'Ada'], ['cart:7', 'pen']])
   * for await (const key of cache.keys({ match: 'user:*' })) console.log(key) // user:7
   */
  async *keys(options: KeysOptions = {}): AsyncGenerator<string, void, undefined> {
    for await (const key of this.keysBytes(options)) yield key.toString()
  }

  /**
   * Same as `keys`, for keys of any bytes.
   *
   * @example
   * await cache.set(Uint8Array.of(0xff, 0x01), 'hello')
   * for await (const key of cache.keysBytes()) console.log(key) // <Buffer ff 01>
   */
  async *keysBytes(options: KeysOptions = {}): AsyncGenerator<Buffer, void, undefined> {
    for await (const keys of scan(this.#sender, options)) yield* keys
  }

  /**
   * Returns the number of keys.
   *
   * @example
   * await cache.setMany([['user:7', 'Ada'], ['user:8', 'Grace']])
   * console.log(await cache.size()) // 2
   */
  async size(options: CallOptions = {}): Promise<number> {
    return numberOf(await this.#sender.one(['DBSIZE'], READ, options))
  }

  /**
   * Deletes all keys.
   *
   * @example
   * await cache.set('greeting', 'hello')
   * await cache.flush()
   * console.log(await cache.getText('greeting')) // null
   */
  async flush(options: CallOptions = {}): Promise<void> {
    await this.#loads.endedBy(null, () => this.#sender.one(['FLUSHALL'], { effect: 'repeatable' }, options))
  }

  /**
   * Resolves when a member responds.
   *
   * @example
   * await cache.ping()
   */
  async ping(options: CallOptions = {}): Promise<void> {
    await this.#sender.one(['PING'], READ, options)
  }

  /**
   * Returns the text of INFO from the connected member.
   *
   * @example
   * const text = await cache.info('server')
   * console.log(text.split('\r\n')[0]) // # Server
   */
  async info(section?: string, options: CallOptions = {}): Promise<string> {
    const words = section === undefined ? ['INFO'] : ['INFO', section]
    return bytesOf(await this.#sender.one(words, READ, options)).toString()
  }

  /**
   * Returns the INFO fields of the connected member, grouped by section.
   *
   * @example
   * const { clients } = await cache.stats()
   * const connections = Number(clients.connected_clients)
   * console.log(connections > 0) // true
   */
  async stats(options: CallOptions = {}): Promise<ServerInfo> {
    return parseInfo(await this.info(undefined, options))
  }

  /**
   * Executes any command and returns its reply. Throws `TypeError` for commands that change the
   * state of the connection, because all calls share that connection.
   *
   * @example
   * console.log(await cache.command(['HSET', 'user:7', 'name', 'Ada'])) // 1
   * console.log(String(await cache.command(['HGET', 'user:7', 'name']))) // Ada
   */
  async command(words: Command, options: RepeatOptions = {}): Promise<Exclude<Reply, ServerError>> {
    const [reply] = await this.#raw([words], options)
    return reply as Exclude<Reply, ServerError>
  }

  /**
   * Executes several commands in order on one connection. Commands of other calls may run between
   * them. A command that fails is not repeated, and its error takes the place of its reply in the
   * result. Without `idempotent`, the outcome of all commands is unknown if the connection is lost
   * before the last reply.
   *
   * @example
   * const replies = await cache.pipeline([['RPUSH', 'jobs', 'a', 'b'], ['LPOP', 'jobs']])
   * console.log(replies) // [ 2, <Buffer 61> ]
   */
  async pipeline(commands: readonly Command[], options: RepeatOptions = {}): Promise<Reply[]> {
    try {
      return await this.#raw(commands, options)
    } catch (error) {
      if (error instanceof ServerError && commands.length === 1) return [error]
      throw error
    }
  }

  /**
   * Counters of this client since its start.
   *
   * @example
   * const { retries, failedLookUps } = cache.counters()
   * console.log(retries, failedLookUps) // 0 0
   */
  counters(): ClientCounters {
    return { ...this.#sender.router.counters, ...this.#loads.counters, nearHits: this.#near?.hits ?? 0 }
  }

  /**
   * Rejects new calls. Resolves when the current calls have ended and all connections are closed.
   *
   * @example
   * const write = cache.set('greeting', 'hello')
   * await cache.close()
   * console.log(await write) // true
   */
  async close(): Promise<void> {
    await this.#sender.router.close()
    this.#near?.close()
  }

  /**
   * Fails the current calls with `ClientClosedError` and closes all connections immediately.
   *
   * @example
   * const read = cache.get('greeting')
   * cache.destroy()
   * await read.catch((error) => console.log(error.code)) // CLOSED
   */
  destroy(): void {
    this.#near?.close()
    this.#sender.router.destroy()
  }

  /**
   * Calls `close` at the end of a block with `await using`.
   *
   * @example
   * await using cache = new JackdawClient({ addresses: ['jackdaw:6379'] })
   * await cache.set('greeting', 'hello')
   */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #read(key: Key, command: Command, options: CallOptions): Promise<Exclude<Reply, ServerError>> {
    return this.#sender.one(command, { effect: 'read', key }, options)
  }

  #write(key: Key, command: Command, effect: Effect, options: CallOptions): Promise<Exclude<Reply, ServerError>> {
    return this.#loads.endedBy([key], () => this.#sender.one(command, { effect, key }, options))
  }

  async #invalidate(command: Command, options: CallOptions): Promise<InvalidationResult> {
    const status = await this.#sender.one(command, { effect: 'repeatable' }, options)
    return { unreached: UNREACHED.exec(String(status))?.[1]?.split(', ') ?? [] }
  }

  async #raw(commands: readonly Command[], options: RepeatOptions): Promise<Reply[]> {
    const { idempotent = false, ...call } = checkObject(options)
    for (const command of commands) refuseUnshareable(command)
    const nature = natureOf(commands, idempotent)
    const send = () => this.#sender.several(commands, nature, call)
    return nature.effect === 'read' ? send() : this.#loads.endedBy(keysOf(commands), send)
  }
}

/**
 * Throws `TypeError` unless `load` is a function. The check comes before the read: a cache hit
 * never calls `load`, so the mistake would otherwise only show at the first miss.
 */
function checkLoad(load: unknown): void {
  if (typeof load !== 'function') throw new TypeError('load must be a function that returns the value')
}

/**
 * Rejects anything but an iterable object. A string is iterable too, but each of its characters
 * would become a key.
 */
function checkList<T>(items: Iterable<T>): Iterable<T> {
  if (typeof items === 'object' && typeof items?.[Symbol.iterator] === 'function') return items
  throw new TypeError('the keys or pairs must be an array, a Map or another iterable')
}

function checkPair<T>(pair: readonly [Key, T]): readonly [Key, T] {
  if (Array.isArray(pair) && pair.length === 2) return pair
  throw new TypeError('each pair must be an array: [key, value]')
}

/** Returns the results of `call` for each item, in order. Rejects with the first error. */
async function each<T, R>(
  items: Iterable<T>,
  call: (item: T) => Promise<R>,
  bytesOf: (item: T) => number = () => 0,
): Promise<R[]> {
  const results: R[] = []
  let running: Promise<R>[] = []
  let bytes = 0
  for (const item of checkList(items)) {
    running.push(call(item))
    bytes += bytesOf(item)
    if (running.length < CALLS_AT_A_TIME && bytes < BYTES_AT_A_TIME) continue
    results.push(...(await Promise.all(running)))
    running = []
    bytes = 0
  }
  return results.concat(await Promise.all(running))
}
