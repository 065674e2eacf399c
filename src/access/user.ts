/**
 * User: what one user may do. Immutable; `parseUsers` creates the users of an ACL file.
 *
 * The rules are compiled to a bit for each command and to patterns. The most common pattern, a
 * prefix such as `session:*`, is compared directly.
 */
import { timingSafeEqual } from 'node:crypto'
import { type Bytes, startsWith } from '../lib/bytes.ts'
import { matchesGlob } from '../lib/glob.ts'
import type { CommandIndex, CommandSet } from './command-index.ts'

/**
 * Flags for whether a command reads or writes a key's value. A command that only needs the key's
 * name, such as EXISTS, has neither flag.
 */
export const READS = 1
export const WRITES = 2

/** The highest value of the option `maxKeyBytes`, which limits keys and channels. */
const MAX_NAME_BYTES = 65_535

export interface KeyRule {
  readonly pattern: string
  /** The access that the pattern allows: `READS`, `WRITES` or both. */
  readonly access: number
}

export interface UserRules {
  readonly enabled: boolean
  /** The ACL rule `nopass`: any password is accepted. */
  readonly withoutPassword: boolean
  /** SHA-256 of each password, in hexadecimal digits. */
  readonly passwords: readonly string[]
  readonly commands: CommandSet
  /** The ACL rules, such as `+@read`, from which `commands` was computed. `ACL LIST` shows them. */
  readonly commandRules: readonly string[]
  /** The key patterns that the user may use. `*` stands for all keys. */
  readonly keys: readonly KeyRule[]
  /** The channel patterns that the user may use. `*` stands for all channels. */
  readonly channels: readonly string[]
}

export class User {
  readonly name: string
  readonly rules: UserRules
  /** The user may read and write every key. */
  readonly usesAllKeys: boolean
  readonly readsAllKeys: boolean
  readonly writesAllKeys: boolean
  readonly #index: CommandIndex
  readonly #passwords: readonly Buffer[]
  readonly #keys: readonly { readonly access: number; readonly pattern: Pattern }[]
  readonly #channels: readonly Pattern[]

  constructor(name: string, rules: UserRules, index: CommandIndex) {
    this.name = name
    this.rules = rules
    this.#index = index
    this.#passwords = rules.passwords.map((hash) => Buffer.from(hash, 'hex'))
    this.#keys = rules.keys.map(({ pattern, access }) => ({ access, pattern: new Pattern(pattern) }))
    this.#channels = rules.channels.map((pattern) => new Pattern(pattern))
    this.usesAllKeys = this.#includesAllKeys(READS | WRITES)
    this.readsAllKeys = this.#includesAllKeys(READS)
    this.writesAllKeys = this.#includesAllKeys(WRITES)
  }

  /** Whether the user may run a command, given in lower case: `get`, `config|set`. O(1). */
  mayRun(command: string): boolean {
    const number = this.#index.numberOf(command)
    return number >= 0 && (((this.rules.commands[number >>> 5] as number) >>> (number & 31)) & 1) === 1
  }

  /** Whether the user may read the key `bytes[start, end)`. O(patterns). */
  mayRead(bytes: Bytes, start: number = 0, end: number = bytes.length): boolean {
    return this.readsAllKeys || this.mayUseKey(READS, bytes, start, end)
  }

  mayWrite(bytes: Bytes, start: number = 0, end: number = bytes.length): boolean {
    return this.writesAllKeys || this.mayUseKey(WRITES, bytes, start, end)
  }

  /** Whether the user may write all keys with a prefix. */
  mayWritePrefix(prefix: Bytes): boolean {
    return (
      this.writesAllKeys ||
      this.#keys.some(({ access, pattern }) => (access & WRITES) !== 0 && pattern.matchesAllWith(prefix))
    )
  }

  /**
   * Whether the user has the given `access` to a key: `READS`, `WRITES` or both. As in Redis, a
   * single pattern must grant all of it. For example, `%R~a* %W~a*` does not allow INCR on `a1`.
   */
  mayUseKey(access: number, bytes: Bytes, start: number = 0, end: number = bytes.length): boolean {
    const keys = this.#keys
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i] as (typeof keys)[number]
      if ((key.access & access) === access && key.pattern.matches(bytes, start, end)) return true
    }
    return false
  }

  mayUseChannel(channel: Bytes): boolean {
    return this.#channels.some((pattern) => pattern.matches(channel, 0, channel.length))
  }

  /**
   * Whether the user may PSUBSCRIBE to a pattern. As in Redis, the pattern must equal one of the
   * user's rules, unless all channels are allowed.
   */
  mayUsePattern(pattern: Bytes): boolean {
    return this.#channels.some((own) => own.matchesAll || own.equals(pattern))
  }

  /**
   * Whether this user has every permission that the user `earlier` has. The check is conservative:
   * it can return false for complex patterns that are equivalent. Passwords are ignored.
   *
   * When the users are reloaded, this method compares the new and the old version of a user. If a
   * permission was lost, the user's requests in progress are ended. So a request never has to check
   * its permissions again.
   */
  covers(earlier: User): boolean {
    const { commands } = this.rules
    return (
      earlier.rules.commands.every((bits, i) => (bits & ~(commands[i] as number)) === 0) &&
      earlier.#keys.every(({ access, pattern }) =>
        this.#keys.some((own) => (own.access & access) === access && own.pattern.covers(pattern)),
      ) &&
      earlier.#channels.every((pattern) => this.#channels.some((own) => own.covers(pattern)))
    )
  }

  /** Whether `hash` is the SHA-256 of one of the user's passwords. Compares in constant time. */
  hasPassword(hash: Buffer): boolean {
    let found = this.rules.withoutPassword
    for (const password of this.#passwords) found = timingSafeEqual(password, hash) || found
    return found
  }

  #includesAllKeys(access: number): boolean {
    return this.#keys.some((key) => (key.access & access) === access && key.pattern.matchesAll)
  }
}

class Pattern {
  readonly matchesAll: boolean
  readonly #bytes: Buffer
  /** The literal prefix, if the pattern has the form `prefix*`. Otherwise `null`. */
  readonly #prefix: Buffer | null

  constructor(text: string) {
    this.matchesAll = text === '*'
    this.#bytes = Buffer.from(text)
    this.#prefix = /^[^*?[\\]*\*$/.test(text) ? this.#bytes.subarray(0, -1) : null
  }

  matches(bytes: Bytes, start: number, end: number): boolean {
    if (this.#prefix !== null) return startsWith(bytes, start, end, this.#prefix)
    // Permissions are checked before lengths. An invalid name is not worth a long match.
    return end - start <= MAX_NAME_BYTES && matchesGlob(this.#bytes, bytes, start, end)
  }

  /** Whether every key with this prefix matches. Always false unless the pattern is `prefix*`. */
  matchesAllWith(prefix: Bytes): boolean {
    return this.#prefix !== null && startsWith(prefix, 0, prefix.length, this.#prefix)
  }

  covers(other: Pattern): boolean {
    return (
      this.matchesAll || this.equals(other.#bytes) || (other.#prefix !== null && this.matchesAllWith(other.#prefix))
    )
  }

  equals(pattern: Bytes): boolean {
    return this.#bytes.equals(pattern)
  }
}
