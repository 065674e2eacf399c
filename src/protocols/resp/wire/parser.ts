/**
 * Parser: reads RESP arrays of bulk strings and inline commands from a stream of chunks.
 *
 * A command within one chunk is parsed in place and allocates nothing. An incomplete command is
 * moved to a buffer that doubles in size as the rest arrives, and parsing continues where it
 * stopped. So a command of n bytes costs O(n), however it is split. Every length is checked against
 * its limit before memory is allocated.
 *
 * The bytes of a command are valid only until the parser continues, because the caller reuses its
 * chunks and large buffers return to the buffer pool. A command that needs its bytes for longer
 * calls `own`.
 *
 * A command over a limit is skipped, and `refusal` has its error reply; the next commands are
 * executed. After `MALFORMED` the connection must be closed, because the rest of the input cannot
 * be interpreted.
 *
 * Inline commands are split into words and quoted as in Redis (see inline.ts).
 */

import { Arguments, argumentTooLong, MAX_ARGUMENTS, PAYLOAD_AT } from '../../../commands/arguments.ts'
import { buffers, MIN_POOLED_BYTES } from '../../../lib/buffer-pool.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { overLimit } from '../../../model/errors.ts'
import type { RequestBatch } from '../../../model/request-batch.ts'
import { type BatchLimits, type OperationParser, parseBatch } from './batch-parser.ts'
import { splitWords } from './inline.ts'

export interface ParserLimits {
  /** The size limit for one argument, in bytes. */
  readonly maxBulkBytes: number
  /**
   * The size limit for the payload of RESTORE. It is separate because a dumped value is longer than
   * the value itself. Default: `maxBulkBytes`.
   */
  readonly maxPayloadBytes?: number
  /** The size limit for a whole command with its arguments, in bytes. */
  readonly maxRequestBytes: number
}

/** Results of `next`. `NEEDS_MORE`: the input has no further complete command. */
export const NEEDS_MORE = 0
export const COMMAND = 1
/** The input is not valid RESP. `error` has the text of the error, without `ERR`. */
export const MALFORMED = 2
/** The input is an HTTP request: it has an inline command called POST or `Host:`. */
export const CROSS_PROTOCOL = 3

/**
 * The parser normally skips an oversized command and continues with the next one. If it would have
 * to skip more than this many bytes, it reports a protocol error instead. The number is Redis's
 * size limit for one argument.
 */
const MAX_SKIPPED_BYTES = 512 * 1024 * 1024
/** The size limit for an inline command, in bytes. */
const MAX_LINE_BYTES = 64 * 1024

const LF = 0x0a
const CR = 0x0d
const STAR = 0x2a
const DOLLAR = 0x24
const ZERO = 0x30
const DASH = 0x2d
/**
 * The maximum number of digits in a length line. It is enough for every valid length, and a double
 * represents every such number exactly.
 */
const MAX_DIGITS = 15

const INITIAL_CARRY_BYTES = 1024
/** The space behind a large value, for the rest of the read that completes it. */
const TAIL_BYTES = 64 * 1024

/** Results of `#length` other than a length: the line is incomplete, invalid or negative. */
const UNFINISHED = -3
const INVALID = -2
const NEGATIVE = -1

export class Parser {
  /**
   * The arguments of the command that `next` has found. The caller may replace this object between
   * two calls of `next`, in order to keep the old arguments.
   */
  args = new Arguments()
  /** The text of the protocol error after `next` has returned `MALFORMED`. */
  error = ''
  /** Error reply if the command that `next` found is over a limit. `args` is empty then. */
  refusal: string | null = null
  /**
   * The number of commands read so far, where a whole batch counts as one. While the number does
   * not change, the parser is still reading the same command.
   */
  ended = 0
  readonly #limits: ParserLimits
  /**
   * Unread input is `#input[#position, #unreadEnd)`. The current command starts at `#unreadStart`.
   */
  #input: Buffer = NO_BYTES
  #unreadStart = 0
  #position = 0
  #unreadEnd = 0
  /** True if `#input` is the parser's own buffer, to which further chunks can be appended. */
  #isCarried = false
  /**
   * True if `#input` belongs to the caller of `push`, who may overwrite it later, so that bytes
   * which are still needed must be copied first.
   */
  #isBorrowed = false
  /**
   * True if the input buffer was taken from the buffer pool and must be returned when all its input
   * has been parsed.
   */
  #isPooled = false
  /**
   * The offset in `#input` of the oldest command whose bytes are still needed: the one that `next`
   * found last, or else the one that is being parsed.
   */
  #commandStart = 0
  /**
   * The number of arguments of the current command that have not been parsed yet. -1 between
   * commands.
   */
  #missingArguments = -1
  /**
   * The length of the next bulk string, or -1 if its length line has not been read yet. For an
   * argument that is being skipped, the length includes the final CR LF.
   */
  #bulkBytes = -1
  /**
   * The input offset up to which the parser has already searched for the end of the current line,
   * so that the search resumes there when more input arrives.
   */
  #searchedTo = 0
  /** Length of all skipped arguments of the current command. */
  #skippedBytes = 0
  /** The bytes of the current oversized command that have already arrived and were discarded. */
  #droppedBytes = 0

