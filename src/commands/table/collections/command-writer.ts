/**
 * Command writer: encodes the internal commands of `src/collections`. Consecutive commands are
 * packed into one shared block of memory.
 *
 * An operation keeps a reference to its encoded command, and may be executed much later. So a block
 * is never overwritten: when it is full, a new block is allocated.
 */
import type { Operation } from '../../../cache/operation.ts'
import { type CommandCode, putString, stringBytes } from '../../../collections/index.ts'
import { putAscii } from '../../../lib/bytes.ts'

const BLOCK_BYTES = 64 * 1024
/**
 * An encoded command that is longer than this gets a buffer of its own, so that it does not use up
 * the block of memory that short commands share.
 */
const MAX_SHARED_BYTES = 4096

const DOUBLE_BYTES = 8

export class CommandWriter {
  #block: Buffer = Buffer.allocUnsafeSlow(BLOCK_BYTES)
  /** The end of the last command in the block. */
  #used = 0
  #buffer: Buffer = this.#block
  #start = 0
  #at = 0

  /** Begins the command `code`. `bytes` is an upper bound for the size of its encoded arguments. */
  begin(code: CommandCode, bytes: number): this {
    if (bytes >= MAX_SHARED_BYTES) {
      this.#buffer = Buffer.allocUnsafeSlow(bytes + 1)
      this.#start = 0
    } else {
      if (this.#used + bytes >= BLOCK_BYTES) {
        this.#block = Buffer.allocUnsafeSlow(BLOCK_BYTES)
        this.#used = 0
      }
      this.#buffer = this.#block
      this.#start = this.#used
    }
    this.#buffer[this.#start] = code
    this.#at = this.#start + 1
    return this
  }

  string(bytes: Buffer, start: number, end: number): this {
    this.#at = putString(this.#buffer, this.#at, bytes, start, end)
    return this
  }

  /** Appends an integer as a decimal string. */
  integer(value: number | bigint): this {
    const text = String(value)
    this.#buffer[this.#at] = text.length
    this.#at = putAscii(text, this.#buffer, this.#at + 1)
    return this
  }

  double(value: number): this {
    this.#buffer[this.#at] = DOUBLE_BYTES
    this.#at = this.#buffer.writeDoubleLE(value, this.#at + 1)
    return this
  }

  /**
   * Finishes encoding the current command, and stores the encoded bytes as the value of
   * `operation`.
   */
  end(operation: Operation): Operation {
    if (this.#buffer === this.#block) this.#used = this.#at
    return operation.setValue(this.#buffer, this.#start, this.#at)
  }
}

/**
 * Encoded sizes, for the size estimate that `CommandWriter.begin` takes: the maximum size of an
 * integer, and the size of a score.
 */
export const INTEGER_BYTES: number = stringBytes(32)
export const SCORE_BYTES: number = stringBytes(DOUBLE_BYTES)
