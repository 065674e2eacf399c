/**
 * Key waiters: clients whose requests find nothing yet, such as BLPOP on an empty list. A request
 * is tried again when one of its keys changes, until it has a result or is ended.
 *
 * The requests for a key are tried in the order in which they came, one after the other, until one
 * of them finds nothing. So the first client is served first, among those of this member.
 */
import type { Cluster } from '../../cache/cache.ts'
import type { Clock } from '../../lib/clock.ts'
import type { ChangeListener, KeyEvent } from '../../model/key-event.ts'

/**
 * The result of an attempt. `done`: the request is over. `nothing`: there is nothing for any
 * request on its keys. `unfit`: there may be something for others.
 */
export type Attempt = 'done' | 'nothing' | 'unfit'

export interface WaitingRequest {
  readonly database: number
  readonly keys: readonly Buffer[]
  /**
   * For a consumer of a stream. Its `nothing` holds only for the requests of this group. It gets a
   * first attempt in any case, which registers it, and another one if the key is removed.
   */
  readonly group?: string | undefined
  /** Must not reject. */
  readonly attempt: () => Promise<Attempt>
}

interface Waiter {
  readonly request: WaitingRequest
  readonly names: readonly string[]
  /** The latest attempt. Attempts of one request never overlap. */
  last: Promise<Attempt>
  isTried: boolean
  ended: boolean
}

/** The waiters for one key. */
interface Queue {
  /** In the order of their arrival. */
  readonly waiters: Set<Waiter>
  /** The waiters must be tried. */
  isDue: boolean
  isServing: boolean
  /** The last attempt found nothing, and the key has not changed since. */
  isEmpty: boolean
  /** The number of waiters with a group. */
  consumers: number
}

export class KeyWaiters implements ChangeListener {
  readonly #cluster: Pick<Cluster, 'observe'>
  readonly #clock: Clock
  readonly #mayHelp: (event: KeyEvent) => boolean
  readonly #queues = new Map<string, Queue>()
  #stopObserving: (() => void) | null = null

  /** `mayHelp`: whether requests are tried again after such an event. */
  constructor(cluster: Pick<Cluster, 'observe'>, clock: Clock, mayHelp: (event: KeyEvent) => boolean) {
    this.#cluster = cluster
    this.#clock = clock
    this.#mayHelp = mayHelp
  }

  /** The number of keys that requests wait for. */
  get keys(): number {
    return this.#queues.size
  }

  /** Those of them that a consumer waits for. O(keys). */
  get keysWithGroups(): number {
    return [...this.#queues.values()].filter(({ consumers }) => consumers > 0).length
  }

  /**
   * Tries the request until it is done. The returned function ends this. Its promise says whether
   * an attempt that was in progress has succeeded.
   */
  wait(request: WaitingRequest): () => Promise<boolean> {
    const names = [...new Set(request.keys.map((key) => nameOf(key.toString('latin1'), request.database)))]
    const waiter: Waiter = { request, names, last: Promise.resolve('nothing'), isTried: false, ended: false }
    for (const name of names) {
      const queue = this.#queues.get(name) ?? {
        waiters: new Set(),
        isDue: false,
        isServing: false,
        isEmpty: false,
        consumers: 0,
      }
      this.#queues.set(name, queue)
      queue.waiters.add(waiter)
      if (request.group !== undefined) queue.consumers++
      if (!queue.isEmpty || queue.consumers > 0) this.#notify(queue)
    }
    // The request of a client that names no keys fails.
    if (names.length === 0) void this.#attempt(waiter)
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

  /** Removed entries help no request. */
  invalidated(): void {}

  reset(): void {
    for (const queue of this.#queues.values()) this.#notify(queue)
  }

  #notify(queue: Queue): void {
    queue.isDue = true
    queue.isEmpty = false
    if (!queue.isServing) void this.#serve(queue)
  }

  async #serve(queue: Queue): Promise<void> {
    queue.isServing = true
    while (queue.isDue) {
      // The change can be a part of a transaction.
      await new Promise<void>((resolve) => this.#clock.soon(resolve))
      queue.isDue = false
      const emptyGroups = new Set<string | undefined>()
      for (const waiter of queue.waiters) {
        const { group } = waiter.request
        if (emptyGroups.has(group) && (waiter.isTried || group === undefined)) continue
        if ((await this.#attempt(waiter)) !== 'nothing') continue
        emptyGroups.add(group)
        if (group !== undefined || queue.consumers > 0) continue
        queue.isEmpty = !queue.isDue
        break
      }
    }
    queue.isServing = false
  }

  #attempt(waiter: Waiter): Promise<Attempt> {
    waiter.last = waiter.last.then(async (last) => {
      if (waiter.ended) return last === 'done' ? last : 'unfit'
      waiter.isTried = true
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
