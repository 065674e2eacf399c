/**
 * Slots: 16,384 parts of the key space, as in Redis Cluster (cluster specification, "Key
 * distribution model"): CRC16/XMODEM of the key, or of the text between the first `{` and the next
 * `}` if it is not empty.
 *
 * All keys of the databases that are not sharded are in one slot. Which databases these are is the
 * same for the whole cluster, and fixed when the process starts.
 */

import type { Bytes } from '../lib/bytes.ts'
import { DATABASES, databaseOf, LEASE_PREFIX_BYTES, LEASES, PREFIX_BYTES } from './stored-key.ts'

/**
 * The number of slots, a power of two. Only simulations set another number, before they load this
 * module: see `test/support/few-slots.ts`.
 */
export const SLOT_COUNT: number = (globalThis as { simulatedSlotCount?: number }).simulatedSlotCount ?? 16_384

/**
 * The slot for all keys of the databases that are not sharded. Keys of sharded databases that hash
 * to this slot are in it too.
 */
export const UNSHARDED_SLOT = 0
/**
 * The most entries of one slot that are processed in a single turn of the event loop. More would
 * block the event loop for over 5 ms.
 */
export const SLOT_ENTRIES_PER_TURN = 2048

/** A bit mask of the databases that are not sharded. */
let unshardedDatabases = 0

/**
 * Sets the databases that are not sharded, as a bit mask. Must be called before the process stores
 * an entry.
 */
export function setUnshardedDatabases(databases: number): void {
  unshardedDatabases = databases
}

export function isAnyUnsharded(): boolean {
  return unshardedDatabases !== 0
}

export function isAnySharded(): boolean {
  return unshardedDatabases !== 2 ** DATABASES - 1
}

/** Whether any key belongs to the slot. If no database is sharded, only one slot is in use. */
export function isSlotInUse(slot: number): boolean {
  return slot === UNSHARDED_SLOT || isAnySharded()
}

export function isSharded(database: number): boolean {
  return (unshardedDatabases & (1 << database)) === 0
}

const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d

/**
 * CRC tables for four bytes at a time ("slicing by four"): `T0` for the last of the four bytes,
 * `T1` to `T3` for a byte that is followed by one to three others.
 */
const T0 = firstTable()
const T1 = nextTable(T0)
const T2 = nextTable(T1)
const T3 = nextTable(T2)

/**
 * Returns the slot of the stored key in `bytes[start, end)`. The database prefix (`stored-key.ts`)
 * is not hashed. Allocates nothing.
 */
export function slotOf(bytes: Bytes, start: number = 0, end: number = bytes.length): number {
  if (bytes[start] !== 0 || end <= start + 1) return slotIn(0, bytes, start, end)
  if (bytes[start + 1] === LEASES) return slotIn(bytes[start + 2] as number, bytes, start + LEASE_PREFIX_BYTES, end)
  return slotIn(databaseOf(bytes, start), bytes, start + PREFIX_BYTES, end)
}

/** The slot of a client's key in a database. */
export function slotIn(database: number, bytes: Bytes, start: number = 0, end: number = bytes.length): number {
  return isSharded(database) ? slotOfClientKey(bytes, start, end) : UNSHARDED_SLOT
}

/** The slot that a client of Redis Cluster computes for its key. */
export function slotOfClientKey(bytes: Bytes, start: number = 0, end: number = bytes.length): number {
  // Most keys have no hash tag, so one loop computes the CRC and looks for an opening brace.
  let crc = 0
  let i = start
  for (; i + 4 <= end; i += 4) {
    const a = bytes[i] as number
    const b = bytes[i + 1] as number
    const c = bytes[i + 2] as number
    const d = bytes[i + 3] as number
    if (a === OPEN_BRACE || b === OPEN_BRACE || c === OPEN_BRACE || d === OPEN_BRACE)
      return slotOfTagged(bytes, start, end, i)
    crc = (T3[(crc >> 8) ^ a] as number) ^ (T2[(crc & 0xff) ^ b] as number) ^ (T1[c] as number) ^ (T0[d] as number)
  }
  for (; i < end; i++) {
    const a = bytes[i] as number
    if (a === OPEN_BRACE) return slotOfTagged(bytes, start, end, i)
    crc = ((crc << 8) & 0xffff) ^ (T0[(crc >> 8) ^ a] as number)
  }
  return crc & (SLOT_COUNT - 1)
}

/**
 * Returns the slot of a key that contains an opening brace, and so may have a hash tag. The first
 * opening brace must be at `from` or in the three bytes after it.
 */
function slotOfTagged(bytes: Bytes, start: number, end: number, from: number): number {
  let open = from
  while (bytes[open] !== OPEN_BRACE) open++
  let close = open + 1
  while (close < end && bytes[close] !== CLOSE_BRACE) close++
  return close < end && close > open + 1 ? crc16(bytes, open + 1, close) : crc16(bytes, start, end)
}

function crc16(bytes: Bytes, start: number, end: number): number {
  let crc = 0
  let i = start
  for (; i + 4 <= end; i += 4) {
    crc =
      (T3[(crc >> 8) ^ (bytes[i] as number)] as number) ^
      (T2[(crc & 0xff) ^ (bytes[i + 1] as number)] as number) ^
      (T1[bytes[i + 2] as number] as number) ^
      (T0[bytes[i + 3] as number] as number)
  }
  for (; i < end; i++) crc = ((crc << 8) & 0xffff) ^ (T0[(crc >> 8) ^ (bytes[i] as number)] as number)
  return crc & (SLOT_COUNT - 1)
}

function firstTable(): Uint16Array {
  const table = new Uint16Array(256)
  for (let i = 0; i < 256; i++) {
    let crc = i << 8
    for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) !== 0 ? (crc << 1) ^ 0x1021 : crc << 1
    table[i] = crc & 0xffff
  }
  return table
}

function nextTable(before: Uint16Array): Uint16Array {
  return before.map((crc) => ((crc << 8) & 0xffff) ^ (T0[crc >> 8] as number))
}
