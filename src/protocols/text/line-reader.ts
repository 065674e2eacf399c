/**
 * Line reader: divides the input into lines.
 *
 * A line ends with LF or CR LF. A line within one chunk is a view of the chunk; otherwise its parts
 * are copied into one buffer. A line over the limit is reported once, and the rest of it is
 * dropped. At the start of a line, telnet negotiation (RFC 854) is skipped: two bytes, three with
 * an option, or a whole subnegotiation. No text command begins with byte 255, which introduces
 * telnet commands.
 */
import { NO_BYTES } from '../../lib/bytes.ts'

const LINE_FEED = 0x0a
const CARRIAGE_RETURN = 0x0d

const IAC = 255
const SUBNEGOTIATION = 250
const SUBNEGOTIATION_END = 240
/**
 * The byte ranges of telnet commands. A byte that follows the escape byte IAC is a command if it is
 * at least `FIRST_COMMAND`. If it is at least `FIRST_WITH_OPTION`, an option byte comes after it.
 */
const FIRST_COMMAND = 236
const FIRST_WITH_OPTION = 251

/** Minimum size in bytes of the buffer that collects a line from several chunks. */
const INITIAL_CAPACITY = 1024

/**
 * The result of `LineReader.next`. With `line`, a complete line is in `bytes[start, end)`. With
 * `over`, a line has exceeded the length limit. With `more`, the reader needs the next chunk.
 */
export type LineResult = 'line' | 'over' | 'more'

type Telnet = 'none' | 'command' | 'option' | 'subnegotiation' | 'subnegotiation-command'

export class LineReader {
  readonly #maxLineBytes: number
  #chunk: Buffer = NO_BYTES
  #at = 0
  #held: Buffer = NO_BYTES
  #heldLength = 0
  #dropping = false
  #telnet: Telnet = 'none'
  /**
   * `bytes[start, end)` is the current line without its line break. The caller may change these
   * bytes, which are valid until the next call of `next`.
   */
  bytes: Buffer = NO_BYTES
  start = 0
  end = 0

  constructor(maxLineBytes: number) {
    this.#maxLineBytes = maxLineBytes
  }

  /** Whether the input so far ends within a line or within a telnet command. */
  get partial(): boolean {
    return this.#heldLength > 0 || this.#dropping || this.#telnet !== 'none'
  }

  /** Length of the incomplete line, in bytes. */
  get partialBytes(): number {
    return this.#heldLength
  }

  /** Whether the last chunk has bytes that `next` has not read. */
  get hasInput(): boolean {
    return this.#at < this.#chunk.length
  }

  get unreadBytes(): number {
    return this.#chunk.length - this.#at
  }

  /** The memory of the incomplete line and of the chunk that is being read, in bytes. */
  get heldBytes(): number {
    return this.#held.length + (this.hasInput ? this.#chunk.length : 0)
  }

  /** Drops the unread input, and the part of an incomplete line that has not arrived yet. */
  drop(): void {
    this.push(NO_BYTES)
    if (this.#heldLength > 0) this.#dropping = true
    this.#forget()
  }

  /**
   * Gives the reader the next chunk of input, whose bytes may be changed. Only allowed after `next`
   * has returned `more`.
   */
  push(chunk: Buffer): void {
    this.#chunk = chunk
    this.#at = 0
  }

  next(): LineResult {
    for (;;) {
      if (!this.partial || this.#telnet !== 'none') this.#skipTelnet()
      const chunk = this.#chunk
      const at = this.#at
      if (at === chunk.length) break
      const lineFeed = chunk.indexOf(LINE_FEED, at)
      const end = lineFeed === -1 ? chunk.length : lineFeed
      this.#at = lineFeed === -1 ? end : end + 1
      if (this.#dropping) {
        this.#dropping = lineFeed === -1
      } else if (this.#heldLength + end - at > this.#maxLineBytes) {
        this.#dropping = lineFeed === -1
        this.#forget()
        return 'over'
      } else if (lineFeed === -1) {
        this.#hold(chunk, at, end)
      } else {
        this.#complete(chunk, at, end)
        return 'line'
      }
    }
    this.#chunk = NO_BYTES
    this.#at = 0
    return 'more'
  }

  #complete(chunk: Buffer, at: number, end: number): void {
    if (this.#heldLength === 0) {
      this.bytes = chunk
      this.start = at
      this.end = end
    } else {
      this.#hold(chunk, at, end)
      this.bytes = this.#held
      this.start = 0
      this.end = this.#heldLength
      this.#forget()
    }
    if (this.end > this.start && this.bytes[this.end - 1] === CARRIAGE_RETURN) this.end--
  }

  #hold(chunk: Buffer, start: number, end: number): void {
    const length = this.#heldLength + end - start
    if (length > this.#held.length) {
      // Size the first buffer for an incomplete line without spare capacity, because many clients
      // may begin a long line at the same time. If the line grows further, double the size.
      const capacity = Math.max(length, Math.min(2 * this.#held.length, this.#maxLineBytes))
      const grown = Buffer.allocUnsafe(Math.max(INITIAL_CAPACITY, capacity))
      this.#held.copy(grown, 0, 0, this.#heldLength)
      this.#held = grown
    }
    chunk.copy(this.#held, this.#heldLength, start, end)
    this.#heldLength = length
  }

  #forget(): void {
    this.#held = NO_BYTES
    this.#heldLength = 0
  }

  /** Skips telnet commands at the start of a line. */
  #skipTelnet(): void {
    const chunk = this.#chunk
    while (this.#at < chunk.length) {
      const byte = chunk[this.#at] as number
      const before = this.#telnet
      // Stop skipping at the first byte of ordinary input. If the telnet escape byte IAC is
      // followed by a byte that is not a telnet command, that byte starts the line too.
      if (before === 'none' ? byte !== IAC : before === 'command' && byte < FIRST_COMMAND) {
        this.#telnet = 'none'
        return
      }
      this.#telnet = afterTelnet(before, byte)
      this.#at++
    }
  }
}

function afterTelnet(state: Telnet, byte: number): Telnet {
  switch (state) {
    case 'none':
      return 'command'
    case 'command':
      if (byte === SUBNEGOTIATION) return 'subnegotiation'
      return byte >= FIRST_WITH_OPTION && byte !== IAC ? 'option' : 'none'
    case 'option':
      return 'none'
    case 'subnegotiation':
      return byte === IAC ? 'subnegotiation-command' : 'subnegotiation'
    case 'subnegotiation-command':
      return byte === SUBNEGOTIATION_END ? 'none' : 'subnegotiation'
  }
}
