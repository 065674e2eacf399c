/** Key positions: which arguments of a command are keys, and what the command does with them. */
import { READS, WRITES } from '../../access/index.ts'
import type { Arguments } from '../arguments.ts'
import { parseInteger } from './arguments/integer-argument.ts'
import { type CommandRow, READS_BY_OPTION } from './command.ts'

type Keys = Pick<CommandRow, 'keys' | 'keyCountAt' | 'writesFirst' | 'sorts' | 'readsStreams'>

/**
 * The keyword STREAMS of XREAD or XREADGROUP is only searched up to this argument position, to keep
 * the search short. That is ample: the options of XREADGROUP take 8 arguments.
 */
const MAX_STREAMS_AT = 17

/**
 * Returns the index of the next key argument after argument `i`, or 0 if there is no further key.
 * To get the first key, pass 0 as `i`. O(1), except for SORT, whose options are searched.
 */
export function keyAfter(
  { keys: [first, lastKey, step], keyCountAt, writesFirst, sorts, readsStreams }: Keys,
  args: Arguments,
  i: number,
): number {
  if (readsStreams) {
    const keysAt = firstStreamAt(args)
    const next = Math.max(keysAt, i + 1)
    return keysAt > 0 && 2 * next < keysAt + args.count ? next : 0
  }
  if (sorts && i > 0) return i === 1 ? sortOption(args, 'STORE') : 0
  if (keyCountAt === undefined) {
    const next = i === 0 ? first : i + step
    const end = lastKey < 0 ? args.count + lastKey : lastKey
    return next > 0 && next <= end && next < args.count ? next : 0
  }
  const last = keyCountAt + (keyCountAt < args.count ? countAt(args, keyCountAt) : 0)
  // `numkeys` is 0 or invalid. If it is invalid, the command fails when it is executed.
  if (!(last > keyCountAt && last < args.count)) return 0
  if (i === 0 && writesFirst) return 1
  const next = Math.max(i, keyCountAt) + 1
  return next <= last ? next : 0
}

function countAt(args: Arguments, i: number): number {
  return Number(parseInteger(args.buffer, args.start(i), args.end(i)) ?? args.text(i, 'latin1'))
}

/** Returns how a command uses the key in argument `i`, as a combination of `READS` and `WRITES`. */
export function accessTo(
  { keys: [first, last, , access, lastAccess], keyCountAt, writesFirst, sorts }: Keys,
  args: Arguments,
  i: number,
): number {
  if ((writesFirst && i === Math.max(first, 1)) || (sorts && i > 1)) return WRITES
  const end = last < 0 ? args.count + last : last
  const use = keyCountAt === undefined && i === end ? lastAccess : access
  if ((use & READS_BY_OPTION) === 0) return use
  return hasReadingOption(args) ? READS | WRITES : WRITES
}

/** Returns the index of the argument after STREAMS of XREAD or XREADGROUP, or 0. */
export function firstStreamAt(args: Arguments): number {
  for (let i = 1; i <= MAX_STREAMS_AT && i + 1 < args.count; i += args.is(i, 'GROUP') ? 3 : args.is(i, 'NOACK') ? 1 : 2)
    if (args.is(i, 'STREAMS')) return i + 1
  return 0
}

/** Returns the index of the value of SORT's option `name`, or 0. The last occurrence counts. */
function sortOption(args: Arguments, name: string): number {
  let found = 0
  for (let i = 2; i + 1 < args.count; i++) {
    if (args.is(i, name)) found = i + 1
    if (args.is(i, 'LIMIT')) i += 2
    else if (args.is(i, 'BY') || args.is(i, 'GET') || args.is(i, 'STORE')) i++
  }
  return found
}

/** Returns the index of a BY or GET pattern with which SORT reads other keys, or 0. */
export function keyPatternAt({ sorts }: Keys, args: Arguments): number {
  if (sorts !== true) return 0
  const by = sortOption(args, 'BY')
  return by > 0 && args.bytes(by).includes('*') ? by : sortOption(args, 'GET')
}

/** Whether SET reveals the old value: GET returns it, and IFEQ compares it. */
function hasReadingOption(args: Arguments): boolean {
  for (let i = 3; i < args.count; i++) if (args.is(i, 'GET') || args.is(i, 'IFEQ')) return true
  return false
}
