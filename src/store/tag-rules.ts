/**
 * The rules for tags of a store: the latest stamp of each tag that was invalidated recently.
 *
 * Rules are numbered in the order in which this member learns them. So one number says which rules
 * another member has got, and another one which rules have been applied to the stored entries.
 */

import type { Item } from '../model/item.ts'
import { hashTags, MAX_TAGS, type TagRule, tagStamp } from '../model/tags.ts'
import { compareStamps, type Stamp } from '../model/version.ts'
import { KEPT_TAG_RULES, MAX_TAG_RULES } from './options.ts'

interface KnownRule extends TagRule {
  readonly number: number
  readonly learnedMs: number
  isReplaced: boolean
}

export class TagRules {
  /** The number of the last rule. 0 before the first. */
  last = 0
  /** No stored entry is covered by a rule up to this number. */
  applied = 0
  readonly #byHash = new Map<number, KnownRule>()
  /** In the order of their numbers. Up to half of them were replaced by later ones. */
  #rules: KnownRule[] = []
  readonly #hashes = new Float64Array(MAX_TAGS)

  get isFull(): boolean {
    return this.#byHash.size >= MAX_TAG_RULES
  }

  /** There are more rules than the clients on two sides of a partition can create. */
  get isOverfull(): boolean {
    return this.#byHash.size > 2 * MAX_TAG_RULES
  }

  /** Returns false, without any change, if the tag has a rule that is as late. */
  raise(rule: TagRule, nowMs: number): boolean {
    const { hash, ms, counter } = rule
    const known = this.#byHash.get(hash)
    if (known !== undefined && compareStamps(rule, known) <= 0) return false
    if (known !== undefined) known.isReplaced = true
    const added = { hash, ms, counter, number: ++this.last, learnedMs: nowMs, isReplaced: false }
    this.#byHash.set(hash, added)
    if (this.#rules.push(added) > 2 * this.#byHash.size)
      this.#rules = this.#rules.filter(({ isReplaced }) => !isReplaced)
    return true
  }

  /** The latest rule for any tag of the item, or `null`. */
  latest(item: Item): Stamp | null {
    if (this.#byHash.size === 0) return null
    let latest: Stamp | null = null
    for (let i = hashTags(item, this.#hashes) - 1; i >= 0; i--) {
      const rule = this.#byHash.get(this.#hashes[i] as number)
      if (rule !== undefined && (latest === null || compareStamps(rule, latest) > 0)) latest = rule
    }
    return latest
  }

  /** Whether a tag of the item was invalidated after it was given. */
  covers(item: Item): boolean {
    const rule = this.latest(item)
    return rule !== null && compareStamps(tagStamp(item), rule) <= 0
  }

  /** The first `most` rules above a number. O(log n + most). */
  after(number: number, most: number = Number.POSITIVE_INFINITY): readonly KnownRule[] {
    let low = 0
    for (let high = this.#rules.length; low < high; ) {
      const middle = (low + high) >>> 1
      if ((this.#rules[middle] as KnownRule).number <= number) low = middle + 1
      else high = middle
    }
    return this.#rules.slice(low, low + most)
  }

  /**
   * Forgets applied rules that were created up to `oldMs`, and the oldest of too many, if they were
   * learned up to `spreadMs`.
   */
  forget(oldMs: number, spreadMs: number): void {
    let count = 0
    for (const { hash, ms, number, learnedMs, isReplaced } of this.#rules) {
      if (!isReplaced) {
        const isKept = ms > oldMs && this.#byHash.size <= KEPT_TAG_RULES
        if (isKept || number > this.applied || learnedMs > spreadMs) break
        this.#byHash.delete(hash)
      }
      count++
    }
    this.#rules.splice(0, count)
  }
}
