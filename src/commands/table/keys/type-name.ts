/** The names of types in Redis. */

import { tableOf } from '../../../lib/codes.ts'
import { ValueKind } from '../../../model/item.ts'

const NAMES = tableOf(ValueKind, {
  String: 'string',
  Json: 'string',
  List: 'list',
  Set: 'set',
  Hash: 'hash',
  SortedSet: 'zset',
  Stream: 'stream',
})

export function typeName(kind: ValueKind): string {
  return NAMES[kind] as string
}
