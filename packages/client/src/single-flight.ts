/**
 * Single flight: concurrent callers for the same key share one load. The result is not cached: a
 * later caller starts a new load.
 *
 * Once the key is written, no new caller joins its load in progress, because that load may return
 * the old value. Callers that joined before the write still receive the result of that load. Later
 * callers start a new load.
 */
import { AbortError } from './errors.ts'
import { checkKey } from './options.ts'

/** Returns the same string for keys with the same bytes. */
export function idOf(key: string | Uint8Array): string {
  return Buffer.from(checkKey(key)).toString('latin1')
}

type Fetch<T> = (written: AbortSignal, seal: () => void) => Promise<T>

interface Flight<T> {
  readonly promise: Promise<T>
  readonly written: AbortController
  /** `unknown` if the tags depend on the result. Any tag may then be one of them. */
  readonly tags: readonly (string | Uint8Array)[] | 'unknown'
}

export class SingleFlight<T> {
  readonly #flights = new Map<string, Flight<T>>()
  readonly #sealed = new WeakSet<AbortController>()

  /**
   * Returns the result of the load of `key` that is in progress, or starts a new load by calling
   * `fetch`. The signal that `fetch` receives is aborted when the key is written or one of `tags`
   * is invalidated.
   *
   * `fetch` also receives a function `seal`, with which it declares that its result may be too old
   * for callers that arrive from then on. Such callers wait until the sealed load has ended, and
   * then share a new load. If the sealed load fails, they receive its error.
   */
  fly(key: string, fetch: Fetch<T>, tags: Flight<T>['tags'] = []): Promise<T> {
    const underway = this.#flights.get(key)
    if (underway !== undefined && this.#sealed.has(underway.written))
      return underway.promise.then(() => this.#join(key, fetch, tags))
    return this.#join(key, fetch, tags)
  }

  #join(key: string, fetch: Fetch<T>, tags: Flight<T>['tags']): Promise<T> {
    const underway = this.#flights.get(key)
    if (underway !== undefined) return underway.promise
    const written = new AbortController()
    const promise = fetch(written.signal, () => this.#sealed.add(written)).finally(() => {
      if (!written.signal.aborted) this.#flights.delete(key)
    })
    this.#flights.set(key, { promise, written, tags })
    return promise
  }

  /**
   * Aborts the signal of the key's load in progress, and makes later callers start a new load. Call
   * this before and after each write of the key.
   */
  end(key: string): void {
    this.#flights.get(key)?.written.abort()
    this.#flights.delete(key)
  }

  /**
   * Calls `end` for every load that may have any of the given tags. `ids` are the tags, converted
   * with `idOf`.
   */
  endTagged(ids: readonly string[]): void {
    for (const [key, { tags }] of this.#flights)
      if (tags === 'unknown' || tags.some((tag) => ids.includes(idOf(tag)))) this.end(key)
  }

  endAll(): void {
    for (const key of [...this.#flights.keys()]) this.end(key)
  }

  get size(): number {
    return this.#flights.size
  }
}

/**
 * Returns the value of the load. Rejects with `AbortError` when the signal is triggered, while the
 * load continues for other callers.
 */
export function untilAborted<T>(flight: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return flight
  return new Promise((resolve, reject) => {
    const leave = (): void => reject(new AbortError(signal.reason, 'maybe'))
    if (signal.aborted) leave()
    else signal.addEventListener('abort', leave, { once: true })
    flight.then(resolve, reject).finally(() => signal.removeEventListener('abort', leave))
  })
}
