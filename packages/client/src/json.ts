/** Conversion of JSON values to and from text. */
import { isUtf8 } from 'node:buffer'
import { NotJsonError } from './errors.ts'
import type { StoredEntry } from './reply-shape.ts'

/**
 * Returns the value as JSON text. A value that was stored as text becomes a string, as over HTTP.
 */
export function jsonTextOf({ json, value }: StoredEntry): Buffer {
  return json || !isUtf8(value) ? value : Buffer.from(JSON.stringify(value.toString()))
}

/**
 * Serializes a value as JSON. Throws `TypeError` for values that JSON does not support:
 * `undefined`, functions, cycles, bigint.
 */
export function toJson(value: unknown): string {
  const text: string | undefined = JSON.stringify(value)
  if (text === undefined) throw new TypeError(`${typeof value} cannot be stored as JSON`)
  return text
}

/**
 * Parses a stored value as JSON. If it is invalid, throws a `NotJsonError` whose message names the
 * key but does not reveal the value.
 */
export function parseJson<T>(key: string | Uint8Array, value: Buffer): T {
  try {
    return JSON.parse(value.toString()) as T
  } catch {
    throw new NotJsonError(Buffer.from(key).toString())
  }
}
