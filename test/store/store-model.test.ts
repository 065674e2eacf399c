import { SeededRandom } from '../../src/lib/random.ts'
import { createStore, type Store, type StoreOptions } from '../../src/store/index.ts'
import { PREFIX_INDEX, SUFFIX_INDEX } from '../../src/store/indexes/search-indexes.ts'
import { rounds } from '../support/rounds.ts'
import { storeSuite } from './model.ts'
import { START_MS } from './trial.ts'

/** The fixed tables use a quarter of this limit. */
const LIMIT_BYTES = 1024 * 1024

storeSuite('store', (options) => createStore(options, new SeededRandom(1)), LIMIT_BYTES, rounds(25, 700)).run()

const indexed = (options: StoreOptions): Store => {
  const store = createStore(options, new SeededRandom(1))
  store.keepIndexes(PREFIX_INDEX | SUFFIX_INDEX, START_MS)
  while (store.sweep(START_MS, 1, () => true));
  return store
}
storeSuite('store with search indexes', indexed, LIMIT_BYTES, rounds(25, 700)).run()
