/**
 * StringEdits: the operations that compute a string from its old value: increments, APPEND,
 * SETRANGE, BITFIELD and PFADD.
 *
 * A change to a part of a string is written as a patch (`model/patch.ts`), so that replicas do not
 * get the other bytes again. The arithmetic and the formats are in `model/`. The caller has looked
 * up the key, and has checked its type and the condition, if the operation takes one.
 */

import { NO_BYTES } from '../../lib/bytes.ts'
import { addFloat, addInteger } from '../../model/arithmetic.ts'
import { accessFields } from '../../model/bit-field.ts'
import { budget } from '../../model/command-budget.ts'
import { type Entry, NEVER, ValueKind } from '../../model/entry.ts'
import { changesNothing, HyperLogLog } from '../../model/hyperloglog.ts'
import { PatchWriter, patchedCopy, patchedLength } from '../../model/patch.ts'
import { ExpiryMode, Flag, Op, type Operation, type Outcome } from '../operation.ts'
import { expiryOf, type KeyState } from './key-state.ts'
import type { KeyWriter } from './key-writer.ts'
import type { OutcomeBuilder } from './outcome-builder.ts'

/** All runners share these, because no operation begins before the previous one has ended. */
const patch = new PatchWriter()
const registers = new HyperLogLog()

export class StringEdits {
  readonly #writer: KeyWriter
  readonly #outcome: OutcomeBuilder
  readonly #maxValueBytes: number

  constructor(writer: KeyWriter, outcome: OutcomeBuilder, maxValueBytes: number) {
    this.#writer = writer
    this.#outcome = outcome
    this.#maxValueBytes = maxValueBytes
  }

  increment(operation: Operation, state: KeyState): Outcome {
    const add = operation.code === Op.Increment ? addInteger : addFloat
    const sum = add(state.live ? state.found : null, operation)
    if (typeof sum === 'string') return this.#outcome.fail(sum)
    if (!this.#outcome.mayReturn(operation, sum.valueEnd - sum.valueStart)) return this.#outcome.result
    this.#writer.entry.setValue(sum.value, sum.valueStart, sum.valueEnd)
    const keptMs = state.expiresAtMs
    const keeps =
      operation.expiry === ExpiryMode.None || (keptMs !== NEVER && (operation.flags & Flag.KeepOldExpiry) !== 0)
    return this.#writer.write(
      operation,
      state,
      ValueKind.Json,
      keeps ? keptMs : expiryOf(operation, state),
      this.#writer.entry,
    )
  }

  setRange(operation: Operation, state: KeyState, offset: number): Outcome {
    const { value, valueStart, valueEnd } = operation
    const end = offset + valueEnd - valueStart
    if (end > this.#maxValueBytes) return this.#outcome.fail('VALUE_TOO_LARGE')
    patch.begin(Math.max(this.#outcome.result.length, end)).put(offset, value, valueStart, valueEnd)
    return this.#writePatch(operation, state, null)
  }

  bitField(operation: Operation, state: KeyState): Outcome {
    const accessed = budget.attempt(() => accessFields(operation, state.value))
    if (accessed instanceof Error) return this.#outcome.fail(accessed.code)
    const { results, changes, length } = accessed
    const grows = length > this.#outcome.result.length
    if (grows && length > this.#maxValueBytes) return this.#outcome.fail('VALUE_TOO_LARGE')
    if (!this.#outcome.mayReturn(operation, results.length)) return this.#outcome.result
    const returned = this.#outcome.returned
      .setKey(operation.key, operation.keyStart, operation.keyEnd)
      .setValue(Buffer.from(results))
    if (changes.size === 0 && !grows) return this.#outcome.unwritten(returned)
    patch.begin(length)
    for (const [offset, byte] of changes) patch.putByte(offset, byte)
    return this.#writePatch(operation, state, returned)
  }

  addToHyperLogLog(operation: Operation, state: KeyState): Outcome {
    const hashed = operation.valueBytes()
    const old = state.live ? state.value : null
    if (old !== null && changesNothing(old, hashed)) return this.#outcome.unwritten(null)
    registers.clear()
    const error = old === null ? null : registers.merge(old)
    if (error !== null) return this.#outcome.fail(error)
    const changed = registers.add(hashed)
    if (state.live && changed.length === 0) return this.#outcome.unwritten(null)
    if (registers.writePatch(changed, patch)) return this.#writePatch(operation, state, null)
    const value = registers.encode()
    if (value.length > this.#maxValueBytes) return this.#outcome.fail('VALUE_TOO_LARGE')
    this.#writer.entry.setValue(value)
    return this.#writer.write(operation, state, ValueKind.String, state.expiresAtMs, null)
  }

  /** Writes the changes in `patch` to the string of the operation's key. */
  #writePatch(operation: Operation, state: KeyState, returned: Entry | null): Outcome {
    const delta = state.live ? this.#writer.delta.set(state.found, patch.command, patch.start, patch.end) : undefined
    this.#writer.entry.setValue(state.live ? NO_BYTES : patchedCopy(patch, NO_BYTES), 0, patchedLength(patch))
    return this.#writer.write(operation, state, ValueKind.String, state.expiresAtMs, returned, delta)
  }
}
