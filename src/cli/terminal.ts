/**
 * Terminal: results go to stdout and messages to stderr, so that pipes receive only results.
 *
 * If the reader of stdout closes the pipe, as `head` does, the process ends without an error. Any
 * other error of stdout ends the process with an error. Errors of stderr are ignored.
 *
 * Clients choose keys, values and names, and must not be able to control the operator's terminal
 * with them. So all output to a terminal has its control characters escaped, except for line feeds
 * and tabs. Pipes and files receive the exact bytes.
 */
import { once } from 'node:events'
import { createInterface } from 'node:readline/promises'
import { EXIT, UsageError } from './exit-code.ts'

const MAX_LINE_BYTES = 4096

export class Terminal {
  readonly #stdout = process.stdout
  readonly #stderr = process.stderr
  #hasReadLine = false

  constructor() {
    this.#stdout.on('error', this.#unwritable)
    this.#stderr.on('error', () => {})
  }

  /**
   * Removes the error handler of stdout, which would exit the process. Called before a server
   * starts in this process, because a server must survive errors of its log output.
   */
  release(): void {
    this.#stdout.off('error', this.#unwritable)
  }

  /** Whether stderr is a terminal, so that a progress bar is visible. */
  get watched(): boolean {
    return this.#stderr.isTTY === true
  }

  /** Whether stdout is a terminal. */
  get showsResults(): boolean {
    return this.#stdout.isTTY === true
  }

  /** Whether the user can answer questions. */
  get interactive(): boolean {
    return this.watched && process.stdin.isTTY === true
  }

  get input(): NodeJS.ReadableStream {
    return process.stdin
  }

  /** Reads one line of stdin, with its line end. The rest remains in `input`. */
  readLine(): Promise<Buffer> {
    const { stdin } = process
    this.#hasReadLine = true
    let bytes = Buffer.alloc(0)
    return new Promise((resolve, reject) => {
      const finish = (length: number): void => {
        stdin.pause().off('data', take).off('end', end).off('error', reject)
        if (length < bytes.length) stdin.unshift(bytes.subarray(length))
        if (length > MAX_LINE_BYTES) reject(new UsageError('the first line of stdin is too long for a password'))
        else resolve(bytes.subarray(0, length))
      }
      const end = (): void => finish(bytes.length)
      const take = (chunk: Buffer): void => {
        bytes = Buffer.concat([bytes, chunk])
        if (bytes.includes('\n')) finish(bytes.indexOf('\n') + 1)
        else if (bytes.length > MAX_LINE_BYTES) end()
      }
      stdin.on('data', take).on('end', end).on('error', reject)
    })
  }

  /** Called after a command. Stdin that was read only in part would keep the process alive. */
  finish(): void {
    if (this.#hasReadLine) process.stdin.destroy()
  }

  /**
   * Writes results to stdout. The promise resolves when the stream can accept more data
   * (backpressure).
   */
  async write(bytes: string | Uint8Array): Promise<void> {
    const shown = this.showsResults ? harmless(Buffer.from(bytes).toString()) : bytes
    if (!this.#stdout.write(shown)) await once(this.#stdout, 'drain')
  }

  async writeJson(value: unknown): Promise<void> {
    await this.write(`${JSON.stringify(value)}\n`)
  }

  /** Writes a line to stderr. */
  say(line: string): void {
    this.#stderr.write(`${this.watched ? harmless(line) : line}\n`)
  }

  /**
   * Asks a yes-or-no question, and returns true for yes. Any other answer, or the end of the input,
   * means no.
   */
  async confirm(question: string): Promise<boolean> {
    const lines = createInterface({ input: process.stdin, output: this.#stderr })
    const closed = once(lines, 'close').then(() => '')
    const answer = await Promise.race([lines.question(`${question} [y/N] `), closed])
    lines.close()
    return /^y(?:es)?$/i.test(answer.trim())
  }

  readonly #unwritable = (error: NodeJS.ErrnoException): void => {
    if (error.code === 'EPIPE') process.exit(EXIT.ok)
    this.say(`ERROR: ${error.message}`)
    process.exit(EXIT.usage)
  }
}

/** JSON leaves only the control characters from U+007F unescaped. Their form here is valid JSON. */
function harmless(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, (found) => {
    const hex = found.charCodeAt(0).toString(16).padStart(2, '0')
    return found < ' ' ? `\\x${hex}` : `\\u00${hex}`
  })
}
