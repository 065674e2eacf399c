/**
 * Local database: a database that is not sharded, at its primary. An atomic request cannot wait for
 * other members or later turns, so it uses this for the commands on all keys.
 */
import { NO_BYTES, startsWith } from '../lib/bytes.ts'
import { Entry } from '../model/entry.ts'
import { UNSHARDED_SLOT } from '../model/slot.ts'
import { BELOW_DATABASE_0, clientKey, databaseOf, storedKey } from '../model/stored-key.ts'
import type { LocalKeys } from './cache.ts'
import type { Context } from './context.ts'
import { INDEX_STEPS } from './options.ts'
import type { ClusterCommands } from './remote/cluster-commands.ts'

export class LocalDatabase implements LocalKeys {
  readonly #context: Context
  readonly #commands: ClusterCommands
  readonly #index: number

  constructor(context: Context, commands: ClusterCommands, index: number) {
    this.#context = context
    this.#commands = commands
    this.#index = index
  }

  get size(): number {
    return this.#context.store.slotLive(UNSHARDED_SLOT, this.#index)
  }

  randomKey(): Buffer | null {
    const { hybrid, store } = this.#context
    const found = new Entry()
    const outcome = store.randomKey(hybrid.physicalMs(), this.#index, (slot) => slot === UNSHARDED_SLOT, found)
    return outcome === 'found' ? Buffer.from(clientKey(found.keyBytes())) : null
  }

  visit(prefix: Buffer, visit: (entry: Entry) => boolean): void {
    const { hybrid, store } = this.#context
    const isWhole = prefix.length === 0 && this.#index === 0
    const query = {
      prefix: isWhole ? prefix : storedKey(this.#index, prefix),
      suffix: NO_BYTES,
      after: isWhole ? BELOW_DATABASE_0 : null,
    }
    const nowMs = hybrid.physicalMs()
    const show = (entry: Entry): boolean => visit(entry.setKey(clientKey(entry.keyBytes())))
    if (store.prepareSearch(query, nowMs, INDEX_STEPS)) {
      store.search(query, nowMs, Number.POSITIVE_INFINITY, show)
      return
    }
    // Reading all keys is much faster than completing the index.
    let goesOn = true
    store.scanSlot(UNSHARDED_SLOT, null, (entry) => {
      const { key, keyStart, keyEnd } = entry
      const matches = databaseOf(key, keyStart) === this.#index && startsWith(key, keyStart, keyEnd, query.prefix)
      if (goesOn && matches && entry.isLive(nowMs) && !store.isInvalidated(entry)) goesOn = show(entry)
      return goesOn
    })
  }

  flush(): void {
    this.#commands.flushAtOnce(this.#index)
  }
}
