/**
 * Key batch: executes the keys of MGET and MSET like pipelined GET and SET commands, without an
 * operation for each key.
 *
 * For MGET, this fast path stops at the first key that this member cannot serve at once, or after a
 * limited amount of work. For MSET, which is atomic, it writes either all keys or none. The
 * dispatcher executes the remaining keys as ordinary operations, and only that slow path reports
 * errors.
 */
import type { Cache, Limits } from '../../cache/cache.ts'
import type { BatchResponses } from '../../cache/execute/batch-runner.ts'
import { OperationBatch } from '../../cache/operation.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import { type Entry, isCollection } from '../../model/entry.ts'
import { BATCH_CAPACITY, MAX_BATCH_CAPACITY, NO_VALUE } from '../../model/request-batch.ts'
import type { Arguments } from '../arguments.ts'
import type { Protocol } from '../reply-writer.ts'
import type { PlainAccess } from '../table/command.ts'
import { entryBytes } from '../table/outcome-reply.ts'
import { BufferedReply } from './buffered-reply.ts'

/** MGET leaves the fast path once it has read this many bytes. */
const MAX_READ_BYTES = 128 * 1024
/** An MSET that is larger than this does not use the fast path. */
const MAX_WRITTEN_BYTES = 1024 * 1024
const SLAB_BYTES = 16 * 1024

export class KeyBatch implements BatchResponses {
  /**
   * The values that `execute` has read, encoded as RESP. The caller must move them to another
   * writer before the next `execute`, because all connections share this buffer.
   */
  readonly values: BufferedReply = new BufferedReply(null, SLAB_BYTES)
  /**
   * The size of the entries that `execute` has read, in bytes. The caller checks it against the
   * size limit of a reply.
   */
  heldBytes = 0
  readonly #batch = new OperationBatch(MAX_BATCH_CAPACITY)

  constructor() {
    this.#batch.anyType = true
  }

  /**
   * Executes MGET or MSET on the fast path, from the first key on, for as many keys as can be
   * served synchronously. Returns the number of keys that were executed.
   */
  execute(cache: Cache, args: Arguments, access: PlainAccess, protocol: Protocol, maxStaleMs: number): number {
    this.heldBytes = 0
    const step = access === 'set' ? 2 : 1
    const keys = (args.count - 1) / step
    if (!Number.isInteger(keys) || keys > MAX_BATCH_CAPACITY || !isWithinLimits(args, step, cache.limits)) return 0
    if (access === 'set' && args.end(args.count - 1) - args.start(1) > MAX_WRITTEN_BYTES) return 0
    this.values.open(protocol)
    const batch = this.#batch
    batch.buffer = args.buffer
    batch.maxStaleMs = maxStaleMs
    batch.isUnit = access === 'set'
    let executed = 0
    while (executed < keys && this.heldBytes < MAX_READ_BYTES) {
      batch.count = batch.isUnit ? keys : Math.min(keys - executed, BATCH_CAPACITY)
      for (let i = 0, at = 1 + executed * step; i < batch.count; i++, at += step) {
        batch.keyStart[i] = args.start(at)
        batch.keyEnd[i] = args.end(at)
        batch.valueStart[i] = step === 1 ? NO_VALUE : args.start(at + 1)
        batch.valueEnd[i] = step === 1 ? NO_VALUE : args.end(at + 1)
      }
      const count = cache.executeBatch(batch, this, noOperations)
      executed += count
      if (count < batch.count) break
    }
    batch.buffer = NO_BYTES
    return executed
  }

  /**
   * Moves the encoded values into a new buffer and returns it, so that later commands cannot
   * overwrite them.
   */
  takeValues(): BufferedReply {
    const values = new BufferedReply()
    this.values.moveTo(values.reply)
    return values
  }

  bulk(bytes: Buffer, start: number, end: number, entry: Entry): void {
    this.heldBytes += entryBytes(entry)
    if (isCollection(entry.kind)) this.values.reply.nil()
    else this.values.reply.bulk(bytes, start, end)
  }

  nil(): void {
    this.heldBytes += entryBytes(null)
    this.values.reply.nil()
  }

  ok(): void {}
}

function isWithinLimits(args: Arguments, step: number, { maxKeyBytes, maxValueBytes }: Limits): boolean {
  for (let at = 1; at < args.count; at += step) {
    const keyBytes = args.length(at)
    if (keyBytes === 0 || keyBytes > maxKeyBytes || (step === 2 && args.length(at + 1) > maxValueBytes)) return false
  }
  return true
}

function noOperations(): void {}
