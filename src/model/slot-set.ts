/**
 * A set of slots: a bitmap of 16,384 bits. In messages, it is a list of slots (two bytes each) or
 * the bitmap (2 KiB), whichever is shorter.
 */
import { type ByteReader, type ByteWriter, MalformedError } from '../lib/bytes.ts'
import { SLOT_COUNT } from './slot.ts'

const BITMAP_BYTES = SLOT_COUNT / 8
const WORDS = BITMAP_BYTES / 4
/** Stands in place of the count if the bitmap follows. */
const WHOLE_BITMAP = 0xffff
export class SlotSet {
  readonly #bits = new Uint8Array(BITMAP_BYTES)
  /** A view of the bits as words, for operations on whole sets. */
  readonly #words = new Uint32Array(this.#bits.buffer)
  #size = 0

  static of(slots: Iterable<number>): SlotSet {
    const set = new SlotSet()
    for (const slot of slots) set.add(slot)
    return set
  }

  static all(): SlotSet {
    const set = new SlotSet()
    set.#bits.fill(0xff)
    set.#size = SLOT_COUNT
    return set
  }

  get size(): number {
    return this.#size
  }

  has(slot: number): boolean {
    return ((this.#bits[slot >> 3] as number) & (1 << (slot & 7))) !== 0
  }

  add(slot: number): void {
    if (this.has(slot)) return
    this.#bits[slot >> 3] = (this.#bits[slot >> 3] as number) | (1 << (slot & 7))
    this.#size++
  }

  delete(slot: number): void {
    if (!this.has(slot)) return
    this.#bits[slot >> 3] = (this.#bits[slot >> 3] as number) & ~(1 << (slot & 7))
    this.#size--
  }

  /** The lowest slot from `from` on, or `SLOT_COUNT` if there is none. */
  next(from: number): number {
    let slot = from
    while (slot < SLOT_COUNT && !this.has(slot)) slot = this.#words[slot >> 5] === 0 ? (slot | 31) + 1 : slot + 1
    return slot
  }

  copy(): SlotSet {
    const copy = new SlotSet()
    copy.#bits.set(this.#bits)
    copy.#size = this.#size
    return copy
  }

  clear(): void {
    this.#bits.fill(0)
    this.#size = 0
  }

  addAll(other: SlotSet): this {
    for (let i = 0; i < WORDS; i++) this.#words[i] = (this.#words[i] as number) | (other.#words[i] as number)
    return this.#counted()
  }

  removeAll(other: SlotSet): this {
    for (let i = 0; i < WORDS; i++) this.#words[i] = (this.#words[i] as number) & ~(other.#words[i] as number)
    return this.#counted()
  }

  /** Removes the slots that `other` does not have. */
  retainAll(other: SlotSet): this {
    for (let i = 0; i < WORDS; i++) this.#words[i] = (this.#words[i] as number) & (other.#words[i] as number)
    return this.#counted()
  }

  equals(other: SlotSet): boolean {
    if (this.#size !== other.#size) return false
    return this.#bits.every((byte, i) => byte === other.#bits[i])
  }

  /**
   * The slots in ascending order. Later changes do not affect the iteration. Faster than a
   * generator.
   */
  [Symbol.iterator](): ArrayIterator<number> {
    const slots = new Uint16Array(this.#size)
    let count = 0
    for (let i = 0; i < BITMAP_BYTES; i++) {
      let byte = this.#bits[i] as number
      while (byte !== 0) {
        slots[count++] = i * 8 + 31 - Math.clz32(byte & -byte)
        byte &= byte - 1
      }
    }
    return slots.values()
  }

  encode(writer: ByteWriter): void {
    if (this.#size * 2 < BITMAP_BYTES) {
      writer.u16(this.#size)
      for (const slot of this) writer.u16(slot)
    } else {
      writer.u16(WHOLE_BITMAP).raw(this.#bits)
    }
  }

  static decode(reader: ByteReader): SlotSet {
    const set = new SlotSet()
    const count = reader.u16()
    if (count === WHOLE_BITMAP) {
      set.#bits.set(reader.raw(BITMAP_BYTES))
      return set.#counted()
    }
    if (count > SLOT_COUNT) throw new MalformedError(`a set of ${count} slots`)
    for (let i = 0; i < count; i++) {
      const slot = reader.u16()
      if (slot >= SLOT_COUNT) throw new MalformedError(`slot ${slot} is over ${SLOT_COUNT - 1}`)
      set.add(slot)
    }
    return set
  }

  #counted(): this {
    this.#size = 0
    for (let i = 0; i < WORDS; i++) this.#size += bitsOf(this.#words[i] as number)
    return this
  }
}

/** Number of set bits in a word. */
function bitsOf(word: number): number {
  const pairs = word - ((word >>> 1) & 0x55555555)
  const fours = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333)
  return Math.imul((fours + (fours >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24
}
