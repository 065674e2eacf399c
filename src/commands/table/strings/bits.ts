/**
 * Commands on the bits of a value. Bit 0 is the highest bit of the first byte.
 *
 * SETBIT and BITFIELD are one operation at the primary of the key (see `model/bit-field.ts`), and
 * BITOP is executed atomically. The others are queries (`model/string-query.ts`).
 */

import type { Execute } from '../../../cache/cache.ts'
import { Op, Operation, type Outcome } from '../../../cache/operation.ts'
import { combineBits } from '../../../lib/bits.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { encodeFieldAccesses, type FieldAccess, FieldAction, Overflow } from '../../../model/bit-field.ts'
import { budget, Cost } from '../../../model/command-budget.ts'
import type { Entry } from '../../../model/entry.ts'
import { fieldsQuery, OPEN_END, rangeQuery, StringQuery } from '../../../model/string-query.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { integerArgument, parseInteger } from '../arguments/integer-argument.ts'
import { ONE_KEY, on, reads, updates } from '../builders.ts'
import { replyCount } from '../collections/actions.ts'
import type { CommandRow } from '../command.ts'

/**
 * The exclusive upper limit for a bit offset: the number of bits in 512 MiB, the largest string of
 * Redis. The stricter limit `maxValueBytes` is checked later.
 */
const OFFSET_END = 2 ** 32
const INVALID_OFFSET = 'ERR bit offset is not an integer or out of range'
const INVALID_BIT = 'ERR bit is not an integer or out of range'
const INVALID_TYPE = 'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.'

const HASH = 0x23
const COMMA = 0x2c
const LETTER_I = 0x69
const LETTER_U = 0x75

/** Parses a bit offset. If `width` is given, `#n` stands for `n * width`, as in BITFIELD. */
function offsetArgument(args: Arguments, i: number, width: number = 0): number {
  const isCounted = width > 0 && args.buffer[args.start(i)] === HASH
  const offset =
    Number(parseInteger(args.buffer, args.start(i) + (isCounted ? 1 : 0), args.end(i)) ?? -1) * (isCounted ? width : 1)
  if (offset < 0 || offset >= OFFSET_END) throw new ReplyError(INVALID_OFFSET)
  return offset
}

function prepareSetBit(args: Arguments, operation: Operation): void {
  const offset = offsetArgument(args, 2)
  const bit = parseInteger(args.buffer, args.start(3), args.end(3))
  if (bit !== 0 && bit !== 1) throw new ReplyError(INVALID_BIT)
  const access = {
    action: FieldAction.Set,
    signed: false,
    width: 1,
    offset,
    value: BigInt(bit),
    overflow: Overflow.Wrap,
  } as const
  on(operation, Op.BitField, args, 1).setValue(encodeFieldAccesses([access]))
}

function replySetBit(reply: ReplyWriter, { entry }: Outcome): void {
  const { value, valueStart, valueEnd } = entry as Entry
  reply.integerText(value, valueStart, valueEnd - 1)
}

function prepareGetBit(args: Arguments, operation: Operation): void {
  const offset = offsetArgument(args, 2)
  on(operation, Op.ReadString, args, 1).setValue(rangeQuery(StringQuery.CountBits, offset, offset, 1))
}

function bytesOf({ entry }: Outcome): Buffer {
  return entry === null ? NO_BYTES : entry.valueBytes()
}

function prepareBitField(args: Arguments, operation: Operation): void {
  on(operation, Op.BitField, args, 1).setValue(encodeFieldAccesses(fieldAccesses(args)))
}

function prepareReadOnlyBitField(args: Arguments, operation: Operation): void {
  const accesses = fieldAccesses(args)
  if (accesses.some(({ action }) => action !== FieldAction.Read)) {
    throw new ReplyError('ERR BITFIELD_RO only supports the GET subcommand')
  }
  on(operation, Op.ReadString, args, 1).setValue(fieldsQuery(encodeFieldAccesses(accesses)))
}

