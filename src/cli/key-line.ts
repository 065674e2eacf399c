/**
 * Formats a key as one line, with the same escaping as the text protocol. A line feed becomes `\n`,
 * and a carriage return `\r`. A backslash is doubled only if it precedes `n`, `r`, a backslash or a
 * line break.
 */
const SPECIAL = /\\(?=[nr\\\n\r])|[\n\r]/g
const WRITTEN: Readonly<Record<string, string>> = { '\\': '\\\\', '\n': '\\n', '\r': '\\r' }

/**
 * Returns the key as an escaped line, including the line end. Bytes that are not UTF-8 stay
 * unchanged.
 */
export function keyLine(key: Buffer): Buffer {
  const text = key.toString('latin1').replace(SPECIAL, (found) => WRITTEN[found] as string)
  return Buffer.from(`${text}\n`, 'latin1')
}
