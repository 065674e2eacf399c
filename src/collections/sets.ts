/** Commands on sets. Items are the members. */
import { NO_BYTES } from '../lib/bytes.ts'
import type { ErrorCode } from '../model/errors.ts'
import { VALUE_SET } from '../model/item.ts'
import { EVENT_SET_ADD, EVENT_SET_POP, EVENT_SET_REMOVE } from '../model/key-event.ts'
import { type Call, type CollectionCommand, readRow, writeRow } from './call.ts'
import { allItems, countItems, randomItems, removeItems, scanItems } from './items.ts'

/** Adds members. `count`: new members. */
export const SET_ADD = 30
/** Removes members. `count`: removed members. */
export const SET_REMOVE = 31
/** Returns an empty string for each existing member, null for others. */
export const SET_HAS = 32
/** `count`: number of members. */
export const SET_LENGTH = 33
/** Returns all members. */
export const SET_ALL = 34
/** See `scanItems`. */
export const SET_SCAN = 35
/** See `randomItems`. */
export const SET_RANDOM = 36
/** Removes and returns members, with the arguments of `SET_RANDOM`. */
export const SET_POP = 37

function addMembers(call: Call): null {
  const { args, collection } = call
  const { items } = collection
  const { buffer } = args
  while (args.hasMore) {
    const { at, start, end } = args.next()
    if (items.find(buffer, start, end)) continue
    if (call.count === 0) {
      args.end = at
      collection.edit(items.overflowsFor(args), args.remainingBytes, items.longestFor(args))
      args.next()
    }
    items.add(buffer, at, end)
    call.count++
  }
  call.changed = call.count > 0
  return null
}

function hasMembers(call: Call): null {
  const { args, collection } = call
  while (args.hasMore) {
    const { start, end } = args.next()
    if (collection.items.find(args.buffer, start, end)) call.add(NO_BYTES, 0, 0)
    else call.addNull()
  }
  return null
}

function popMembers(call: Call): ErrorCode | null {
  const error = randomItems(call)
  if (error !== null || call.results.length === 0) return error
  const effect = Buffer.concat([Buffer.of(SET_REMOVE), call.results.view()])
  call.args.over(effect, 1, effect.length)
  call.effect = effect
  return removeItems(call)
}

export const SET_COMMANDS: Readonly<Record<number, CollectionCommand>> = {
  [SET_ADD]: writeRow(VALUE_SET, EVENT_SET_ADD, addMembers),
  [SET_REMOVE]: writeRow(VALUE_SET, EVENT_SET_REMOVE, removeItems),
  [SET_HAS]: readRow(VALUE_SET, hasMembers),
  [SET_LENGTH]: readRow(VALUE_SET, countItems),
  [SET_ALL]: readRow(VALUE_SET, allItems),
  [SET_SCAN]: readRow(VALUE_SET, scanItems),
  [SET_RANDOM]: readRow(VALUE_SET, randomItems),
  [SET_POP]: writeRow(VALUE_SET, EVENT_SET_POP, popMembers),
}
