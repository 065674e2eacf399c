/**
 * Arguments: one parsed command, as offsets into the input.
 *
 * The parser reuses the object, so a command allocates no string and no Buffer unless the caller
 * asks for one. The offsets are valid until the parser reads the next command. A caller that needs
 * the arguments for longer uses `copyAll`.
 */
import { type ByteReader, copyOf, NO_BYTES } from '../lib/bytes.ts'

/** The maximum number of arguments of one command. */
export const MAX_ARGUMENTS = 1024 * 1024

/**
 * The index of the payload argument of RESTORE. It is the only argument of any command that may
 * exceed the size limit for values.
 */
export const PAYLOAD_AT = 3

const INITIAL_CAPACITY = 8
/**
 * If a command has grown the array of argument offsets beyond this many arguments, the array is
 * shrunk before the next command, to free its memory.
 */
const KEPT_CAPACITY = 1024

/** The bit in which upper and lower case of an ASCII letter differ. */
const CASE_BIT = 0x20

export class Arguments {
  buffer: Buffer = NO_BYTES
  /** Number of arguments, including the name of the command. */
  count = 0
  /**
   * The start and end offset of each argument. Both share one array to save memory, because a
   * transaction keeps an `Arguments` for each queued command.
   */
  #bounds = new Int32Array(2 * INITIAL_CAPACITY)

  /** The bytes from the start of the first argument to the end of the last one. */
  get span(): number {
    return this.end(this.count - 1) - this.start(0)
  }

  start(i: number): number {
    return this.#bounds[2 * i] as number
  }

  end(i: number): number {
    return this.#bounds[2 * i + 1] as number
  }

  length(i: number): number {
    return (this.#bounds[2 * i + 1] as number) - (this.#bounds[2 * i] as number)
  }

  /** A view of argument `i`, not a copy. */
  bytes(i: number): Buffer {
    return this.buffer.subarray(this.#bounds[2 * i], this.#bounds[2 * i + 1])
  }

  /** Views of all arguments, including the name of the command. */
  words(): Buffer[] {
    return Array.from({ length: this.count }, (_, i) => this.bytes(i))
  }

  copy(i: number): Buffer {
    return copyOf(this.buffer, this.start(i), this.end(i))
  }

  text(i: number, encoding: 'utf8' | 'latin1' = 'utf8'): string {
    return this.buffer.toString(encoding, this.#bounds[2 * i], this.#bounds[2 * i + 1])
  }

  /**
   * Compares argument `i` with `word`, ignoring the case of ASCII letters. `word` must be in upper
   * case.
   */
  is(i: number, word: string): boolean {
    const start = this.#bounds[2 * i] as number
    if ((this.#bounds[2 * i + 1] as number) - start !== word.length) return false
    for (let at = 0; at < word.length; at++) {
      const byte = this.buffer[start + at] as number
      const wanted = word.charCodeAt(at)
      if (byte !== wanted && (byte < 0x61 || byte > 0x7a || (byte ^ CASE_BIT) !== wanted)) return false
    }
    return true
  }

  /** Returns a copy with its own buffer. */
  copyAll(): Arguments {
    let bytes = 0
    for (let i = 0; i < this.count; i++) bytes += this.length(i)
    const copy = new Arguments()
    copy.buffer = Buffer.allocUnsafe(bytes)
    let at = 0
    for (let i = 0; i < this.count; i++) {
      const end = at + this.buffer.copy(copy.buffer, at, this.#bounds[2 * i], this.#bounds[2 * i + 1])
      copy.add(at, end)
      at = end
    }
    return copy
  }

  /** Removes all arguments. The parser calls this at the start of a command in `buffer`. */
  reset(buffer: Buffer): void {
    this.buffer = buffer
    this.count = 0
    if (this.#bounds.length > 2 * KEPT_CAPACITY) this.#resize(INITIAL_CAPACITY)
  }

  /** Appends the argument `buffer[start, end)`. Amortised O(1). */
  add(start: number, end: number): void {
    const i = this.count
    if (2 * i === this.#bounds.length) this.#resize(i * 2)
    this.#bounds[2 * i] = start
    this.#bounds[2 * i + 1] = end
    this.count = i + 1
  }

  /**
   * Adjusts the argument offsets after the parser has copied the command into `buffer`. In the new
   * buffer, the command starts at an offset that is lower by `distance` bytes.
   */
  rebase(buffer: Buffer, distance: number): void {
    this.buffer = buffer
    if (distance === 0) return
    for (let at = 0; at < 2 * this.count; at++) this.#bounds[at] = (this.#bounds[at] as number) - distance
  }

  #resize(capacity: number): void {
    const bounds = new Int32Array(2 * capacity)
    bounds.set(this.#bounds.subarray(0, 2 * this.count))
    this.#bounds = bounds
  }
}

/** Returns the error message for a command with an argument that is longer than `maxBytes`. */
export function argumentTooLong(bytes: number, maxBytes: number): string {
  return `an argument has ${bytes} bytes, over the limit of ${maxBytes} (maxValueBytes)`
}

/** Returns an `Arguments` object that holds a copy of `words`. */
export function argumentsOf(words: readonly Buffer[]): Arguments {
  const args = new Arguments()
  args.reset(Buffer.concat(words))
  let at = 0
  for (const { length } of words) {
    args.add(at, at + length)
    at += length
  }
  return args
}

/** Reads a u32 and as many blocks. The arguments point into the reader's buffer. */
export function readArguments(reader: ByteReader): Arguments {
  const args = new Arguments()
  args.reset(reader.buffer)
  for (let more = reader.u32(); more > 0; more--) {
    const length = reader.u32()
    const start = reader.skip(length)
    args.add(start, start + length)
  }
  return args
}
