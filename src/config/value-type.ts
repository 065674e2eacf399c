/**
 * Value types: parse and validate the text of an option.
 *
 * Types are data, so that the option table, the help text and the tests of the documentation use
 * the same limits. Sizes may have a unit. All units are multiples of 1024 as in Redis: `64MiB`,
 * `64Mi` and `64mb` are equal.
 */
import { MAX_KEYS, MAX_SECRET_BYTES, MIN_SECRET_BYTES, Password, SecretKeys } from '../lib/secret-keys.ts'
import { ConfigError } from './config-error.ts'

/** A seed: a member that a starting member contacts in order to join the cluster. */
export interface Seed {
  readonly name: string
  /** The seed's gossip address as `host:port`. An IPv6 host is in brackets. */
  readonly address: string
}

export interface IntegerType {
  readonly kind: 'integer'
  readonly unit: 'port' | 'ms' | 'count' | 'bytes'
  readonly min: number
  readonly max: number
  /** A word that the option accepts in place of a number to mean `Infinity`, such as `all`. */
  readonly unlimited?: string
}

/** A number of bytes, with or without a unit. */
export interface SizeType {
  readonly kind: 'size'
  readonly min: number
  readonly max: number
}

export interface TextType {
  readonly kind: 'text'
  readonly pattern: RegExp
  /** Describes the pattern in words. Error messages put this text after "must be". */
  readonly rule: string
}

export interface ChoiceType<T extends string> {
  readonly kind: 'choice'
  readonly values: readonly T[]
}

export interface SeedsType {
  readonly kind: 'seeds'
  readonly max: number
}

/** Keys that sign gossip packets. Error messages never contain them. */
export interface KeysType {
  readonly kind: 'keys'
}

/** A password. Error messages never contain it. */
export interface PasswordType {
  readonly kind: 'password'
}

export type ValueType = IntegerType | SizeType | TextType | ChoiceType<string> | SeedsType | KeysType | PasswordType

/** The syntax of a member's name. Gossip messages limit its length (`MAX_NAME_BYTES`). */
export const MEMBER_NAME: TextType = {
  kind: 'text',
  pattern: /^[A-Za-z0-9](?:[A-Za-z0-9._-]{0,126}[A-Za-z0-9])?$/,
  rule: 'a name of 1 to 128 letters, digits, dots, hyphens and underscores that begins and ends with a letter or digit',
}

const SIZE = /^(\d{1,16})(?:\.(\d{1,6}))?\s*([a-z]*)$/i
const SIZE_UNITS: ReadonlyMap<string, number> = new Map([
  ['', 1],
  ['b', 1],
  ['kb', 2 ** 10],
  ['ki', 2 ** 10],
  ['kib', 2 ** 10],
  ['mb', 2 ** 20],
  ['mi', 2 ** 20],
  ['mib', 2 ** 20],
  ['gb', 2 ** 30],
  ['gi', 2 ** 30],
  ['gib', 2 ** 30],
])
const PASSWORD = /^\S{1,512}$/
const SEED = /^([^=]+)=(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+):(\d{1,5})$/

/**
 * Parses the text of an option's value, and throws a `ConfigError` if it is invalid. The error
 * message names `source`, which is the flag or environment variable that the text came from.
 */
export function parseValue(type: ValueType, source: string, text: string): unknown {
  switch (type.kind) {
    case 'integer':
      if (text === type.unlimited) return Number.POSITIVE_INFINITY
      if (/^-?\d{1,16}$/.test(text)) return inRange(type, source, text, Number(text))
      break
    case 'size': {
      const bytes = parseSize(text)
      if (bytes !== null) return inRange(type, source, text, bytes)
      break
    }
    case 'text':
      if (type.pattern.test(text)) return text
      break
    case 'choice':
      if (type.values.includes(text)) return text
      break
    case 'seeds':
      return parseSeeds(type, source, text)
    case 'keys':
      return parseKeys(type, source, text)
    case 'password':
      if (PASSWORD.test(text)) return new Password(text)
      throw new ConfigError(`${source} must be ${describe(type)}`)
  }
  throw new ConfigError(`${source} is ${quote(text)}, but must be ${describe(type)}`)
}

/** Describes the values that an option accepts. Error messages put this text after "must be". */
export function describe(type: ValueType): string {
  switch (type.kind) {
    case 'integer':
      return `a whole number from ${type.min} to ${type.max}${type.unit === 'ms' ? ' (ms)' : ''}${type.unlimited ? `, or ${type.unlimited}` : ''}`
    case 'size':
      return `a size from ${formatSize(type.min)} to ${formatSize(type.max)}, in bytes or with a unit such as KiB, MiB, GiB, kb, mb, gb`
    case 'text':
      return type.rule
    case 'choice':
      return `one of ${type.values.join(', ')}`
    case 'seeds':
      return `a comma-separated list of at most ${type.max} entries \`name=host:gossipPort\``
    case 'keys':
      return `a comma-separated list of at most ${MAX_KEYS} keys of ${MIN_SECRET_BYTES} to ${MAX_SECRET_BYTES} bytes in base64`
    case 'password':
      return 'a password of at most 512 characters without whitespace'
  }
}

/** Returns `64MiB` for `67108864`. A number that is not a multiple of a unit stays in bytes. */
export function formatSize(bytes: number): string {
  for (const [unit, size] of [
    ['GiB', 2 ** 30],
    ['MiB', 2 ** 20],
    ['KiB', 2 ** 10],
  ] as const) {
    if (bytes >= size && bytes % size === 0) return `${bytes / size}${unit}`
  }
  return String(bytes)
}

/** Returns the number of bytes, or `null` if the text is no size. */
export function parseSize(text: string): number | null {
  const match = SIZE.exec(text)
  if (match === null) return null
  const [, whole = '', fraction, unit = ''] = match
  const size = SIZE_UNITS.get(unit.toLowerCase())
  if (size === undefined || (fraction !== undefined && size === 1)) return null
  return Math.floor(Number(`${whole}.${fraction ?? 0}`) * size)
}

function inRange(type: IntegerType | SizeType, source: string, text: string, value: number): number {
  if (value >= type.min && value <= type.max) return value
  throw new ConfigError(`${source} is ${quote(text)}, but must be ${describe(type)}`)
}

function parseSeeds(type: SeedsType, source: string, text: string): readonly Seed[] {
  const parts = text.split(',').map((part) => part.trim())
  if (parts.length > type.max)
    throw new ConfigError(`${source} has ${parts.length} entries, but must be ${describe(type)}`)
  const names = new Set<string>()
  return parts.map((part) => {
    const [, name, host, port] = SEED.exec(part) ?? []
    if (name === undefined || !MEMBER_NAME.pattern.test(name) || Number(port) < 1 || Number(port) > 65_535) {
      throw new ConfigError(`${source} has the entry ${quote(part)}, but must be ${describe(type)}`)
    }
    if (names.has(name)) throw new ConfigError(`${source} names the member ${quote(name)} twice`)
    names.add(name)
    return { name, address: `${host}:${port}` }
  })
}

function parseKeys(type: KeysType, source: string, text: string): SecretKeys {
  try {
    return SecretKeys.parse(text.split(',').map((part) => part.trim()))
  } catch (error) {
    throw new ConfigError(`${source} must be ${describe(type)}, but ${(error as Error).message}`)
  }
}

/** Quotes a value for an error message, on one line and with limited length. */
function quote(text: string): string {
  return JSON.stringify(text.length > 80 ? `${text.slice(0, 80)}...` : text)
}
