/**
 * Commands on sorted sets. Items are members with their scores, as doubles. They are in order of
 * score, and for equal scores in byte order of the members.
 *
 * `collection.items` has this order. `collection.members` finds a member, also in a small sorted
 * set, where both are the same leaf. A large one has its items twice, so a change concerns both.
 */
import { compareBytes } from '../lib/bytes.ts'
import type { ErrorCode } from '../model/errors.ts'
import { VALUE_SORTED_SET } from '../model/item.ts'
import {
  EVENT_SORTED_SET_ADD,
  EVENT_SORTED_SET_INCREMENT,
  EVENT_SORTED_SET_POP_MAX,
  EVENT_SORTED_SET_POP_MIN,
  EVENT_SORTED_SET_REMOVE,
  EVENT_SORTED_SET_REMOVE_BY_LEX,
  EVENT_SORTED_SET_REMOVE_BY_RANK,
  EVENT_SORTED_SET_REMOVE_BY_SCORE,
} from '../model/key-event.ts'
import { type Call, type CollectionCommand, readRow, writeRow } from './call.ts'
import { doubleAt, stringEnd, writeDouble } from './item-encoding.ts'
import { randomItems, scanItems } from './items.ts'

/**
 * Adds members or changes their scores: options, n x (member, score). `count`: new members. With
 * `INCREMENT`, adds to the score of the only member, and returns the sum or null.
 */
export const SORTED_SET_ADD = 80
/** Returns the scores of members, null for missing ones. */
export const SORTED_SET_SCORES = 81
/** Removes members. `count`: removed members. */
export const SORTED_SET_REMOVE = 82
/** Returns the score of a member, or null: options, member. `count`: its rank, from 0. */
export const SORTED_SET_RANK = 83
/** Returns the members in a range (see `rangeOf`). `count`: their number. */
export const SORTED_SET_RANGE = 84
/** `count`: number of members in a range. */
export const SORTED_SET_COUNT = 85
/** Removes a range. `count`: removed members. */
export const SORTED_SET_REMOVE_RANGE = 86
/** Removes a range and returns its members. */
export const SORTED_SET_POP = 87
/** See `scanItems`. */
export const SORTED_SET_SCAN = 88
/** See `randomItems`. */
export const SORTED_SET_RANDOM = 89

/** Options of `SORTED_SET_ADD`. */
export const IF_NEW = 1
export const IF_EXISTS = 2
export const IF_GREATER = 4
export const IF_LESS = 8
export const INCREMENT = 16
/** `count` includes members whose score has changed. */
export const COUNT_CHANGES = 32
/** The members are new, and in the order of a sorted set after all others. */
export const IN_ORDER = 64

/** Options of ranges. */
export const BY_RANK = 0
export const BY_SCORE = 1
export const BY_LEX = 2
const BY = 3
/** Ranks and the order of the results begin at the highest score. */
export const REVERSED = 4
export const WITH_SCORES = 8
/** The range does not include its minimum, or its maximum. For `BY_SCORE`. */
export const ABOVE_MIN = 16
export const BELOW_MAX = 32

/** The first byte of a limit for `BY_LEX`: `-`, `+`, or `[` before a member. Else it is `(`. */
const BELOW_ALL = 0x2d
const ABOVE_ALL = 0x2b
const INCLUSIVE = 0x5b

function addMembers(call: Call): ErrorCode | null {
  const { args, collection, item, results } = call
  const { items, members } = collection
  const { buffer } = args
  const options = args.integer()
  if ((options & INCREMENT) !== 0) call.event = EVENT_SORTED_SET_INCREMENT
  while (args.hasMore) {
    const { at, start, end } = args.next()
    let score = args.double()
    const isAppended = (options & IN_ORDER) !== 0
    const exists = !isAppended && members.find(buffer, start, end)
    const former = exists ? doubleAt(collection.buffer, members.keyEnd) : 0
    if ((options & INCREMENT) !== 0) {
      if (exists) score += former
      if (Number.isNaN(score)) return 'SCORE_NOT_A_NUMBER'
      if (isRefused(options, exists, former, score)) call.addNull()
      else writeDouble(results, score)
    }
    if (isRefused(options, exists, former, score) || (exists && score === former)) continue
    item.reset()
    item.raw(buffer, at, end)
    writeDouble(item, score)
    if (!call.changed) {
      const { isLarge } = collection
      collection.edit(1 + args.count() / 2, item.length + args.remainingBytes)
      if (exists && collection.isLarge !== isLarge) members.find(buffer, start, end)
    }
    if (exists) {
      items.seekInOrder(former, buffer, start, end)
      items.remove()
    }
    if (isAppended) items.end()
    else items.seekInOrder(score, buffer, start, end)
    items.insert(item.buffer, 0, item.length)
    if (collection.isLarge) {
      if (exists) collection.buffer.writeDoubleLE(score, members.valueStart)
      else members.add(item.buffer, 0, item.length)
    }
    if (!exists || (options & COUNT_CHANGES) !== 0) call.count++
    call.changed = true
  }
  return null
}

