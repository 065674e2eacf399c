/** Names of keys and prefixes in tallies: the first bytes of a stored key, one character each. */
import { clientKey, DATABASES, databaseOf, PREFIX_BYTES } from '../../model/stored-key.ts'
import type { Named } from './top-report.ts'

const MAX_NAME_BYTES = 256
/** One or two segments. The first may begin with a separator, as in `/api/` and Django's `:1:`. */
const SEGMENTS = /^(.[^:/|]*[:/|]+)([^:/|]+[:/|]+)?/s
/** For keys without segments. */
const WORD = /^([a-z]+[-_.])/i

/** `null` for entries that no client sees. */
export function nameOf(key: Buffer, start: number = 0, end: number = key.length): string | null {
  return databaseOf(key, start) < DATABASES
    ? key.toString('latin1', start, Math.min(end, start + MAX_NAME_BYTES))
    : null
}

/** `shop:` and `shop:cart:` for `shop:cart:7`. The empty prefix for a key without separators. */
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
