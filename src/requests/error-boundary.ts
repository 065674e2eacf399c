/**
 * Error boundary: an exception in the code of a request ends that request, and not the process.
 *
 * The cache and the clock call back into the code of requests. An exception must not pass through
 * them: the cache would lose the other results of a batch, or keep a slot locked. So the boundary
 * wraps each callback, and each handler of a socket event.
 *
 * A failed assertion is never caught by a boundary. The store and replication use assertions for
 * their invariants, and a member must not serve or replicate data that it cannot trust. So the code
 * of a request throws plain errors instead.
 */
import { AssertionError } from 'node:assert'
import type { Cache, Scan, ScanQuery } from '../cache/cache.ts'
import type { Clock } from '../lib/clock.ts'
import type { RequestQueue } from '../lib/request-queue.ts'

/** Rethrows a failed assertion. Call this first wherever an exception becomes an error response. */
export function rethrowIfFatal(error: unknown): void {
  if (error instanceof AssertionError) throw error
}

export class ErrorBoundary {
  readonly #end: (error: unknown) => void

  /**
   * `end` is called with a caught exception. It must log the error, and either send an error
   * response or close the connection.
   */
  constructor(end: (error: unknown) => void) {
    this.#end = end
  }

  /**
   * Ends the request because of the exception `error`. Hot paths call this method in their own
   * `catch` block instead of using `around`, which allocates a closure.
   */
  fail(error: unknown): void {
    rethrowIfFatal(error)
    this.#end(error)
  }

  /** Wraps a callback, so that an exception in it ends only the request. */
  around<Args extends unknown[]>(callback: (...args: Args) => void): (...args: Args) => void {
    return (...args) => {
      try {
        callback(...args)
      } catch (error) {
        this.fail(error)
      }
    }
  }

  /** Wraps a clock, so that an exception in one of its callbacks ends only the request. */
  clock(clock: Clock): Clock {
    return {
      now: () => clock.now(),
      cachedNow: () => clock.cachedNow(),
      cpuMs: () => clock.cpuMs(),
      wallMs: () => clock.wallMs(),
      after: (ms, callback) => clock.after(ms, this.around(callback)),
      soon: (callback) => clock.soon(this.around(callback)),
      queue: new GuardedQueue(clock.queue, this),
    }
  }

  /** Wraps a scan, so that an exception in one of its callbacks ends only the request. */
  scan(scan: Scan): Scan {
    return { next: (done) => scan.next(this.around(done)), close: () => scan.close() }
  }

  /**
   * Wraps a cache, so that an exception in any callback passed to it ends only the request. The
   * wrapper allocates on every call, so it is not for hot paths.
   */
  cache(cache: Cache): Cache {
    const guard = (argument: unknown): unknown =>
      typeof argument === 'function' ? this.around(argument as () => void) : argument
    return new Proxy(cache, {
      get: (_, name) => {
        if (name === 'scan') return (query: ScanQuery) => this.scan(cache.scan(query))
        if (name === 'select') return (database: number) => this.cache(cache.select(database))
        const property: unknown = Reflect.get(cache, name)
        return typeof property === 'function'
          ? (...args: unknown[]) => property.apply(cache, args.map(guard))
          : property
      },
    })
  }
}

/** The request queue, with each step behind a boundary. */
class GuardedQueue implements RequestQueue {
  readonly #queue: RequestQueue
  readonly #boundary: ErrorBoundary

  constructor(queue: RequestQueue, boundary: ErrorBoundary) {
    this.#queue = queue
    this.#boundary = boundary
  }

  get stepEndMs(): number {
    return this.#queue.stepEndMs
  }

  add(step: () => void): void {
    this.#queue.add(this.#boundary.around(step))
  }

  wait(): Promise<void> {
    return this.#queue.wait()
  }
}
