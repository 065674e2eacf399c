/** Traces of reads: generated ones, and files with one `key,size[,ttl]` in each line. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'

export interface Read {
  readonly key: string
  /** Of the value. */
  readonly bytes: number
  /** In seconds. 0: none. */
  readonly ttl: number
}

/** A trace stands for one hour. */
export interface Trace {
  readonly name: string
  readonly reads: readonly Read[]
}

const KEY_BYTES = 20
const VALUE_BYTES = 2000

/** Each has `length` reads, and is the same in every run. */
export function generatedTraces(length: number): Trace[] {
  const random = new SeededRandom(1)
  /** A rank below `keys`, with about the distribution of Zipf for the exponent 1. */
  const popular = (keys: number): number => Math.floor(keys ** random.next())
  const keysOf: Readonly<Record<string, (i: number) => string | number>> = {
    'popular keys': () => popular(length),
    'popular keys and scans': (i) => (Math.floor((10 * i) / length) % 5 === 3 ? `s${i}` : popular(length)),
    // The best case for LRU.
    'a moving window': (i) => Math.floor(i / 5) + randomBelow(random, length / 40),
  }
  return Object.entries(keysOf).map(([name, keyOf]) => ({
    name,
    reads: Array.from({ length }, (_, i) => readOf(String(keyOf(i)), VALUE_BYTES, 0)),
  }))
}

/** The files `*.csv` and `*.csv.gz`, one at a time. */
export function* tracesIn(folder: string): Iterable<Trace> {
  for (const file of readdirSync(folder).sort()) {
    const name = /^(.*)\.csv(\.gz)?$/.exec(file)?.[1]
    if (name === undefined) continue
    const content = readFileSync(join(folder, file))
    const lines = (file.endsWith('.gz') ? gunzipSync(content) : content).toString('latin1').trimEnd().split('\n')
    const reads = lines.map((line) => {
      const [, key, bytes, ttl = 0] = /^(\w+),(\d+)(?:,(\d+))?$/.exec(line) ?? []
      if (key === undefined) throw new Error(`${file} has a line that is not key,size[,ttl]: ${line.slice(0, 80)}`)
      return readOf(key, Number(bytes), Number(ttl))
    })
    yield { name, reads }
  }
}

/** The keys and values of all different keys. */
export function dataBytesOf({ reads }: Trace): number {
  return new Map(reads.map(({ key, bytes }) => [key, key.length + bytes])).values().reduce((sum, bytes) => sum + bytes)
}

function readOf(key: string, bytes: number, ttl: number): Read {
  return { key: key.padStart(KEY_BYTES, '0'), bytes, ttl }
}
