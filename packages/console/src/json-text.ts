/**
 * JSON for display. Numbers stay as they were written, and properties keep their order.
 * `JSON.parse` would round an ID such as 12345678901234567890. The input must be valid JSON.
 */

const SCALAR = /"(?:[^"\\]|\\.)*"|[^\s,:[\]{}]+/g

/**
 * Parsed JSON in which each scalar and each property name is its source text. Names and strings
 * therefore include their quotes.
 */
export type SourceTree = string | readonly SourceTree[] | { readonly [name: string]: SourceTree }

export function sourceTree(json: string): SourceTree {
  return JSON.parse(json.replace(SCALAR, (scalar) => JSON.stringify(scalar)))
}

/**
 * Turns the JSON of a stream into an object of its entries by ID, each with its values by field. An
 * entry stays a list if one of its fields occurs twice or is not text.
 */
export function streamByIds(json: string): string {
  const entries = (JSON.parse(json) as { id: string; fields: unknown[] }[]).map(({ id, fields }) => {
    const names = fields.filter((name, i) => i % 2 === 0 && typeof name === 'string')
    if (2 * new Set(names).size < fields.length) return `"${id}":${JSON.stringify(fields)}`
    const pairs = names.map((name, i) => `${JSON.stringify(name)}:${JSON.stringify(fields[2 * i + 1])}`)
    return `"${id}":{${pairs.join()}}`
  })
  return `{${entries.join()}}`
}

export interface CutJson {
  /** Valid JSON with the items that are complete. */
  readonly json: string
  /** The text after those items. */
  readonly rest: string
}

/**
 * Repairs JSON that was cut off: splits the beginning of an array or object at its last comma, and
 * closes the open brackets. An item is kept whole if it is inside more than `maxDepth` brackets.
 * Returns `null` if no item is complete.
 */
export function firstItems(start: string, maxDepth: number): CutJson | null {
  let open = ''
  let closing = ''
  let end = 0
  for (const { 0: token, index } of start.matchAll(/"(?:[^"\\]|\\.)*"?|[,[\]{}]/g)) {
    if (token === '[' || token === '{') open = (token === '[' ? ']' : '}') + open
    else if (token === ']' || token === '}') open = open.slice(1)
    else if (token === ',' && open.length <= maxDepth) [end, closing] = [index, open]
  }
  return end === 0 ? null : { json: start.slice(0, end) + closing, rest: start.slice(end + 1) }
}
