/**
 * Parser of ACL files, in the syntax of Redis 7: one `user NAME RULE...` per line. Rules apply from
 * left to right to a user that may do nothing. Blank lines and lines that start with `#` are
 * ignored.
 *
 * Some rules of Redis and Valkey have no effect, and cause a warning: those for commands that
 * Jackdaw does not have, selectors, and rules for first arguments (`+select|0`). Ignoring these
 * rules never gives a user more rights. Rules that limit a user to some databases are errors.
 *
 * https://redis.io/docs/latest/operate/oss_and_stack/management/security/acl/
 */
import { createHash } from 'node:crypto'
import { refuseControlCharacters } from '../lib/secret-keys.ts'
import type { CommandIndex, CommandSet } from './command-index.ts'
import { isUnsupportedName } from './unsupported-commands.ts'
import { type KeyRule, READS, User, type UserRules, WRITES } from './user.ts'

/**
 * Parses an ACL file. Throws a `RangeError` that names the line and the rule, but contains neither
 * passwords nor their hashes. `warn` is called once for each user with rules that have no effect.
 */
export function parseUsers(
  text: string,
  commands: CommandIndex,
  warn: (warning: string) => void = () => {},
): readonly User[] {
  const users = new Map<string, User>()
  for (const [index, line] of text.split(/\r?\n/).entries()) {
    const words = line.split(/[ \t]+/).filter((word) => word !== '')
    if (words.length === 0 || (words[0] as string).startsWith('#')) continue
    try {
      const user = parseUser(words, commands, (warning) => warn(`line ${index + 1}: ${warning}`))
      if (users.has(user.name)) throw new RangeError(`the user '${user.name}' occurs twice`)
      users.set(user.name, user)
    } catch (error) {
      throw new RangeError(`line ${index + 1}: ${(error as Error).message}`)
    }
  }
  // Refuse a file without users. The file may be empty only because another process is rewriting
  // it, and accepting it would lock out all clients.
  if (users.size === 0) throw new RangeError('there is no user')
  return [...users.values()]
}

function parseUser(
  [keyword, name, ...rules]: readonly string[],
  commands: CommandIndex,
  warn: (warning: string) => void,
): User {
  // A key pattern may have control characters, as in Redis.
  for (const word of [keyword ?? '', ...rules.filter((rule) => rule.startsWith('>'))])
    refuseControlCharacters(word, 'the line')
  if (keyword !== 'user' || name === undefined) throw new RangeError("the line must begin with 'user' and a name")
  if (Buffer.byteLength(name) > MAX_NAME_BYTES)
    throw new RangeError(`a username can be at most ${MAX_NAME_BYTES} bytes`)
  const draft = new Draft(commands)
  for (const [index, rule] of withSelectorsJoined(rules).entries()) {
    const problem = draft.apply(rule)
    if (problem !== null) throw new RangeError(`rule ${index + 1} of user '${name}': ${problem}`)
  }
  if (draft.unsupported.size > 0)
    warn(
      `these rules of user '${name}' have no effect, because Jackdaw does not support them: ${[...draft.unsupported].join(', ')}`,
    )
  return new User(name, draft.rules(), commands)
}

/** Joins the words of each ACL selector, which is one rule with several words in parentheses. */
function withSelectorsJoined(words: readonly string[]): string[] {
  const rules: string[] = []
  for (const word of words) {
    const last = rules.at(-1)
    if (last?.startsWith('(') && !last.endsWith(')')) rules[rules.length - 1] = `${last} ${word}`
    else rules.push(word)
  }
  return rules
}

/**
 * The limit for the length of a user name. It exists because the name is sent along with each
 * script that is forwarded to another member.
 */
const MAX_NAME_BYTES = 255
const SHA256 = /^[0-9a-f]{64}$/
const IGNORED: ReadonlySet<string> = new Set(['sanitize-payload', 'skip-sanitize-payload', 'clearselectors', 'alldbs'])
const ALL_KEYS: KeyRule = { pattern: '*', access: READS | WRITES }

/**
 * A user that is still being built from a line of the ACL file. The parser applies the line's rules
 * to it one by one.
 */
class Draft {
  /**
   * The rules that are valid in Redis but have no effect in Jackdaw. They are reported in a
   * warning.
   */
  readonly unsupported = new Set<string>()
  readonly #index: CommandIndex
  #enabled = false
  #withoutPassword = false
  #passwords = new Set<string>()
  #commands: CommandSet
  #commandRules = ['-@all']
  #keys: KeyRule[] = []
  #channels: string[] = []

  constructor(index: CommandIndex) {
    this.#index = index
    this.#commands = index.free
  }

