/**
 * The invalidation rules for tags: the latest stamp of each tag that was invalidated recently.
 *
 * Rules are numbered in the order in which this member learns them. A single number can therefore
 * describe progress: up to which rule a peer has been informed, or up to which rule the stored
 * entries have been processed.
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
  /** The sequence number of the last rule that was added, or 0 before the first one. */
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

  get size(): number {
    return this.#byHash.size
  }

  /**
   * Whether the table has more than twice the number of tag rules that clients may create
   * (`MAX_TAG_RULES`). Clients cannot cause that, even if both sides of a network partition fill
   * their tables and then merge them.
   */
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

  /**
   * Returns the stamp of the latest invalidation of any of the item's tags, or `null` if there is
   * no rule for any of them.
   */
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

  /**
   * Returns the rules whose sequence number is above `number`, oldest first, but no more than
   * `most` of them. O(log n + most).
   */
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
   * Forgets the rules that were created at or before `oldMs`, and the oldest rules if there are too
   * many. A rule is always kept if it has not been applied to the stored entries yet, or if this
   * member learned it after `spreadMs` and may still have to pass it on.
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
