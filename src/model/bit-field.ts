/**
 * Bit fields: integers of 1 to 64 bits at any bit position of a value, as in BITFIELD of Redis.
 *
 * Bit 0 is the highest bit of the first byte. Bits after the end of the value are 0. The reads and
 * writes of one BITFIELD command are encoded as a list, so that the primary of the key can execute
 * them as one operation.
 */

import { ByteReader, ByteWriter } from '../lib/bytes.ts'
import { type CodeOf, codes } from '../lib/codes.ts'

export const FieldAction = codes('FieldAction', {
  Read: 0,
  /** Stores `value` and returns the old integer. */
  Set: 1,
  /** Adds `value` and returns the new integer. */
  Add: 2,
})
export type FieldAction = CodeOf<typeof FieldAction>

/** What BITFIELD does with a result that does not fit into the width of its field. */
export const Overflow = codes('Overflow', {
  Wrap: 0,
  Saturate: 1,
  /** On overflow, leaves the field unchanged and returns no number for it. */
  Fail: 2,
})
export type Overflow = CodeOf<typeof Overflow>

export interface FieldAccess {
  readonly action: FieldAction
  readonly signed: boolean
  /** The number of bits in the field, 1 to 64. */
  readonly width: number
  /** The position of the field in the value, in bits. Below 2^32. */
  readonly offset: number
  /** The signed 64-bit integer to set or add. */
  readonly value: bigint
  readonly overflow: Overflow
}

const ENCODED_BYTES = 16
const SIGNED = 0x80

/** Encodes each access in 16 bytes: u8 action | u8 overflow | u16 type | u32 offset | i64 value. */
export function encodeFieldAccesses(accesses: readonly FieldAccess[]): Buffer {
  const writer = new ByteWriter(accesses.length * ENCODED_BYTES)
  for (const { action, signed, width, offset, value, overflow } of accesses) {
    writer
      .u8(action)
      .u8(overflow)
      .u16((signed ? SIGNED : 0) | width)
      .u32(offset)
    writer.buffer.writeBigInt64BE(value, writer.claim(8))
  }
  return writer.toBuffer()
}

function* decode(encoded: Buffer): Generator<FieldAccess> {
  const reader = new ByteReader(encoded)
  while (reader.remaining >= ENCODED_BYTES) {
    const action = reader.u8() as FieldAction
    const overflow = reader.u8() as Overflow
    const type = reader.u16()
    const offset = reader.u32()
    const value = reader.buffer.readBigInt64BE(reader.skip(8))
    yield { action, overflow, signed: (type & SIGNED) !== 0, width: Math.min(64, type & (SIGNED - 1)), offset, value }
  }
}

/**
 * Returns the length in bytes that a value must have to hold all fields that the encoded BITFIELD
 * accesses write. Returns 0 if the accesses only read.
 */
export function writtenFieldsEnd(encoded: Buffer): number {
  let end = 0
  for (const { action, offset, width } of decode(encoded)) {
    if (action !== FieldAction.Read) end = Math.max(end, Math.ceil((offset + width) / 8))
  }
  return end
}

/**
 * Executes the encoded BITFIELD accesses in order on `bytes`. `results` has the decimal result of
 * each access, followed by a comma. An access that fails because of an overflow leaves only its
 * comma.
 */
export function accessFields(encoded: Buffer, bytes: Buffer): { results: string; changed: boolean } {
  let results = ''
  let changed = false
  for (const { action, signed, width, offset, value, overflow } of decode(encoded)) {
    const cut = signed ? BigInt.asIntN : BigInt.asUintN
    const old = cut(width, readBits(bytes, offset, width))
    if (action === FieldAction.Read) {
      results += `${old},`
      continue
    }
    const given = signed || action === FieldAction.Add ? value : BigInt.asUintN(64, value)
    const wanted = action === FieldAction.Add ? old + given : given
    const fits = cut(width, wanted) === wanted
    if (!fits && overflow === Overflow.Fail) {
      results += ','
      continue
    }
    const stored = fits || overflow === Overflow.Wrap ? cut(width, wanted) : limitOf(signed, width, wanted > 0n)
    results += `${action === FieldAction.Add ? stored : old},`
    if (stored === old) continue
    writeBits(bytes, offset, width, BigInt.asUintN(width, stored))
    changed = true
  }
  return { results, changed }
}

/**
 * Returns the highest or the lowest integer that a bit field of this width and signedness can hold.
 */
function limitOf(signed: boolean, width: number, highest: boolean): bigint {
  const bits = BigInt(signed ? width - 1 : width)
  if (highest) return (1n << bits) - 1n
  return signed ? -(1n << bits) : 0n
}

function readBits(bytes: Buffer, offset: number, width: number): bigint {
  const end = Math.ceil((offset + width) / 8)
  let window = 0n
  for (let at = Math.floor(offset / 8); at < end; at++) window = (window << 8n) | BigInt(bytes[at] ?? 0)
  return window >> BigInt(end * 8 - offset - width)
}

/** Writes the `width` bits of `value` at the bit position `offset`. `bytes` must be long enough. */
function writeBits(bytes: Buffer, offset: number, width: number, value: bigint): void {
  const end = Math.ceil((offset + width) / 8)
  const shift = BigInt(end * 8 - offset - width)
  let mask = ((1n << BigInt(width)) - 1n) << shift
  let window = value << shift
  for (let at = end - 1; at >= Math.floor(offset / 8); at--) {
    bytes[at] = ((bytes[at] as number) & ~Number(mask & 0xffn)) | Number(window & 0xffn)
    mask >>= 8n
    window >>= 8n
  }
}
