/**
 * Reads behind: executes consecutive GETs of a pipeline on the fast path, although an earlier
 * command is still being forwarded. Their replies wait together, as those of one command.
 */
import type { Cache } from '../../cache/cache.ts'
import { OperationBatch } from '../../cache/operation.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import { NO_VALUE } from '../../model/request-batch.ts'
import { slotOf } from '../../model/slot.ts'
import type { Protocol, ReplyWriter } from '../reply-writer.ts'
import { BufferedReply } from './buffered-reply.ts'
import type { RequestOrder } from './request-order.ts'

/** The buffer for the replies. With that of a single command, each reply would be copied twice. */
export const READS_SLAB_BYTES = 4096
const MAX_IDLE_BUFFERS = 256

/** All connections share the batch, because each use ends synchronously. */
const reads = new OperationBatch()
const idle: ReadsBehind[] = []

interface Client {
  readonly cache: Cache
  readonly order: RequestOrder
  readonly protocol: Protocol
}

export class ReadsBehind {
  count = 0
  readonly replies = new BufferedReply(null, READS_SLAB_BYTES)

  /**
   * Executes the GETs from index `from` on, up to the first one that needs a hop or could overtake
   * an earlier request on its slot. Returns `null` if that is the first one.
   */
  static execute(batch: OperationBatch, from: number, { cache, order, protocol }: Client): ReadsBehind | null {
    const { buffer, keyStart, keyEnd, valueStart } = batch
    let count = 0
    for (let i = from; i < batch.count && valueStart[i] === NO_VALUE; i++, count++) {
      const start = keyStart[i] as number
      const end = keyEnd[i] as number
      if (order.delays(slotOf(buffer, start, end))) break
      reads.keyStart[count] = start
      reads.keyEnd[count] = end
      reads.valueStart[count] = reads.valueEnd[count] = NO_VALUE
    }
    if (count === 0) return null
    const run = idle.pop() ?? new ReadsBehind()
    reads.buffer = buffer
    reads.count = count
    run.count = cache.executeBatch(reads, run.replies.open(protocol).reply, noOperations)
    reads.buffer = NO_BYTES
    if (run.count > 0) return run
    idle.push(run)
    return null
  }

  /** Writes the replies. This object must not be used afterwards. */
  finish(target: ReplyWriter): void {
    this.replies.moveTo(target)
    if (idle.length < MAX_IDLE_BUFFERS) idle.push(this)
  }
}

function noOperations(): void {}
