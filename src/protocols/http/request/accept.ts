/**
 * Content negotiation: selects the media type that the client prefers (RFC 9110, section 12.5.1).
 */
import Negotiator from 'negotiator'

const CHARSET = /;\s*charset=[^,;]*/gi

/**
 * Returns the one of `offers` that the `Accept` header prefers. `offers` are media types in lower
 * case without parameters. If the client accepts none, the result is the first offer, because a
 * response is more useful than a 406 error.
 */
export function preferred<T extends string>(accept: string | undefined, offers: readonly [T, ...T[]]): T {
  if (accept === undefined || accept === '*/*' || accept === offers[0]) return offers[0]
  const types = accept.replace(CHARSET, '')
  return (new Negotiator({ headers: { accept: types } }).mediaType([...offers]) as T | undefined) ?? offers[0]
}
