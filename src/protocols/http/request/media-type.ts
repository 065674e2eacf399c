/** Media types of requests and responses. */
export const JSON_FORM = 'application/json'
export const JSON_TYPE = 'application/json; charset=utf-8'
export const TEXT_TYPE = 'text/plain; charset=utf-8'
export const HTML_TYPE = 'text/html; charset=utf-8'
export const OCTETS_TYPE = 'application/octet-stream'

/** The media types in which `/get/{key}` can return a value. The first one is the default. */
export const VALUE_FORMS = [JSON_FORM, 'text/plain', OCTETS_TYPE] as const

/** Returns the type in a `Content-Type` header, in lower case and without parameters. */
export function mediaTypeOf(header: string | undefined): string {
  if (header === JSON_FORM) return header
  return ((header ?? '').split(';', 1)[0] ?? '').trim().toLowerCase()
}
