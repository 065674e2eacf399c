/**
 * Stored keys: the keys of several databases in one key space.
 *
 * A key of database 1 to 15 has a prefix of two bytes: zero and the database number. Keys of
 * database 0 are stored as they are, unless they are empty or begin with a zero byte. Those keys
 * get the prefix bytes 0 and 31, so that they are never taken for keys of another database. The
 * database numbers 16 to 29 are for internal entries that no client sees.
 */

/** The number of databases that clients can select. */
export const DATABASES = 16
/** The size of an array that is indexed by the result of `databaseOf`. */
export const DATABASE_NUMBERS = 32
/**
 * A key of database 0 that is empty or starts with a zero byte is escaped with a two-byte prefix:
 * zero, and this number.
 */
const ESCAPED = 31
export const PREFIX_BYTES = 2
/**
 * Leases are stored as internal entries. The key of a lease starts with three bytes: zero, this
 * number, and the database of the leased key.
 */
export const LEASES = 16
export const LEASE_PREFIX_BYTES = 3
/**
 * The stored keys of database 0 sort after those of all other databases. This key lies between the
 * two ranges, so a scan of database 0 can start after it.
 */
export const BELOW_DATABASE_0: Buffer = Buffer.of(0, ESCAPED - 1)

/** Returns the stored key for a client's key: `key` itself if it needs no database prefix. */
export function storedKey(database: number, key: Buffer): Buffer {
  if (database === 0 && key.length > 0 && key[0] !== 0) return key
  return Buffer.concat([Buffer.of(0, database === 0 ? ESCAPED : database), key])
}

/** The key of the lease for a stored key. Both are in the same slot. */
export function leaseKey(key: Buffer): Buffer {
  return Buffer.concat([Buffer.of(0, LEASES, databaseOf(key, 0)), clientKey(key)])
}

/** Returns a view of a stored key without its database prefix. */
export function clientKey(key: Buffer): Buffer {
  return key[0] === 0 ? key.subarray(PREFIX_BYTES) : key
}

/**
 * Returns the database of a stored key, or a number such as `LEASES` for an internal entry. The
 * result is below `DATABASE_NUMBERS`.
 */
export function databaseOf(key: Uint8Array, start: number): number {
  if (key[start] !== 0) return 0
  const number = (key[start + 1] as number) & ESCAPED
  return number === ESCAPED ? 0 : number
}
