/**
 * Cursors: the positions of a scan over slots. A cursor is a small number that means the same on
 * every member, and a scan visits the cursors in ascending order. Each slot has 4,096 cursor
 * positions, and 12 bits of a key's hash select the key's position.
 */
import { SLOT_COUNT } from '../../model/slot.ts'

const POSITION_BITS = 12
/** The number of cursor positions in one slot. */
export const CURSORS_PER_SLOT = 1 << POSITION_BITS
/** The cursor after the last position of the last slot. */
export const END = SLOT_COUNT * CURSORS_PER_SLOT

export function slotOfCursor(position: number): number {
  return position >>> POSITION_BITS
}

/**
 * The cursor position of a key: its slot, and the top bits of its FNV-1a hash (Fowler, Noll, Vo).
 */
export function cursorOf(slot: number, key: Buffer, start: number, end: number): number {
  let hash = 0x811c9dc5
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ (key[i] as number), 0x01000193)
  // Mix the hash once more. For short keys, FNV-1a distributes the top bits poorly.
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d)
  return slot * CURSORS_PER_SLOT + (hash >>> (32 - POSITION_BITS))
}
