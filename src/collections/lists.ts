/**
 * Commands on lists. `count` is the integer that a command returns. Numbers in arguments are
 * decimal integers, and negative positions count from the end: -1 is the last element.
 */
import { type CodeOf, codes, tableOf } from '../lib/codes.ts'
import { budget, Cost } from '../model/command-budget.ts'
import { ValueKind } from '../model/item.ts'
import { EventCode } from '../model/key-event.ts'
import { type Call, type CollectionCommand, readRow, STRING_FRAME_BYTES, writeRow } from './call.ts'
import { stringBytes, writeDecimal } from './item-encoding.ts'
import { LEAF_BYTES } from './leaves.ts'
import { endsWithKey, type ItemTest } from './sequence.ts'

export const ListCommand = codes('ListCommand', {
  /** Adds elements at the start or at the end, one after the other. `count` is the new length. */
  PushLeft: 50,
  PushRight: 51,
  /** Adds elements like a push, but only if the list exists. `count` is the length. */
  ExtendLeft: 52,
  ExtendRight: 53,
  /**
   * Removes and returns elements from the start or the end. Argument: their number, by default 1.
   */
  PopLeft: 54,
  PopRight: 55,
  /** Returns the length of the list in `count`. */
  Length: 56,
  /** Returns a range of elements. Arguments: the first and the last position. */
  Range: 57,
  /** Removes all elements outside a range. Arguments: the first and the last position to keep. */
  Trim: 58,
  /** Replaces an element. Arguments: position, new element. */
  Set: 59,
  /**
   * Inserts an element next to another one. Arguments: `before` or `after`, the existing element,
   * the new one. `count` is the new length.
   */
  Insert: 60,
  /**
   * Removes the occurrences of an element. Arguments: the most to remove, and the element. A
   * negative limit starts at the end, and 0 removes all. `count` is the number of removed elements.
   */
  Remove: 61,
  /**
   * Returns the positions of an element, as LPOS does. Arguments: the element, the occurrence to
   * start with (RANK), the most positions to return (COUNT), and the most elements to examine
   * (MAXLEN). A negative RANK searches from the end. A COUNT or MAXLEN of 0 means no limit.
   */
  Positions: 62,
})
export type ListCommand = CodeOf<typeof ListCommand>

const LETTER_B = 0x62
const LOWER_CASE = 0x20

function push(isLeft: boolean): CollectionCommand['run'] {
  return (call) => {
    const { args, collection } = call
    const { items } = collection
    const bytes = args.remainingBytes
    // The first argument of `edit` is an upper bound for the number of leaves that the push adds.
    // There is at most one new leaf per element. There are also at most about two per `LEAF_BYTES`
    // of elements, because two consecutive new leaves together always hold more than `LEAF_BYTES`.
    collection.edit(Math.min(args.count(), 2 + Math.floor((2 * bytes) / LEAF_BYTES)), bytes)
    if (isLeft) items.first()
    else items.end()
    while (args.hasMore) {
      const { buffer, at, end } = args.next()
      items.insert(buffer, at, end)
      if (!isLeft) items.next()
    }
    call.count = collection.length
    call.changed = true
    return null
  }
}

function extend(isLeft: boolean): CollectionCommand['run'] {
  const add = push(isLeft)
  return (call) => (call.collection.length === 0 ? null : add(call))
}

function pop(isLeft: boolean): CollectionCommand['run'] {
  return (call) => {
    const { collection } = call
    const { items, length } = collection
    const count = Math.min(length, call.args.hasMore ? call.args.integer() : 1)
    if (count === 0) return null
    const from = isLeft ? 0 : length - count
    if (count > 1) call.addItems(from, from + count, !isLeft)
    items.seek(from)
    if (count === 1) call.add(collection.buffer, items.keyStart, items.keyEnd)
    if (call.isTooLongToPop(count * STRING_FRAME_BYTES)) return 'MESSAGE_TOO_LARGE'
    collection.edit(0, 0)
    items.remove(count)
    call.changed = true
    return null
  }
}

/**
 * Reads a first and a last position from the arguments. Returns the start and the length of that
 * range, clamped to the list.
 */
function rangeOf({ args, collection: { length } }: Call): [start: number, count: number] {
  const first = args.integer()
  const last = args.integer()
  const start = Math.max(0, first < 0 ? length + first : first)
  const end = Math.min(length, (last < 0 ? length + last : last) + 1)
  return start < end ? [start, end - start] : [0, 0]
}

function range(call: Call): null {
  const [start, count] = rangeOf(call)
  call.addItems(start, start + count, false)
  return null
}

function trim(call: Call): null {
  const { items, length } = call.collection
  const [start, count] = rangeOf(call)
  if (count === length) return null
  call.collection.edit(0, 0)
  items.seek(start + count)
  items.remove(length - start - count)
  items.first()
  items.remove(start)
  call.changed = true
  return null
}

