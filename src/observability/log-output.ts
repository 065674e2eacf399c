/**
 * Log output: writes log lines to a file descriptor without blocking or failing the caller.
 *
 * Lines wait in memory, and Node's background threads write them in chunks. If the destination
 * accepts nothing (a full disk, a pipe that nobody reads), the chunk is retried. Lines that do not
 * fit into memory are dropped and counted. Waiting lines are written when the process exits.
 *
 * `sonic-boom`, the default destination of pino, is not used, because its `flushSync` never returns
 * while the disk is full.
 */
import { write, writeSync } from 'node:fs'
import { NO_BYTES } from '../lib/bytes.ts'

/** Limit for the log text that waits to be written: about 5,000 lines. */
const MAX_WAITING_CHARS = 1024 * 1024
const RETRY_MS = 100
/** How long the process may delay its exit to write the last lines to a full pipe. */
const LAST_LINES_MS = 1000
const LAST_RETRY_MS = 10

export class LogOutput {
  lostLinesTotal = 0
  readonly #fd: number
  readonly #recovered: (lostLines: number) => void
  #state: 'idle' | 'writing' | 'refused' = 'idle'
  #chunk: Buffer = NO_BYTES
  #waiting = ''
  #unreported = 0

  /**
   * If `fd` is a pipe, it must be non-blocking. Otherwise the process cannot exit while nobody
   * reads the pipe. If log lines had to be dropped, `recovered` is called with their number once
   * the output has caught up.
   */
  constructor(fd: number, recovered: (lostLines: number) => void) {
    this.#fd = fd
    this.#recovered = recovered
  }

  write(line: string): void {
    if (this.#waiting.length + line.length > MAX_WAITING_CHARS) {
      this.lostLinesTotal++
      this.#unreported++
      return
    }
    this.#waiting += line
    if (this.#state === 'idle') this.#writeNext()
  }

  /** Writes all waiting lines synchronously, when the process exits. */
  flush(): void {
    const deadlineMs = performance.now() + LAST_LINES_MS
    // Leave out the chunk of log lines that a background thread is already writing. The process
    // waits for that thread before it exits, so the chunk would otherwise be written twice.
    let rest = Buffer.concat([this.#state === 'refused' ? this.#chunk : NO_BYTES, Buffer.from(this.#waiting)])
    this.#waiting = ''
    while (rest.length > 0) {
      try {
        rest = rest.subarray(writeSync(this.#fd, rest))
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN' || performance.now() > deadlineMs) return
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LAST_RETRY_MS)
      }
    }
  }

  #writeNext(): void {
    if (this.#chunk.length === 0) {
      this.#chunk = Buffer.from(this.#waiting)
      this.#waiting = ''
    }
    this.#state = 'writing'
    write(this.#fd, this.#chunk, (error, written) => {
      if (error !== null) {
        this.#state = 'refused'
        setTimeout(() => this.#writeNext(), RETRY_MS).unref()
        return
      }
      this.#chunk = this.#chunk.subarray(written)
      if (this.#chunk.length > 0 || this.#waiting !== '') {
        this.#writeNext()
        return
      }
      this.#state = 'idle'
      if (this.#unreported === 0) return
      const lostLines = this.#unreported
      this.#unreported = 0
      this.#recovered(lostLines)
    })
  }
}
