/**
 * Request batch: consecutive plain reads and writes of one client or member, as offsets into the
 * received bytes.
 *
 * A protocol server fills the batch, and the cache executes it. The store looks up all keys
 * together, so that the processor waits for memory once instead of for each key. The arrays are
 * reused.
 */
import { NO_BYTES } from '../lib/bytes.ts'

/** The default number of requests in a batch. Their data fits into the L1 cache of a processor. */
export const BATCH_CAPACITY = 32
/**
 * The largest capacity that a batch may have. Such large batches are for requests that must be
 * executed together.
 */
export const MAX_BATCH_CAPACITY = 4096
/** The value of `valueStart` that marks a request as a read, which has no value. */
export const NO_VALUE = -1

export interface OwnSlots {
  isPrimary(slot: number): boolean
}

export class RequestBatch {
  buffer: Buffer = NO_BYTES
  count = 0
  /** The positions of each request's key and value in `buffer`. A read has no value. */
  readonly keyStart: Int32Array
  readonly keyEnd: Int32Array
  readonly valueStart: Int32Array
  readonly valueEnd: Int32Array
  /** The end of each request in `buffer`. */
  readonly end: Int32Array
  readonly slot: Uint16Array
  /** The hash of each key and the address of its entry, which `Store.lookUpBatch` fills in. */
  readonly hash: Uint32Array
  readonly address: Uint32Array
  revision = -1

  /** `capacity` is the number of requests, at most `MAX_BATCH_CAPACITY`. */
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
