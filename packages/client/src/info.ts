/** Parser for INFO: sections of `name:value` lines, as in Redis. */
export type ServerInfo = Readonly<Record<string, Readonly<Record<string, string>>>>

/**
 * Parses the text of INFO into its fields, grouped by section name in lower case. Lines before the
 * first section header belong to `server`.
 */
export function parseInfo(text: string): ServerInfo {
  const sections: Record<string, Record<string, string>> = Object.create(null)
  let name = 'server'
  for (const line of text.split(/\r?\n/)) {
    const colon = line.indexOf(':')
    if (line.startsWith('#')) name = line.slice(1).trim().toLowerCase()
    else if (colon > 0) {
      sections[name] ??= Object.create(null) as Record<string, string>
      ;(sections[name] as Record<string, string>)[line.slice(0, colon)] = line.slice(colon + 1)
    }
  }
  return sections
}