function fieldAccesses(args: Arguments): FieldAccess[] {
  const accesses: FieldAccess[] = []
  let overflow: FieldAccess['overflow'] = Overflow.Wrap
  for (let i = 2; i < args.count; ) {
    const following = args.count - i - 1
    if (args.is(i, 'OVERFLOW') && following >= 1) {
      overflow = overflowArgument(args, i + 1)
      i += 2
      continue
    }
    const action = args.is(i, 'GET')
      ? FieldAction.Read
      : args.is(i, 'SET')
        ? FieldAction.Set
        : args.is(i, 'INCRBY')
          ? FieldAction.Add
          : null
    const words = action === FieldAction.Read ? 2 : 3
    if (action === null || following < words) throw new ReplyError(SYNTAX_ERROR)
    const { signed, width } = typeArgument(args, i + 1)
    const offset = offsetArgument(args, i + 2, width)
    const value = action === FieldAction.Read ? 0n : BigInt(integerArgument(args, i + 3))
    accesses.push({ action, signed, width, offset, value, overflow })
    i += 1 + words
  }
  return accesses
}

function overflowArgument(args: Arguments, i: number): FieldAccess['overflow'] {
  if (args.is(i, 'WRAP')) return Overflow.Wrap
  if (args.is(i, 'SAT')) return Overflow.Saturate
  if (args.is(i, 'FAIL')) return Overflow.Fail
  throw new ReplyError('ERR Invalid OVERFLOW type specified')
}

function typeArgument(args: Arguments, i: number): { signed: boolean; width: number } {
  const sign = args.buffer[args.start(i)]
  const signed = sign === LETTER_I
  const width = Number(parseInteger(args.buffer, args.start(i) + 1, args.end(i)))
  if ((!signed && sign !== LETTER_U) || width < 1 || width > (signed ? 64 : 63)) throw new ReplyError(INVALID_TYPE)
  return { signed, width }
}

/**
 * Writes the reply of BITFIELD. The outcome has the results as decimal numbers, each followed by a
 * comma. An empty result becomes null.
 */
function replyFields(reply: ReplyWriter, outcome: Outcome): void {
  const text = bytesOf(outcome)
  let count = 0
  for (const byte of text) if (byte === COMMA) count++
  reply.array(count)
  for (let at = 0; at < text.length; ) {
    const end = text.indexOf(COMMA, at)
    if (end === at) reply.nil()
    else reply.integerText(text, at, end)
    at = end + 1
  }
}

/** Prepares a query on the range `[start [end [BYTE | BIT]]]` in the arguments from `i` on. */
function prepareRange(args: Arguments, operation: Operation, code: StringQuery, i: number): void {
  if (args.count > i + 3) throw new ReplyError(SYNTAX_ERROR)
  const first = args.count > i ? integerArgument(args, i) : 0
  const last = args.count > i + 1 ? integerArgument(args, i + 1) : OPEN_END
  const isInBytes = args.count < i + 3 || args.is(i + 2, 'BYTE')
  if (!isInBytes && !args.is(i + 2, 'BIT')) throw new ReplyError(SYNTAX_ERROR)
  on(operation, Op.ReadString, args, 1).setValue(rangeQuery(code, first, last, isInBytes ? 8 : 1))
}

function prepareBitCount(args: Arguments, operation: Operation): void {
  if (args.count === 3) throw new ReplyError(SYNTAX_ERROR)
  prepareRange(args, operation, StringQuery.CountBits, 2)
}

function prepareBitPos(args: Arguments, operation: Operation): void {
  const bit = integerArgument(args, 2)
  if (bit !== 0 && bit !== 1) throw new ReplyError('ERR The bit argument must be 1 or 0.')
  prepareRange(args, operation, bit === 0 ? StringQuery.FindZero : StringQuery.FindOne, 3)
}

function replyBitPos(reply: ReplyWriter, { existed, count }: Outcome, args: Arguments): void {
  reply.integer(!existed && integerArgument(args, 2) === 0 ? 0 : count - 1)
}

const OPERATORS = ['AND', 'OR', 'XOR', 'NOT'] as const
const SOURCES_AT = 3

