/**
 * Key names for the statistics of `TOP`. A key is counted under a name, which consists of the first
 * bytes of the stored key, as a latin1 string.
 */
import { clientKey, DATABASES, databaseOf, PREFIX_BYTES } from '../../model/stored-key.ts'
import type { Named } from './top-report.ts'

const MAX_NAME_BYTES = 256
/**
 * Matches the first one or two segments of a key, each with its trailing separator (`:`, `/` or
 * `|`). The first segment may also begin with a separator, as in `/api/` and Django's `:1:`.
 */
const SEGMENTS = /^(.[^:/|]*[:/|]+)([^:/|]+[:/|]+)?/s
/**
 * Matches the prefix of a key that has none of the separators `:`, `/` and `|`: a leading word that
 * ends with `-`, `_` or `.`.
 */
const WORD = /^([a-z]+[-_.])/i

/** Returns the name under which a key is counted, or `null` for internal entries such as leases. */
export function nameOf(key: Buffer, start: number = 0, end: number = key.length): string | null {
  return databaseOf(key, start) < DATABASES
    ? key.toString('latin1', start, Math.min(end, start + MAX_NAME_BYTES))
    : null
}

/**
 * Returns the prefixes under which a key is counted: `shop:` and `shop:cart:` for `shop:cart:7`. A
 * key that matches neither `SEGMENTS` nor `WORD` has the empty prefix.
 */
export function prefixesOf(name: string): readonly string[] {
  const start = name.startsWith('\0') ? PREFIX_BYTES : 0
  const key = name.slice(start)
  const [both = '', first = ''] = SEGMENTS.exec(key) ?? WORD.exec(key) ?? []
  const prefix = name.slice(0, start + first.length)
  return both.length === first.length ? [prefix] : [prefix, name.slice(0, start + both.length)]
}

export function shownName(name: string): Named {
  const key = Buffer.from(name, 'latin1')
  return { name: clientKey(key).toString() + (name.length === MAX_NAME_BYTES ? '…' : ''), database: databaseOf(key, 0) }
}
