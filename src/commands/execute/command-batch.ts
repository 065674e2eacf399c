/**
 * Command batch: consecutive commands of one client that are looked up and executed together. Each
 * of them consists of one operation. The protocol server fills the batch from its input.
 */
import type { Operation, OperationBatch } from '../../cache/operation.ts'
import type { ResolvedCommand } from '../table/command-table.ts'

export interface CommandBatch extends OperationBatch {
  commandOf(i: number): ResolvedCommand
  /**
   * Takes the `Operation` object at index `i` out of the batch and returns it. The batch gets
   * `operation` as a replacement, to reuse for later commands.
   */
  exchange(i: number, operation: Operation): Operation
}
