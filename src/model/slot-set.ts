/**
 * A set of slots: a bitmap of 16,384 bits. In messages, it is a list of slots (two bytes each) or
 * the bitmap (2 KiB), whichever is shorter.
 */
import { bitsOf } from '../lib/bits.ts'
import { type ByteReader, type ByteWriter, MalformedError } from '../lib/bytes.ts'
import { SLOT_COUNT } from './slot.ts'

const BITMAP_BYTES = SLOT_COUNT / 8
const WORDS = BITMAP_BYTES / 4
/** In an encoded set, this value in place of the number of slots means that the bitmap follows. */
const WHOLE_BITMAP = 0xffff
/**
 * The empty bitmap that all sets share until their first slot is added (copy on write). Bitmaps are
 * plain arrays, because a large cluster creates sets all the time, and a typed array of this size
 * needs a slow allocation outside the heap.
 */
const NO_WORDS: number[] = Array.from({ length: WORDS }, () => 0)

export class SlotSet {
  #words = NO_WORDS
  #size = 0

  static of(slots: Iterable<number>): SlotSet {
    const set = new SlotSet()
    for (const slot of slots) set.add(slot)
    return set
  }

  static all(): SlotSet {
    const set = new SlotSet()
    set.#writable().fill(-1)
    set.#size = SLOT_COUNT
    return set
  }

  get size(): number {
    return this.#size
  }

  has(slot: number): boolean {
    return ((this.#words[slot >> 5] as number) & (1 << (slot & 31))) !== 0
  }

  add(slot: number): void {
    if (this.has(slot)) return
    this.#writable()[slot >> 5] = (this.#words[slot >> 5] as number) | (1 << (slot & 31))
    this.#size++
  }

  delete(slot: number): void {
    if (!this.has(slot)) return
    this.#words[slot >> 5] = (this.#words[slot >> 5] as number) & ~(1 << (slot & 31))
    this.#size--
  }

  /** Adds the slots `[from, to)`. */
  addRange(from: number, to: number): void {
    this.setRange(from, to, true)
  }

  /** Adds or deletes the slots `[from, to)`. */
  setRange(from: number, to: number, isMember: boolean): void {
    for (let slot = from; slot < to; slot = (slot | 31) + 1) {
      const word = this.#words[slot >> 5] as number
      const mask = (to - slot >= 32 ? -1 : ~(-1 << (to - slot))) << (slot & 31)
      const changed = mask & (isMember ? ~word : word)
      if (changed === 0) continue
      this.#writable()[slot >> 5] = word ^ changed
      this.#size += isMember ? bitsOf(changed) : -bitsOf(changed)
    }
  }

  /** A new set with the lowest `count` slots. */
  first(count: number): SlotSet {
    return SlotSet.of(this[Symbol.iterator]().take(count))
  }

  /** The lowest slot from `from` on, or `SLOT_COUNT` if there is none. */
  next(from: number): number {
    if (this.#size === 0 || from >= SLOT_COUNT) return SLOT_COUNT
    return this.has(from) ? from : this.sameUntil(from, SLOT_COUNT)
  }

  /**
   * Returns the first slot after `from` whose membership in the set differs from that of `from`.
   * Returns `to` if there is no such slot below `to`.
   */
  sameUntil(from: number, to: number): number {
    const inversion = this.has(from) ? -1 : 0
    for (let slot = from; slot < to; slot = (slot | 31) + 1) {
      const others = ((this.#words[slot >> 5] as number) ^ inversion) & (-1 << (slot & 31))
      if (others !== 0) return Math.min(to, (slot | 31) - Math.clz32(others & -others))
    }
    return to
  }

  copy(): SlotSet {
    const copy = new SlotSet()
    if (this.#size > 0) copy.#words = this.#words.slice()
    copy.#size = this.#size
    return copy
  }

  clear(): void {
    if (this.#size > 0) this.#words.fill(0)
    this.#size = 0
  }

  addAll(other: SlotSet): this {
    if (other.#size === 0) return this
    const words = this.#writable()
    const others = other.#words
    for (let i = 0; i < WORDS; i++) {
      const added = (others[i] as number) & ~(words[i] as number)
      if (added === 0) continue
      words[i] = (words[i] as number) | added
      this.#size += bitsOf(added)
    }
    return this
  }

  removeAll(other: SlotSet): this {
    return other.#size === 0 ? this : this.#remove(other.#words, 0)
  }

  /** Removes the slots that `other` does not have. */
  retainAll(other: SlotSet): this {
    return this.#remove(other.#words, -1)
  }

  equals(other: SlotSet): boolean {
    if (this.#size !== other.#size) return false
    if (this.#size === 0 || this.#size === SLOT_COUNT) return true
    for (let i = 0; i < WORDS; i++) if (this.#words[i] !== other.#words[i]) return false
    return true
  }

  /**
   * Iterates over a snapshot of the slots in ascending order, so the set may change meanwhile. The
   * snapshot is an array, because filling one is faster than running a generator.
   */
  [Symbol.iterator](): ArrayIterator<number> {
    const slots: number[] = new Array(this.#size)
    let count = 0
    for (let i = 0; count < slots.length; i++) {
      let word = this.#words[i] as number
      while (word !== 0) {
        const lowest = word & -word
        slots[count++] = i * 32 + 31 - Math.clz32(lowest)
        word ^= lowest
      }
    }
    return slots.values()
  }

  encode(writer: ByteWriter): void {
    if (this.#size * 2 < BITMAP_BYTES) {
      writer.u16(this.#size)
      for (const slot of this) writer.u16(slot)
    } else {
      const bitmap = Buffer.allocUnsafe(BITMAP_BYTES)
      for (let i = 0; i < WORDS; i++) bitmap.writeInt32LE(this.#words[i] as number, i * 4)
      writer.u16(WHOLE_BITMAP).raw(bitmap)
    }
  }

  static decode(reader: ByteReader): SlotSet {
    const set = new SlotSet()
    const count = reader.u16()
    if (count === WHOLE_BITMAP) {
      const bitmap = reader.raw(BITMAP_BYTES)
      const words = set.#writable()
      for (let i = 0; i < WORDS; i++) {
        words[i] = bitmap.readInt32LE(i * 4)
        set.#size += bitsOf(words[i] as number)
      }
      return set
    }
    if (count > SLOT_COUNT) throw new MalformedError(`a set of ${count} slots`)
    for (let i = 0; i < count; i++) {
      const slot = reader.u16()
      if (slot >= SLOT_COUNT) throw new MalformedError(`slot ${slot} is over ${SLOT_COUNT - 1}`)
      set.add(slot)
    }
    return set
  }

  #writable(): number[] {
    if (this.#words === NO_WORDS) this.#words = NO_WORDS.slice()
    return this.#words
  }

  /**
   * Removes the slots whose bit is set in `others`. With an `inversion` of -1, removes the slots
   * whose bit is not set.
   */
  #remove(others: readonly number[], inversion: 0 | -1): this {
    const words = this.#words
    for (let i = 0; i < WORDS && this.#size > 0; i++) {
      const removed = (words[i] as number) & ((others[i] as number) ^ inversion)
      if (removed === 0) continue
      words[i] = (words[i] as number) ^ removed
      this.#size -= bitsOf(removed)
    }
    return this
  }
}
