/**
 * The export format: one entry per line, `{"key": ..., "value": ..., "expiresAtMs": ...}`.
 * `expiresAtMs` counts from 1970, and is absent if the entry does not expire. Keys and values that
 * are not UTF-8 are `{"$base64": ...}`.
 *
 * A JSON value has `"kind": "json"`, and its text is the value. So numbers with many digits are not
 * rounded. A value of another type has `"kind": "dump"`: it is what DUMP returned, for RESTORE.
 * Without `kind`, the value is a string. An entry of another database than 0 has `"database"`. A
 * string or a JSON value can have an array of `"tags"`.
 *
 * The first line is `{"export": "begin", "checksum": "crc32"}`, and the last one `{"export": "end",
 * "entries": ..., "crc32": ...}`, with the CRC-32 of all lines before it. Exports up to 0.7.0 have
 * no checksum, and their readers ignore it. Files of other programs may omit both lines.
 *
 * The first exports have `ttlMs` instead of `expiresAtMs`: the remaining time, which counts from
 * the import. Their `"kind": "hyperloglog"` is a string.
 */
import { isUtf8 } from 'node:buffer'
import { StringDecoder } from 'node:string_decoder'
import { refusalOfTags } from '../../model/tags.ts'
import { fromJsonBytes, toJsonBytes } from '../json-bytes.ts'

type DumpKind = (typeof KINDS)[number]

export interface DumpEntry {
  readonly key: Buffer
  readonly value: Buffer
  readonly kind: DumpKind
  /** The expiry in ms since 1970, or null if the entry does not expire. */
  readonly expiresAtMs: number | null
  readonly database: number
  readonly tags?: readonly Buffer[]
}

/**
 * The first line of an export, or its last line with the number of entries. The first line
 * announces the checksum, so that damage to the last line cannot turn the check off.
 */
export type DumpMark =
  | { readonly export: 'begin'; readonly checksum?: unknown }
  | { readonly export: 'end'; readonly entries: number; readonly crc32?: unknown }

const KINDS = ['string', 'json', 'dump'] as const
const FIELDS = new Set(['key', 'value', 'kind', 'expiresAtMs', 'ttlMs', 'database', 'tags'])
/** A JSON escape for a character that is not ASCII. */
const WIDE_ESCAPE = /\\u(?!00[0-7])/
const PIECE_BYTES = 256 * 1024

/**
 * Redis stores expiry times with 63 bits. Clamps such a time to the integers that JavaScript
 * represents exactly, which reach to the year 287,000.
 */
export function expiryOf(unixMs: number): number {
  return Math.max(1, Math.min(unixMs, Number.MAX_SAFE_INTEGER))
}

/** Formats an entry as one line of an export, including the line end. */
export function writeDumpLine({ key, value, kind, expiresAtMs, database, tags = [] }: DumpEntry): string {
  const line = {
    key: toJsonBytes(key),
    value: toJsonBytes(value),
    ...(kind === 'string' ? {} : { kind }),
    ...(expiresAtMs === null ? {} : { expiresAtMs }),
    ...(database === 0 ? {} : { database }),
    ...(tags.length === 0 ? {} : { tags: tags.map(toJsonBytes) }),
  }
  return `${JSON.stringify(line)}\n`
}

/**
 * Yields the lines of the entries, those of large values in pieces. Such a line would take several
 * times the memory of its value, and `kubectl exec` shares the memory of a member.
 */
export function* writeDumpLines(entries: readonly DumpEntry[]): Generator<string, void, undefined> {
  let text = ''
  for (const entry of entries) {
    const { value } = entry
    if (value.length <= PIECE_BYTES) {
      text += writeDumpLine(entry)
      continue
    }
    const [head, tail] = writeDumpLine({ ...entry, value: Buffer.of() }).split(',"value":""')
    const isText = isUtf8(value)
    const decoder = new StringDecoder(isText ? 'utf8' : 'base64')
    yield `${text}${head},"value":${isText ? '"' : '{"$base64":"'}`
    for (let at = 0; at < value.length; at += PIECE_BYTES)
      yield JSON.stringify(decoder.write(value.subarray(at, at + PIECE_BYTES))).slice(1, -1)
    text = `${decoder.end()}${isText ? '"' : '"}'}${tail}`
  }
  yield text
}

export function writeDumpMark(mark: DumpMark): string {
  return `${JSON.stringify(mark)}\n`
}

/**
 * Parses one line of an export into an entry, or into a begin or end mark. For an invalid line,
 * returns an error message. The message never quotes the line, which may contain a cached value.
 * `line` must be UTF-8.
 */
export function readDumpLine(line: Buffer): DumpEntry | DumpMark | string {
  // As Latin-1, the bytes of a string pass through unchanged, without being decoded and encoded
  // again. Only an escape such as \u00fc stands for a character instead of a byte.
  const latin1 = line.toString('latin1')
  const encoding = WIDE_ESCAPE.test(latin1) ? 'utf8' : 'latin1'
  let parsed: unknown
  try {
    parsed = JSON.parse(encoding === 'latin1' ? latin1 : line.toString())
  } catch {
    return 'not JSON'
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) return 'not a JSON object'
  const {
    key,
    value,
    kind: named = 'string',
    ttlMs = null,
    expiresAtMs = isCount(ttlMs) ? expiryOf(Date.now() + ttlMs) : null,
    database = 0,
    tags,
    export: mark,
    entries,
  } = parsed as Readonly<Record<string, unknown>>
  if (mark === 'begin') return { ...parsed, export: mark }
  if (mark === 'end' && isCount(entries)) return { ...parsed, export: mark, entries }
  const unknown = Object.keys(parsed).find((field) => !FIELDS.has(field))
  if (unknown !== undefined) return `unknown field "${Buffer.from(unknown, encoding)}"`
  const [keyBytes, valueBytes] = [fromJsonBytes(key, encoding), fromJsonBytes(value, encoding)]
  if (keyBytes === null) return '"key" must be a string, or {"$base64": ...}'
  if (valueBytes === null) return '"value" must be a string, or {"$base64": ...}'
  const kind = named === 'hyperloglog' ? 'string' : named
  if (!KINDS.includes(kind as DumpKind)) return '"kind" must be "string", "json" or "dump"'
  if (ttlMs !== null && !isCount(ttlMs)) return '"ttlMs" must be a whole number from 0'
  if (expiresAtMs !== null && !(isCount(expiresAtMs) && expiresAtMs >= 1))
    return '"expiresAtMs" must be a whole number from 1'
  if (!isCount(database)) return '"database" must be a whole number from 0'
  const entry = { key: keyBytes, value: valueBytes, kind: kind as DumpKind, expiresAtMs, database }
  if (tags === undefined) return entry
  if (kind === 'dump') return 'only strings and JSON values can have "tags"'
  const names = Array.isArray(tags) ? tags.map((tag) => fromJsonBytes(tag, encoding)) : [null]
  if (!names.every((name) => name !== null)) return '"tags" must be an array of strings, or of {"$base64": ...}'
  return refusalOfTags(names)?.message ?? { ...entry, tags: names }
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
