/**
 * Command parser: parses one line of the text protocol without copying it.
 *
 * A line is `NAME`, `NAME key` or `NAME key value`; `AUTH` takes a password, or a user and a
 * password, and `GET key PRIMARY` does not accept a replica. Any number of spaces and tabs may
 * precede the name and the key. Exactly one separates key and value; the value is the rest of the
 * line, including its spaces. Names are not case-sensitive.
 */
import type { Permission } from '../../connections/client-login.ts'
import { unescapeInPlace } from './escape.ts'

interface CommandRow {
  readonly arguments: 'none' | 'key' | 'pair' | 'login'
  /** The permission that the user must have, or `null` if the command needs no login. */
  readonly permission: Permission | null
}

const COMMANDS = {
  GET: { arguments: 'key', permission: 'get' },
  SET: { arguments: 'pair', permission: 'set' },
  DELETE: { arguments: 'key', permission: 'del' },
  KEYS: { arguments: 'none', permission: 'search' },
  FLUSH: { arguments: 'none', permission: 'flushall' },
  PING: { arguments: 'none', permission: 'ping' },
  AUTH: { arguments: 'login', permission: null },
  EXIT: { arguments: 'none', permission: null },
} as const satisfies Record<string, CommandRow>

type Known = keyof typeof COMMANDS

/** The label of a command in metrics. `other` means that the line is not a known command. */
export type CommandName = Lowercase<Known> | 'other'

export const COMMAND_NAMES: readonly CommandName[] = [
  'get',
  'set',
  'delete',
  'keys',
  'flush',
  'ping',
  'auth',
  'exit',
  'other',
]

interface Row extends CommandRow {
  readonly name: Lowercase<Known>
  readonly word: Buffer
  readonly usage: string
}

/** The names that people know from Redis. */
const ALIASES: Partial<Record<Known, string>> = { DELETE: 'DEL', EXIT: 'QUIT' }

const ROWS: readonly Row[] = (Object.keys(COMMANDS) as Known[]).flatMap((known) =>
  [known, ALIASES[known] ?? []].flat().map((word) => ({
    ...COMMANDS[known],
    name: known.toLowerCase() as Lowercase<Known>,
    word: Buffer.from(word),
    usage: usageOf(known),
  })),
)

const UNKNOWN = 'Unknown command. Use GET, SET, DELETE, KEYS, FLUSH, PING, AUTH or EXIT'
const PRIMARY = Buffer.from('PRIMARY')
const STAR = 0x2a
const SPACE = 0x20
const TAB = 0x09
/** The bit that distinguishes lower-case letters in ASCII. */
const CASE_BIT = 0x20

/** One parsed command line. A connection reuses the same object for all its lines. */
export class TextCommand {
  name: CommandName = 'other'
  /** An error message if the line is invalid. The fields below must not be used then. */
  problem: string | null = null
  permission: Permission | null = null
  /**
   * The offsets of the key and the value in the parsed buffer. For AUTH, they are the offsets of
   * the user name and the password.
   */
  keyStart = 0
  keyEnd = 0
  valueStart = 0
  valueEnd = 0
  /** True if a GET ends with `PRIMARY`, which forbids a read from a replica. */
  asksPrimary = false

  /**
   * Parses the line `bytes[start, end)` into the fields of this object. The key and the value are
   * unescaped in place, which changes `bytes`.
   */
  parse(bytes: Buffer, start: number, end: number): void {
    const from = skipBlanks(bytes, start, end)
    const to = skipWord(bytes, from, end)
    const row = find(bytes, from, to)
    if (row === undefined) {
      this.name = 'other'
      this.problem = from === to ? 'The line is empty' : UNKNOWN
      return
    }
    this.name = row.name
    this.permission = row.permission
    this.problem = this.#arguments(row, bytes, skipBlanks(bytes, to, end), end) ? null : row.usage
  }

  /** Returns the arguments of an AUTH in `bytes`. `user` is empty if only a password was given. */
  credentials(bytes: Buffer): { user: string; password: Buffer } {
    return {
      user: bytes.toString('utf8', this.keyStart, this.keyEnd),
      password: bytes.subarray(this.valueStart, this.valueEnd),
    }
  }

  #arguments({ name, arguments: shape }: Row, bytes: Buffer, at: number, end: number): boolean {
    if (name === 'keys' && at < end && bytes[at] === STAR) return skipBlanks(bytes, at + 1, end) === end
    if (shape === 'none') return at === end
    const keyEnd = skipWord(bytes, at, end)
    if (keyEnd === at) return false
    if (shape === 'login' && keyEnd === end) {
      this.keyStart = this.keyEnd = this.valueStart = at
      this.valueEnd = unescapeInPlace(bytes, at, end)
      return true
    }
    this.keyStart = at
    this.keyEnd = unescapeInPlace(bytes, at, keyEnd)
    if (shape === 'key') {
      const restAt = skipBlanks(bytes, keyEnd, end)
      const restEnd = skipWord(bytes, restAt, end)
      this.asksPrimary = name === 'get' && equalWithoutCase(bytes, restAt, restEnd, PRIMARY)
      return skipBlanks(bytes, this.asksPrimary ? restEnd : restAt, end) === end
    }
    if (keyEnd === end) return false
    this.valueStart = keyEnd + 1
    this.valueEnd = unescapeInPlace(bytes, keyEnd + 1, end)
    return true
  }
}

function find(bytes: Buffer, start: number, end: number): Row | undefined {
  for (const row of ROWS) if (equalWithoutCase(bytes, start, end, row.word)) return row
  return undefined
}

function equalWithoutCase(bytes: Buffer, start: number, end: number, word: Buffer): boolean {
  if (end - start !== word.length) return false
  for (let i = 0; i < word.length; i++) if (((bytes[start + i] as number) & ~CASE_BIT) !== word[i]) return false
  return true
}

function skipBlanks(bytes: Buffer, at: number, end: number): number {
  while (at < end && isBlank(bytes[at] as number)) at++
  return at
}

function skipWord(bytes: Buffer, at: number, end: number): number {
  while (at < end && !isBlank(bytes[at] as number)) at++
  return at
}

function isBlank(byte: number): boolean {
  return byte === SPACE || byte === TAB
}

function usageOf(word: Known): string {
  const { arguments: shape } = COMMANDS[word]
  if (shape === 'none') return `${word} takes no arguments`
  if (shape === 'login') return `${word} takes a password, or a user, one space and a password`
  return shape === 'key' ? `${word} takes one key without whitespace` : `${word} takes a key, one space and a value`
}
