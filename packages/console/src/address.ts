/**
 * The address of a view: what the fragment of the page's URL says, such as `#keys/user:`, or
 * `#keys:2/user:?key=user:7` for a selected key in database 2.
 */
import { DATABASES } from './parts.tsx'

export const VIEWS = { overview: 'Overview', keys: 'Keys', top: 'Top', explain: 'Explain' } as const
export type View = keyof typeof VIEWS
export type Match = 'prefix' | 'suffix'

export interface Address {
  readonly view: View
  readonly database: number
  /** The search text of Keys, or the key of Explain. */
  readonly argument: string
  readonly match: Match
  /** The key that is selected in Keys. */
  readonly selected: string | null
}

/** Parses the fragment of a URL. */
export function addressOf(hash: string): Address {
  const [, name = '', digits = '0', rest = '', query = ''] =
    /^#(\w*)(?::(\d+))?\/?(.*?)(?:\?((?:key|match)=.*))?$/s.exec(hash) ?? []
  const parameters = new URLSearchParams(query)
  return {
    view: Object.hasOwn(VIEWS, name) ? (name as View) : 'overview',
    database: Number(digits) < DATABASES ? Number(digits) : 0,
    argument: decoded(rest),
    match: parameters.get('match') === 'suffix' ? 'suffix' : 'prefix',
    selected: parameters.get('key') || null,
  }
}

/** Returns the link to a view, as a URL fragment. */
export function viewLink(
  view: string,
  database: number,
  argument: string = '',
  { match, selected }: Partial<Address> = {},
): string {
  const query = String(
    new URLSearchParams({ ...(match === 'suffix' && { match }), ...(selected && { key: selected }) }),
  )
  const path = `#${view}${database === 0 ? '' : `:${database}`}${argument && `/${encodeURIComponent(argument)}`}`
  return query === '' ? path : `${path}?${query}`
}

/**
 * Decodes a percent-encoded part of the URL. Returns the text unchanged if it has a stray `%`,
 * which can happen when a user types the URL.
 */
function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
