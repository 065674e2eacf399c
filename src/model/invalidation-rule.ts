/**
 * Invalidation rules: a rule hides the entries of a database or a key prefix that were written at
 * or before the rule's stamp. FLUSHALL, FLUSHDB and INVALIDATE create such rules.
 */
import { type ByteReader, type ByteWriter, MalformedError } from '../lib/bytes.ts'
import { decodeStamp, encodeStamp } from './stamp-codec.ts'
import { DATABASES } from './stored-key.ts'
import type { Stamp } from './version.ts'

/**
 * The maximum length of the key prefix in an invalidation rule. The limit is low because members
 * send each other all their rules.
 */
export const MAX_RULE_PREFIX_BYTES = 256
/**
 * The minimum time for which an invalidation rule for a prefix is kept. The rule is needed for this
 * long because entries that it covers may still arrive in a replication stream, and because members
 * are still passing it on to each other. Must be above `PRIMARY_SILENCE_MS`.
 */
export const MIN_RULE_MS = 10_000
/**
 * The usual time for which an invalidation rule for a prefix or a tag is kept. A member that was
 * unreachable for less than this time still learns the rule.
 */
export const RULE_MS = 15 * 60_000

/** A rule that invalidates all keys of a database. */
export interface DatabaseRule extends Stamp {
  readonly scope: 'database'
  readonly database: number
}

/** A rule that invalidates all stored keys with a prefix. The prefix is not empty. */
export interface PrefixRule extends Stamp {
  readonly scope: 'prefix'
  readonly prefix: Buffer
}

export type InvalidationRule = DatabaseRule | PrefixRule

const DATABASE = 0
const PREFIX = 1

/** For frames and the disk: `stamp | u8 0 | u8 database` or `stamp | u8 1 | u32 n | prefix`. */
export function encodeRule(writer: ByteWriter, rule: InvalidationRule): ByteWriter {
  encodeStamp(writer, rule)
  return rule.scope === 'database' ? writer.u8(DATABASE).u8(rule.database) : writer.u8(PREFIX).block(rule.prefix)
}

/** Decodes a rule and copies its prefix out of the reader. Throws a `MalformedError`. */
export function decodeRule(reader: ByteReader): InvalidationRule {
  const { ms, counter } = decodeStamp(reader)
  const scope = reader.u8()
  if (scope === DATABASE) return { scope: 'database', ms, counter, database: reader.u8() % DATABASES }
  if (scope !== PREFIX) throw new MalformedError(`there is no invalidation rule of type ${scope}`)
  const prefix = reader.block(MAX_RULE_PREFIX_BYTES)
  if (prefix.length === 0) throw new MalformedError('an invalidation rule for an empty prefix')
  return { scope: 'prefix', ms, counter, prefix: Buffer.from(prefix) }
}
