/**
 * Operation parts: divides a list of operations by slot, for `Cache.transact`.
 *
 *     part     n x operation
 *     result   n x (u8 0 | outcome), which ends early with an error if the primary refuses one
 */
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { CacheError } from '../../model/errors.ts'
import { slotOf } from '../../model/slot.ts'
import type { Execute } from '../cache.ts'
import { Op, Operation, type Outcome, operationRow, returnsValue } from '../operation.ts'
import {
  ResponseStatus,
  readError,
  readOperation,
  readOutcome,
  writeError,
  writeOperation,
  writeOutcome,
} from '../remote/operation-messages.ts'
import { MAX_UNIT_RESULT_BYTES } from '../response-room.ts'
import type { Part } from './request.ts'

/** The encoded size of an operation, in addition to its key and value. */
const OPERATION_BYTES = 32

/** Whether no operation depends on another, and no limit can refuse one after the first write. */
export function areDivisible(operations: readonly Operation[]): boolean {
  return operations.every(({ code }) => code === Op.Get) || operations.every(isPlainSet)
}

function isPlainSet(operation: Operation): boolean {
  return operation.code === Op.Set && !returnsValue(operation)
}

/** What a list of operations has yielded. A SET whose result was lost has no outcome. */
export interface Outcomes {
  list: (Outcome | undefined)[]
  error: CacheError | null
}

export function partsOf(operations: readonly Operation[], outcomes: Outcomes): Part[] {
  const bySlot = Map.groupBy(operations.keys(), (index) => slotOf((operations[index] as Operation).keyBytes()))
  return Array.from(bySlot, ([slot, indices]): Part => {
    const own = indices.map((index) => operations[index] as Operation)
    const writes = own.some(({ code }) => operationRow(code)?.writes)
    const bytes = own.reduce((sum, one) => sum + one.bytes + OPERATION_BYTES, 0)
    return {
      slot,
      writes,
      stores: writes,
      usesOtherKeys: false,
      isOperations: true,
      needsResult: !writes,
      guards: [],
      bytes,
      keys: own.map((one) => one.keyBytes()),
      encode: () => {
        const writer = new ByteWriter(bytes)
        for (const one of own) writeOperation(writer, one)
        return writer.view()
      },
      onResult: (result) => {
        const reader = new ByteReader(result)
        for (const index of indices) {
          if (reader.u8() === ResponseStatus.Done) outcomes.list[index] = readOutcome(reader)
          else {
            outcomes.error = readError(reader)
            return
          }
        }
      },
    }
  })
}

/** Executes an encoded part, and returns its result. */
export function executeOperations(part: Buffer, execute: Execute): Buffer {
  const operation = new Operation()
  const result = new ByteWriter(64)
  try {
    for (const reader = new ByteReader(part); reader.remaining > 0; ) {
      readOperation(reader, operation).isStored = true
      operation.maxResultBytes = MAX_UNIT_RESULT_BYTES - result.length
      const outcome = execute(operation)
      writeOutcome(result.u8(ResponseStatus.Done), outcome)
    }
  } catch (error) {
    if (!(error instanceof CacheError)) throw error
    writeError(result, error)
  }
  return result.view()
}
