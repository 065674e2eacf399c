/** Support for Redis servers, which do not have Jackdaw's own commands. */
import {
  type JackdawClient,
  ServerError,
  type StoredEntry,
  ValueTooLargeError,
} from '../../packages/client/src/index.ts'
import { OVER_LIMIT } from '../model/errors.ts'

export function isUnknownCommand(error: unknown): boolean {
  return error instanceof ServerError && error.message.includes('unknown command')
}

/**
 * True if RESTORE was refused because the server does not know the type or the format of the value.
 */
export function isUnreadableDump(error: unknown): boolean {
  return error instanceof ServerError && /Bad data format|DUMP payload version/.test(error.message)
}

/** True if the key, the value or an argument exceeds a limit of the server. */
export function isTooLarge(error: unknown): boolean {
  return error instanceof ValueTooLargeError || (error instanceof ServerError && error.replyCode === OVER_LIMIT)
}

/**
 * Reads an entry with GETENTRY. A Redis server lacks that command, so the function then falls back
 * to GET and PTTL, and returns no version.
 */
export async function lookUp(
  client: JackdawClient,
  key: Buffer,
): Promise<(Omit<StoredEntry, 'version'> & { readonly version?: string }) | null> {
  try {
    return await client.getEntry(key)
  } catch (error) {
    if (!isUnknownCommand(error)) throw error
    const [value, ttlMs] = await Promise.all([client.get(key), client.ttl(key)])
    return value === null || ttlMs === null ? null : { value, json: false, ttlMs }
  }
}
