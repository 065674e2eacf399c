/** The types of the JSON methods say what comes back. Only `tsc` reads this file. */
import type { AsJson, JackdawClient } from '../../packages/client/src/index.ts'

type Same<A, B> = 0 extends 1 & A ? false : [A, B] extends [B, A] ? true : false
declare function expect<Expected>(): <T>(value: T, isSame: Same<T, Expected>) => void
declare const cache: JackdawClient

interface Plain {
  readonly id: number & { readonly brand: 'id' }
  state: 'new' | 'paid'
  note?: string
  extra: unknown
  parts: Plain[]
}
interface Row {
  at: Date | null
  seen?: Date
  days: [Date, undefined]
  byName: Record<string, Date>
  index: Map<string, number>
  bytes: Buffer
  describe(): string
}
interface StoredRow {
  at: string | null
  seen?: string
  days: [string, null]
  byName: Record<string, string>
  index: Record<never, never>
  bytes: { type: 'Buffer'; data: number[] }
}
declare const row: Row
declare const plain: Plain

expect<StoredRow[]>()(
  await cache.getOrCompute('k', 1, async () => [row], { tags: ([one]) => [`${one?.at?.getTime()}`] }),
  true,
)
expect<StoredRow | null>()(await cache.getOrSetJson('k', (): Row | null => row), true)
expect<StoredRow | null>()(await cache.getJson<Row>('k'), true)
expect<(StoredRow | null)[]>()(await cache.getManyJson<Row>(['k']), true)
for await (const [, value] of cache.searchJson<Row>()) expect<StoredRow>()(value, true)
await cache.updateJson<Row>('k', (stored) => {
  expect<StoredRow | null>()(stored, true)
  return row
})
await cache.updateJson<Row>('k', async (stored) => (stored === null ? row : { ...stored, at: null }))

// Types that JSON preserves stay as they are, and are still inferred from their context.
expect<Plain>()(await cache.getOrCompute('k', 1, () => plain), true)
expect<unknown>()(await cache.getJson('k'), true)
const inferred: Plain | null = await cache.getJson('k')
const several: (Plain | null)[] = await cache.getManyJson(['k'])
await cache.updateJson('k', (stored: Plain | null) => stored ?? inferred ?? several[0] ?? plain)
await cache.updateJson('k', (cart: string[] | null) => [...(cart ?? []), 'pen'])
await cache.updateJson<Plain>('k', (stored) => ({ ...(stored ?? plain), state: 'paid' }))

const cached = <T>(load: () => Promise<T>): Promise<AsJson<T>> => cache.getOrCompute('k', 1, load)
expect<string>()(await cached(async () => new Date()), true)

// Database libraries have recursive types with optional properties, and arrays with properties.
type Column = string | number | null | { [key: string]: Column | undefined } | Column[]
declare const settings: { id: number; column: Column }
expect<Column>()((await cached(async () => settings)).column, true)
JSON.stringify((await cached(async () => ({ ...settings, at: new Date() }))).column)
declare const result: Row[] & { count: number }
expect<StoredRow[]>()(await cached(async () => result), true)
expect<Record<string, number>>()(await cached(async () => new Float32Array(3)), true)
