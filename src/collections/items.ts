/** Commands that sets, hashes and sorted sets have in common. */

import { flags } from '../lib/codes.ts'
import { tryGlob } from '../lib/glob.ts'
import { randomBelow, SeededRandom, shuffle } from '../lib/random.ts'
import { budget, Cost } from '../model/command-budget.ts'
import type { ErrorCode } from '../model/errors.ts'
import { ValueKind } from '../model/item.ts'
import { type Call, MAX_RESULT_BYTES } from './call.ts'
import { stringEnd } from './item-encoding.ts'
import { scanElements } from './score-index.ts'
import { FEW_SHARE, type Sequence } from './sequence.ts'

/**
 * An item can be much longer than a key, so `MATCH` may take this many more steps for each byte of
 * it. A `*` needs one step for each byte that it skips, and the rest allows for partial matches.
 */
const MATCH_STEPS_PER_BYTE = 4

/**
 * Flags that select which parts of each item a command returns. For a set or a sorted set, the key
 * of an item is the element. For a sorted set, the value is the score.
 */
export const ItemPart = flags('ItemPart', {
  Keys: 1,
  Values: 2,
})

/** Sets `call.count`, the integer result of the command, to the number of items. */
export function countItems(call: Call): null {
  call.count = call.collection.length
  return null
}

/** Returns all items, in their order. */
export function allItems(call: Call): null {
  call.addItems(0, call.collection.length, false)
  return null
}

/**
 * Makes space in a set or a hash for the items in the command's remaining arguments. Must be called
 * before the items are added.
 */
export function editForItems({ args, collection }: Call): void {
  const { items } = collection
  const { buffer, end: first } = args
  const count = args.count() >>> (items.hasValues ? 1 : 0)
  let bytes = args.remainingBytes
  if (collection.length > 0 && !collection.hasSpace(count, bytes)) {
    // An item that replaces an existing one reuses its bytes. Subtract those bytes, so that the
    // value is not enlarged needlessly.
    while (args.hasMore) {
      const { at, start, end } = args.next()
      if (items.hasValues) args.next()
      if (items.find(buffer, start, end)) bytes -= Math.min(items.itemBytes, args.end - at)
    }
    args.end = first
  }
  collection.edit(bytes > 0 ? count : 0, bytes)
}

/**
 * Removes the items whose keys are given as the command's arguments, and sets `call.count` to the
 * number of removed items. Must not be used for sorted sets, because it would not update their
 * score index.
 */
export function removeItems(call: Call): null {
  const { args, collection } = call
  const { items } = collection
  while (args.hasMore) {
    const { start, end } = args.next()
    if (!items.find(args.buffer, start, end)) continue
    collection.edit(0, 0)
    items.remove()
    call.count++
  }
  call.changed = call.count > 0
  return null
}

/**
 * Returns one page of a scan, as for HSCAN. Arguments: `ItemPart` flags, cursor, number of items,
 * and optionally a pattern for the keys. Sets `call.count` to the next cursor, or to 0 at the end.
 * See `Sequence.scan`.
 */
export function scanItems(call: Call): ErrorCode | null {
  const { args, collection, results } = call
  const { buffer, isLarge, items, kind } = collection
  const parts = args.integer()
  const cursor = args.integer()
  const count = args.integer()
  const pattern = args.hasMore ? args.bytes() : null
  call.reserveReply(Math.min(count, items.length), false)
  let error: ErrorCode | null = null
  // Neighbouring results are copied together.
  let [runStart, runEnd] = [0, 0]
  const visit = ({ at, itemBytes, keyStart, keyEnd }: Sequence): void => {
    if (error !== null) return
    const extraSteps = pattern === null ? 0 : MATCH_STEPS_PER_BYTE * (keyEnd - keyStart)
    budget.spend(Cost.visit + extraSteps * Cost.byte)
    const matches = pattern === null || tryGlob(pattern, buffer, keyStart, keyEnd, false, extraSteps)
    if (matches === null) error = 'PATTERN_TOO_COSTLY'
    if (!matches) return
    const start = (parts & ItemPart.Keys) === 0 ? keyEnd : at
    if (start !== runEnd) {
      results.raw(buffer, runStart, runEnd)
      runStart = start
    }
    runEnd = (parts & ItemPart.Values) === 0 ? keyEnd : at + itemBytes
  }
  call.count =
    isLarge && kind === ValueKind.SortedSet
      ? scanElements(collection, cursor, count, visit)
      : items.scan(cursor, count, () => visit(items))
  results.raw(buffer, runStart, runEnd)
  return error
}

/**
 * Returns random items. Arguments: `ItemPart` flags, a 32-bit random seed, and the number of items.
 * A negative number allows repetitions.
 */
export function randomItems(call: Call): ErrorCode | null {
  const { args, collection, results } = call
  const { buffer, items, length } = collection
  const parts = args.integer()
  const random = new SeededRandom(args.integer())
  const count = args.integer()
  if (length === 0) return null
  const chosen = count < 0 ? -count : Math.min(count, length)
  call.reserveReply(chosen, (parts & ItemPart.Values) !== 0)
  budget.spend(chosen * 2 * Cost.probe)
  // The array first has the indexes of the items in ascending order, and then their positions.
  const positions = budget.integers(chosen)
  if (count < 0 || chosen === 1) drawAny(random, length, positions)
  else drawDistinct(random, length, positions)
  items.first()
  for (let i = 0, index = 0; i < chosen; i++) {
    budget.spend(Cost.probe)
    items.advance((positions[i] as number) - index)
    index = positions[i] as number
    positions[i] = items.at
  }
  budget.spend(chosen * 2 * Cost.probe)
  for (const at of shuffle(random, positions)) {
    budget.spend(Cost.probe)
    const keyEnd = stringEnd(buffer, at)
    results.raw(buffer, at, (parts & ItemPart.Values) === 0 ? keyEnd : stringEnd(buffer, keyEnd))
    if (results.length > MAX_RESULT_BYTES) return 'MESSAGE_TOO_LARGE'
  }
  return null
}

/** Fills `drawn` with random integers below `end`, in ascending order. */
function drawAny(random: SeededRandom, end: number, drawn: Uint32Array): void {
  for (let i = 0; i < drawn.length; i++) drawn[i] = randomBelow(random, end)
  drawn.sort()
}

/**
 * Like `drawAny`, without repetitions. Few integers are drawn with the algorithm of R. W. Floyd,
 * which needs a set of them on the heap. Many are drawn by selection sampling (Knuth's algorithm
 * S), in O(`end`).
 */
function drawDistinct(random: SeededRandom, end: number, drawn: Uint32Array): void {
  const count = drawn.length
  if (count > end * FEW_SHARE) {
    budget.spend(end * 3 * Cost.visit + count * Cost.probe)
    for (let next = 0, i = 0; i < count; next++) if (randomBelow(random, end - next) < count - i) drawn[i++] = next
    return
  }
  const chosen = new Set<number>()
  for (let i = 0, last = end - count; i < count; i++, last++) {
    const one = randomBelow(random, last + 1)
    drawn[i] = chosen.has(one) ? last : one
    chosen.add(drawn[i] as number)
  }
  drawn.sort()
}
