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

/**
 * One random secret that a tool has wrapped: full lines, and then a shorter one. Lines of equal
 * length do not match, because they can be two secrets, and none of them is easy to guess.
 */
const WRAPPED: readonly RegExp[] = [
  // `base64`, `base32` and `basenc` write 76 columns.
  /^[\w+/-]{76}\n[\w+/=-]{1,75}$/m,
  // `xxd -p` writes 60 columns.
  /^[0-9a-f]{60}\n(?:[0-9a-f]{2}){1,29}$/im,
  // `openssl` writes 64 columns of base64. Many whole passwords have that length too. So a line in
  // hex does not match, and a single full line matches only before a rest below 32 characters.
  /^(?![0-9a-f]{64})[a-z0-9+/]{64}\n(?:(?:[a-z0-9+/=]{4}){1,7}|[a-z0-9+/]{2,3})$/im,
  /^(?:(?![0-9a-f]{64})[a-z0-9+/]{64}\n){2}(?:[a-z0-9+/=]{4}){1,15}$/im,
]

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

/**
 * Returns the lines of a password file that are not blank. Clients use the first one. Throws a
 * `RangeError`, without the text, if a line is not what its author can have meant as a password.
 */
export function passwordsIn(text: string): string[] {
  const lines = text.split(/\r?\n/)
  const passwords = lines.filter((line) => line.trim() !== '')
  for (const password of passwords) refuseControlCharacters(password, 'the password')
  if (isWrapped(lines)) {
    throw new RangeError(
      'the password seems to be wrapped, and each of its lines would be a valid password. ' +
        'Join the lines. If they are separate passwords, put an empty line between them',
    )
  }
  return passwords
}

/** Text in UTF-16 without a byte order mark is valid UTF-8, with a NUL next to each letter. */
export function refuseControlCharacters(text: string, name: string): void {
  if (/\p{Cc}/u.test(text))
    throw new RangeError(`${name} contains a control character: use plain text in UTF-8, not UTF-16 or binary data`)
}

function isWrapped(lines: readonly string[]): boolean {
  const text = lines.join('\n')
  return WRAPPED.some((pattern) => pattern.test(text))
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

  /**
   * Parses a file with one key per line. Ignores blank lines and lines that start with `#`. A
   * wrapped key is accepted if each of its lines is a valid key, because those are long enough.
   */
  static parseFile(content: string): SecretKeys {
    const lines = content.split('\n').map((line) => line.trim())
    const keys = lines.filter((line) => line !== '' && !line.startsWith('#'))
    for (const key of keys) refuseControlCharacters(key, 'a key')
    try {
      return SecretKeys.parse(keys)
    } catch (error) {
      if (!isWrapped(lines)) throw error
      throw new RangeError(`${(error as Error).message}. A key seems to be wrapped: join its lines`)
    }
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
