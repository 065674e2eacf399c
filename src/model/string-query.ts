/**
 * String query: a read of a part of a string. The member that has the string answers it, so only
 * the result travels between members.
 *
 *     query   u8 code | u8 bits per position | f64 first position | f64 last position
 *             u8 code of `Fields` | accesses (`bit-field.ts`)
 *
 * Both positions are inclusive, and negative ones count from the end, as in Redis. Bit 0 is the
 * highest bit of the first byte.
 */
import { countBits, skipBytes } from '../lib/bits.ts'
import { type CodeOf, codes } from '../lib/codes.ts'
import { accessFields } from './bit-field.ts'
import type { Item } from './item.ts'

export const StringQuery = codes('StringQuery', {
  /** Returns the bytes of the range. */
  Bytes: 1,
  /** Counts the bits of the range that are set. */
  CountBits: 2,
  /** These two count the bits up to and including the first match in the range. 0: no match. */
  FindZero: 3,
  FindOne: 4,
  /** Returns the results of `accessFields`. */
  Fields: 5,
})
export type StringQuery = CodeOf<typeof StringQuery>

/** The last position of a range that has no end. The string then counts as padded with zeros. */
export const OPEN_END: number = Number.POSITIVE_INFINITY

const RANGE_BYTES = 18

export function rangeQuery(code: StringQuery, first: number | bigint, last: number | bigint, unitBits: 1 | 8): Buffer {
  // GETRANGE and BITCOUNT treat such a range as empty, even if both positions are clamped to 0.
  const isBackwards = first < 0 && first > last && (code === StringQuery.Bytes || code === StringQuery.CountBits)
  const query = Buffer.allocUnsafe(RANGE_BYTES)
  query[0] = code
  query[1] = unitBits
  query.writeDoubleBE(isBackwards ? OPEN_END : Number(first), 2)
  query.writeDoubleBE(Number(last), 10)
  return query
}

export function fieldsQuery(accesses: Buffer): Buffer {
  return Buffer.concat([Buffer.of(StringQuery.Fields), accesses])
}

/**
 * Answers the query in the value of `request`. Returns a count, or bytes that may be a view of
 * `string`, or `null` for a malformed query.
 */
export function answerQuery(request: Item, string: Buffer): Buffer | number | null {
  const { value: query, valueStart: at, valueEnd } = request
  const code = query[at]
  if (code === StringQuery.Fields)
    return Buffer.from(accessFields({ value: query, valueStart: at + 1, valueEnd }, string).results)
  if (valueEnd - at !== RANGE_BYTES) return null
  const unitBits = query[at + 1] === 1 ? 1 : 8
  const units = (string.length * 8) / unitBits
  const last = query.readDoubleBE(at + 10)
  const start = Math.min(units, fromStart(query.readDoubleBE(at + 2), units)) * unitBits
  const end = Math.min(units, fromStart(last, units) + 1) * unitBits
  switch (code) {
    case StringQuery.Bytes:
      return string.subarray(start / 8, end / 8)
    case StringQuery.CountBits:
      return countOnes(string, start, end)
    case StringQuery.FindZero:
      return findBit(string, 0, start, last === OPEN_END && start < end ? end + 1 : end) + 1
    case StringQuery.FindOne:
      return findBit(string, 1, start, end) + 1
    default:
      return null
  }
}

function fromStart(position: number, length: number): number {
  return Math.max(0, Math.floor(position < 0 ? length + position : position))
}

function bitAt(string: Buffer, position: number): number {
  return ((string[position >>> 3] ?? 0) >> (7 - (position & 7))) & 1
}

function countOnes(string: Buffer, from: number, to: number): number {
  let [start, end, count] = [from, to, 0]
  for (; start < end && start % 8 !== 0; start++) count += bitAt(string, start)
  for (; start < end && end % 8 !== 0; end--) count += bitAt(string, end - 1)
  return start < end ? count + countBits(string, start / 8, end / 8) : count
}

function findBit(string: Buffer, bit: number, start: number, end: number): number {
  for (let at = start; at < end; at++) {
    if ((at & 7) === 0) at = 8 * skipBytes(string, bit === 0 ? 0xff : 0, at / 8, Math.min(string.length, end >>> 3))
    if (at < end && bitAt(string, at) === bit) return at
  }
  return -1
}
