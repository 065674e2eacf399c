/** Requests for fortio: keys of several sizes, in different slots with different primaries. */
import type { Target } from './fortio.ts'
import { keyAt } from './key-set.ts'

const SIDE_CALLS_PER_SECOND = 250
/**
 * A number, and strings of about 90, 80 (with slashes and non-ASCII letters in the key), 1,000 and
 * 15,000 characters.
 */
const READ = [7, 100, 99, 93, 13].map((i) => ({ path: `get/${encodeURIComponent(keyAt(i))}` }))
/** Number of characters of a value, and of pairs in a body. */
const WRITTEN = [
  [1, 10],
  [1, 100],
  [3, 100],
  [1, 2_000],
  [10, 300],
] as const

export const READS: Target = { name: 'GET /get/{key}', parts: READ }

/** Additional reads at half the rate. `name` is for the report. */
export function sideReads(name: string, host?: string): Target {
  return { ...READS, name, callsPerSecond: SIDE_CALLS_PER_SECOND, ...(host === undefined ? {} : { host }) }
}

export const WRITES: Target = {
  name: 'POST /set',
  parts: WRITTEN.map(([pairs, size], part) => {
    const entries = Array.from({ length: pairs }, (_, i) => [
      `written-under-load-${part}-${i}`,
      `${part}${i}`.padEnd(size, 'v'),
    ])
    return { path: 'set', body: JSON.stringify(Object.fromEntries(entries)) }
  }),
}

/** Keys that must survive all evictions, because `hotKeysAndWrites` reads them all the time. */
export const HOT_PAIRS = { 'hot-1': 1, 'hot-2': 2, 'hot-3': 3 }

/** Reads of `HOT_PAIRS`, and two kinds of writes. */
export function hotKeysAndWrites(name: string, host: string): Target {
  const reads = Object.keys(HOT_PAIRS).map((key) => ({ path: `get/${key}` }))
  return { name, host, parts: [...reads, ...WRITES.parts.slice(0, 2)] }
}

export const LIST: Target = { name: 'GET /', parts: [{ path: '' }] }
