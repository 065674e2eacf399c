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
/** For requests that must be executed together. */
export const MAX_BATCH_CAPACITY = 1024
/** `valueStart` of a read. */
export const NO_VALUE = -1

export class RequestBatch {
  buffer: Buffer = NO_BYTES
  count = 0
  /** By request: positions of the key and the value. A read has no value. */
  readonly keyStart: Int32Array
  readonly keyEnd: Int32Array
  readonly valueStart: Int32Array
  readonly valueEnd: Int32Array
  /** By request: the position after it. */
  readonly end: Int32Array
  readonly slot: Uint16Array
  /** The result of the lookup. See `EntryHandle`. */
  readonly hash: Uint32Array
  readonly address: Uint32Array
  revision = -1

  /** `capacity` is at most `MAX_BATCH_CAPACITY`. */
  constructor(capacity: number = BATCH_CAPACITY) {
    this.keyStart = new Int32Array(capacity)
    this.keyEnd = new Int32Array(capacity)
    this.valueStart = new Int32Array(capacity)
    this.valueEnd = new Int32Array(capacity)
    this.end = new Int32Array(capacity)
    this.slot = new Uint16Array(capacity)
    this.hash = new Uint32Array(capacity)
    this.address = new Uint32Array(capacity)
  }
}
