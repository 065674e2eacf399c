/** Conversion of JSON values to and from text. */
import { isUtf8 } from 'node:buffer'
import { NotJsonError } from './errors.ts'
import type { StoredEntry } from './reply-shape.ts'

type JsonValue = string | number | boolean | null | readonly JsonValue[] | JsonObject
type JsonObject = { readonly [key: string]: JsonValue | undefined }
/** JSON leaves these out of an object, and writes `null` for them in an array. */
type Omitted = undefined | symbol | ((...args: never[]) => unknown)
/** The contents of these objects are not properties, so JSON writes `{}`. */
type Opaque = ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | RegExp | ArrayBuffer

/**
 * The type of a `T` that was stored as JSON and read again. A `Date` becomes a string, a `Map` or a
 * `Set` an empty object, and methods are lost. Types cannot tell that `NaN` becomes `null`, or that
 * getters, the message of an `Error` and extra properties of an array are lost.
 */
export type AsJson<T> = unknown extends T
  ? T
  : T extends JsonValue
    ? T
    : T extends { toJSON(...args: never[]): infer Json }
      ? AsJson<Json>
      : T extends Opaque
        ? Record<never, never>
        : T extends Omitted | bigint
          ? never
          : AsObject<T>

type AsObject<T> = T extends readonly [unknown, ...unknown[]]
  ? { [K in keyof T]: AsItem<T[K]> }
  : T extends readonly (infer Item)[]
    ? AsItem<Item>[]
    : T extends ArrayBufferView
      ? Record<string, number>
      : { [K in keyof T as KeptKey<K, T[K]>]: AsProperty<T[K]> }
type AsItem<T> = T extends Omitted ? null : AsJson<T>
type AsProperty<T> = T extends undefined ? T : T extends Omitted ? undefined : AsJson<T>
type KeptKey<K, T> = K extends symbol ? never : unknown extends T ? K : [T] extends [Omitted] ? never : K

/**
 * Returns the value as JSON text. A value that was stored as text becomes a string, as over HTTP.
 */
export function jsonTextOf({ json, value }: StoredEntry): Buffer {
  return json || !isUtf8(value) ? value : Buffer.from(JSON.stringify(value.toString()))
}

/**
 * Same as `jsonTextOf`, for the result of a load function. Text with a JSON object or array counts
 * as JSON, because other clients cache such results with `SET` and `JSON.stringify`.
 */
export function loadedJsonOf(entry: StoredEntry): Buffer {
  return !entry.json && isObjectOrArray(entry.value) ? entry.value : jsonTextOf(entry)
}

function isObjectOrArray(text: Buffer): boolean {
  try {
    const value: unknown = JSON.parse(text.toString())
    return typeof value === 'object' && value !== null
  } catch {
    return false
  }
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
export function parseJson<T>(key: string | Uint8Array, value: Buffer): AsJson<T> {
  try {
    return JSON.parse(value.toString())
  } catch {
    throw new NotJsonError(Buffer.from(key).toString())
  }
}
