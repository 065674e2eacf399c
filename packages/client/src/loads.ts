/**
 * Loads the missing values for `JackdawClient.getOrSet`. Concurrent callers for one key share one
 * read of the cache and one call of the load function. If the key is written during a load, the
 * loaded value is not stored, and later callers start a new load.
 *
 * With the option `leaseMs`, several processes share a load too: only the process that holds the
 * lease on the key loads the value. Requests then wait for an unresponsive member instead of
 * failing fast, because otherwise every process would load the value during a failover.
 */

import { randomUUID } from 'node:crypto'
import { type Clock, MAX_TIMER_MS } from './clock.ts'
import { JackdawError, ServerError, TimeoutError } from './errors.ts'
import { loadedJsonOf, toJson } from './json.ts'
import type { NearCache } from './near-cache.ts'
import { checkObject, checkSignal, checkWhole, expiryWords, refuseUnknown, tagLimitError, tagWords } from './options.ts'
import { arrayOf, bytesOrNull, entryOrNull, type StoredEntry } from './reply-shape.ts'
import type { Reply } from './resp.ts'
import type { Command, Sender, TtlOptions } from './sender.ts'
import { idOf, SingleFlight, untilAborted } from './single-flight.ts'

type Key = string | Uint8Array

export interface LoadOptions<T = string | Uint8Array> extends TtlOptions {
  /**
   * The tags of the value, for `invalidateTags`, or a function that returns them for the loaded
   * value. A value with more than 64 tags, or with a tag that does not have 1 to 255 bytes, is
   * returned but not stored. Default: none.
   */
  readonly tags?: readonly Key[] | ((value: T) => readonly Key[]) | undefined
  /**
   * If the value expires within this time, `getOrSet` returns it and loads a new one in the
   * background. Must be less than `ttlMs`. Default 0: no early load.
   */
  readonly refreshMs?: number | undefined
  /**
   * If above 0, a process takes a lease on the key for this many ms (at most 300,000) before it
   * loads the value, so that only one process loads it. A value that is loaded after the lease has
   * expired is not stored. Default: 10,000 for `getOrCompute`, otherwise 0 (no lease).
   */
  readonly leaseMs?: number | undefined
  /**
   * How long a process waits for the value while another process holds the lease. After this time,
   * the waiting process loads the value itself, but does not store it. Default: twice `leaseMs`.
   */
  readonly waitMs?: number | undefined
}

export interface JsonLoadOptions<T = unknown> extends LoadOptions<T> {
  /**
   * The time to live that applies if the loaded value is `null`, which stands for a record that
   * does not exist. Default: `ttlMs`.
   */
  readonly missingTtlMs?: number | undefined
}

interface Load {
  readonly key: Key
  readonly compute: () => Promise<Buffer>
  /**
   * Builds the command that stores the loaded value. The caller appends a condition such as NX.
   * Returns null, and reports the reason, if the value cannot be stored with its tags.
   */
  readonly command: (value: Buffer) => Command | null
  /** Whether the tags are known only once the value is loaded. */
  readonly hasLateTags: boolean
  readonly leaseMs: number
  readonly waitMs: number
  readonly timeoutMs: number | undefined
}

/** The longest lease that the server grants. */
const MAX_LEASE_MS = 300_000
/**
 * While another process holds the lease, this process polls for the value. The pause between polls
 * starts at `FIRST_PAUSE_MS` and doubles up to `MAX_PAUSE_MS`.
 */
const FIRST_PAUSE_MS = 5
const MAX_PAUSE_MS = 100
const NULL = Buffer.from('null')

export interface LoadCounters {
  /** Number of times that `getOrSet` called `load` because the read failed. */
  readonly failedLookUps: number
  /** Number of values that `getOrSet` loaded but could not store. */
  readonly unstored: number
}

export class Loads {
  readonly #sender: Sender
  readonly #near: NearCache | null
  readonly #clock: Clock
  readonly #flights = new SingleFlight<Buffer>()
  /** The early loads that `refreshMs` starts in the background. */
  readonly #refreshes = new SingleFlight<void>()
  #failedLookUps = 0
  #unstored = 0

  constructor(sender: Sender, near: NearCache | null, clock: Clock) {
    this.#clock = clock
    this.#sender = sender
    this.#near = near
  }

