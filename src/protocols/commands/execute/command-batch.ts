/**
 * Command batch: consecutive commands of one client that are looked up and executed together. Each
 * of them consists of one operation. The protocol server fills the batch from its input.
 */
import type { Operation, OperationBatch } from '../../../cache/operation.ts'
import type { ResolvedCommand } from '../table/command-table.ts'

export interface CommandBatch extends OperationBatch {
  commandOf(i: number): ResolvedCommand
  /**
   * Returns operation `i` of the batch to the caller, and stores `operation` in its place for the
   * batch to reuse.
   */
  exchange(i: number, operation: Operation): Operation
}