/** BITOP. A missing key is an empty value, and shorter values are padded with zeros. */
function runBitOp(args: Arguments, execute: Execute, reply: ReplyWriter): void {
  const operator = OPERATORS.find((name) => args.is(1, name))
  if (operator === undefined) throw new ReplyError(SYNTAX_ERROR)
  if (operator === 'NOT' && args.count > SOURCES_AT + 1)
    throw new ReplyError('ERR BITOP NOT must be called with a single source key.')
  let result: Buffer = NO_BYTES
  for (let i = SOURCES_AT; i < args.count; i++) {
    const value = bytesOf(execute(on(new Operation(), Op.Get, args, i)))
    budget.spend(value.length * Cost.byte)
    if (value.length > result.length) result = Buffer.concat([result], value.length)
    if (i === SOURCES_AT) result.set(value)
    if (i > SOURCES_AT || operator === 'NOT') combineBits(operator, result, value)
    if (operator === 'AND') result.fill(0, value.length)
  }
  const write = on(new Operation(), result.length === 0 ? Op.Delete : Op.Set, args, 2)
  execute(write.setValue(result))
  reply.integer(result.length)
}

export const BIT_COMMANDS: readonly CommandRow[] = [
  {
    name: 'SETBIT',
    arity: 4,
    flags: ['write', 'denyoom'],
    keys: updates(ONE_KEY),
    group: 'bitmap',
    summary: 'Sets or clears a bit of a value. Returns the old bit.',
    since: '2.2.0',
    complexity: 'O(1), amortized.',
    syntax: 'key offset value',
    action: { kind: 'one', prepare: prepareSetBit, writeReply: replySetBit },
  },
  {
    name: 'GETBIT',
    arity: 3,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'bitmap',
    summary: 'Returns a bit of a value.',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: 'key offset',
    action: { kind: 'one', prepare: prepareGetBit, writeReply: replyCount },
  },
  {
    name: 'BITCOUNT',
    arity: -2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'bitmap',
    summary: 'Returns how many bits of a value are set.',
    since: '2.6.0',
    complexity: 'O(N) in the length of the range.',
    syntax: 'key [start end [BYTE | BIT]]',
    action: { kind: 'one', prepare: prepareBitCount, writeReply: replyCount },
  },
  {
    name: 'BITPOS',
    arity: -3,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'bitmap',
    summary: 'Returns the position of the first bit that is 0 or 1.',
    since: '2.8.7',
    complexity: 'O(N) in the length of the range.',
    syntax: 'key bit [start [end [BYTE | BIT]]]',
    action: { kind: 'one', prepare: prepareBitPos, needsArguments: () => true, writeReply: replyBitPos },
  },
  {
    name: 'BITOP',
    arity: -4,
    flags: ['write', 'denyoom'],
    keys: reads([2, -1, 1]),
    writesFirst: true,
    group: 'bitmap',
    summary: 'Combines the bits of several values, and stores the result. Returns its length.',
    since: '2.6.0',
    complexity: 'O(N) in the total length of the values.',
    syntax: 'AND | OR | XOR | NOT destkey key [key ...]',
    action: { kind: 'atomic', run: runBitOp },
  },
  {
    name: 'BITFIELD',
    arity: -2,
    flags: ['write', 'denyoom'],
    keys: updates(ONE_KEY),
    group: 'bitmap',
    summary: 'Reads, sets and increments integers of 1 to 64 bits at any bit position of a value, atomically.',
    since: '3.2.0',
    complexity: 'O(N) in the number of integers.',
    syntax:
      'key [GET type offset | [OVERFLOW WRAP | SAT | FAIL] SET type offset value | [OVERFLOW WRAP | SAT | FAIL] INCRBY type offset increment ...]',
    action: { kind: 'one', prepare: prepareBitField, writeReply: replyFields },
  },
  {
    name: 'BITFIELD_RO',
    arity: -2,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'bitmap',
    summary: 'Reads integers of 1 to 64 bits at any bit position of a value.',
    since: '6.0.0',
    complexity: 'O(N) in the number of integers.',
    syntax: 'key [GET type offset [GET type offset ...]]',
    action: { kind: 'one', prepare: prepareReadOnlyBitField, writeReply: replyFields },
  },
]
