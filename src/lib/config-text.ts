/** The text of configuration files: passwords, users, member keys and certificates. */

/**
 * Decodes UTF-8, and drops a byte order mark. For any other encoding, throws a `RangeError` that
 * names `source` but none of the content.
 */
export function decodeConfig(bytes: Uint8Array, source: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch {
    throw new RangeError(`${source} is not UTF-8 text: save it as UTF-8, not as UTF-16, ANSI or binary data`)
  }
}
