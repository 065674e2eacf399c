/**
 * ListedKeys: the keys in a reply of SCAN or KEYS that a script has not deleted yet.
 *
 * Scripts delete keys in the order of the reply. So the keys need no index: a search continues
 * where the last one has ended, and all searches together read the reply once.
 */
const DOLLAR = 0x24
const NEWLINE = 0x0a
const LINE_END_BYTES = 2

export class ListedKeys {
  readonly #reply: Buffer
  #at: number

  /** `reply` is an array of keys in RESP, or a cursor and such an array. It is copied. */
  constructor(reply: Buffer) {
    this.#reply = Buffer.from(reply)
    const hasCursor = /^\*2\r\n\$\d+\r\n\d+\r\n\*/.test(reply.toString('latin1', 0, 40))
    this.#at = reply.indexOf(NEWLINE, hasCursor ? reply.indexOf('*', 1) : 0) + 1
  }

  /** Whether `key` is among the remaining keys. Drops it, and all keys that were passed. */
  take(key: Buffer): boolean {
    const reply = this.#reply
    while (reply[this.#at] === DOLLAR) {
      const start = reply.indexOf(NEWLINE, this.#at) + 1
      const end = start + Number(reply.toString('latin1', this.#at + 1, start - LINE_END_BYTES))
      this.#at = end + LINE_END_BYTES
      if (key.compare(reply, start, end) === 0) return true
    }
    return false
  }
}
