/**
 * Local database: synchronous commands on all keys of an unsharded database, at its primary. A
 * script or transaction uses them, because it cannot wait for other members or later turns.
 */

import { Entry } from '../model/entry.ts'
import { UNSHARDED_SLOT } from '../model/slot.ts'
import { clientKey } from '../model/stored-key.ts'
import type { LocalKeys } from './cache.ts'
import type { Context } from './context.ts'
import type { ClusterInvalidation } from './remote/cluster-invalidation.ts'

export class LocalDatabase implements LocalKeys {
  readonly #context: Context
  readonly #invalidation: ClusterInvalidation
  readonly #index: number

  constructor(context: Context, invalidation: ClusterInvalidation, index: number) {
    this.#context = context
    this.#invalidation = invalidation
    this.#index = index
  }

  get size(): number {
    return this.#context.store.slotLive(UNSHARDED_SLOT, this.#index)
  }

  get ownership(): LocalKeys['ownership'] {
    const { ownership } = this.#context
    if (ownership.acceptsWrites(UNSHARDED_SLOT)) return 'confirmed'
    return ownership.isPrimary(UNSHARDED_SLOT) && !ownership.refusesWrites ? 'unconfirmed' : 'lost'
  }

  randomKey(): Buffer | null {
    const { hybrid, store } = this.#context
    const found = new Entry()
    const outcome = store.randomKey(hybrid.physicalMs(), this.#index, (slot) => slot === UNSHARDED_SLOT, found)
    return outcome === 'found' ? Buffer.from(clientKey(found.keyBytes())) : null
  }

  visit(prefix: Buffer, visit: (entry: Entry) => boolean): void {
    const { hybrid, store } = this.#context
    store.visitPrefix(UNSHARDED_SLOT, this.#index, prefix, hybrid.physicalMs(), (entry) =>
      visit(entry.setKey(clientKey(entry.keyBytes()))),
    )
  }

  flush(): void {
    this.#invalidation.flushAtOnce(this.#index)
  }
}
