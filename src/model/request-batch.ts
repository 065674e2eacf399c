/**
 * Request batch: consecutive plain reads and writes of one client or member, as offsets into the
 * received bytes.
 *
 * A protocol server fills the batch, and the cache executes it. The store looks up all keys
 * together, so that the processor waits for memory once instead of for each key. The arrays are
 * reused.
 */
import { NO_BYTES } from '../lib/bytes.ts'

/** The data for this many requests fits into the first cache of a processor. */
export const BATCH_CAPACITY = 32
/** `valueStart` of a read. */
export const NO_VALUE = -1

export class RequestBatch {
  buffer: Buffer = NO_BYTES
  count = 0
  /** By request: positions of the key and the value. A read has no value. */
  readonly keyStart: Int32Array = new Int32Array(BATCH_CAPACITY)
  readonly keyEnd: Int32Array = new Int32Array(BATCH_CAPACITY)
  readonly valueStart: Int32Array = new Int32Array(BATCH_CAPACITY)
  readonly valueEnd: Int32Array = new Int32Array(BATCH_CAPACITY)
  /** By request: the position after it. */
  readonly end: Int32Array = new Int32Array(BATCH_CAPACITY)
  readonly slot: Uint16Array = new Uint16Array(BATCH_CAPACITY)
  /** The result of the lookup. See `EntryHandle`. */
  readonly hash: Uint32Array = new Uint32Array(BATCH_CAPACITY)
  readonly address: Uint32Array = new Uint32Array(BATCH_CAPACITY)
  revision = -1
}
