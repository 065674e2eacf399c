/**
 * List batch: the fast path for requests with a list of keys. Starting at the front of the list, it
 * executes as many items as possible with `Cache.executeBatch`, and reuses its operation objects.
 * The caller executes the remaining items one by one. Errors are reported only on that slower path.
 */
import { BATCH_CAPACITY } from '../../model/request-batch.ts'
import type { Cache } from '../cache.ts'
import { AckMode, IS_OPERATION, type OnOutcome, Op, type Operation, OperationBatch } from '../operation.ts'
import type { BatchResponses } from './batch-runner.ts'

/** Limits for one call of `executeListStart`, which keep it short enough to need no time slices. */
const MAX_OPERATIONS = 256
const MAX_BYTES = 128 * 1024
const KEY_BYTES = 16 * 1024

const NO_PLAIN_REQUESTS: BatchResponses = { bulk: () => {}, nil: () => {}, ok: () => {} }

/**
 * The batch that all calls reuse. A batch needs all its keys in one buffer, so `add` copies each
 * key into this batch's buffer.
 */
const batch = new OperationBatch()
batch.buffer = Buffer.allocUnsafeSlow(KEY_BYTES)
batch.valueStart.fill(IS_OPERATION)

/**
 * Executes items from the start of the list for as long as this member can answer them
 * synchronously, and returns how many it executed. `prepare` fills a reused operation from an item,
 * or returns `null` to stop before that item. `each` must not call the cache.
 */
export function executeListStart<Item>(
  cache: Pick<Cache, 'executeBatch'>,
  items: readonly Item[],
  prepare: (operation: Operation, item: Item) => Operation | null,
  each: OnOutcome | null = null,
  maxStaleMs: number = 0,
): number {
  const end = Math.min(items.length, MAX_OPERATIONS)
  let executed = 0
  let bytes = 0
  const eachInList: OnOutcome = (i, outcome) => each?.(executed + i, outcome)
  while (executed < end) {
    const wanted = Math.min(end - executed, BATCH_CAPACITY)
    batch.count = 0
    batch.maxStaleMs = maxStaleMs
    while (batch.count < wanted) {
      const operation = prepare(batch.operations[batch.count] as Operation, items[executed + batch.count] as Item)
      if (operation === null) break
      bytes += operation.bytes
      if (bytes > MAX_BYTES || !add(operation)) break
    }
    const count = cache.executeBatch(batch, NO_PLAIN_REQUESTS, eachInList)
    // Reset the reused operations, so that they do not keep the request's buffers alive.
    for (let i = 0; i < wanted; i++) batch.operations[i]?.reset(Op.Get)
    executed += count
    if (count < wanted) break
  }
  return executed
}

/**
 * Appends an operation to the batch. Returns false if the operation must wait for a replica's
 * acknowledgement, or if its key does not fit into the batch's key buffer.
 */
function add(operation: Operation): boolean {
  // A batch cannot wait for replicas.
  if (operation.ack !== AckMode.Local) return false
  const { key, keyStart, keyEnd } = operation
  const { buffer, count } = batch
  let at = count === 0 ? 0 : (batch.keyEnd[count - 1] as number)
  if (at + keyEnd - keyStart > KEY_BYTES) return false
  batch.keyStart[count] = at
  for (let i = keyStart; i < keyEnd; i++) buffer[at++] = key[i] as number
  batch.keyEnd[count] = at
  batch.count++
  return true
}
