/**
 * The chart's values as a table, from the comments in values.yaml. `# --` begins the description of
 * the key below it, and the comment lines after it continue the description.
 *
 * Only a narrow form of YAML is read: maps that are indented by two spaces, and each described key
 * with its default on the same line. A key without a description is an error, unless it is a map of
 * described keys. So is a description without a key.
 */
import { readFileSync } from 'node:fs'
import { code, table } from './markdown.ts'

const KEY = /^( *)([A-Za-z][A-Za-z0-9]*):(?: (.*))?$/

export interface DescribedValue {
  /** Such as `service.port`. */
  readonly path: string
  readonly fallback: string
  readonly doc: string
}

export function values(): string {
  const rows = describedValues(readFileSync(new URL('../../charts/jackdaw/values.yaml', import.meta.url), 'utf8')).map(
    ({ path, fallback, doc }) => [code(path), code(fallback), doc],
  )
  return table(['value', 'default', 'meaning'], rows)
}

/** In the order of the file. Throws if the file has another format. */
export function describedValues(text: string): readonly DescribedValue[] {
  const found: DescribedValue[] = []
  const above: string[] = []
  let doc: string | null = null
  for (const [i, line] of text.split('\n').entries()) {
    const where = `values.yaml:${i + 1}`
    const [, begins, comment] = /^ *# (-- )?(.+)$/.exec(line) ?? []
    if (comment !== undefined) {
      if (begins !== undefined) doc = comment
      else if (doc !== null) doc += ` ${comment}`
      continue
    }
    const [, indent = '', key, fallback] = KEY.exec(line) ?? []
    if (key === undefined) {
      if (!/^ *(?:#.*)?$/.test(line)) throw new Error(`${where}: neither a comment nor a key: ${line}`)
      if (doc !== null) throw new Error(`${where}: the description above it has no key`)
      continue
    }
    const depth = indent.length / 2
    if (!Number.isInteger(depth) || depth > above.length)
      throw new Error(`${where}: ${key} is indented by ${indent.length} spaces`)
    above.length = depth
    const path = [...above, key].join('.')
    if ((doc === null) !== (fallback === undefined))
      throw new Error(`${where}: ${path} has a description and a default, or neither`)
    if (doc !== null && fallback !== undefined) found.push({ path, fallback, doc })
    else above.push(key)
    doc = null
  }
  return found
}
