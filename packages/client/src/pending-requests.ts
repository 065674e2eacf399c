/**
 * The requests that are not settled yet, in no order.
 *
 * A `Set` is not used, because V8 links each of its outgrown tables to the next. One table in the
 * old generation then keeps all later requests alive, with their values, until a full collection.
 */
import type { Request } from './request.ts'

export class PendingRequests {
  readonly #requests: Request[] = []

  get size(): number {
    return this.#requests.length
  }

  /** Returns a copy. */
  all(): Request[] {
    return [...this.#requests]
  }

  add(request: Request): void {
    request.pendingIndex = this.#requests.push(request) - 1
  }

  /** The request must have been added. O(1). */
  delete(request: Request): void {
    const last = this.#requests.pop() as Request
    if (last === request) return
    last.pendingIndex = request.pendingIndex
    this.#requests[last.pendingIndex] = last
  }
}
