/** The cursor of `SEARCH` and of HTTP searches: the last key of the previous page in base64url. */

/**
 * Stands for the empty key, because an empty cursor ends a `SEARCH`. A single character of
 * base64url has only six bits, so it decodes to no bytes.
 */
const EMPTY_KEY_CURSOR = '-'

/** Returns the cursor of the page that starts after `key`. The cursor is never empty. */
export function cursorAfter(key: Buffer): string {
  return key.length === 0 ? EMPTY_KEY_CURSOR : key.toString('base64url')
}

/** Returns the key in a cursor, or `null` if `cursorAfter` cannot have returned this text. */
export function keyOfCursor(cursor: string): Buffer | null {
  const key = Buffer.from(cursor, 'base64url')
  return cursorAfter(key) === cursor ? key : null
}
