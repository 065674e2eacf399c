/**
 * OutcomeBuilder: the outcome of the operation that is being executed, and the limit for the size
 * of its result.
 *
 * All parts of an `OperationRunner` fill one reused `Result`, so an outcome costs no allocation and
 * is valid until the next operation. `response-room.ts` accounts for the memory of responses.
 */

import { Entry } from '../../model/entry.ts'
import type { ErrorCode } from '../../model/errors.ts'
import { type Operation, type Outcome, Result } from '../operation.ts'

/**
 * A result up to this size, such as a number, is always returned, even if it exceeds the
 * operation's size limit for results (`maxResultBytes`).
 */
export const SHORT_RESULT_BYTES = 128

export class OutcomeBuilder {
  readonly result: Result = new Result()
  /** A reused entry whose value carries the results of a command, or a list of tags. */
  readonly returned: Entry = new Entry()
  /** The size in bytes of the last result that `mayReturn` has checked against the size limit. */
  checkedBytes = 0

  /**
   * Whether the operation may return a result of this size, reserving response memory if needed. If
   * not, sets `result` to the error `RESPONSE_TOO_LARGE`.
   */
  mayReturn({ maxResultBytes, room }: Operation, bytes: number): boolean {
    this.checkedBytes = bytes
    if (bytes <= SHORT_RESULT_BYTES || bytes <= maxResultBytes || room?.take(bytes) === true) return true
    this.fail('RESPONSE_TOO_LARGE').length = bytes
    return false
  }

  /** Ends an operation that has changed nothing, and returns `entry` to the client. */
  unwritten(entry: Entry | null): Outcome {
    this.result.entry = entry
    return this.result
  }

  /** Fails an operation that has not begun. */
  refuse(error: ErrorCode): Result {
    this.result.clear()
    return this.fail(error)
  }

  fail(error: ErrorCode): Result {
    const result = this.result
    result.error = error
    result.entry = null
    result.written = false
    return result
  }
}
