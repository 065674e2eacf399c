/**
 * Batch parser: parses consecutive commands together, so that they are looked up and executed
 * together (`Cache.executeBatch`). In pipelines of 16 commands, that halves the cost of each
 * command.
 *
 * `GET key` and `SET key value`, encoded as every client library does, are most requests to a cache
 * and have the fastest parser. Other commands go to `OperationParser`. A batch ends before any of
 * the following, which are left to the general `Parser`: an inline command, an unusual number, a
 * length over its limit, an incomplete request.
 */
import { BATCH_CAPACITY, NO_VALUE, type RequestBatch } from '../../../model/request-batch.ts'

export interface BatchLimits {
  readonly maxKeyBytes: number
  readonly maxValueBytes: number
}

/** Parses commands other than plain GET and SET. */
export interface OperationParser {
  /**
   * Parses the command at `batch.buffer[at, to)` as request `i`. Returns the offset after the
   * command, or -1 if it does not belong in the batch.
   */
  parse(batch: RequestBatch, at: number, to: number, i: number): number
}

const CR = 0x0d
const LF = 0x0a
const STAR = 0x2a
const DOLLAR = 0x24
const ZERO = 0x30
const TWO = 0x32
const THREE = 0x33
const CASE_BIT = 0x20
const E = 0x65
const G = 0x67
const S = 0x73
const T = 0x74

/** Length of the start of a GET or SET command: `*2`, `$3` and `GET`, each with CR LF. */
const NAME_BYTES = 13
/** The shortest argument is `$0` and an empty string, each with CR LF. */
const LEAST_ARGUMENT_BYTES = 6
/**
 * The maximum number of digits in a RESP length that the batch parser handles. A command with a
 * longer length ends the batch and is left to the general `Parser`.
 */
const MAX_DIGITS = 8

/** Fills `batch` with the requests at the start of `buffer[from, to)`, at most as many as fit. */
export function parseBatch(
  buffer: Buffer,
  from: number,
  to: number,
  limits: BatchLimits,
  batch: RequestBatch,
  operations: OperationParser | null = null,
): void {
  const { maxKeyBytes, maxValueBytes } = limits
  const { keyStart, keyEnd, valueStart, valueEnd } = batch
  batch.buffer = buffer
  let count = 0
  for (let at = from; count < BATCH_CAPACITY && at + NAME_BYTES + LEAST_ARGUMENT_BYTES <= to; count++) {
    const kind = kindOf(buffer, at)
    if (kind === 0) {
      at = operations === null ? -1 : operations.parse(batch, at, to, count)
      if (at < 0) break
      batch.end[count] = at
      continue
    }
    at = argument(buffer, at + NAME_BYTES, to, maxKeyBytes, keyStart, keyEnd, count)
    if (at < 0 || keyStart[count] === keyEnd[count]) break
    if (kind === THREE) {
      at = argument(buffer, at, to, maxValueBytes, valueStart, valueEnd, count)
      if (at < 0) break
    } else {
      valueStart[count] = NO_VALUE
    }
    batch.end[count] = at
  }
  batch.count = count
}

/**
 * Recognizes the start of a plain GET or SET at offset `at`. Returns the command's number of
 * arguments as an ASCII digit (`TWO` for GET, `THREE` for SET), or 0 for anything else. At least
 * `NAME_BYTES` bytes must follow `at`.
 */
function kindOf(buffer: Buffer, at: number): number {
  if (
    buffer[at] !== STAR ||
    buffer[at + 2] !== CR ||
    buffer[at + 3] !== LF ||
    buffer[at + 4] !== DOLLAR ||
    buffer[at + 5] !== THREE ||
    buffer[at + 6] !== CR ||
    buffer[at + 7] !== LF ||
    ((buffer[at + 9] as number) | CASE_BIT) !== E ||
    ((buffer[at + 10] as number) | CASE_BIT) !== T ||
    buffer[at + 11] !== CR ||
    buffer[at + 12] !== LF
  )
    return 0
  const count = buffer[at + 1] as number
  const letter = (buffer[at + 8] as number) | CASE_BIT
  return (count === TWO && letter === G) || (count === THREE && letter === S) ? count : 0
}

/**
 * Parses the bulk string at offset `at`, and stores the bounds of its content in `starts[i]` and
 * `ends[i]`. Returns the offset after the string, or -1 if the string is incomplete, has an unusual
 * length line or is longer than `most` bytes.
 */
export function argument(
  buffer: Buffer,
  at: number,
  to: number,
  most: number,
  starts: Int32Array,
  ends: Int32Array,
  i: number,
): number {
  if (at + LEAST_ARGUMENT_BYTES > to || buffer[at] !== DOLLAR) return -1
  const first = at + 1
  const last = Math.min(to, first + MAX_DIGITS)
  let length = 0
  let digitAt = first
  for (; digitAt < last; digitAt++) {
    const digit = (buffer[digitAt] as number) - ZERO
    if (digit < 0 || digit > 9) break
    length = length * 10 + digit
  }
  const digits = digitAt - first
  if (digits === 0 || (digits > 1 && buffer[first] === ZERO) || length > most) return -1
  if (digitAt + 2 > to || buffer[digitAt] !== CR || buffer[digitAt + 1] !== LF) return -1
  const start = digitAt + 2
  const end = start + length
  if (end + 2 > to) return -1
  starts[i] = start
  ends[i] = end
  return end + 2
}
