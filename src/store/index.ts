/** The public interface of the store. */
import type { Random } from '../lib/random.ts'
import { SlabStore } from './slab-store.ts'
import type { Store, StoreOptions } from './store.ts'

export { absenceOf } from './absence.ts'
export { Maintenance } from './maintenance.ts'
export { EVICTION_SAMPLES, INDEX_STEPS } from './options.ts'
export { RemovedKeys } from './removed-keys.ts'
export type { ImageFailure, SlotImage } from './slot-images.ts'
export type {
  ApplyOutcome,
  DropReason,
  EntryInfo,
  EvictionPolicy,
  RandomKeyOutcome,
  SearchPass,
  SearchQuery,
  SlotDigest,
  Store,
  StoreOptions,
  StoreStats,
} from './store.ts'

export { MAKE_SPACE_BYTES } from './store.ts'

/**
 * Returns an empty store. `random` provides the secret key of the hash function and the samples for
 * eviction. The store is deterministic: the same random numbers and the same calls lead to the same
 * state.
 */
export function createStore(options: StoreOptions, random: Random): Store {
  return new SlabStore(options, random)
}
export type { Undo, UndoneOutput } from './undo.ts'
