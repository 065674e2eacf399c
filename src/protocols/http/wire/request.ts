/** The head of an HTTP request. A connection reuses one object for all its requests. */
export class HttpRequest {
  method = ''
  /** As the client sent it: normally the path with the query. */
  target = ''
  /** `1.1`, `1.0`, or a version that the server must refuse. */
  version = ''
  /** Whether the client wants to send more requests on this connection. */
  keepAlive = false
  /** Names and values of the headers in turn, as Latin-1. */
  fields: readonly string[] = []

  /**
   * Returns a header by its name in any case. Several values are joined with commas (RFC 9110,
   * section 5.3). O(headers), which is faster than an object for the few headers that are read.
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
 * Upper and lower case differ in this bit. No other characters of a name do, except `^` and `~`.
 */
const CASE_BIT = 0x20

function isName(sent: string, name: string): boolean {
  if (sent.length !== name.length) return false
  for (let i = 0; i < sent.length; i++) {
    if ((sent.charCodeAt(i) | CASE_BIT) !== (name.charCodeAt(i) | CASE_BIT)) return false
  }
  return true
}