  get counters(): LoadCounters {
    return { failedLookUps: this.#failedLookUps, unstored: this.#unstored }
  }

  /**
   * Returns the stored value, or computes and stores it. `name` is the name of the Redis command
   * with which a computed value is stored.
   */
  async getOrSet<T>(
    key: Key,
    loadValue: () => T | Promise<T>,
    options: JsonLoadOptions<T>,
    name: 'SET' | 'SETJSON',
  ): Promise<Buffer> {
    const {
      ttlMs,
      tags = [],
      missingTtlMs,
      refreshMs = 0,
      leaseMs = 0,
      waitMs = 2 * leaseMs,
      timeoutMs,
      signal,
      ...unknown
    } = checkObject(options)
    refuseUnknown(unknown)
    checkSignal(signal)
    checkWhole('refreshMs', refreshMs, 0, Math.max(0, (ttlMs ?? 0) - 1))
    checkWhole('leaseMs', leaseMs, 0, MAX_LEASE_MS)
    checkWhole('waitMs', waitMs, 0, leaseMs === 0 ? 0 : MAX_TIMER_MS)
    if (missingTtlMs !== undefined && name === 'SET') throw new TypeError('missingTtlMs needs JSON values')
    const [expiry, missingExpiry] = [expiryWords(ttlMs), expiryWords(missingTtlMs)]
    const hasLateTags = typeof tags === 'function'
    const knownTags = hasLateTags ? 'unknown' : tags
    let tagged = hasLateTags ? [] : tagWordsOrError(tags)
    const compute = async (): Promise<Buffer> => {
      const value = await loadValue()
      if (hasLateTags) tagged = tagWordsOrError(tags(value))
      return name === 'SET' ? loadedBytes(value) : Buffer.from(toJson(value))
    }
    const isMissing = (value: Buffer): boolean => missingTtlMs !== undefined && value.equals(NULL)
    const command = (value: Buffer): Command | null => {
      if (!(tagged instanceof Error))
        return [name, key, value, ...(isMissing(value) ? missingExpiry : expiry), ...tagged]
      this.#sender.reportUnsent(name, tagged)
      return null
    }
    const load: Load = { key, compute, command, hasLateTags, leaseMs, waitMs, timeoutMs }
    const id = idOf(key)
    const fetch = async (written: AbortSignal, seal: () => void): Promise<Buffer> => {
      const found = await this.#lookUp(load, refreshMs > 0 || name === 'SETJSON').catch(
        leaseMs > 0 ? timeoutAsNull : noError,
      )
      if (found === undefined) this.#failedLookUps++
      if (found === null && leaseMs > 0) {
        // Stop sharing this load as soon as the computation starts, because another process may
        // invalidate the key while it runs. After `seal()`, a new caller reads the key again
        // instead of accepting the computed value.
        const sealAndCompute = (): Promise<Buffer> => {
          seal()
          return compute()
        }
        return this.#fillOrWait({ ...load, compute: sealAndCompute }, written)
      }
      // On a miss, load the value and store it with NX, so that it does not overwrite a value that
      // another process has written during the load.
      if (!found) return this.#fill(load, ['NX'], written)
      // Refresh in the background. An error of the load is ignored, because the stored value is
      // still valid.
      if (found.ttlMs < refreshMs && !isMissing(found.value))
        this.#refreshes
          .fly(id, (signal) => this.#refresh(load, refreshMs, found.version, signal), knownTags)
          .catch(() => {})
      return name === 'SETJSON' ? loadedJsonOf(found) : found.value
    }
    return untilAborted(this.#flights.fly(id, fetch, knownTags), signal)
  }

  /**
   * Tries to take the lease on the key, and loads the value if that succeeds. If another process
   * holds the lease, polls until that process has stored the value. Polling is used because the
   * blocking BGETLEASE would delay all other calls on the shared connection.
   */
  async #fillOrWait(load: Load, written: AbortSignal): Promise<Buffer> {
    const clock = this.#clock
    const untilMs = clock.now() + load.waitMs
    const holder = randomUUID()
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
      const lease = await this.#getLease(load, 0, holder).catch(timeoutAsNull)
      if (lease === undefined) {
        this.#failedLookUps++
        return this.#fill(load, ['NX'], written)
      }
      if (lease?.value) return lease.value
      if (lease?.token) return this.#fill(load, ['IFLEASE', lease.token], written)
      if (clock.now() >= untilMs) break
      await new Promise<void>((resolve) => clock.after(Math.min(pauseMs, untilMs - clock.now()), resolve, true))
    }
    this.#unstored++
    return load.compute()
  }

