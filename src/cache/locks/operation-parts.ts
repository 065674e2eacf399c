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
const NO_GUARDS: Part['guards'] = []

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
  const bySlot = new Map<number, OperationsPart>()
  for (const [index, operation] of operations.entries()) {
    const slot = slotOf(operation.key, operation.keyStart, operation.keyEnd)
    bySlot.getOrInsertComputed(slot, () => new OperationsPart(slot, operations, outcomes)).add(index)
  }
  return [...bySlot.values()]
}

class OperationsPart implements Part {
  readonly slot: number
  readonly usesOtherKeys = false
  readonly isOperations = true
  readonly guards: Part['guards'] = NO_GUARDS
  readonly keys: Buffer[] = []
  writes = false
  bytes = 0
  readonly #operations: readonly Operation[]
  readonly #outcomes: Outcomes
  readonly #indices: number[] = []

  constructor(slot: number, operations: readonly Operation[], outcomes: Outcomes) {
    this.slot = slot
    this.#operations = operations
    this.#outcomes = outcomes
  }

  get stores(): boolean {
    return this.writes
  }

  get needsResult(): boolean {
    return !this.writes
  }

  add(index: number): void {
    const operation = this.#operations[index] as Operation
    this.#indices.push(index)
    this.keys.push(operation.keyBytes())
    this.writes ||= operationRow(operation.code)?.writes === true
    this.bytes += operation.bytes + OPERATION_BYTES
  }

  encode(): Buffer {
    const writer = new ByteWriter(this.bytes)
    for (const index of this.#indices) writeOperation(writer, this.#operations[index] as Operation)
    return writer.view()
  }

  onResult(result: Buffer): void {
    const reader = new ByteReader(result)
    for (const index of this.#indices) {
      if (reader.u8() !== ResponseStatus.Done) {
        this.#outcomes.error = readError(reader)
        return
      }
      this.#outcomes.list[index] = readOutcome(reader)
    }
  }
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
