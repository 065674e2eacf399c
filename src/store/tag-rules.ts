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
  /** The rules up to this number have been applied to all stored entries. */
  applied = 0
  readonly #byHash = new Map<number, KnownRule>()
  /**
   * The rules in the order of their numbers. Up to half of them may have been replaced by a later
   * rule for the same tag.
   */
  #rules: KnownRule[] = []
  readonly #hashes = new Float64Array(MAX_TAGS)

  get isFull(): boolean {
    return this.#byHash.size >= MAX_TAG_RULES
  }

  /** Whether there are more rules than clients can create, even on both sides of a partition. */
  get isOverfull(): boolean {
    return this.#byHash.size > 2 * MAX_TAG_RULES
  }

  /**
   * Adds a rule. Returns false, without any change, if its tag already has a rule with this or a
   * later stamp.
   */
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

  /** Whether a tag of the item was invalidated after the item got its tags. */
  covers(item: Item): boolean {
    const rule = this.latest(item)
    return rule !== null && compareStamps(tagStamp(item), rule) <= 0
  }

  /** Returns the first `most` rules whose number is above `number`. O(log n + most). */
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
   * Forgets the rules with stamps up to `oldMs`, and the oldest rules if there are too many. Keeps
   * any rule that is not applied yet or was learned after `spreadMs`.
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
