/**
 * Commands on hashes. An item is a field with its value. `count` is the integer that the command
 * returns.
 */

import { type CodeOf, codes, tableOf } from '../lib/codes.ts'
import { addFloat, addInteger } from '../model/arithmetic.ts'
import { Entry } from '../model/entry.ts'
import type { ErrorCode } from '../model/errors.ts'
import { ValueKind } from '../model/item.ts'
import { EventCode } from '../model/key-event.ts'
import { type Call, type CollectionCommand, MAX_RESULT_BYTES, readRow, writeRow } from './call.ts'
import { writeString } from './item-encoding.ts'
import { allItems, countItems, editForItems, randomItems, removeItems, scanItems } from './items.ts'

export const HashCommand = codes('HashCommand', {
  /** Sets fields. Arguments: n x (field, value). `count` is the number of new fields. */
  Set: 1,
  /** Sets a field if it does not exist. Arguments: field, value. `count` is 1 if it was set. */
  SetNew: 2,
  /** Returns the values of fields, null for missing ones. */
  Get: 3,
  /** Deletes fields. `count` is the number of deleted fields. */
  Delete: 4,
  /** Returns the number of fields in `count`. */
  Length: 5,
  /** Returns all fields and values. */
  All: 6,
  /**
   * Adds an integer or a floating-point number to the value of a field, and returns the sum.
   * Arguments: field, amount.
   */
  Increment: 7,
  IncrementFloat: 8,
  /** Returns one page of fields and values (HSCAN). The arguments are described at `scanItems`. */
  Scan: 9,
  /** Returns random fields (HRANDFIELD). The arguments are described at `randomItems`. */
  Random: 10,
  /** `count` is the length of a field's value plus 1, or 0 if the field is missing. */
  Measure: 11,
})
export type HashCommand = CodeOf<typeof HashCommand>

function setFields(call: Call): null {
  const { args, collection } = call
  const { items } = collection
  const { buffer } = args
  editForItems(call)
  while (args.hasMore) {
    const { at, start, end } = args.next()
    args.next()
    if (items.find(buffer, start, end)) {
      items.replace(buffer, at, args.end)
    } else {
      items.add(buffer, at, args.end)
      call.count++
    }
  }
  call.changed = true
  return null
}

function setNewField(call: Call): null {
  const { args, collection } = call
  const { start, end } = args.next()
  if (collection.items.find(args.buffer, start, end)) return null
  args.rewind()
  return setFields(call)
}

function getFields(call: Call): ErrorCode | null {
  const { args, collection } = call
  const { items } = collection
  while (args.hasMore) {
    const { start, end } = args.next()
    if (items.find(args.buffer, start, end)) call.add(collection.buffer, items.valueStart, items.valueEnd)
    else call.addNull()
    if (call.results.length > MAX_RESULT_BYTES) return 'MESSAGE_TOO_LARGE'
  }
  return null
}

function measureField(call: Call): null {
  const { items } = call.collection
  const { buffer, start, end } = call.args.next()
  if (items.find(buffer, start, end)) call.count = items.valueEnd - items.valueStart + 1
  return null
}

const stored = new Entry()
const amount = new Entry()

/**
 * Returns the handler of HINCRBY or HINCRBYFLOAT. `sum` is the function that adds the two numbers.
 * `invalid` is the error to return if the field's stored value is not a number of the required
 * type.
 */
function increment(sum: typeof addInteger, invalid: ErrorCode): CollectionCommand['run'] {
  return (call) => {
    const { args, collection, results } = call
    const { items } = collection
    const { buffer, at, start, end } = args.next()
    amount.setValue(buffer, args.next().start, args.end)
    const exists = items.find(buffer, start, end)
    const result = sum(exists ? stored.setValue(collection.buffer, items.valueStart, items.valueEnd) : null, amount)
    if (typeof result === 'string')
      return result === 'OVERFLOW' || typeof sum(null, amount) === 'string' ? result : invalid
    writeString(results, result.value, result.valueStart, result.valueEnd)
    const { item } = call
    item.reset()
    item.raw(buffer, at, end).raw(results.buffer, 0, results.length)
    const moreBytes = item.length - (exists ? items.itemBytes : 0)
    const wasLarge = collection.isLarge
    collection.edit(moreBytes > 0 ? 1 : 0, moreBytes)
    // The cursor stays valid, unless the collection has become large.
    if (exists && (collection.isLarge === wasLarge || items.find(buffer, start, end)))
      items.replace(item.buffer, 0, item.length)
    else items.add(item.buffer, 0, item.length)
    call.changed = true
    return null
  }
}

export const HASH_COMMANDS = tableOf(HashCommand, {
  Set: writeRow(ValueKind.Hash, EventCode.HashSet, setFields),
  SetNew: writeRow(ValueKind.Hash, EventCode.HashSet, setNewField),
  Get: readRow(ValueKind.Hash, getFields),
  Measure: readRow(ValueKind.Hash, measureField),
  Delete: writeRow(ValueKind.Hash, EventCode.HashDelete, removeItems),
  Length: readRow(ValueKind.Hash, countItems),
  All: readRow(ValueKind.Hash, allItems),
  Increment: writeRow(ValueKind.Hash, EventCode.HashIncrement, increment(addInteger, 'HASH_NOT_INTEGER')),
  IncrementFloat: writeRow(ValueKind.Hash, EventCode.HashIncrementFloat, increment(addFloat, 'HASH_NOT_NUMBER')),
  Scan: readRow(ValueKind.Hash, scanItems),
  Random: readRow(ValueKind.Hash, randomItems),
})