  rules(): UserRules {
    return {
      enabled: this.#enabled,
      withoutPassword: this.#withoutPassword,
      passwords: [...this.#passwords],
      commands: union(this.#commands, this.#index.free),
      commandRules: this.#commandRules,
      keys: this.#keys,
      channels: this.#channels,
    }
  }

  /** Applies one ACL rule. Returns a description of what is wrong with it, or `null`. */
  apply(rule: string): string | null {
    const lower = rule.toLowerCase()
    if (IGNORED.has(lower)) return null
    if (lower === 'resetdbs' || lower.startsWith('db='))
      return 'a user cannot be restricted to specific databases: use key patterns instead'
    switch (lower) {
      case 'on':
      case 'off':
        this.#enabled = lower === 'on'
        return null
      case 'nopass':
      case 'resetpass':
        this.#withoutPassword = lower === 'nopass'
        this.#passwords.clear()
        return null
      case 'allkeys':
      case '~*':
        this.#keys = [ALL_KEYS]
        return null
      case 'resetkeys':
        this.#keys = []
        return null
      case 'allchannels':
      case '&*':
        this.#channels = ['*']
        return null
      case 'resetchannels':
        this.#channels = []
        return null
      case 'allcommands':
      case '+@all':
      case 'nocommands':
      case '-@all':
        this.#resetCommands(lower === 'allcommands' || lower === '+@all')
        return null
      case 'reset':
        this.#enabled = false
        this.#withoutPassword = false
        this.#passwords.clear()
        this.#keys = []
        this.#channels = []
        this.#resetCommands(false)
        return null
    }
    switch (rule[0]) {
      case '>':
        return this.#addPassword(sha256(rule.slice(1)))
      case '#':
        return this.#addPassword(rule.slice(1))
      case '<':
        return this.#removePassword(sha256(rule.slice(1)))
      case '!':
        return this.#removePassword(rule.slice(1))
      case '~':
        return this.#addKeys(rule.slice(1), READS | WRITES)
      case '%':
        return this.#addKeysWithAccess(rule)
      case '&':
        if (this.#channels.includes('*'))
          return "a channel after all channels has no effect: put 'resetchannels' before it"
        if (!this.#channels.includes(rule.slice(1))) this.#channels.push(rule.slice(1))
        return null
      case '+':
      case '-':
        return this.#setCommands(lower)
      case '(':
        if (!rule.endsWith(')')) return 'a selector must end with a parenthesis'
        this.unsupported.add('selectors')
        return null
    }
    // The error message does not quote the unknown rule, because that text may be the second half
    // of a password that contains a space.
    return 'there is no such rule'
  }

  #addPassword(hash: string): string | null {
    if (!SHA256.test(hash)) return 'a password hash must be 64 lowercase hexadecimal digits'
    this.#passwords.add(hash)
    this.#withoutPassword = false
    return null
  }

  #removePassword(hash: string): string | null {
    return this.#passwords.delete(hash) ? null : 'the user does not have this password'
  }

  #addKeysWithAccess(rule: string): string | null {
    const [, letters, pattern] = /^%([RW]{1,2})~(.*)$/i.exec(rule) ?? []
    if (letters === undefined || pattern === undefined || /^(.)\1$/i.test(letters))
      return `'${rule}' must begin with %R~, %W~ or %RW~`
    return this.#addKeys(pattern, (/r/i.test(letters) ? READS : 0) | (/w/i.test(letters) ? WRITES : 0))
  }

  #addKeys(pattern: string, access: number): string | null {
    if (this.#keys.includes(ALL_KEYS)) return "a pattern after all keys has no effect: put 'resetkeys' before it"
    const at = this.#keys.findIndex((key) => key.pattern === pattern)
    if (at < 0) this.#keys.push({ pattern, access })
    else this.#keys[at] = { pattern, access: access | (this.#keys[at] as KeyRule).access }
    return null
  }

  #resetCommands(allowed: boolean): void {
    this.#commands = allowed ? this.#index.all : this.#index.free
    this.#commandRules = [allowed ? '+@all' : '-@all']
  }

  /** Applies a rule for commands, given in lower case: `+get`, `-config|set`, `+@read`. */
  #setCommands(rule: string): string | null {
    const name = rule.slice(1)
    const chosen = name.startsWith('@') ? this.#index.categorized(name.slice(1)) : this.#index.named(name)
    if (chosen === null && (isUnsupportedName(name) || this.#allowsFirstArgument(rule))) {
      this.unsupported.add(rule)
      return null
    }
    if (chosen === null) return `there is no ${name.startsWith('@') ? 'category' : 'command'} '${name}'`
    this.#commands = rule.startsWith('+') ? union(this.#commands, chosen) : without(this.#commands, chosen)
    // Drop earlier rules for the same command or category from the list, because this rule
    // overrides them.
    this.#commandRules = [...this.#commandRules.filter((earlier) => earlier.slice(1) !== name), rule]
    return null
  }

  /** Whether the rule allows a command only with a given first argument, as `+select|0` does. */
  #allowsFirstArgument(rule: string): boolean {
    const [, command] = /^\+([^|]+)\|[^|]+$/.exec(rule) ?? []
    return command !== undefined && (this.#index.named(command) !== null || isUnsupportedName(command))
  }
}

function union(a: CommandSet, b: CommandSet): CommandSet {
  return a.map((word, i) => word | (b[i] as number))
}

function without(a: CommandSet, b: CommandSet): CommandSet {
  return a.map((word, i) => word & ~(b[i] as number))
}

export function sha256(password: string | Buffer): string {
  return createHash('sha256').update(password).digest('hex')
}