function isRefused(options: number, exists: boolean, former: number, score: number): boolean {
  if (!exists) return (options & IF_EXISTS) !== 0
  return (
    (options & IF_NEW) !== 0 ||
    ((options & IF_GREATER) !== 0 && score <= former) ||
    ((options & IF_LESS) !== 0 && score >= former)
  )
}

function getScores(call: Call): null {
  const { args, collection } = call
  const { members } = collection
  while (args.hasMore) {
    const { start, end } = args.next()
    if (members.find(args.buffer, start, end)) call.add(collection.buffer, members.valueStart, members.valueEnd)
    else call.addNull()
  }
  return null
}

function removeMembers(call: Call): null {
  const { args, collection } = call
  const { items, members } = collection
  while (args.hasMore) {
    const { start, end } = args.next()
    if (!members.find(args.buffer, start, end)) continue
    collection.edit(0, 0)
    items.seekInOrder(doubleAt(collection.buffer, members.keyEnd), args.buffer, start, end)
    if (collection.isLarge) members.remove()
    items.remove()
    call.count++
  }
  call.changed = call.count > 0
  return null
}

function findRank(call: Call): null {
  const { args, collection } = call
  const { items, members } = collection
  const options = args.integer()
  const { start, end } = args.next()
  if (!members.find(args.buffer, start, end)) {
    call.addNull()
    return null
  }
  const { valueStart, valueEnd } = members
  call.add(collection.buffer, valueStart, valueEnd)
  items.seekInOrder(doubleAt(collection.buffer, members.keyEnd), args.buffer, start, end)
  call.count = (options & REVERSED) === 0 ? items.index : items.length - 1 - items.index
  return null
}

interface Range {
  readonly options: number
  /** Indexes in `items`. */
  readonly from: number
  readonly to: number
}

/**
 * Reads a range: options, minimum, maximum, and optionally the number of members to skip and the
 * maximum number of members. Ranks can be negative: they count from the end. With `BY_LEX`, all
 * members should have the same score, and the limits have the form of ZRANGEBYLEX. O(leaves + items
 * of a leaf).
 */
function rangeOf(call: Call): Range {
  const { args } = call
  const { length } = call.collection
  const options = args.integer()
  const isReversed = (options & REVERSED) !== 0
  let from = 0
  let to = 0
  if ((options & BY) === BY_RANK) {
    const first = args.integer()
    const last = args.integer()
    from = Math.max(0, first < 0 ? length + first : first)
    to = Math.min(length, 1 + (last < 0 ? length + last : last))
    if (isReversed) [from, to] = [length - to, length - from]
  } else {
    const isByScore = (options & BY) === BY_SCORE
    from = isByScore ? indexOfScore(call, (options & ABOVE_MIN) !== 0) : indexOfMember(call, false)
    to = isByScore ? indexOfScore(call, (options & BELOW_MAX) === 0) : indexOfMember(call, true)
  }
  if (args.hasMore) {
    const skipped = args.integer()
    const asked = args.integer()
    const count = asked < 0 ? to - from : asked
    if (isReversed) to -= skipped
    else from += skipped
    if (isReversed) from = Math.max(from, to - count)
    else to = Math.min(to, from + count)
    if (skipped < 0) return { options, from: 0, to: 0 }
  }
  return from < to ? { options, from, to } : { options, from: 0, to: 0 }
}

