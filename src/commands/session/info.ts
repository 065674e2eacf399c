/**
 * Formats INFO: sections of `name:value` lines, filtered by the arguments of the command.
 */
import type { DatabaseSize } from '../../cache/cache.ts'
import type { InfoSection } from './session.ts'

/**
 * INFO includes these sections only if they are requested by name, or with `all` or `everything`.
 */
const NOT_BY_DEFAULT: ReadonlySet<string> = new Set(['commandstats', 'latencystats'])
const EVERYTHING: ReadonlySet<string> = new Set(['all', 'everything'])

/**
 * Whether INFO includes a section. `wanted` has the arguments of INFO in lower case. If it is
 * empty, the default sections are wanted.
 */
export function isWanted(section: string, wanted: readonly string[]): boolean {
  const name = section.toLowerCase()
  const byDefault = wanted.length === 0 || wanted.includes('default')
  return wanted.some((one) => one === name || EVERYTHING.has(one)) || (byDefault && !NOT_BY_DEFAULT.has(name))
}

/**
 * Builds the Keyspace section of INFO. The average TTL is not tracked, but clients expect the field
 * `avg_ttl`. It is therefore always 0, which means "no estimate" in Redis.
 */
export function keyspaceSection(sizes: readonly DatabaseSize[]): InfoSection {
  const fields = sizes.flatMap(({ keys, expiring }, database): [string, string][] =>
    keys === 0 ? [] : [[`db${database}`, `keys=${keys},expires=${expiring},avg_ttl=0`]],
  )
  return { name: 'Keyspace', fields }
}

export function infoText(sections: readonly InfoSection[], wanted: readonly string[]): string {
  return sections
    .filter(({ name }) => isWanted(name, wanted))
    .map(({ name, fields }) => `# ${name}\r\n${fields.map(([field, value]) => `${field}:${value}\r\n`).join('')}`)
    .join('\r\n')
}

/**
 * Merges sections of the same name, in the order of their first occurrence. If a field occurs
 * twice, the last value wins.
 */
export function mergeSections(...lists: readonly (readonly InfoSection[])[]): readonly InfoSection[] {
  const merged = new Map<string, Map<string, string | number>>()
  for (const { name, fields } of lists.flat()) {
    const known = merged.get(name) ?? new Map<string, string | number>()
    for (const [field, value] of fields) known.set(field, value)
    merged.set(name, known)
  }
  return [...merged].map(([name, fields]) => ({ name, fields: [...fields] }))
}
