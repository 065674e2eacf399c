/**
 * Command reader: reads Redis commands from a JSON body, one at a time.
 *
 * A command is an array of strings, numbers and booleans. A number keeps the digits that the client
 * has sent. The parsed arguments are offsets into the body, whose escape sequences are decoded in
 * place.
 *
 * The syntax of the whole body is checked first, so a malformed request executes nothing. A bad
 * argument fails only its command, because clients combine unrelated commands into one pipeline.
 */
import { isUtf8 } from 'node:buffer'
import { Arguments, argumentTooLong, MAX_ARGUMENTS } from '../../../commands/arguments.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { CacheError, overLimit } from '../../../model/errors.ts'
import { CLOSE_BRACKET, COMMA, JsonScanner, OPEN_BRACE, OPEN_BRACKET, QUOTE } from '../../../requests/json-scanner.ts'

const FIRST_OF_NULL = 0x6e
const NO_INPUT = new JsonScanner(NO_BYTES)

export class CommandReader {
  /**
   * The arguments of the command that `next` has read last. The caller may replace this object
   * between two calls of `next`, in order to keep the old arguments.
   */
  args = new Arguments()
  /**
   * The error reply for the command that `next` has read last, if that command is invalid and must
   * not be executed.
   */
  refusal: string | null = null
  /** The number of commands in the body that have not been read yet. */
  remaining = 0
  readonly #maxArgumentBytes: number
  #body = NO_BYTES
  #scanner = NO_INPUT

  constructor(maxArgumentBytes: number) {
    this.#maxArgumentBytes = maxArgumentBytes
  }

  get bodyBytes(): number {
    return this.#body.length
  }

  /** Begins a body with one command, or with an array of them. Throws `BODY_INVALID`. */
  open(body: Buffer, isList: boolean): void {
    if (!isUtf8(body)) throw new CacheError('BODY_INVALID', 'the body is not UTF-8')
    this.remaining = countCommands(new JsonScanner(body), isList)
    this.#body = body
    this.#scanner = new JsonScanner(body)
    if (isList) this.#scanner.take(OPEN_BRACKET)
  }

  /** Drops all references to the body. */
  close(): void {
    this.remaining = 0
    this.#body = NO_BYTES
    this.#scanner = NO_INPUT
    this.args.reset(NO_BYTES)
  }

  /** Reads the next command. `remaining` must not be 0. */
  next(): void {
    const scanner = this.#scanner
    this.remaining--
    this.args.reset(this.#body)
    this.refusal = null
    scanner.take(OPEN_BRACKET)
    if (scanner.peek() === CLOSE_BRACKET) this.refusal = 'ERR the command is empty'
    else {
      do {
        if (this.refusal === null) this.refusal = this.#readArgument()
        else scanner.value(1)
      } while (scanner.take(COMMA))
    }
    scanner.take(CLOSE_BRACKET)
    scanner.take(COMMA)
  }

  /**
   * Copies the arguments of the current command out of the request body, because the body's buffer
   * is reused after the response.
   */
  own(): void {
    const { args } = this
    if (args.buffer !== this.#body || args.count === 0) return
    const start = args.start(0)
    args.rebase(Buffer.from(this.#body.subarray(start, args.end(args.count - 1))), start)
  }

  /**
   * Reads the next JSON value as an argument of the command. Returns an error reply if the value is
   * not a valid argument, otherwise `null`.
   */
  #readArgument(): string | null {
    const scanner = this.#scanner
    const first = scanner.peek()
    let start = scanner.at
    scanner.value(1)
    let end = scanner.at
    if (first === OPEN_BRACKET || first === OPEN_BRACE || first === FIRST_OF_NULL)
      return 'ERR an argument must be a string, a number or a boolean'
    if (first === QUOTE) {
      start = scanner.stringStart
      end = scanner.stringEnd
      if (scanner.stringEscaped) {
        const text = textOrNull(scanner)
        if (text === null) return 'ERR an argument has an incomplete surrogate pair'
        end = start + text.copy(this.#body, start)
      }
    }
    if (end - start > this.#maxArgumentBytes) return overLimit(argumentTooLong(end - start, this.#maxArgumentBytes))
    if (this.args.count === MAX_ARGUMENTS) return overLimit(`too many arguments: the limit is ${MAX_ARGUMENTS}`)
    this.args.add(start, end)
    return null
  }
}

/** Checks the JSON syntax of a request body, and returns the number of commands in it. */
function countCommands(scanner: JsonScanner, isList: boolean): number {
  let count = 0
  if (isList) scanner.expect(OPEN_BRACKET, 'an array of commands')
  if (!isList || scanner.peek() !== CLOSE_BRACKET) {
    do {
      if (scanner.peek() !== OPEN_BRACKET) throw scanner.error('a command such as ["GET","key"] is missing')
      scanner.value(1)
      count++
    } while (isList && scanner.take(COMMA))
  }
  if (isList) scanner.expect(CLOSE_BRACKET, 'the end of an array')
  if (scanner.peek() !== -1) throw scanner.error('text after the end')
  return count
}

function textOrNull(scanner: JsonScanner): Buffer | null {
  try {
    return scanner.text()
  } catch (error) {
    if (error instanceof CacheError) return null
    throw error
  }
}
