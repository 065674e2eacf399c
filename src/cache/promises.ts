/**
 * Promise wrappers for the cache, for requests that are not on a hot path. A promise continues only
 * in a later microtask. So code that must continue synchronously, such as a script or a simulation
 * with a stepped clock, has to use the callbacks.
 */
import { type Done, mapDone } from '../model/errors.ts'
import type { Cache } from './cache.ts'
import { copyOutcome, type Operation, type Outcome } from './operation.ts'

/** Calls `start` at once. Resolves with the value of its callback, or rejects with the error. */
export function promised<T>(start: (done: Done<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => start((error, value) => (error === null ? resolve(value) : reject(error))))
}

/** Executes an operation. Resolves with a copy of the outcome, or rejects with the `CacheError`. */
export function run(cache: Pick<Cache, 'execute'>, operation: Operation): Promise<Outcome> {
  return promised((done) => cache.execute(operation, mapDone(done, copyOutcome)))
}
