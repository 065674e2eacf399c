/**
 * Writer ids: maps the name of each member that wrote a stored entry to a 14-bit number, which
 * records store instead of the name. A number is reused after the last entry with it is gone.
 */
import assert from 'node:assert/strict'

const MAX_WRITERS = 2 ** 14

export class WriterIds {
  readonly #numbers = new Map<string, number>()
  readonly #names: string[] = []
  readonly #uses: number[] = []
  readonly #unused: number[] = []
  /**
   * The member name and its number from the last `acquire`. They are cached because consecutive
   * writes usually come from the same member.
   */
  #lastName: string | null = null
  #lastNumber = 0

  /**
   * Returns the number that records store in place of this member name, and increments the number's
   * reference count. Returns -1 if all numbers are in use.
   */
  acquire(name: string): number {
    if (name === this.#lastName) {
      this.#uses[this.#lastNumber] = (this.#uses[this.#lastNumber] as number) + 1
      return this.#lastNumber
    }
    let number = this.#numbers.get(name)
    if (number === undefined) {
      number = this.#unused.pop() ?? this.#names.length
      if (number === MAX_WRITERS) return -1
      this.#numbers.set(name, number)
      this.#names[number] = name
      this.#uses[number] = 0
    }
    this.#uses[number] = (this.#uses[number] as number) + 1
    this.#lastName = name
    this.#lastNumber = number
    return number
  }

  /**
   * Decrements the reference count of a number that stands for a member name. When the count
   * reaches 0, the number becomes free for reuse.
   */
  release(number: number): void {
    const uses = (this.#uses[number] as number) - 1
    assert(uses >= 0, 'a writer is given back that was not taken')
    this.#uses[number] = uses
    if (uses > 0) return
    this.#lastName = null
    this.#numbers.delete(this.#names[number] as string)
    this.#unused.push(number)
  }

  /**
   * Returns the number that records store in place of this member name, or -1 if no stored entry
   * was written by that member.
   */
  idFor(name: string): number {
    return name === this.#lastName ? this.#lastNumber : (this.#numbers.get(name) ?? -1)
  }

  nameOf(number: number): string {
    return this.#names[number] as string
  }

  clear(): void {
    this.#lastName = null
    this.#numbers.clear()
    this.#names.length = 0
    this.#uses.length = 0
    this.#unused.length = 0
  }
}
