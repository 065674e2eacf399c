import { SeededRandom } from '../../src/lib/random.ts'
import { createStore, type Store, type StoreOptions } from '../../src/store/index.ts'
import { rounds } from '../support/rounds.ts'
import { storeSuite } from './model.ts'

/** The fixed tables use a quarter of this limit. */
const LIMIT_BYTES = 1024 * 1024

storeSuite('store', (options) => createStore(options, new SeededRandom(1)), LIMIT_BYTES, rounds(25, 700)).run()

// Each step may end the load.
const loading = (options: StoreOptions): Store => {
  const store = createStore(options, new SeededRandom(1))
  store.beginLoad()
  return store
}
storeSuite('store that is being loaded', loading, LIMIT_BYTES, rounds(25, 700)).run()
