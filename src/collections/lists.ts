/**
 * Commands on lists. `count` is the integer that a command returns. Numbers in arguments are
 * decimal integers, and negative positions count from the end: -1 is the last element.
 */
import { type CodeOf, codes, tableOf } from '../lib/codes.ts'
import type { ErrorCode } from '../model/errors.ts'
import { ValueKind } from '../model/item.ts'
import { EventCode } from '../model/key-event.ts'
import { type Call, type CollectionCommand, readRow, STRING_FRAME_BYTES, writeRow } from './call.ts'
import { stringEnd, writeString } from './item-encoding.ts'
import { LEAF_BYTES } from './leaves.ts'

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

function returnItem({ collection, results }: Call): void {
  const { at, itemBytes } = collection.items
  results.raw(collection.buffer, at, at + itemBytes)
}

function popLeft(call: Call): ErrorCode | null {
  const { items, length } = call.collection
  const count = Math.min(length, poppedCount(call))
  if (count === 0) return null
  items.first()
  for (let i = 0; i < count; i++, items.next()) returnItem(call)
  if (call.isTooLongToPop(count * STRING_FRAME_BYTES)) return 'MESSAGE_TOO_LARGE'
  items.first()
  return removeItems(call, count)
}

function popRight(call: Call): ErrorCode | null {
  const { items, length } = call.collection
  const count = Math.min(length, poppedCount(call))
  if (count === 0) return null
  if (count === 1) {
    items.last()
    returnItem(call)
    return call.isTooLongToPop(STRING_FRAME_BYTES) ? 'MESSAGE_TOO_LARGE' : removeItems(call, 1)
  }
  items.seek(length - count)
  const positions: number[] = []
  for (let i = 0; i < count; i++, items.next()) positions.push(items.at)
  const { buffer } = call.collection
  for (const at of positions.reverse()) call.results.raw(buffer, at, stringEnd(buffer, at))
  if (call.isTooLongToPop(count * STRING_FRAME_BYTES)) return 'MESSAGE_TOO_LARGE'
  items.seek(length - count)
  return removeItems(call, count)
}

function poppedCount({ args }: Call): number {
  return args.hasMore ? args.integer() : 1
}

/** Removes `count` elements from the list, starting at the cursor. */
function removeItems(call: Call, count: number): null {
  call.collection.edit(0, 0)
  call.collection.items.remove(count)
  call.changed = true
  return null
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
  const { items } = call.collection
  const [start, count] = rangeOf(call)
  if (count > 0) items.seek(start)
  for (let i = 0; i < count; i++, items.next()) returnItem(call)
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

function insert(call: Call): null {
  const { args, collection } = call
  const { items } = collection
  const { buffer } = args
  const isBefore = ((buffer[args.next().start] as number) | LOWER_CASE) === LETTER_B
  const { start, end } = args.next()
  let more = items.first()
  while (more && !items.hasKey(buffer, start, end)) more = items.next()
  if (!more) return null
  const index = items.index + (isBefore ? 0 : 1)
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
  const { items } = collection
  const most = args.integer()
  const { buffer, start, end } = args.next()
  let skipped = 0
  if (most < 0) {
    for (let more = items.first(); more; more = items.next()) if (items.hasKey(buffer, start, end)) skipped++
    skipped = Math.max(0, skipped + most)
  }
  for (let more = items.first(); more && (most <= 0 || call.count < most); ) {
    if (!items.hasKey(buffer, start, end) || skipped-- > 0) {
      more = items.next()
      continue
    }
    collection.edit(0, 0)
    more = items.remove()
    call.count++
  }
  call.changed = call.count > 0
  return null
}

function positions(call: Call): null {
  const { args, collection } = call
  const { items, length } = collection
  const { buffer, start, end } = args.next()
  const occurrence = args.integer()
  const most = args.integer() || length
  const examined = Math.min(length, args.integer() || length)
  const isBackwards = occurrence < 0
  const skipped = Math.abs(occurrence) - 1
  const first = isBackwards ? length - examined : 0
  const found: number[] = []
  items.seek(first)
  for (let i = first; i < first + examined && (isBackwards || found.length < skipped + most); i++, items.next()) {
    if (items.hasKey(buffer, start, end)) found.push(i)
  }
  if (isBackwards) found.reverse()
  for (const position of found.slice(skipped, skipped + most)) writeString(call.results, Buffer.from(String(position)))
  return null
}

export const LIST_COMMANDS = tableOf(ListCommand, {
  PushLeft: writeRow(ValueKind.List, EventCode.ListPushLeft, push(true)),
  PushRight: writeRow(ValueKind.List, EventCode.ListPushRight, push(false)),
  ExtendLeft: writeRow(ValueKind.List, EventCode.ListPushLeft, extend(true)),
  ExtendRight: writeRow(ValueKind.List, EventCode.ListPushRight, extend(false)),
  PopLeft: writeRow(ValueKind.List, EventCode.ListPopLeft, popLeft),
  PopRight: writeRow(ValueKind.List, EventCode.ListPopRight, popRight),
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
