/**
 * Sorts encoded items by a number, and by their bytes if the numbers are equal. Only two arrays are
 * reordered: the positions of the items, and their numbers.
 *
 * A merge sort orders the numbers. In each run of equal numbers, the first bytes in which the items
 * differ become their new numbers, and the run is sorted again. So comparisons never read the
 * items, which would be a cache miss each time.
 */
import { budget, Cost } from '../../model/command-budget.ts'
import { contentStart, doubleAt, StringReader, stringEnd } from '../item-encoding.ts'

/** Up to this many items are sorted by insertion. */
const FEW_ITEMS = 16
/** A double holds this many bytes of an item, and three bits for how many of them exist. */
const DIGIT_BYTES = 6
/** Native code skips a long common prefix in blocks of this size. */
const BLOCK_BYTES = 1024

/**
 * Sorts the `positions` of strings in `buffer`, and overwrites `numbers`. The sort is stable.
 * O(N log N), and O(N) for sorted items.
 */
export function sortItems(buffer: Buffer, positions: Uint32Array, numbers: Float64Array): void {
  const sorter = new MergeSort(positions, numbers)
  /**
   * Three numbers for each range that may have runs: its start, its end, and the bytes compared.
   */
  const ranges = [0, positions.length, 0]
  sorter.sort(0, positions.length)
  while (ranges.length > 0) {
    const compared = ranges.pop() as number
    const end = ranges.pop() as number
    let from = ranges.pop() as number
    while (from + 1 < end && numbers[from] !== numbers[from + 1]) from++
    let to = from + 1
    if (to >= end) continue
    while (to < end && numbers[to] === numbers[from]) to++
    ranges.push(to, end, compared)
    const first = positions[from] as number
    if (stringEnd(buffer, first) - contentStart(buffer, first) < compared) continue
    const common = commonBytes(buffer, positions, from, to, compared)
    for (let i = from; i < to; i++) numbers[i] = digitOf(buffer, positions[i] as number, common)
    sorter.sort(from, to)
    ranges.push(from, to, common + DIGIT_BYTES)
  }
  sorter.free()
}

/**
 * Returns the positions of items that have a key and a value, sorted by key. With `isScored`, the
 * values are scores, and decide first.
 */
export function sortedPositions(items: Buffer, isScored: boolean): Uint32Array {
  const count = new StringReader(items).count() / 2
  budget.spend(count * 3 * Cost.visit)
  const positions = budget.integers(count)
  const numbers = budget.doubles(count)
  for (let i = 0, at = 0; i < count; i++) {
    const keyEnd = stringEnd(items, at)
    positions[i] = at
    if (isScored) numbers[i] = doubleAt(items, keyEnd)
    at = stringEnd(items, keyEnd)
  }
  sortItems(items, positions, numbers)
  budget.free(numbers)
  return positions
}

/** Returns the length of the prefix that some strings share. It has at least `known` bytes. */
function commonBytes(buffer: Buffer, positions: Uint32Array, from: number, to: number, known: number): number {
  budget.spend((to - from) * 2 * Cost.probe)
  const first = contentStart(buffer, positions[from] as number)
  let common = stringEnd(buffer, positions[from] as number) - first
  for (let i = from + 1; i < to && common > known; i++) {
    const start = contentStart(buffer, positions[i] as number)
    const most = Math.min(common, stringEnd(buffer, positions[i] as number) - start)
    common = known
    while (common + BLOCK_BYTES <= most && areBlocksEqual(buffer, first + common, start + common)) common += BLOCK_BYTES
    while (common < most && buffer[first + common] === buffer[start + common]) common++
    budget.spend((common - known) * Cost.byte)
  }
  return common
}

function areBlocksEqual(buffer: Buffer, one: number, other: number): boolean {
  return buffer.compare(buffer, one, one + BLOCK_BYTES, other, other + BLOCK_BYTES) === 0
}

/**
 * Packs up to `DIGIT_BYTES` bytes of a string, starting at `offset`, into a number. The numbers
 * sort in the same order as the bytes.
 */
function digitOf(buffer: Buffer, at: number, offset: number): number {
  const start = contentStart(buffer, at) + offset
  const length = Math.min(DIGIT_BYTES, stringEnd(buffer, at) - start)
  let digit = 0
  for (let i = 0; i < DIGIT_BYTES; i++) digit = 256 * digit + (i < length ? (buffer[start + i] as number) : 0)
  return 8 * digit + length
}

class MergeSort {
  readonly #positions: Uint32Array
  readonly #numbers: Float64Array
  /** Copies of the left half during a merge. */
  readonly #leftPositions: Uint32Array
  readonly #leftNumbers: Float64Array

  constructor(positions: Uint32Array, numbers: Float64Array) {
    this.#positions = positions
    this.#numbers = numbers
    this.#leftPositions = budget.integers(positions.length >>> 1)
    this.#leftNumbers = budget.doubles(positions.length >>> 1)
  }

  sort(from: number, to: number): void {
    if (to - from <= FEW_ITEMS) {
      this.#insert(from, to)
      return
    }
    const middle = (from + to) >>> 1
    this.sort(from, middle)
    this.sort(middle, to)
    if ((this.#numbers[middle - 1] as number) > (this.#numbers[middle] as number)) this.#merge(from, middle, to)
  }

  free(): void {
    budget.free(this.#leftPositions)
    budget.free(this.#leftNumbers)
  }

  #insert(from: number, to: number): void {
    const positions = this.#positions
    const numbers = this.#numbers
    budget.spend((to - from) * Cost.visit)
    for (let i = from + 1; i < to; i++) {
      const position = positions[i] as number
      const number = numbers[i] as number
      let at = i
      for (; at > from && (numbers[at - 1] as number) > number; at--) {
        positions[at] = positions[at - 1] as number
        numbers[at] = numbers[at - 1] as number
      }
      positions[at] = position
      numbers[at] = number
    }
  }

  #merge(from: number, middle: number, to: number): void {
    const positions = this.#positions
    const numbers = this.#numbers
    const leftPositions = this.#leftPositions
    const leftNumbers = this.#leftNumbers
    const count = middle - from
    budget.spend((to - from) * Cost.visit)
    for (let i = 0; i < count; i++) {
      leftPositions[i] = positions[from + i] as number
      leftNumbers[i] = numbers[from + i] as number
    }
    for (let left = 0, right = middle, at = from; left < count; at++) {
      if (right < to && (numbers[right] as number) < (leftNumbers[left] as number)) {
        positions[at] = positions[right] as number
        numbers[at] = numbers[right++] as number
      } else {
        positions[at] = leftPositions[left] as number
        numbers[at] = leftNumbers[left++] as number
      }
    }
  }
}
