/**
 * Key waiters: the blocked requests that wait for a key to change, such as BLPOP on an empty list.
 * A request is tried again when one of its keys changes, until it has a result or is ended.
 *
 * The requests for a key are tried in the order in which they came, one after the other, until one
 * of them finds nothing. So the clients of one member are served first come, first served.
 */
import type { Cluster } from '../cache/cache.ts'
import type { Clock } from '../lib/clock.ts'
import type { ChangeListener, KeyEvent } from '../model/key-event.ts'

/**
 * The result of trying a blocked request such as BLPOP. `done`: the request has finished.
 * `nothing`: its keys hold nothing that any waiting request could use. `unfit`: its keys hold
 * nothing for this request, but other requests may still succeed.
 */
export type Attempt = 'done' | 'nothing' | 'unfit'

export interface WaitingRequest {
  readonly database: number
  readonly keys: readonly Buffer[]
  /**
   * The consumer group, if the request reads a stream through one. Normally, when one waiting
   * request finds nothing, all later requests for the key are skipped. With a group, only the later
   * requests of the same group are skipped. A request with a group is always tried at least once,
   * because that registers its consumer. It is also tried again if the key is removed.
   */
  readonly group?: string | undefined
  /** Tries to execute the request once. The promise must not reject. */
  readonly attempt: () => Promise<Attempt>
}

interface Waiter {
  readonly request: WaitingRequest
  readonly names: readonly string[]
  /**
   * The result of the latest attempt to execute the request. Attempts of one request never overlap.
   */
  last: Promise<Attempt>
  /** The number of notifications before the latest attempt began. `null` before the first one. */
  triedAt: number | null
  ended: boolean
}

/** The waiters for one key. */
interface Queue {
  /** The waiting requests, in the order of their arrival. */
  readonly waiters: Set<Waiter>
  /**
   * True if the waiters must be tried again, because the key has changed or a waiter has arrived.
   */
  isDue: boolean
  /** The number of the latest notification of this queue, among those of all queues. */
  notifiedAt: number
  isServing: boolean
  /**
   * True if the last attempt of a waiting request found nothing under the key, and the key has not
   * changed since.
   */
  isEmpty: boolean
  /** The number of waiters that belong to a consumer group of a stream. */
  consumers: number
}

export class KeyWaiters implements ChangeListener {
  readonly #cluster: Pick<Cluster, 'observe'>
  readonly #clock: Clock
  readonly #mayHelp: (event: KeyEvent) => boolean
  readonly #queues = new Map<string, Queue>()
  #notifications = 0
  #stopObserving: (() => void) | null = null

  /**
   * The function `mayHelp` decides whether an event on a key could unblock the requests that wait
   * for that key. If so, they are tried again.
   */
  constructor(cluster: Pick<Cluster, 'observe'>, clock: Clock, mayHelp: (event: KeyEvent) => boolean) {
    this.#cluster = cluster
    this.#clock = clock
    this.#mayHelp = mayHelp
  }

  /** The number of keys that requests wait for. */
  get keys(): number {
    return this.#queues.size
  }

  /** The number of keys that a stream consumer waits for. O(keys). */
  get keysWithGroups(): number {
    return [...this.#queues.values()].filter(({ consumers }) => consumers > 0).length
  }

  /**
   * Retries a blocked request after each change of its keys, until the request is done. Returns a
   * function that cancels the wait. An attempt may be in progress at that moment, so the function
   * returns a promise, which resolves to true if that attempt has completed the request.
   */
  wait(request: WaitingRequest): () => Promise<boolean> {
    const names = [...new Set(request.keys.map((key) => nameOf(key.toString('latin1'), request.database)))]
    const waiter: Waiter = { request, names, last: Promise.resolve('nothing'), triedAt: null, ended: false }
    for (const name of names) {
      const queue = this.#queues.get(name) ?? {
        waiters: new Set(),
        isDue: false,
        notifiedAt: 0,
        isServing: false,
        isEmpty: false,
        consumers: 0,
      }
      this.#queues.set(name, queue)
      queue.waiters.add(waiter)
      if (request.group !== undefined) queue.consumers++
      if (!queue.isEmpty || queue.consumers > 0) this.#notify(queue)
    }
    // A request without keys would never be tried. Try it once, so that it can report its error.
    if (names.length === 0) void this.#attempt(waiter, 0)
    this.#stopObserving ??= this.#cluster.observe(this, () => this.reset())
    return async () => {
      this.#remove(waiter)
      return (await waiter.last) === 'done'
    }
  }

  changed(key: string, database: number, event: KeyEvent): void {
    const mayHelp = this.#mayHelp(event)
    const queue = mayHelp || event.cause !== 'set' ? this.#queues.get(nameOf(key, database)) : undefined
    if (queue !== undefined && (mayHelp || queue.consumers > 0)) this.#notify(queue)
  }

  /** Retries the requests of consumer groups, which fail once their stream is gone. O(keys). */
  invalidated(prefix: string, database: number): void {
    const start = nameOf(prefix, database)
    for (const [name, queue] of this.#queues) if (queue.consumers > 0 && name.startsWith(start)) this.#notify(queue)
  }

  reset(): void {
    for (const queue of this.#queues.values()) this.#notify(queue)
  }

  #notify(queue: Queue): void {
    queue.isDue = true
    queue.notifiedAt = ++this.#notifications
    queue.isEmpty = false
    if (!queue.isServing) void this.#serve(queue)
  }

  async #serve(queue: Queue): Promise<void> {
    queue.isServing = true
    while (queue.isDue) {
      // Try the waiting requests only after the current code has finished. The change may come from
      // a transaction that is still running, and they must not run in the middle of it.
      await new Promise<void>((resolve) => this.#clock.soon(resolve))
      queue.isDue = false
      const emptyGroups = new Set<string | undefined>()
      for (const waiter of queue.waiters) {
        const { group } = waiter.request
        if (emptyGroups.has(group) && (waiter.triedAt !== null || group === undefined)) continue
        if ((await this.#attempt(waiter, queue.notifiedAt)) !== 'nothing') continue
        emptyGroups.add(group)
        if (group !== undefined || queue.consumers > 0) continue
        queue.isEmpty = !queue.isDue
        break
      }
    }
    queue.isServing = false
  }

  #attempt(waiter: Waiter, notifiedAt: number): Promise<Attempt> {
    waiter.last = waiter.last.then(async (last) => {
      if (waiter.ended) return last === 'done' ? last : 'unfit'
      // An attempt looks at all keys. One attempt for each key would take quadratic time.
      if (waiter.triedAt !== null && waiter.triedAt >= notifiedAt) return last
      waiter.triedAt = this.#notifications
      const result = await waiter.request.attempt()
      if (result === 'done') this.#remove(waiter)
      return result
    })
    return waiter.last
  }

  #remove(waiter: Waiter): void {
    waiter.ended = true
    for (const name of waiter.names) {
      const queue = this.#queues.get(name)
      if (queue?.waiters.delete(waiter) && waiter.request.group !== undefined) queue.consumers--
      if (queue?.waiters.size === 0) this.#queues.delete(name)
    }
    if (this.#queues.size > 0) return
    this.#stopObserving?.()
    this.#stopObserving = null
  }
}

function nameOf(key: string, database: number): string {
  return `${database} ${key}`
}
