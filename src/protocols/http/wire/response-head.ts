/** The lines of a response head (RFC 9112, sections 4 and 5). */
import { STATUS_CODES } from 'node:http'
import type { Clock } from '../../../lib/clock.ts'

const STATUS_LINES = new Map(
  Object.entries(STATUS_CODES).map(([status, reason]) => [Number(status), `HTTP/1.1 ${status} ${reason}\r\n`]),
)
const PRINTABLE = /^[\t\x20-\x7e]*$/
const NOT_IN_VALUE = /[^\t\x20-\x7e]+/g

/**
 * The default of all responses. Without it, a proxy may choose a lifetime for values and misses
 * (RFC 9111, section 4.2.2). Unlike `no-store`, it allows validation with an entity tag.
 */
export const NO_CACHE_LINE = 'cache-control: no-cache\r\n'

export function statusLine(status: number): string {
  return STATUS_LINES.get(status) ?? `HTTP/1.1 ${status} \r\n`
}

/**
 * Returns the header lines for a media type. `nosniff` forbids browsers to guess another type, so a
 * stored value that looks like HTML or JavaScript never runs in the origin of the console.
 */
export function contentTypeLines(type: string): string {
  return `content-type: ${type}\r\nx-content-type-options: nosniff\r\n`
}

/**
 * Formats a header line. Characters other than printable ASCII and tabs are percent-encoded, so
 * that a value cannot inject further headers.
 */
export function headerLine(name: string, value: string): string {
  return `${name}: ${PRINTABLE.test(value) ? value : value.replace(NOT_IN_VALUE, percentEncoded)}\r\n`
}

function percentEncoded(text: string): string {
  return encodeURIComponent(text.toWellFormed())
}

/**
 * Builds the last lines of a response head (`Date`, `Connection` and the empty line), and caches
 * them until the date changes, which is once a second.
 */
export class HeadEndings {
  readonly #clock: Clock
  readonly #keepAliveLines: string
  #second = 0
  #keepAlive = ''
  #close = ''

  constructor(clock: Clock, idleTimeoutMs: number) {
    this.#clock = clock
    this.#keepAliveLines = `connection: keep-alive\r\nkeep-alive: timeout=${Math.floor(idleTimeoutMs / 1000)}`
  }

  get(keepAlive: boolean): string {
    const second = Math.floor(this.#clock.wallMs() / 1000)
    if (second !== this.#second || this.#close === '') {
      const date = `date: ${new Date(second * 1000).toUTCString()}`
      this.#second = second
      // Unlike `+`, `join` gives V8 a flat string, which is faster to copy into each response.
      this.#keepAlive = [date, this.#keepAliveLines, '\r\n'].join('\r\n')
      this.#close = [date, 'connection: close', '\r\n'].join('\r\n')
    }
    return keepAlive ? this.#keepAlive : this.#close
  }
}