function set(call: Call): 'KEY_NOT_FOUND' | 'INDEX_OUT_OF_RANGE' | null {
  const { args, collection } = call
  const { items, length } = collection
  if (length === 0) return 'KEY_NOT_FOUND'
  const position = args.integer()
  const index = position < 0 ? length + position : position
  if (index < 0 || index >= length) return 'INDEX_OUT_OF_RANGE'
  const { buffer, at, end } = args.next()
  items.seek(index)
  const moreBytes = end - at - items.itemBytes
  collection.edit(moreBytes > 0 ? 1 : 0, moreBytes)
  items.seek(index)
  items.replace(buffer, at, end)
  call.changed = true
  return null
}

/** Reads an element from the arguments. Returns a test for the items that are equal to it. */
function matcherOf({ args, collection }: Call): ItemTest {
  const { buffer, start, end } = args.next()
  const bytes = stringBytes(end - start)
  return (at, itemEnd) => itemEnd - at === bytes && endsWithKey(collection.buffer, itemEnd, buffer, start, end)
}

/**
 * Searches `examined` elements from one end of the list. Calls `found` with the index of each
 * match, until it returns false.
 */
function search(
  { collection: { items, length } }: Call,
  matches: ItemTest,
  isBackwards: boolean,
  examined: number,
  found: (index: number) => boolean,
): void {
  const from = isBackwards ? length - examined : 0
  let count = 0
  items.visit(from, from + examined, isBackwards, (at, end) => {
    count++
    return !matches(at, end) || found(isBackwards ? length - count : count - 1)
  })
}

/**
 * Returns the index of the `nth` match of the current argument from one end, or of the furthest one
 * if there are fewer. Returns -1 without a match.
 */
function indexOf(call: Call, matches: ItemTest, isBackwards: boolean, nth: number): number {
  const { args, collection } = call
  const { items } = collection
  if (!collection.isLarge && !isBackwards && nth === 1)
    return items.find(args.buffer, args.start, args.end) ? items.index : -1
  let found = -1
  let left = nth
  search(call, matches, isBackwards, items.length, (index) => {
    found = index
    return --left > 0
  })
  return found
}

function insert(call: Call): null {
  const { args, collection } = call
  const { items } = collection
  const { buffer } = args
  const isBefore = ((buffer[args.next().start] as number) | LOWER_CASE) === LETTER_B
  const pivot = indexOf(call, matcherOf(call), false, 1)
  if (pivot < 0) return null
  const index = pivot + (isBefore ? 0 : 1)
  const item = args.next()
  collection.edit(1, item.end - item.at)
  items.seek(index)
  items.insert(buffer, item.at, item.end)
  call.count = collection.length
  call.changed = true
  return null
}

function remove(call: Call): null {
  const { args, collection } = call
  const { items, length } = collection
  const most = args.integer()
  const limit = Math.min(Math.abs(most) || length, length)
  const isBackwards = most < 0 && limit < length
  const matches = matcherOf(call)
  const first = indexOf(call, matches, isBackwards, isBackwards ? limit : 1)
  if (first < 0) return null
  // Count about one item per leaf, because scanning a whole leaf takes about as long as other
  // commands need for one item.
  if (limit > 1) collection.expectItems((length - first) / LEAF_BYTES)
  collection.edit(0, 0)
  items.seek(first)
  if (limit === 1) items.remove()
  call.count = limit === 1 ? 1 : items.removeWhere(limit, matches)
  call.changed = true
  return null
}

function positions(call: Call): null {
  const { args, collection, results } = call
  const { length } = collection
  const matches = matcherOf(call)
  const occurrence = args.integer()
  let skipped = Math.abs(occurrence) - 1
  let left = args.integer() || length
  search(call, matches, occurrence < 0, Math.min(length, args.integer() || length), (index) => {
    if (skipped-- > 0) return true
    budget.reserve(Cost.reply)
    writeDecimal(results, index)
    return --left > 0
  })
  return null
}

export const LIST_COMMANDS = tableOf(ListCommand, {
  PushLeft: writeRow(ValueKind.List, EventCode.ListPushLeft, push(true)),
  PushRight: writeRow(ValueKind.List, EventCode.ListPushRight, push(false)),
  ExtendLeft: writeRow(ValueKind.List, EventCode.ListPushLeft, extend(true)),
  ExtendRight: writeRow(ValueKind.List, EventCode.ListPushRight, extend(false)),
  PopLeft: writeRow(ValueKind.List, EventCode.ListPopLeft, pop(true)),
  PopRight: writeRow(ValueKind.List, EventCode.ListPopRight, pop(false)),
  Length: readRow(ValueKind.List, (call) => {
    call.count = call.collection.length
    return null
  }),
  Range: readRow(ValueKind.List, range),
  Trim: writeRow(ValueKind.List, EventCode.ListTrim, trim),
  Set: writeRow(ValueKind.List, EventCode.ListSet, set),
  Insert: writeRow(ValueKind.List, EventCode.ListInsert, insert),
  Remove: writeRow(ValueKind.List, EventCode.ListRemove, remove),
  Positions: readRow(ValueKind.List, positions),
})
