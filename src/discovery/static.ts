/**
 * Static discovery: a configured list of names and addresses.
 *
 * The list is reported once. The cluster is expected to consist of the members on the list, plus
 * the local member. With an empty list, the member knows that it is alone and takes all slots at
 * once.
 */
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Address } from '../transport/transport.ts'
import type { Candidate, Discovery, DiscoveryEvents, DiscoverySnapshot } from './discovery.ts'

export interface Seed {
  readonly name: string
  /** The address for gossip. */
  readonly address: Address
}

export interface StaticDiscoveryOptions {
  readonly clock: Clock
  readonly logger: Logger
  /**
   * The local member's name. It counts as one of the cluster's members even if `seeds` does not
   * list it.
   */
  readonly self: string
  /**
   * The configured members. The list may be empty. It may also contain this member, so that all
   * members can use the same list.
   */
  readonly seeds: readonly Seed[]
}

export class StaticDiscovery implements Discovery {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #snapshot: DiscoverySnapshot
  #closed = false

  /** Throws a `RangeError` if a name occurs twice. */
  constructor(options: StaticDiscoveryOptions) {
    this.#clock = options.clock
    this.#logger = options.logger
    const candidates = new Map<string, Candidate>()
    for (const { name, address } of options.seeds) {
      if (candidates.has(name)) throw new RangeError(`two seeds are called ${name}`)
      candidates.set(name, { name, address, uid: '', isStopped: false, stopping: false })
    }
    this.#snapshot = {
      candidates: [...candidates.values()],
      wanted: [...new Set([options.self, ...candidates.keys()])],
      isLoaded: true,
    }
  }

  start(events: DiscoveryEvents): void {
    this.#clock.soon(() => {
      if (this.#closed) return
      try {
        events.changed(this.#snapshot)
      } catch (error) {
        this.#logger.error({ err: error }, 'internal error in a discovery listener')
      }
    })
  }

  close(): void {
    this.#closed = true
  }
}
