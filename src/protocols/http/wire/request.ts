/** The head of an HTTP request. A connection reuses one object for all its requests. */
export class HttpRequest {
  method = ''
  /** The request target from the request line, normally the path with the query. */
  target = ''
  /** The HTTP version: `1.1`, `1.0`, or another one, which the server must refuse. */
  version = ''
  /** Whether the client wants to send more requests on this connection. */
  keepAlive = false
  /** The headers as alternating names and values, decoded as Latin-1. */
  fields: readonly string[] = []

  /**
   * Returns a header by its name in any case. Several values are joined with commas (RFC 9110,
   * section 5.3). The linear search is faster than building a map, because only a few headers are
   * read.
   */
  header(name: string): string | undefined {
    const { fields } = this
    let value: string | undefined
    for (let i = 0; i < fields.length; i += 2) {
      if (!isName(fields[i] as string, name)) continue
      value = value === undefined ? fields[i + 1] : `${value}, ${fields[i + 1]}`
    }
    return value
  }
}

/**
 * The bit in which upper-case and lower-case ASCII letters differ. Setting it on every character of
 * a header name gives a cheap case-insensitive comparison. The only side effect is that `^` and `~`
 * compare as equal.
 */
const CASE_BIT = 0x20

function isName(sent: string, name: string): boolean {
  if (sent.length !== name.length) return false
  for (let i = 0; i < sent.length; i++) {
    if ((sent.charCodeAt(i) | CASE_BIT) !== (name.charCodeAt(i) | CASE_BIT)) return false
  }
  return true
}
