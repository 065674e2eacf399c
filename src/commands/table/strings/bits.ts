/**
 * Commands on the bits of a value. Bit 0 is the highest bit of the first byte.
 *
 * SETBIT and BITFIELD are one operation at the primary of the key (see `model/bit-field.ts`), and
 * BITOP is executed atomically. The others read the value.
 */
import type { Execute } from '../../../cache/cache.ts'
import { Op, Operation, type Outcome } from '../../../cache/operation.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { accessFields, encodeFieldAccesses, type FieldAccess, FieldAction, Overflow } from '../../../model/bit-field.ts'
import type { Entry } from '../../../model/entry.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { integerArgument, parseInteger } from '../arguments/integer-argument.ts'
import { ONE_KEY, on, reads, updates } from '../builders.ts'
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

/** A lookup table with the number of set bits in each byte value. */
const BITS_OF = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll('0', '').length)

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

function readValue(args: Arguments, operation: Operation): void {
  on(operation, Op.Get, args, 1)
}

function bytesOf({ entry }: Outcome): Buffer {
  return entry === null ? NO_BYTES : entry.valueBytes()
}

function bitAt(value: Buffer, position: number): number {
  return ((value[Math.floor(position / 8)] ?? 0) >> (7 - (position % 8))) & 1
}

function prepareBitField(args: Arguments, operation: Operation): void {
  on(operation, Op.BitField, args, 1).setValue(encodeFieldAccesses(fieldAccesses(args)))
}

function prepareReadOnlyBitField(args: Arguments, operation: Operation): void {
  if (fieldAccesses(args).some(({ action }) => action !== FieldAction.Read)) {
    throw new ReplyError('ERR BITFIELD_RO only supports the GET subcommand')
  }
  readValue(args, operation)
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
  const [, sign, digits] = /^([iu])([1-9]\d?)$/.exec(args.text(i, 'latin1')) ?? []
  const signed = sign === 'i'
  const width = Number(digits)
  if (!(width <= (signed ? 64 : 63))) throw new ReplyError(INVALID_TYPE)
  return { signed, width }
}

/**
 * Writes the reply of BITFIELD. `text` has the results as decimal numbers, each followed by a
 * comma. An empty result becomes null.
 */
