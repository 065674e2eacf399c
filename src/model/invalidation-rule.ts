/**
 * Invalidation rules: an entry is visible only if its version is above the stamps of all rules that
 * apply to it. FLUSHALL, FLUSHDB and INVALIDATE create them.
 */
import { type ByteReader, type ByteWriter, MalformedError } from '../lib/bytes.ts'
import { decodeStamp, encodeStamp } from './stamp-codec.ts'
import { DATABASES } from './stored-key.ts'
import type { Stamp } from './version.ts'

/** The longest prefix of a rule. It is short because members send each other all their rules. */
export const MAX_RULE_PREFIX_BYTES = 256
/**
 * The minimum lifetime of an invalidation rule for a prefix. For this long, entries that the rule
 * covers may still arrive in a replication stream, and members pass the rule on to each other. Must
 * be above `PRIMARY_SILENCE_MS`.
 */
export const MIN_RULE_MS = 10_000
/**
 * The usual lifetime of a rule for a prefix or a tag. A member that was unreachable for less than
 * this time still learns the rule.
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
