/** Commands on sets. An item is one element. `count` is the integer that a command returns. */

import { NO_BYTES } from '../lib/bytes.ts'
import { type CodeOf, codes, tableOf } from '../lib/codes.ts'
import type { ErrorCode } from '../model/errors.ts'
import { ValueKind } from '../model/item.ts'
import { EventCode } from '../model/key-event.ts'
import { type Call, readRow, STRING_FRAME_BYTES, writeRow } from './call.ts'
import { stringEnd } from './item-encoding.ts'
import { allItems, countItems, editForItems, randomItems, removeItems, scanItems } from './items.ts'

export const SetCommand = codes('SetCommand', {
  /** Adds elements. `count` is the number of new ones. */
  Add: 30,
  /** Removes elements. `count` is the number of removed ones. */
  Remove: 31,
  /**
   * Tests whether elements are in the set. For each argument, returns an empty string if it is in
   * the set, and null if it is not.
   */
  Has: 32,
  /** Returns the number of elements in `count`. */
  Length: 33,
  /** Returns all elements. */
  All: 34,
  /** Returns one page of elements (SSCAN). The arguments are described at `scanItems`. */
  Scan: 35,
  /** Returns random elements (SRANDMEMBER). The arguments are described at `randomItems`. */
  Random: 36,
  /** Removes and returns random elements (SPOP). The arguments are described at `randomItems`. */
  Pop: 37,
})
export type SetCommand = CodeOf<typeof SetCommand>

function addElements(call: Call): null {
  const { args, collection } = call
  const { items } = collection
  const { buffer } = args
  while (args.hasMore) {
    const { at, start, end } = args.next()
    if (items.find(buffer, start, end)) continue
    if (call.count === 0) {
      args.end = at
      editForItems(call)
      args.next()
    }
    items.add(buffer, at, end)
    call.count++
  }
  call.changed = call.count > 0
  return null
}

function hasElements(call: Call): null {
  const { args, collection } = call
  while (args.hasMore) {
    const { start, end } = args.next()
    if (collection.items.find(args.buffer, start, end)) call.add(NO_BYTES, 0, 0)
    else call.addNull()
  }
  return null
}

function popElements(call: Call): ErrorCode | null {
  const error = randomItems(call)
  if (error !== null || call.results.length === 0) return error
  const popped = call.results.view()
  let frameBytes = 0
  for (let at = 0; at < popped.length; at = stringEnd(popped, at)) frameBytes += STRING_FRAME_BYTES
  if (call.isTooLongToPop(frameBytes)) return 'MESSAGE_TOO_LARGE'
  const effect = Buffer.concat([Buffer.of(SetCommand.Remove), popped])
  call.args.over(effect, 1, effect.length)
  call.collection.expectItems(frameBytes / STRING_FRAME_BYTES)
  call.effect = effect
  return removeItems(call)
}

export const SET_COMMANDS = tableOf(SetCommand, {
  Add: writeRow(ValueKind.Set, EventCode.SetAdd, addElements),
  Remove: writeRow(ValueKind.Set, EventCode.SetRemove, removeItems),
  Has: readRow(ValueKind.Set, hasElements),
  Length: readRow(ValueKind.Set, countItems),
  All: readRow(ValueKind.Set, allItems),
  Scan: readRow(ValueKind.Set, scanItems),
  Random: readRow(ValueKind.Set, randomItems),
  Pop: writeRow(ValueKind.Set, EventCode.SetPop, popElements),
})