  async #refresh(load: Load, refreshMs: number, version: string, written: AbortSignal): Promise<void> {
    if (load.leaseMs === 0) await this.#fill(load, ['IFVERSION', version], written)
    else {
      const { token } = await this.#getLease(load, refreshMs, randomUUID())
      if (token !== null) await this.#fill(load, ['IFLEASE', token], written)
    }
  }

  /**
   * Computes the value and stores it if `condition` holds. If the computation or the write ends
   * with an error, this process releases its lease on the key, so that another process can load the
   * value at once.
   */
  async #fill(load: Load, condition: Command, written: AbortSignal): Promise<Buffer> {
    const token = condition[0] === 'IFLEASE' ? condition[1] : undefined
    // The invalidation of any tag aborts a load whose tags are unknown. With a lease, the value is
    // sent nevertheless, because the server drops it if one of its own tags was invalidated.
    const signal = load.hasLateTags && token !== undefined ? undefined : written
    let reply: Reply | undefined
    try {
      const value = await load.compute()
      this.#near?.drop(load.key)
      const command = load.command(value)
      if (command !== null) reply = await this.#send(load, [...command, ...condition], signal).catch(noError)
      this.#near?.drop(load.key)
      if ((reply === undefined || (reply === null && token !== undefined)) && !written.aborted) this.#unstored++
      return value
    } finally {
      if (reply === undefined && token !== undefined) this.#send(load, ['DELLEASE', load.key, token]).catch(() => {})
    }
  }

  /**
   * Asks for the lease. If a reply is lost, the next request with the same `holder` gets the lease
   * that the first one was granted.
   */
  async #getLease(
    load: Load,
    refreshMs: number,
    holder: string,
  ): Promise<{ readonly value: Buffer | null; readonly token: Buffer | null }> {
    const command = ['GETLEASE', load.key, load.leaseMs, 'REFRESH', refreshMs]
    const reply = await this.#send(load, [...command, 'HOLDER', holder]).catch((error: unknown) => {
      // A member of version 0.8.0 does not know HOLDER.
      if (error instanceof ServerError && error.message.startsWith('ERR syntax error')) return this.#send(load, command)
      throw error
    })
    const [value, token] = arrayOf(reply)
    return { value: bytesOrNull(value), token: bytesOrNull(token) }
  }

  #send({ key, leaseMs, timeoutMs }: Load, command: Command, signal?: AbortSignal): Promise<Reply> {
    return this.#sender.one(command, { key, impatient: leaseMs === 0, effect: 'repeatable' }, { timeoutMs, signal })
  }

  /**
   * Reads the key. If `whole` is false, the caller needs only the value: a plain GET may then be
   * used, and the result has placeholders for the time to live and the version.
   */
  async #lookUp({ key, leaseMs, timeoutMs }: Load, whole: boolean): Promise<StoredEntry | null> {
    const read = (name: string) =>
      this.#sender.one([name, key], { key, impatient: leaseMs === 0, effect: 'read' }, { timeoutMs })
    const readEntry = async (): Promise<StoredEntry | null> => entryOrNull(await read('GETENTRY'))
    if (this.#near?.covers(key)) return this.#near.read(key, readEntry)
    if (whole) return readEntry()
    const value = bytesOrNull(await read('GET'))
    return value === null ? null : { value, json: false, ttlMs: Infinity, version: '' }
  }

  /**
   * Runs `write`, and discards this client's local state for the keys that it changes: their near
   * cache entries and their loads in progress. Both may hold the old value, so they are discarded
   * before the write and again after it. `keys` is a list of keys, a list of tags, or `null` if any
   * key may change.
   */
  async endedBy<T>(
    keys: readonly Key[] | { readonly tags: readonly Key[] } | null,
    write: () => Promise<T>,
  ): Promise<T> {
    const end = (): void => {
      if (this.#near !== null) {
        // An invalidation by tag clears the whole near cache, which does not know the tags of its
        // values.
        if (keys === null || 'tags' in keys) this.#near.drop(null)
        else for (const key of keys) this.#near.drop(key)
      }
      for (const flights of [this.#flights, this.#refreshes]) {
        if (flights.size === 0) continue
        if (keys === null) flights.endAll()
        else if ('tags' in keys) flights.endTagged(keys.tags.map(idOf))
        else for (const key of keys) flights.end(idOf(key))
      }
    }
    end()
    try {
      return await write()
    } finally {
      end()
    }
  }
}

/**
 * Swallows an error of the cache and returns `undefined`. Rethrows any other error, such as an
 * invalid argument.
 */
function noError(error: unknown): undefined {
  if (!(error instanceof JackdawError)) throw error
}

/**
 * Handles an error of a lease request. Returns `null` for a timeout, so that the caller asks again
 * after a slow failover. Returns `undefined` for other errors of the cache, and rethrows anything
 * else.
 */
function timeoutAsNull(error: unknown): null | undefined {
  return error instanceof TimeoutError ? null : noError(error)
}

function tagWordsOrError(tags: readonly Key[]): Command | RangeError {
  return tagLimitError(tags) ?? tagWords(tags)
}

function loadedBytes(value: unknown): Buffer {
  if (typeof value === 'string') return Buffer.from(value)
  if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  throw new TypeError(
    `load returned ${value === null ? 'null' : typeof value}; getOrSet stores strings and Uint8Arrays, getOrSetJson the rest`,
  )
}
