/**
 * The inputs of the rows. Values are JSON documents as applications store them: with nested
 * objects, numbers, quotes and letters that are not ASCII.
 */

export const SIZES = ['small', 'large'] as const
export type Size = (typeof SIZES)[number]
export type Shape = keyof typeof SHAPES

/** The keys of one request. All have the same prefix and the same value. */
export interface Input {
  readonly prefix: string
  readonly keys: readonly string[]
  /** The first of `keys`. */
  readonly key: string
  readonly document: object
  /** The text of `document`. */
  readonly value: string
}

type Amounts = readonly [requests: number, keys: number, items: number]

/** A quick run has this many times fewer requests. A single request has fewer keys instead. */
const QUICK_DIVISOR = 10

/** An item of a document has about 200 B. The cluster has only the keys of one entry at a time. */
export const SHAPES = {
  value: { text: '200 B, 200 kB', small: [120, 1, 1], large: [12, 1, 1_000] },
  batch: { text: '10, 1,000 keys', small: [24, 10, 1], large: [2, 1_000, 1] },
  cache: { text: '100, 5,000 keys', small: [1, 100, 1], large: [1, 5_000, 1] },
  file: { text: '10 MB of 200 B, 200 kB', small: [1, 50_000, 1], large: [1, 50, 1_000] },
} as const satisfies Record<string, { readonly text: string } & Record<Size, Amounts>>

export function inputsOf(shape: Shape, size: Size, quick: boolean): Input[] {
  const [allRequests, allKeys, items] = SHAPES[shape][size]
  const divisor = quick ? QUICK_DIVISOR : 1
  const [requests, count] = allRequests > 1 ? [Math.ceil(allRequests / divisor), allKeys] : [1, allKeys / divisor]
  const document = { orders: Array.from({ length: items }, (_, i) => orderOf(i)) }
  const value = JSON.stringify(document)
  return Array.from({ length: requests }, (_, request) => {
    const prefix = `shop:${request}:`
    const keys = Array.from({ length: count }, (_, i) => `${prefix}order:${i}`)
    return { prefix, keys, key: keys[0] as string, document, value }
  })
}

function orderOf(i: number): object {
  return {
    id: 1_000_003 * (i + 1),
    customer: { name: 'Zoë Müller', city: 'Kraków', verified: i % 3 === 0 },
    title: `Monitor 27", model ${i}`,
    price: 199.9 + i,
    labels: ['express', 'gift'],
    createdAt: '2026-03-14T09:26:53Z',
  }
}
