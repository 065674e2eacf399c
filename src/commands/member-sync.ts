/**
 * Member sync: exchanges a piece of in-memory state, such as a setting, once with each other
 * member. In this way the state reaches a member that joins, restarts or returns from a partition,
 * and it survives a rolling update. If an exchange fails, the next call of `run` repeats it.
 */
import type { Cache } from '../cache/cache.ts'

/** Exchanges the state with one member. Calls `done` once, with false if it must be repeated. */
type Exchange = (member: string, done: (isComplete: boolean) => void) => void

export class MemberSync {
  readonly #cache: Pick<Cache, 'cluster' | 'topology'>
  readonly #exchange: Exchange
  /**
   * The state of the exchange with each other member, keyed by the member's name and generation.
   * The value is the list of callbacks that wait for the exchange, or `null` once the exchange is
   * complete.
   */
  #exchanges = new Map<string, (() => void)[] | null>()

  constructor(cache: Pick<Cache, 'cluster' | 'topology'>, exchange: Exchange) {
    this.#cache = cache
    this.#exchange = exchange
  }

  /**
   * Starts the state exchange with each member for which it is neither complete nor in progress.
   * Calls `done` when all exchanges have ended, which may be during this call.
   */
  run(done: () => void = () => {}): void {
    const { cluster, topology } = this.#cache
    const exchanges = this.#exchanges
    const members = new Map(cluster.others.map((name) => [`${name} ${topology.member(name)?.generation}`, name]))
    for (const [id, waiting] of exchanges) if (waiting === null && !members.has(id)) exchanges.delete(id)
    let open = members.size + 1
    const ended = (): void => {
      if (--open === 0) done()
    }
    for (const [id, name] of members) {
      const known = exchanges.get(id)
      if (known === null) ended()
      else if (known !== undefined) known.push(ended)
      else {
        const waiting = [ended]
        exchanges.set(id, waiting)
        this.#exchange(name, (isComplete) => {
          if (isComplete) exchanges.set(id, null)
          else exchanges.delete(id)
          for (const next of waiting) next()
        })
      }
    }
    ended()
  }

  /**
   * Forgets which members have been synchronized, so that the next `run` exchanges the state with
   * all members again. Call this when the state has changed.
   */
  reset(): void {
    this.#exchanges = new Map()
  }
}
