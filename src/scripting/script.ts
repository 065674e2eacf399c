/**
 * Script: its source, its SHA-1, and the flags of its first line, `#!lua flags=no-writes`.
 */
import { hash } from 'node:crypto'

/**
 * The flags that a script's shebang line may have. `allow-key-locking` comes from Upstash, where it
 * lets a script lock only its keys instead of the whole database. Jackdaw never takes a global
 * lock, so it accepts and ignores this flag.
 */
const FLAGS = [
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
  'allow-key-locking',
] as const
export type ScriptFlag = (typeof FLAGS)[number]

export interface Script {
  /** The SHA-1 of `body` in lower-case hexadecimal digits. */
  readonly sha: string
  readonly body: Buffer
  /** The code that Lua compiles: `body` without the text of its shebang line, if it has one. */
  readonly source: Buffer
  /**
   * The flags of the shebang line. `null` for a script without that line, which may do everything.
   */
  readonly flags: ReadonlySet<ScriptFlag> | null
  /**
   * True if the source contains the string literal "scan" or "keys", in any case. Such a script may
   * iterate over all keys.
   */
  readonly listsKeys: boolean
  /**
   * False only if the script certainly calls neither PUBLISH, SPUBLISH nor SCAN. That is known only
   * if each of its calls has the form `redis.call('NAME', ...)`.
   */
  readonly mayLeaveSlot: boolean
  /** What this member has seen of the calls whose declared keys were all in one slot. */
  readonly seen: { hasLeftSlot: boolean; callsInSlot: number }
}

const NEWLINE = 0x0a

/** Skips the harmless parts of a Lua source, to find each other way to the object `redis`. */
const TOKENS = new RegExp(
  [
    // Long strings and comments. One without an end matches too, which keeps the search linear.
    /(?:--)?\[(?<level>=*)\[.*?(?:\]\k<level>\]|$)|--[^\n\r]*/,
    /"[^"\\]*(?:\\.[^"\\]*){0,1000}"|'[^'\\]*(?:\\.[^'\\]*){0,1000}'/,
    /\b(?:redis|server)\.p?call\s*\(\s*['"](?!s?publish|scan)[\w.]+['"]\s*[,)]/,
    /\b(?:redis|server)\.(?!p?call)\w/,
    /(?<unknown>['"]|\b(?:redis|server|_G|getfenv|load|loadstring)\b)/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'gis',
)

/** Parses the shebang line of a script. Throws an error with Redis's message if it is malformed. */
export function parseScript(body: Buffer): Script {
  const sha = hash('sha1', body, 'hex')
  const text = body.toString('latin1')
  const listsKeys = /(['"])(scan|keys)\1/i.test(text)
  const mayLeaveSlot = text.matchAll(TOKENS).some(({ groups }) => groups?.['unknown'] !== undefined)
  const facts = { sha, body, listsKeys, mayLeaveSlot, seen: { hasLeftSlot: false, callsInSlot: 0 } }
  if (body.toString('latin1', 0, 2) !== '#!') return { ...facts, source: body, flags: null }
  const end = body.indexOf(NEWLINE)
  if (end < 0) throw new Error('Invalid script shebang')
  const [engine, ...options] = body.toString('latin1', 0, end).trim().split(/\s+/)
  if (engine !== '#!lua') throw new Error(`Unexpected engine in script shebang: ${engine}`)
  const flags = new Set<ScriptFlag>()
  for (const option of options) {
    if (!option.startsWith('flags=')) throw new Error(`Unknown lua shebang option: ${option}`)
    if (option === 'flags=') continue
    for (const name of option.slice('flags='.length).split(',')) {
      const flag = FLAGS.find((known) => known === name)
      if (flag === undefined) throw new Error(`Unexpected flag in script shebang: ${name}`)
      flags.add(flag)
    }
  }
  return { ...facts, source: body.subarray(end), flags }
}
