/**
 * Formats INFO: sections of `name:value` lines, filtered by the arguments of the command.
 */
import type { InfoSection } from './session.ts'

/** Included only if requested by name, or with `all` and `everything`. */
const NOT_BY_DEFAULT: ReadonlySet<string> = new Set(['commandstats'])
const EVERYTHING: ReadonlySet<string> = new Set(['all', 'everything'])

/** `wanted` has names in lower case. If it is empty, the default sections are returned. */
export function infoText(sections: readonly InfoSection[], wanted: readonly string[]): string {
  const names = new Set(wanted)
  const all = wanted.some((name) => EVERYTHING.has(name))
  const byDefault = wanted.length === 0 || names.has('default')
  return sections
    .filter(({ name }) => {
      const lower = name.toLowerCase()
      return all || names.has(lower) || (byDefault && !NOT_BY_DEFAULT.has(lower))
    })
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
