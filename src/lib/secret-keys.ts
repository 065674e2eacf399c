/**
 * Secret keys for signatures. The class keeps them out of logs, errors and printed options.
 *
 * Keys are parsed from standard base64. Error messages never contain the text. Only `bytes()`
 * returns the keys.
 */

/**
 * The length limits of a secret key. A shorter key could be guessed. A longer key gains nothing,
 * because HMAC-SHA-256 would first reduce it to its hash.
 */
export const MIN_SECRET_BYTES = 16
export const MAX_SECRET_BYTES = 64
export const MAX_KEYS = 8

const BASE64 = /^[A-Za-z0-9+/]+={0,2}$/

/** A password from the configuration, which is not printed. */
export class Password {
  readonly #text: string

  constructor(text: string) {
    this.#text = text
  }

  get text(): string {
    return this.#text
  }

  toJSON(): string {
    return '[secret]'
  }
}

/** Returns the lines of a password file that are not blank. Clients use the first one. */
export function passwordsIn(text: string): string[] {
  return text.split(/\r?\n/).filter((line) => line.trim() !== '')
}

export class SecretKeys {
  readonly #keys: readonly Buffer[]

  private constructor(keys: readonly Buffer[]) {
    this.#keys = keys
  }

  /**
   * Parses 1 to 8 keys of 16 to 64 bytes each, in base64. Throws a `RangeError` with the number of
   * an invalid key, but without its text.
   */
  static parse(texts: readonly string[]): SecretKeys {
    if (texts.length === 0 || texts.length > MAX_KEYS)
      throw new RangeError(`there are ${texts.length} keys, but must be 1 to ${MAX_KEYS}`)
    const keys = texts.map((text, index) => {
      const key = Buffer.from(text, 'base64')
      if (!BASE64.test(text) || key.toString('base64').replace(/=+$/, '') !== text.replace(/=+$/, '')) {
        throw new RangeError(`key ${index + 1} is not base64`)
      }
      if (key.length < MIN_SECRET_BYTES || key.length > MAX_SECRET_BYTES) {
        throw new RangeError(
          `key ${index + 1} has ${key.length} bytes, but must have ${MIN_SECRET_BYTES} to ${MAX_SECRET_BYTES}`,
        )
      }
      if (texts.indexOf(text) !== index) throw new RangeError(`key ${index + 1} occurs twice`)
      return key
    })
    return new SecretKeys(keys)
  }

  /** Parses a file with one key per line. Ignores blank lines and lines that start with `#`. */
  static parseFile(content: string): SecretKeys {
    const lines = content.split('\n').map((line) => line.trim())
    return SecretKeys.parse(lines.filter((line) => line !== '' && !line.startsWith('#')))
  }

  /** Returns the keys, in the order in which they were parsed. */
  bytes(): readonly Buffer[] {
    return this.#keys
  }

  hasAnyOf(other: SecretKeys): boolean {
    return other.#keys.some((key) => this.#has(key))
  }

  /** Returns these keys, and then the further keys of `other`. */
  followedBy(other: SecretKeys): SecretKeys {
    return new SecretKeys([...this.#keys, ...other.#keys.filter((key) => !this.#has(key))])
  }

  #has(key: Buffer): boolean {
    return this.#keys.some((own) => own.equals(key))
  }

  toJSON(): string {
    return '[secret]'
  }
}
