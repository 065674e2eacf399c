/**
 * Watchers: one client at each member keeps copies of the keys of the leased fills, and drops them
 * when its watch reports a change, an invalidation or a reset. The clients read slowly, so changes
 * wait in batches. No client may keep a value for long after its member would read another one.
 */
import type { User } from '../../../../src/access/index.ts'
import { type Change, KeyWatches } from '../../../../src/requests/key-watches.ts'
import { accessWith } from '../../../support/access.ts'
import { THROWING } from '../../../support/boundaries.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import type { Plan } from '../plan.ts'
import type { Verdict } from '../verdict.ts'
import { FILL_PREFIX, type LeasedFills } from './leased-fills.ts'
import { findOutdated, type Kept, LOOK_EVERY_MS, replyOf } from './near-caches.ts'

/** The time that a client needs for a batch. */
const READ_MS = 40

interface WatchersParts {
  readonly leasedFills: LeasedFills
  readonly verdict: Verdict
}

export class Watchers {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #parts: WatchersParts
  /** The copies of each client. `null` until its first event. */
  readonly #clients = new Map<Instance, Map<string, Kept> | null>()
  readonly #access = accessWith()

  constructor(cluster: Cluster, plan: Plan, parts: WatchersParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
  }

  start(): void {
    if (this.#plan.leasedFills) this.#look()
  }

  #look(): void {
    const { clock, instances } = this.#cluster
    clock.after(LOOK_EVERY_MS, () => this.#look())
    for (const instance of instances.values()) {
      if (!this.#clients.has(instance) && instance.node.ready().ok) this.#watch(instance)
      const kept = this.#clients.get(instance)
      if (!kept) continue
      findOutdated(this.#cluster, instance, kept, this.#parts.verdict)
      for (const key of this.#parts.leasedFills.keys) {
        const reply = kept.has(key) ? null : replyOf(this.#cluster, instance, key)
        if (reply !== null) kept.set(key, { reply, wrongSinceMs: -1 })
      }
    }
  }

  #watch(instance: Instance): void {
    const { clock, node } = instance
    const access = this.#access
    const kept = new Map<string, Kept>()
    const write = (changes: readonly Change[], sent: () => void): void => {
      // The key of a reset is empty, and no key begins with another one.
      for (const { key } of changes) for (const name of kept.keys()) if (name.startsWith(key)) kept.delete(name)
      this.#clients.set(instance, kept)
      clock.after(READ_MS, sent)
    }
    this.#clients.set(instance, null)
    const watches = new KeyWatches({ access, cache: node.cache, clock })
    clock.run(() =>
      watches.start(Buffer.from(FILL_PREFIX), access.user('default') as User, {
        boundary: THROWING,
        write,
        end: () => {},
      }),
    )
  }
}