function writeResults(reply: ReplyWriter, text: Buffer): void {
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

/** A range of bit positions. `end` is exclusive. */
interface Range {
  readonly start: number
  readonly end: number
}

/**
 * Returns the bit range that the arguments `[start [end [BYTE | BIT]]]`, from index `i` on, select
 * in a value of `length` bytes. The positions are in bytes by default, and negative ones count from
 * the end of the value.
 */
function rangeOf(args: Arguments, i: number, length: number): Range {
  if (args.count <= i) return { start: 0, end: length * 8 }
  const bitsPerStep = args.count > i + 2 && args.is(i + 2, 'BIT') ? 1 : 8
  const total = (length * 8) / bitsPerStep
  const position = (at: number): number => {
    const given = Number(integerArgument(args, at))
    return Math.max(0, given < 0 ? total + given : given)
  }
  const start = position(i)
  const last = args.count > i + 1 ? Math.min(position(i + 1), total - 1) : total - 1
  return { start: start * bitsPerStep, end: (last + 1) * bitsPerStep }
}

/**
 * Validates the range arguments `[start [end [BYTE | BIT]]]` from index `i` on. Throws
 * `ReplyError`.
 */
function checkRange(args: Arguments, i: number): void {
  if (args.count > i + 3) throw new ReplyError(SYNTAX_ERROR)
  for (let at = i; at < Math.min(i + 2, args.count); at++) integerArgument(args, at)
  if (args.count === i + 3 && !args.is(i + 2, 'BYTE') && !args.is(i + 2, 'BIT')) throw new ReplyError(SYNTAX_ERROR)
}

function prepareBitCount(args: Arguments, operation: Operation): void {
  if (args.count === 3) throw new ReplyError(SYNTAX_ERROR)
  checkRange(args, 2)
  readValue(args, operation)
}

function replyBitCount(reply: ReplyWriter, outcome: Outcome, args: Arguments): void {
  const value = bytesOf(outcome)
  let { start, end } = rangeOf(args, 2, value.length)
  if (args.count > 3 && isBackwards(args)) end = start
  let count = 0
  for (; start < end && start % 8 !== 0; start++) count += bitAt(value, start)
  for (; start < end && end % 8 !== 0; end--) count += bitAt(value, end - 1)
  for (let at = start / 8; at < end / 8; at++) count += BITS_OF[value[at] as number] as number
  reply.integer(count)
}

/**
 * Whether the start and the end of a BITCOUNT range are both negative, with the start after the
 * end. Such a range is empty, even if clamping to the value's length would turn both into position
 * 0.
 */
function isBackwards(args: Arguments): boolean {
  const [first, last] = [integerArgument(args, 2), integerArgument(args, 3)]
  return first < 0 && last < 0 && first > last
}

function prepareBitPos(args: Arguments, operation: Operation): void {
  const bit = integerArgument(args, 2)
  if (bit !== 0 && bit !== 1) throw new ReplyError('ERR The bit argument must be 1 or 0.')
  checkRange(args, 3)
  readValue(args, operation)
}

function replyBitPos(reply: ReplyWriter, outcome: Outcome, args: Arguments): void {
  const bit = Number(integerArgument(args, 2))
  if (outcome.entry === null) {
    reply.integer(bit === 0 ? 0 : -1)
    return
  }
  const value = bytesOf(outcome)
  const { start, end } = rangeOf(args, 3, value.length)
  const position = findBit(value, bit, start, end)
  // If BITPOS looks for a 0 bit and no end is given, treat the value as padded with zeros, as Redis
  // does. A value of only 1 bits then gives the position just after its end.
  const isOpen = bit === 0 && args.count < 5 && start < end
  reply.integer(position === -1 && isOpen ? end : position)
}

function findBit(value: Buffer, bit: number, start: number, end: number): number {
  const other = bit === 0 ? 0xff : 0
  for (let at = start; at < end; ) {
    if (at % 8 === 0 && value[at / 8] === other) at += 8
    else if (bitAt(value, at) === bit) return at
    else at++
  }
  return -1
}

const SOURCES_AT = 3

/** BITOP. A missing key is an empty value, and shorter values are padded with zeros. */
function runBitOp(args: Arguments, execute: Execute, reply: ReplyWriter): void {
  const isNot = args.is(1, 'NOT')
  const combine = args.is(1, 'AND') ? and : args.is(1, 'OR') ? or : args.is(1, 'XOR') ? xor : null
  if (combine === null && !isNot) throw new ReplyError(SYNTAX_ERROR)
  if (isNot && args.count > SOURCES_AT + 1)
    throw new ReplyError('ERR BITOP NOT must be called with a single source key.')
  const values: Buffer[] = []
  for (let i = SOURCES_AT; i < args.count; i++) {
    values.push(Buffer.from(bytesOf(execute(on(new Operation(), Op.Get, args, i)))))
  }
  const result = Buffer.alloc(Math.max(...values.map(({ length }) => length)))
  for (let i = 0; i < result.length; i++) {
    const bytes = values.map((value) => value[i] ?? 0)
    result[i] = combine === null ? ~(bytes[0] as number) : bytes.reduce(combine)
  }
  const write = on(new Operation(), result.length === 0 ? Op.Delete : Op.Set, args, 2)
  execute(write.setValue(result))
  reply.integer(result.length)
}

const and = (a: number, b: number): number => a & b
const or = (a: number, b: number): number => a | b
const xor = (a: number, b: number): number => a ^ b

export const BIT_COMMANDS: readonly CommandRow[] = [
  {
    name: 'SETBIT',
    arity: 4,
    flags: ['write', 'denyoom'],
    keys: updates(ONE_KEY),
    group: 'bitmap',
    summary: 'Sets or clears a bit of a value. Returns the old bit.',
    since: '2.2.0',
    complexity: 'O(N) with the length of the value.',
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
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        offsetArgument(args, 2)
        readValue(args, operation)
      },
      needsArguments: () => true,
      writeReply: (reply, outcome, args) => reply.integer(bitAt(bytesOf(outcome), offsetArgument(args, 2))),
    },
  },
  {
    name: 'BITCOUNT',
    arity: -2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'bitmap',
    summary: 'Returns how many bits of a value are set.',
    since: '2.6.0',
    complexity: 'O(N) with the length of the range.',
    syntax: 'key [start end [BYTE | BIT]]',
    action: { kind: 'one', prepare: prepareBitCount, needsArguments: () => true, writeReply: replyBitCount },
  },
  {
    name: 'BITPOS',
    arity: -3,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'bitmap',
    summary: 'Returns the position of the first bit that is 0 or 1.',
    since: '2.8.7',
    complexity: 'O(N) with the length of the range.',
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
    complexity: 'O(N) with the total length of the values.',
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
    complexity: 'O(N) with the length of the value and the number of integers.',
    syntax:
      'key [GET type offset | [OVERFLOW WRAP | SAT | FAIL] SET type offset value | [OVERFLOW WRAP | SAT | FAIL] INCRBY type offset increment ...]',
    action: {
      kind: 'one',
      prepare: prepareBitField,
      writeReply: (reply, outcome) => writeResults(reply, bytesOf(outcome)),
    },
  },
  {
    name: 'BITFIELD_RO',
    arity: -2,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'bitmap',
    summary: 'Reads integers of 1 to 64 bits at any bit position of a value.',
    since: '6.0.0',
    complexity: 'O(N) with the number of integers.',
    syntax: 'key [GET type offset [GET type offset ...]]',
    action: {
      kind: 'one',
      prepare: prepareReadOnlyBitField,
      needsArguments: () => true,
      writeReply: (reply, outcome, args) => {
        writeResults(
          reply,
          Buffer.from(accessFields(encodeFieldAccesses(fieldAccesses(args)), bytesOf(outcome)).results),
        )
      },
    },
  },
]
