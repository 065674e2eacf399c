/**
 * Fault barrier: an exception in the code of a request ends that request, and not the process.
 *
 * The cache and the clock call back into the code of requests. An exception must not pass through
 * them: the cache would lose the other results of a batch, or keep a slot locked. So the barrier
 * stands around each callback, and around each entry from a socket.
 *
 * A failed assertion passes every barrier. The store and replication use assertions for their
 * invariants, and a member must not serve or replicate data that it cannot trust. So the code of a
 * request throws plain errors instead.
 */
import { AssertionError } from 'node:assert'
import type { Cache, Scan, ScanQuery } from '../../cache/cache.ts'
import type { Clock } from '../../lib/clock.ts'

/** Call this first wherever any exception is turned into an error response. */
export function rethrowIfFatal(error: unknown): void {
  if (error instanceof AssertionError) throw error
}

export class FaultBarrier {
  readonly #end: (error: unknown) => void

  /** `end` logs the error, and ends the request with an error response or with its connection. */
  constructor(end: (error: unknown) => void) {
    this.#end = end
  }

  /** For a `catch` block. Hot paths use one, because `around` allocates. */
  fail(error: unknown): void {
    rethrowIfFatal(error)
    this.#end(error)
  }

  /** Returns the callback with the barrier around it. */
  around<Args extends unknown[]>(callback: (...args: Args) => void): (...args: Args) => void {
    return (...args) => {
      try {
        callback(...args)
      } catch (error) {
        this.fail(error)
      }
    }
  }

  /** Returns the clock with the barrier around its callbacks. */
  clock(clock: Clock): Clock {
    return {
      now: () => clock.now(),
      cachedNow: () => clock.cachedNow(),
      wallMs: () => clock.wallMs(),
      after: (ms, callback) => clock.after(ms, this.around(callback)),
      soon: (callback) => clock.soon(this.around(callback)),
    }
  }

  /** Returns the scan with the barrier around its callbacks. */
  scan(scan: Scan): Scan {
    return { next: (done) => scan.next(this.around(done)), close: () => scan.close() }
  }

  /** Returns the cache with the barrier around each argument that is a function. Allocates. */
  cache(cache: Cache): Cache {
    const guard = (argument: unknown): unknown =>
      typeof argument === 'function' ? this.around(argument as () => void) : argument
    return new Proxy(cache, {
      get: (_, name) => {
        if (name === 'scan') return (query: ScanQuery) => this.scan(cache.scan(query))
        if (name === 'select') return (database: number) => this.cache(cache.select(database))
        const property: unknown = Reflect.get(cache, name)
        return typeof property === 'function' ? (...args: unknown[]) => property.apply(cache, args.map(guard)) : property
      },
    })
  }
}
