/** The names of types in Redis. */
import type { ValueKind } from '../../../../model/entry.ts'

const NAMES = ['string', 'string', 'list', 'set', 'hash', 'zset'] as const satisfies Readonly<Record<ValueKind, string>>

export function typeName(kind: ValueKind): string {
  return NAMES[kind]
}
