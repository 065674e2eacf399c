/**
 * Bit fields: integers of 1 to 64 bits at any bit position of a value, as in BITFIELD of Redis.
 *
 * Bit 0 is the highest bit of the first byte. Bits after the end of the value are 0. The reads and
 * writes of one BITFIELD command are encoded as a list, so that the primary of the key can execute
 * them as one operation.
 */

import { type CodeOf, codes } from '../lib/codes.ts'
import { budget, Cost } from './command-budget.ts'
import type { Item } from './item.ts'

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

/** Converts a `bigint` without the temporary ones of `Buffer.writeBigInt64BE`. */
const wide = new BigInt64Array(1)
const halves = new Int32Array(wide.buffer)

/** Encodes each access in 16 bytes: u8 action | u8 overflow | u16 type | u32 offset | i64 value. */
export function encodeFieldAccesses(accesses: readonly FieldAccess[]): Buffer {
  const encoded = Buffer.allocUnsafe(accesses.length * ENCODED_BYTES)
  let at = 0
  for (const { action, signed, width, offset, value, overflow } of accesses) {
    encoded[at] = action
    encoded[at + 1] = overflow
    encoded.writeUInt16BE((signed ? SIGNED : 0) | width, at + 2)
    encoded.writeUInt32BE(offset, at + 4)
    wide[0] = value
    encoded.writeInt32BE(halves[1] as number, at + 8)
    at = encoded.writeInt32BE(halves[0] as number, at + 12)
  }
  return encoded
}

function accessAt(encoded: Buffer, at: number): FieldAccess {
  const type = encoded.readUInt16BE(at + 2)
  halves[1] = encoded.readInt32BE(at + 8)
  halves[0] = encoded.readInt32BE(at + 12)
  return {
    action: encoded[at] as FieldAction,
    overflow: encoded[at + 1] as Overflow,
    signed: (type & SIGNED) !== 0,
    width: Math.min(64, type & (SIGNED - 1)),
    offset: encoded.readUInt32BE(at + 4),
    value: wide[0] as bigint,
  }
}

interface FieldResults {
  /**
   * The decimal result of each access, followed by a comma. An access that fails because of an
   * overflow leaves only its comma.
   */
  readonly results: string
  /** The new bytes of the value, by their position. */
  readonly changes: ReadonlyMap<number, number>
  /** The length that the value needs to hold all written fields. */
  readonly length: number
}

type Value = Pick<Item, 'value' | 'valueStart' | 'valueEnd'>

/** Executes the encoded BITFIELD accesses in order, without changing `bytes`. */
export function accessFields({ value: encoded, valueStart, valueEnd }: Value, bytes: Buffer): FieldResults {
  const changes = new Map<number, number>()
  budget.reserve(((valueEnd - valueStart) / ENCODED_BYTES) * 8 * Cost.argument)
  let results = ''
  let { length } = bytes
  for (let at = valueStart; at + ENCODED_BYTES <= valueEnd; at += ENCODED_BYTES) {
    const { action, signed, width, offset, value, overflow } = accessAt(encoded, at)
    budget.spend(4 * Cost.number)
    const cut = signed ? BigInt.asIntN : BigInt.asUintN
    const old = cut(width, readBits(bytes, changes, offset, width))
    if (action === FieldAction.Read) {
      results += `${old},`
      continue
    }
    length = Math.max(length, Math.ceil((offset + width) / 8))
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
    budget.reserve((width / 8) * Cost.change)
    writeBits(bytes, changes, offset, width, BigInt.asUintN(width, stored))
  }
  return { results, changes, length }
}

/**
 * Returns the highest or the lowest integer that a bit field of this width and signedness can hold.
 */
function limitOf(signed: boolean, width: number, highest: boolean): bigint {
  const bits = BigInt(signed ? width - 1 : width)
  if (highest) return (1n << bits) - 1n
  return signed ? -(1n << bits) : 0n
}

function readBits(bytes: Buffer, changes: Map<number, number>, offset: number, width: number): bigint {
  const end = Math.ceil((offset + width) / 8)
  let window = 0n
  for (let at = Math.floor(offset / 8); at < end; at++)
    window = (window << 8n) | BigInt(changes.get(at) ?? bytes[at] ?? 0)
  return window >> BigInt(end * 8 - offset - width)
}

/** Writes the `width` bits of `value` at the bit position `offset`, into `changes`. */
function writeBits(bytes: Buffer, changes: Map<number, number>, offset: number, width: number, value: bigint): void {
  const end = Math.ceil((offset + width) / 8)
  const shift = BigInt(end * 8 - offset - width)
  let mask = ((1n << BigInt(width)) - 1n) << shift
  let window = value << shift
  for (let at = end - 1; at >= Math.floor(offset / 8); at--) {
    changes.set(at, ((changes.get(at) ?? bytes[at] ?? 0) & ~Number(mask & 0xffn)) | Number(window & 0xffn))
    mask >>= 8n
    window >>= 8n
  }
}