/** Returns the number of items whose score is below the next argument, or equal to it. */
function indexOfScore({ args, collection }: Call, orEqual: boolean): number {
  const { buffer, items } = collection
  const limit = args.double()
  items.seekFirst(() => {
    const score = doubleAt(buffer, items.keyEnd)
    return score < limit || (orEqual && score === limit)
  })
  return items.index
}

/** The same for members. `isMax`: the next argument is a maximum, which can include itself. */
function indexOfMember({ args, collection }: Call, isMax: boolean): number {
  const { buffer, items } = collection
  const { start, end } = args.next()
  const mark = args.buffer[start]
  if (mark === BELOW_ALL) return 0
  if (mark === ABOVE_ALL) return items.length
  const orEqual = isMax === (mark === INCLUSIVE)
  items.seekFirst(() => {
    const order = compareBytes(buffer, items.keyStart, items.keyEnd, args.buffer, start + 1, end)
    return order < 0 || (orEqual && order === 0)
  })
  return items.index
}

function getRange(call: Call): null {
  returnRange(call, rangeOf(call))
  return null
}

function returnRange(call: Call, { options, from, to }: Range): void {
  const { collection, results } = call
  const { buffer, items } = collection
  const positions: number[] = []
  items.seek(from)
  for (let left = to - from; left > 0; left--, items.next()) positions.push(items.at)
  if ((options & REVERSED) !== 0) positions.reverse()
  for (const at of positions) {
    const memberEnd = stringEnd(buffer, at)
    results.raw(buffer, at, (options & WITH_SCORES) === 0 ? memberEnd : stringEnd(buffer, memberEnd))
  }
  call.count = to - from
}

function removeRange({ collection }: Call, { from, to }: Range): void {
  const { items, members } = collection
  if (to - from === items.length) {
    collection.create(VALUE_SORTED_SET)
    return
  }
  collection.edit(0, 0)
  if (collection.isLarge) {
    items.seek(from)
    for (let left = to - from; left > 0; left--, items.next()) {
      members.find(collection.buffer, items.keyStart, items.keyEnd)
      members.remove()
    }
  }
  items.seek(from)
  items.remove(to - from)
}

const REMOVE_EVENTS: readonly number[] = [
  EVENT_SORTED_SET_REMOVE_BY_RANK,
  EVENT_SORTED_SET_REMOVE_BY_SCORE,
  EVENT_SORTED_SET_REMOVE_BY_LEX,
]

export const SORTED_SET_COMMANDS: Readonly<Record<number, CollectionCommand>> = {
  [SORTED_SET_ADD]: writeRow(VALUE_SORTED_SET, EVENT_SORTED_SET_ADD, addMembers),
  [SORTED_SET_SCORES]: readRow(VALUE_SORTED_SET, getScores),
  [SORTED_SET_REMOVE]: writeRow(VALUE_SORTED_SET, EVENT_SORTED_SET_REMOVE, removeMembers),
  [SORTED_SET_RANK]: readRow(VALUE_SORTED_SET, findRank),
  [SORTED_SET_RANGE]: readRow(VALUE_SORTED_SET, getRange),
  [SORTED_SET_COUNT]: readRow(VALUE_SORTED_SET, (call) => {
    const { from, to } = rangeOf(call)
    call.count = to - from
    return null
  }),
  [SORTED_SET_REMOVE_RANGE]: writeRow(VALUE_SORTED_SET, EVENT_SORTED_SET_REMOVE_BY_RANK, (call) => {
    const range = rangeOf(call)
    call.event = REMOVE_EVENTS[range.options & BY] as number
    call.count = range.to - range.from
    call.changed = call.count > 0
    if (call.changed) removeRange(call, range)
    return null
  }),
  [SORTED_SET_POP]: writeRow(VALUE_SORTED_SET, EVENT_SORTED_SET_POP_MIN, (call) => {
    const range = rangeOf(call)
    if ((range.options & REVERSED) !== 0) call.event = EVENT_SORTED_SET_POP_MAX
    returnRange(call, range)
    call.changed = call.count > 0
    if (call.changed) removeRange(call, range)
    return null
  }),
  [SORTED_SET_SCAN]: readRow(VALUE_SORTED_SET, scanItems),
  [SORTED_SET_RANDOM]: readRow(VALUE_SORTED_SET, randomItems),
}