  constructor(limits: ParserLimits) {
    this.#limits = limits
  }

  /** Bytes of input that were not executed yet. */
  get pendingBytes(): number {
    return this.#unreadEnd - this.#unreadStart
  }

  /** Bytes of the command that `next` found last. */
  get commandBytes(): number {
    return this.#unreadStart - this.#commandStart
  }

  /** Whether the input ends within a command. */
  get partial(): boolean {
    return this.#missingArguments >= 0 || this.#unreadStart < this.#unreadEnd
  }

  /** The number of arguments of the current command that have yet to arrive. */
  get missingArguments(): number {
    return Math.max(0, this.#missingArguments)
  }

  /** Bytes of the current command that have arrived, including skipped ones. */
  get arrivedBytes(): number {
    return this.pendingBytes + this.#droppedBytes
  }

  /** Memory that the unread input occupies. */
  get heldBytes(): number {
    return this.#isCarried && this.#unreadStart < this.#unreadEnd
      ? this.#input.length
      : this.#unreadEnd - this.#unreadStart
  }

  /**
   * Adds the first `length` bytes of `piece` to the parser's input, without copying them if
   * possible. The caller must call `detach` before it overwrites `piece`.
   */
  push(piece: Buffer, length: number = piece.length): void {
    if (this.#unreadStart === this.#unreadEnd) this.#take(piece, length, true)
    else this.#carry(piece, length)
  }

  /** Adds input that is never overwritten, so it need not be copied. */
  pushOwned(piece: Buffer): void {
    if (this.#unreadStart === this.#unreadEnd) this.#take(piece, piece.length, false)
    else this.#carry(piece, piece.length)
  }

  /**
   * Keeps the parser from reusing the bytes of the command that `next` found last, so that its
   * arguments stay valid after parsing continues.
   */
  own(): void {
    const input = this.#input
    // Copy a short command out of a pooled buffer, so that the buffer can return to the pool
    // instead of becoming garbage.
    if (this.#isPooled && this.#unreadEnd - this.#commandStart < MIN_POOLED_BYTES) {
      this.#copyRest()
      buffers.release(input)
    } else this.detach()
    this.#isPooled = false
  }

  /**
   * Makes the parser independent of the chunk that was passed to `push`, so that the caller may
   * overwrite it. Unread input and the last command are copied if they are still in that chunk.
   */
  detach(): void {
    if (this.#isBorrowed) this.#copyRest()
  }

  #copyRest(): void {
    this.#isBorrowed = false
    const from = this.#commandStart
    const own = allocate(this.#unreadEnd - from)
    this.#input.copy(own, 0, from, this.#unreadEnd)
    if (this.args.buffer === this.#input) this.args.rebase(own, from)
    this.#input = own
    this.#isPooled = own.length >= MIN_POOLED_BYTES
    this.#unreadStart -= from
    this.#position -= from
    this.#unreadEnd -= from
    this.#searchedTo -= from
    this.#commandStart = 0
  }

  /**
   * Reads the commands at the start of the input into `batch`, as far as they belong in a batch,
   * and returns their number. They remain in the input until `passed` is called.
   */
  readBatch(limits: BatchLimits, batch: RequestBatch, operations: OperationParser | null = null): number {
    // Empty the batch first. All connections share it, so it may still hold the requests of another
    // connection.
    batch.count = 0
    if (this.#missingArguments >= 0) return 0
    this.#commandStart = this.#unreadStart
    parseBatch(this.#input, this.#unreadStart, this.#unreadEnd, limits, batch, operations)
    return batch.count
  }

  /** Consumes the input up to offset `end`, after the requests of a batch have been executed. */
  passed(end: number): void {
    this.#position = end
    this.#ended()
    this.#commandStart = end
  }

  /** Reads the next complete command. `args` is valid until the next call. */
  next(): number {
    if (this.#missingArguments < 0) {
      this.#commandStart = this.#unreadStart
      const found = this.#commandHeader()
      if (found !== COMMAND || this.#missingArguments < 0) return found
    }
    while (this.#missingArguments > 0) {
      if (this.#bulkBytes < 0) {
        const found = this.#bulkHeader()
        if (found !== COMMAND) return found
      }
      if (this.refusal !== null) {
        if (!this.#skip()) return NEEDS_MORE
        continue
      }
      const from = this.#position
      const to = from + this.#bulkBytes
      if (to + 2 > this.#unreadEnd) return NEEDS_MORE
      this.args.add(from, to)
      this.#position = to + 2
      this.#bulkBytes = -1
      this.#missingArguments--
    }
    return this.#ended()
  }

  /**
   * Discards all input. The input buffer is not returned to the pool, because a command in progress
   * may still use it.
   */
  clear(): void {
    this.#drop()
    this.#missingArguments = -1
    this.#bulkBytes = -1
  }

  #drop(): void {
    this.#input = NO_BYTES
    this.#unreadStart = 0
    this.#position = 0
    this.#unreadEnd = 0
    this.#isCarried = false
    this.#isBorrowed = false
    this.#isPooled = false
    this.#commandStart = 0
  }

  /**
   * Reads the first line of a command. For a RESP array, it stores the number of arguments that
   * follow in `#missingArguments`. An inline command is complete after this line, so that field
   * stays -1. Both cases return `COMMAND`.
   */
  #commandHeader(): number {
    for (;;) {
      if (this.#unreadStart === this.#unreadEnd) {
        if (this.#isPooled) {
          this.args.reset(NO_BYTES)
          buffers.release(this.#input)
        }
        this.clear()
        return NEEDS_MORE
      }
      this.args.reset(this.#input)
      this.refusal = null
      this.#droppedBytes = 0
      if (this.#input[this.#position] !== STAR) {
        const found = this.#inline()
        if (found !== COMMAND || this.args.count > 0) return found
        continue
      }
      const count = this.#length()
      if (count === UNFINISHED) return NEEDS_MORE
      if (count > MAX_ARGUMENTS || count === INVALID) return this.#fail('invalid multibulk length')
      // `*0` and `*-1` are ignored, as in Redis.
      if (count > 0) {
        this.#missingArguments = count
        return COMMAND
      }
      this.#ended()
    }
  }

  #bulkHeader(): number {
    if (this.#position === this.#unreadEnd) return NEEDS_MORE
    const type = this.#input[this.#position] as number
    if (type !== DOLLAR) return this.#fail(`expected '$', got '${printable(type)}'`)
    const length = this.#length()
    if (length === UNFINISHED) return NEEDS_MORE
    if (length < 0) return this.#fail('invalid bulk length')
    if (this.refusal === null) {
      const { maxBulkBytes, maxRequestBytes } = this.#limits
      if (length > maxBulkBytes) this.#checkLongArgument(length)
      if (this.refusal === null && this.#position - this.#unreadStart + length > maxRequestBytes)
        this.#refuse(`the command is over ${maxRequestBytes} bytes (maxBodyBytes)`)
    }
    this.#bulkBytes = length
    if (this.refusal === null) return COMMAND
    // This oversized argument will be discarded, so add the 2 bytes of its final CR LF to the
    // number of bytes to skip.
    this.#bulkBytes += 2
    this.#skippedBytes += length
    return this.#skippedBytes > MAX_SKIPPED_BYTES ? this.#fail('invalid bulk length') : COMMAND
  }

  /**
   * Refuses an argument over `maxBulkBytes`, unless it is a RESTORE payload within its own limit.
   */
  #checkLongArgument(length: number): void {
    const { maxBulkBytes, maxPayloadBytes = maxBulkBytes } = this.#limits
    if (this.args.count !== PAYLOAD_AT || !this.args.is(0, 'RESTORE'))
      this.#refuse(argumentTooLong(length, maxBulkBytes))
    else if (length > maxPayloadBytes)
      this.#refuse(`the payload has ${length} bytes, over the limit of ${maxPayloadBytes}`)
  }

  #refuse(reason: string): void {
    this.refusal = overLimit(reason)
    this.#skippedBytes = 0
    this.#droppedBytes = 0
    this.args.reset(NO_BYTES)
  }

  /**
   * Discards as much of an oversized argument as has arrived. Returns true once the whole argument
   * has been discarded.
   */
  #skip(): boolean {
    const left = this.#bulkBytes - (this.#unreadEnd - this.#position)
    this.#droppedBytes += Math.min(this.#bulkBytes, this.#unreadEnd - this.#position)
    if (left > 0) {
      this.#bulkBytes = left
      this.#drop()
      return false
    }
    this.#position = this.#unreadEnd + left
    this.#unreadStart = this.#position
    this.#commandStart = this.#position
    this.#bulkBytes = -1
    this.#missingArguments--
    return true
  }

  /**
   * Reads the number between the type byte at `#position` and the end of the line. As in Redis, a
   * plus sign and leading zeros are invalid.
   */
  #length(): number {
    const input = this.#input
    const end = this.#unreadEnd
    let first = this.#position + 1
    const negative = input[first] === DASH && first < end
    if (negative) first++
    let value = 0
    let at = first
    for (; at < end; at++) {
      const digit = (input[at] as number) - ZERO
      if (digit < 0 || digit > 9) break
      value = value * 10 + digit
    }
    const digits = at - first
    if (digits > MAX_DIGITS || (digits > 1 && input[first] === ZERO)) return INVALID
    if (at === end) return UNFINISHED
    if (input[at] !== CR || digits === 0 || (negative && value === 0)) return INVALID
    // Wait for the two bytes of the line end. The second byte is assumed to be LF without a check,
    // as in Redis.
    if (at + 2 > end) return UNFINISHED
    this.#position = at + 2
    return negative ? NEGATIVE : value
  }

  #inline(): number {
    const from = Math.max(this.#position, this.#searchedTo)
    const lineEnd = this.#input.subarray(0, this.#unreadEnd).indexOf(LF, from)
    if (lineEnd < 0) {
      this.#searchedTo = this.#unreadEnd
      return this.#unreadEnd - this.#position > MAX_LINE_BYTES ? this.#fail('too big inline request') : NEEDS_MORE
    }
    const start = this.#position
    if (lineEnd - start > MAX_LINE_BYTES) return this.#fail('too big inline request')
    const to = lineEnd > start && this.#input[lineEnd - 1] === CR ? lineEnd - 1 : lineEnd
    if (!splitWords(this.#input, start, to, this.args)) return this.#fail('unbalanced quotes in request')
    if (this.args.count > 0 && (this.args.is(0, 'POST') || this.args.is(0, 'HOST:'))) {
      this.clear()
      return CROSS_PROTOCOL
    }
    this.#position = lineEnd + 1
    return this.#ended()
  }

  #ended(): number {
    this.ended++
    this.#missingArguments = -1
    this.#unreadStart = this.#position
    this.#searchedTo = this.#position
    return COMMAND
  }

  #fail(error: string): number {
    this.error = `Protocol error: ${error}`
    this.clear()
    return MALFORMED
  }

  #take(piece: Buffer, length: number, shared: boolean): void {
    this.#input = piece
    this.#unreadStart = 0
    this.#position = 0
    this.#unreadEnd = length
    this.#searchedTo = 0
    this.#isCarried = false
    this.#isBorrowed = shared
    this.#isPooled = false
    this.#commandStart = 0
  }

  /**
   * Appends `piece` to the unread input. The bytes of earlier commands are not moved, because their
   * arguments may still be in use.
   */
  #carry(piece: Buffer, length: number): void {
    const held = this.#unreadEnd - this.#unreadStart
    if (!this.#isCarried || this.#unreadEnd + length > this.#input.length) {
      const needed = held + length
      let capacity = INITIAL_CARRY_BYTES
      while (capacity < needed) capacity *= 2
      // The capacity is rounded up to a power of two, so that a long command is copied only a few
      // times. The command's lengths were checked before, so the buffer stays below twice the size
      // limit of a request.
      const bulkEnd = this.#position - this.#unreadStart + this.#bulkBytes
      // A command that is mostly one value needs little more than that value.
      if (2 * this.#bulkBytes > needed) capacity = Math.min(capacity, Math.max(needed, bulkEnd) + TAIL_BYTES)
      const grown = allocate(capacity)
      this.#input.copy(grown, 0, this.#unreadStart, this.#unreadEnd)
      if (this.#missingArguments >= 0) this.args.rebase(grown, this.#unreadStart)
      this.#position -= this.#unreadStart
      this.#searchedTo -= this.#unreadStart
      this.#unreadStart = 0
      this.#commandStart = 0
      if (this.#isPooled) buffers.release(this.#input)
      this.#input = grown
      this.#isPooled = capacity >= MIN_POOLED_BYTES
      this.#unreadEnd = held
      this.#isCarried = true
      this.#isBorrowed = false
    }
    this.#unreadEnd += piece.copy(this.#input, this.#unreadEnd, 0, length)
  }
}

/**
 * Allocates an input buffer. A small buffer is not taken from Node's shared `Buffer` pool, because
 * an idle connection would then keep a whole slab of that pool in memory.
 */
function allocate(bytes: number): Buffer {
  return bytes < MIN_POOLED_BYTES ? Buffer.allocUnsafeSlow(bytes) : buffers.take(bytes)
}

function printable(byte: number): string {
  return byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '?'
}
