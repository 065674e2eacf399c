/** Checks the type of a reply. An unexpected type causes a `ProtocolError`. */
import { ProtocolError } from './errors.ts'
import type { Reply } from './resp.ts'

export function bytesOrNull(reply: Reply | undefined): Buffer | null {
  if (reply === null || Buffer.isBuffer(reply)) return reply
  throw unexpected('a value')
}

export function bytesOf(reply: Reply | undefined): Buffer {
  if (Buffer.isBuffer(reply)) return reply
  throw unexpected('a value')
}

/** Returns an integer reply as a number, which loses precision above 2^53. */
export function numberOf(reply: Reply | undefined): number {
  if (typeof reply === 'number' || typeof reply === 'bigint') return Number(reply)
  throw unexpected('an integer')
}

/** A value with its type, its remaining time to live and its version. */
export interface StoredEntry {
  readonly value: Buffer
  /** Whether the value was stored as JSON instead of a string. */
  readonly json: boolean
  /** Remaining time in milliseconds, or `Infinity` if the value does not expire. */
  readonly ttlMs: number
  /** The version of the value, for the option `ifVersion`. It changes with every write. */
  readonly version: string
}

/** Parses the reply of GETENTRY. */
export function entryOrNull(reply: Reply): StoredEntry | null {
  if (reply === null) return null
  const [kind, value, left, version] = arrayOf(reply)
  const ttlMs = numberOf(left)
  return {
    json: bytesOf(kind).toString() === 'json',
    value: bytesOf(value),
    ttlMs: ttlMs < 0 ? Infinity : ttlMs,
    version: bytesOf(version).toString(),
  }
}

export function arrayOf(reply: Reply | undefined): Reply[] {
  if (Array.isArray(reply)) return reply
  throw unexpected('an array')
}

/** Parses a page of keys, or keys and values, with the cursor of the next page. */
export function pageOf(reply: Reply): { readonly cursor: string; readonly items: Buffer[] } {
  const [cursor, items] = arrayOf(reply)
  return { cursor: bytesOf(cursor).toString(), items: arrayOf(items).map(bytesOf) }
}

function unexpected(what: string): ProtocolError {
  return new ProtocolError(`unexpected reply from the server, expected ${what}`)
}
