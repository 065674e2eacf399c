/**
 * The maximum size of a transaction's results, computed before it runs. The results for another
 * member must fit into one message, and a transaction cannot be undone.
 *
 * Each value counts with its present size, or the size that earlier operations of the transaction
 * may give it. Costs one lookup for each key that is read. The results of commands on collections
 * do not count: most are tiny, whatever the size of the collection. They get the room that is left.
 */
import { maxFieldResultBytes, writtenFieldsEnd } from '../../model/bit-field.ts'
import { Condition, ExpiryMode, Flag, Op, type Operation, operationRow } from '../operation.ts'

/** An outcome and the fixed part of its entry, with member names of usual length. */
const OUTCOME_BYTES = 192
/** The longest text of a 64-bit integer, and of a fraction. */
const INTEGER_BYTES = 20
const FRACTION_BYTES = 5200

/** Size of the value of a key. 0 for none. */
export type ValueLength = (key: Buffer, start: number, end: number) => number

export function maxResponseBytes(list: readonly Operation[], lengthOf: ValueLength, maxValueBytes: number): number {
  let bytes = list.length * OUTCOME_BYTES
  if (!list.some(returnsEntry)) return bytes
  const sizes = new Sizes(lengthOf)
  let certain = true
  for (const operation of list) {
    const { code, flags, key, keyStart, keyEnd, value, valueStart, valueEnd, condition, expiry, offset } = operation
    const given = valueEnd - valueStart
    if (code === Op.Require) {
      certain &&= operation.skipCount === 0
      continue
    }
    if (code === Op.Increment || code === Op.IncrementFloat) {
      const sum = code === Op.Increment ? INTEGER_BYTES : FRACTION_BYTES
      bytes += keyEnd - keyStart + sum
      sizes.grow(key, keyStart, keyEnd, sum)
      continue
    }
    if (code === Op.BitField) {
      const end = writtenFieldsEnd(operation.valueBytes())
      bytes += keyEnd - keyStart + maxFieldResultBytes(given)
      if (end <= maxValueBytes) sizes.grow(key, keyStart, keyEnd, end)
      continue
    }
    if (returnsEntry(operation)) {
      bytes += keyEnd - keyStart
      const returnsValue = code === Op.Get ? (flags & Flag.NoValue) === 0 : !isCollectionCommand(operation)
      if (returnsValue) bytes += sizes.of(key, keyStart, keyEnd)
    }
    switch (code) {
      case Op.Set:
        if (certain && condition === Condition.Always && expiry === ExpiryMode.None)
          sizes.put(key, keyStart, keyEnd, given)
        else sizes.grow(key, keyStart, keyEnd, given)
        break
      case Op.Append: {
        const sum = sizes.of(key, keyStart, keyEnd) + given
        sizes.grow(key, keyStart, keyEnd, Math.min(sum, maxValueBytes))
        break
      }
      case Op.WriteCollection:
        sizes.grow(key, keyStart, keyEnd, sizes.of(key, keyStart, keyEnd) + given)
        break
      case Op.SetRange:
        if (given > 0 && offset + given <= maxValueBytes) sizes.grow(key, keyStart, keyEnd, offset + given)
        break
      case Op.Rename:
      case Op.Copy:
        sizes.grow(value, valueStart, valueEnd, sizes.of(key, keyStart, keyEnd))
        break
      default:
    }
  }
  return bytes
}

export function isCollectionCommand({ code }: Operation): boolean {
  return code === Op.ReadCollection || code === Op.WriteCollection
}

/** Whether the outcome may have an entry. */
function returnsEntry({ code, flags }: Operation): boolean {
  if (operationRow(code)?.returnsEntry) return true
  return (flags & Flag.WantOld) !== 0 && (code === Op.Set || code === Op.Delete || code === Op.Expire)
}

/** The maximum size of each value after the operations so far. */
class Sizes {
  readonly #lengthOf: ValueLength
  readonly #known = new Map<string, number>()

  constructor(lengthOf: ValueLength) {
    this.#lengthOf = lengthOf
  }

  of(key: Buffer, start: number, end: number): number {
    const name = key.toString('latin1', start, end)
    let length = this.#known.get(name)
    if (length === undefined) {
      length = this.#lengthOf(key, start, end)
      this.#known.set(name, length)
    }
    return length
  }

  put(key: Buffer, start: number, end: number, length: number): void {
    this.#known.set(key.toString('latin1', start, end), length)
  }

  grow(key: Buffer, start: number, end: number, length: number): void {
    this.put(key, start, end, Math.max(length, this.of(key, start, end)))
  }
}
