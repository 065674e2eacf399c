/**
 * Member sync: runs an exchange once with each other member, for state that all members keep in
 * memory, such as a setting. So the state reaches a member that joins, restarts or returns from a
 * partition, and outlives a rolling update. A failed exchange is repeated by the next `run`.
 */
import type { Cache } from '../../cache/cache.ts'

/** Exchanges the state with one member. Calls `done` once, with false if it must be repeated. */
type Exchange = (member: string, done: (isComplete: boolean) => void) => void

export class MemberSync {
  readonly #cache: Pick<Cache, 'cluster' | 'topology'>
  readonly #exchange: Exchange
  /**
   * The callbacks that wait for the exchange with each member, by its name and generation. `null`
   * marks an exchange that is complete.
   */
  #exchanges = new Map<string, (() => void)[] | null>()

  constructor(cache: Pick<Cache, 'cluster' | 'topology'>, exchange: Exchange) {
    this.#cache = cache
    this.#exchange = exchange
  }

  /** Begins the missing exchanges. Calls `done` when none is in progress, often at once. */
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

  /** Forgets all exchanges, including those in progress. Call this when the state has changed. */
  reset(): void {
    this.#exchanges = new Map()
  }
}
