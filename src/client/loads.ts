/**
 * Loads of `getOrSet`: concurrent callers for one key share one read and one load. A write of the
 * key ends the sharing, and the loaded value is not stored. See `JackdawClient.getOrSet`.
 */
import { JackdawError } from './errors.ts'
import type { NearCache } from './near-cache.ts'
import { checkObject, checkWhole, expiryWords, refuseUnknown } from './options.ts'
import { bytesOrNull, entryOrNull, type StoredEntry } from './reply-shape.ts'
import type { Sender, TtlOptions } from './sender.ts'
import { idOf, SingleFlight, untilAborted } from './single-flight.ts'

type Key = string | Uint8Array

export interface LoadOptions extends TtlOptions {
  /**
   * If the value expires within this time, `getOrSet` returns it and loads a new one in the
   * background, once per process. Must be less than `ttlMs`. Default 0: no early load.
   */
  readonly refreshMs?: number | undefined
}

export interface LoadCounters {
  /** Number of times that `getOrSet` called `load` because the read failed. */
  readonly failedLookUps: number
  /** Number of values that `getOrSet` loaded but could not store. */
  readonly unstored: number
}

export class Loads {
  readonly #sender: Sender
  readonly #near: NearCache | null
  readonly #flights = new SingleFlight<Buffer>()
  /** Loads in the background. */
  readonly #refreshes = new SingleFlight<Buffer>()
  #failedLookUps = 0
  #unstored = 0

  constructor(sender: Sender, near: NearCache | null) {
    this.#sender = sender
    this.#near = near
  }

  get counters(): LoadCounters {
    return { failedLookUps: this.#failedLookUps, unstored: this.#unstored }
  }

  /** `name`: the command that stores the value. */
  async getOrSet(key: Key, load: () => Promise<Buffer>, options: LoadOptions, name: 'SET' | 'SETJSON'): Promise<Buffer> {
    const { ttlMs, refreshMs = 0, timeoutMs, signal, ...unknown } = checkObject(options)
    refuseUnknown(unknown)
    checkWhole('refreshMs', refreshMs, 0, Math.max(0, (ttlMs ?? 0) - 1))
    const expiry = expiryWords(ttlMs)
    const store = async (written: AbortSignal, condition: readonly string[]): Promise<Buffer> => {
      const value = await load()
      this.#near?.drop(key)
      const nature = { key, impatient: true, effect: 'repeatable' } as const
      const stored = await this.#sender
        .one([name, key, value, ...expiry, ...condition], nature, { timeoutMs, signal: written })
        .catch(noError)
      this.#near?.drop(key)
      if (stored === undefined && !written.aborted) this.#unstored++
      return value
    }
    const id = idOf(key)
    const flight = this.#flights.fly(id, async (written) => {
      const found = await this.#lookUp(key, refreshMs > 0, timeoutMs).catch(noError)
      if (found === undefined) this.#failedLookUps++
      // Other processes may have written the key during the load.
      if (!found) return store(written, ['NX'])
      // An error of the source has no effect before the value expires.
      if (found.ttlMs < refreshMs) this.#refreshes.fly(id, (signal) => store(signal, ['IFVERSION', found.version])).catch(() => {})
      return found.value
    })
    return untilAborted(flight, signal)
  }

  /** Only with `whole` are the time to live and the version certainly right. */
  async #lookUp(key: Key, whole: boolean, timeoutMs: number | undefined): Promise<StoredEntry | null> {
    const read = (name: string) => this.#sender.one([name, key], { key, impatient: true, effect: 'read' }, { timeoutMs })
    const readEntry = async (): Promise<StoredEntry | null> => entryOrNull(await read('GETENTRY'))
    if (this.#near?.covers(key)) return this.#near.read(key, readEntry)
    if (whole) return readEntry()
    const value = bytesOrNull(await read('GET'))
    return value === null ? null : { value, json: false, ttlMs: Infinity, version: '' }
  }

  /**
   * Runs a write of `keys`, or of all keys if `keys` is `null`. It ends current loads, because they
   * may return the replaced value.
   */
  async endedBy<T>(keys: readonly Key[] | null, write: () => Promise<T>): Promise<T> {
    const end = (): void => {
      if (this.#near !== null) {
        if (keys === null) this.#near.drop(null)
        else for (const key of keys) this.#near.drop(key)
      }
      for (const flights of [this.#flights, this.#refreshes]) {
        if (flights.size === 0) continue
        if (keys === null) flights.endAll()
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

/** Returns `undefined` for errors of the cache. Throws errors of the caller. */
function noError(error: unknown): undefined {
  if (!(error instanceof JackdawError)) throw error
}

export function loadedBytes(value: string | Uint8Array): Buffer {
  if (typeof value === 'string') return Buffer.from(value)
  if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  throw new TypeError(
    `load returned ${value === null ? 'null' : typeof value}; getOrSet stores strings and Uint8Arrays, getOrSetJson the rest`,
  )
}
