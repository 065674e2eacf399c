/** Bytes in JSON: a string if they are UTF-8, otherwise `{"$base64": "..."}`. */
import { isUtf8 } from 'node:buffer'

export type JsonBytes = string | { readonly $base64: string }

export function toJsonBytes(bytes: Buffer): JsonBytes {
  return isUtf8(bytes) ? bytes.toString() : { $base64: bytes.toString('base64') }
}

/**
 * Decodes the result of `toJsonBytes`. Returns null if `value` has another form, an incomplete
 * surrogate pair, or invalid Base64. `encoding` is that with which the JSON text was decoded.
 */
export function fromJsonBytes(value: unknown, encoding: 'utf8' | 'latin1'): Buffer | null {
  if (typeof value === 'string') return value.isWellFormed() ? Buffer.from(value, encoding) : null
  if (typeof value !== 'object' || value === null || Object.keys(value).length !== 1 || !('$base64' in value))
    return null
  const text = value.$base64
  if (typeof text !== 'string') return null
  const bytes = Buffer.from(text, 'base64')
  return bytes.toString('base64') === text ? bytes : null
}
