/**
 * Client loop: a few clients that each send a request to a random member and, some time after the
 * response, the next one.
 */
import type { Cache } from '../../../../src/cache/cache.ts'
import type { Random } from '../../../../src/lib/random.ts'
import { clientKey, databaseOf } from '../../../../src/model/stored-key.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import type { Span } from '../timeline.ts'

const CLIENTS = 4
const INTERVAL_MS = 150
/** A response after this time is ignored. */
export const TIMEOUT_MS = 12_000

export class ClientLoop {
  readonly #cluster: Cluster
  readonly #random: Random
  readonly #next: () => void
  #open = 0
  #active = false

  /** `next` sends the next request of a client, with `ask`, or calls `later`. */
  constructor(cluster: Cluster, random: Random, next: () => void) {
    this.#cluster = cluster
    this.#random = random
    this.#next = next
  }

  start(): void {
    this.#active = true
    for (let client = 0; client < CLIENTS; client++) this.later()
  }

  stop(): void {
    this.#active = false
  }

  get isAlone(): boolean {
    return isAlone(this.#cluster)
  }

  /** All clients have their responses. */
  get idle(): boolean {
    return this.#open === 0
  }

  later(): void {
    this.#cluster.clock.after(INTERVAL_MS * (0.5 + this.#random.next()), () => {
      if (this.#active) this.#next()
    })
  }

  /**
   * `send` runs at a random member that is ready. `done` is called once, with the member and its
   * response. The response is `null` after a timeout, and both are if no member is ready.
   * If `preferred` is ready, it is the member. `span` is from now until the response, and does not
   * end without one.
   */
  ask<Response>(
    send: (instance: Instance, respond: (response: Response) => void) => void,
    done: (instance: Instance | null, response: Response | null, span: Span) => void,
    preferred: Instance | null = null,
  ): void {
    const { clock, instances, network } = this.#cluster
    const span = { fromMs: clock.now(), toMs: Number.POSITIVE_INFINITY }
    const candidates = [...instances.values()].filter(({ accepting, node }) => accepting && node.ready().ok)
    const instance =
      candidates.find((one) => one === preferred) ?? candidates[Math.floor(this.#random.next() * candidates.length)]
    if (instance === undefined) {
      this.later()
      done(null, null, span)
      return
    }
    this.#open++
    let finished = false
    const finish = (response: Response | null): void => {
      if (finished) return
      finished = true
      timeout.cancel()
      this.#open--
      this.later()
      if (response !== null) span.toMs = clock.now()
      done(instance, response, span)
    }
    const timeout = clock.after(TIMEOUT_MS, () => finish(null))
    const respond = (response: Response): void =>
      instance.node.cache.cluster.replyGate.after(() => {
        if (!instance.clock.dead) clock.after(network.delay(), () => finish(response))
      })
    clock.after(network.delay(), () => instance.clock.run(() => send(instance, respond)))
  }
}

/** The database of a stored key at a member, and the key that a client uses there. */
export function addressOf({ node }: Instance, stored: string): { readonly cache: Cache; readonly name: string } {
  const key = Buffer.from(stored)
  return { cache: node.cache.select(databaseOf(key, 0)), name: clientKey(key).toString() }
}

/**
 * Whether fewer than two members are ready and staying. No replica can acknowledge a write then.
 */
export function isAlone(cluster: Cluster): boolean {
  return [...cluster.instances.values()].filter((one) => !cluster.isStopping(one) && one.node.ready().ok).length < 2
}
