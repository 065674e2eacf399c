/**
 * Limit guards: from which size of its values a limit that Redis lacks may refuse a write
 * (`limit-errors.ts`). A transaction with smaller values can be divided into parts.
 */
import type { Limits } from '../../cache/cache.ts'
import type { Guard } from '../../cache/locks/request.ts'
import { MAX_COLLECTION_BYTES } from '../../collections/index.ts'
import { storedKeysOf, type UnitCommand } from './unit-command.ts'

/** A command that combines whole values stays within the command budget up to this total size. */
const COMBINED_BYTES = 1024 * 1024
/** A collection can grow by this much more than its new items, when it is rearranged. */
const SPARE_BYTES = 1024 * 1024

const COMBINES = /store$|^(sort|bitop|pfmerge)$/
const COLLECTION_GROUPS: ReadonlySet<string> = new Set(['hash', 'list', 'set', 'sortedset', 'stream'])
/** The commands that enlarge a string. If they have an offset: how many of its units are a byte. */
const STRING_EDITS: Readonly<Record<string, number>> = { append: 0, bitfield: 0, setrange: 1, setbit: 8 }

export function guardsOf(one: UnitCommand, { maxValueBytes }: Limits): Guard[] {
  const { name, row } = one.command
  const perByte = STRING_EDITS[name]
  const each = (bytes: number): Guard[] => storedKeysOf(one).map((key) => [key, bytes])
  if (!row.flags.includes('denyoom') && name !== 'smove') return []
  if (COMBINES.test(name)) return each(Math.floor(COMBINED_BYTES / storedKeysOf(one).length))
  if (COLLECTION_GROUPS.has(row.group)) return each(MAX_COLLECTION_BYTES - SPARE_BYTES)
  if (perByte === undefined) return []
  const endsOverLimit = perByte > 0 && Number(one.args.text(2)) / perByte + one.args.length(3) > maxValueBytes
  return each(endsOverLimit ? 0 : maxValueBytes)
}
