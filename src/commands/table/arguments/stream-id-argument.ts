/**
 * Parses the IDs of stream entries, which have the form `ms-sequence` or only `ms`. The functions
 * throw `ReplyError` for an invalid ID.
 */
import { NO_BYTES } from '../../../lib/bytes.ts'
import { MAX_ID_PART, streamId } from '../../../model/stream-id.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'

const INVALID_ID = 'ERR Invalid stream ID specified as stream command argument'
/** Limit for the text of a stream ID, as in Redis. */
const MAX_ID_LENGTH = 127
const ID = /^\s*\+?(\d+)(?:-(?:\s*\+?(\d+)|(\*)))?$/

export const LOWEST_ID: Buffer = streamId(0n, 0n)
export const HIGHEST_ID: Buffer = streamId(MAX_ID_PART, MAX_ID_PART)

function textOf(args: Arguments, i: number): string {
  if (args.length(i) > MAX_ID_LENGTH) throw new ReplyError(INVALID_ID)
  return args.text(i, 'latin1')
}

/**
 * Parses a stream ID into 16 bytes. An ID without a sequence number gets `missingSequence` as its
 * sequence number. If `mayBeOpen` is true, the form `ms-*` is valid too, and the result then has
 * only the 8 bytes of the milliseconds.
 */
function parse(text: string, missingSequence: bigint, mayBeOpen: boolean = false): Buffer {
  const [, first, second, star] = ID.exec(text) ?? []
  if (first === undefined || (star !== undefined && !mayBeOpen)) throw new ReplyError(INVALID_ID)
  const [ms, sequence] = [BigInt(first), BigInt(second ?? missingSequence)]
  if (ms > MAX_ID_PART || sequence > MAX_ID_PART) throw new ReplyError(INVALID_ID)
  return star === undefined ? streamId(ms, sequence) : streamId(ms, 0n).subarray(0, 8)
}

/** Whether argument `i` has the form of a stream ID. */
export function isId(args: Arguments, i: number): boolean {
  return args.length(i) <= MAX_ID_LENGTH && ID.test(args.text(i, 'latin1'))
}

export function idArgument(args: Arguments, i: number): Buffer {
  return parse(textOf(args, i), 0n)
}

/** Parses the ID argument of XADD for `StreamCommand.Add`. `ms-*` and `*` are valid too. */
export function newIdArgument(args: Arguments, i: number): Buffer {
  return args.is(i, '*') ? NO_BYTES : parse(textOf(args, i), 0n, true)
}

/**
 * Returns the stream ID that directly follows `id` (`step` 1) or precedes it (`step` -1). Returns
 * `null` if `id` is already the highest or lowest possible ID.
 */
export function adjacentId(id: Buffer, step: 1n | -1n): Buffer | null {
  if (id.equals(step > 0 ? HIGHEST_ID : LOWEST_ID)) return null
  const number = (id.readBigUInt64BE(0) << 64n) + id.readBigUInt64BE(8) + step
  return streamId(number >> 64n, number & MAX_ID_PART)
}

/**
 * Parses the start or end of a range of stream IDs. `-` and `+` stand for the lowest and the
 * highest ID, and a leading `(` makes the bound exclusive.
 */
export function boundArgument(args: Arguments, i: number, bound: 'start' | 'end'): Buffer {
  const text = textOf(args, i)
  if (text === '-' || text === '+') return text === '-' ? LOWEST_ID : HIGHEST_ID
  const missingSequence = bound === 'start' ? 0n : MAX_ID_PART
  if (!text.startsWith('(')) return parse(text, missingSequence)
  const id = adjacentId(parse(text.slice(1), missingSequence), bound === 'start' ? 1n : -1n)
  if (id === null) throw new ReplyError(`ERR invalid ${bound} ID for the interval`)
  return id
}
