/**
 * Prefix rules: finds the invalidation rules whose prefix matches a key, among up to a few thousand
 * rules.
 *
 * The rules are in a hash table by prefix. For each distinct length among these prefixes, that many
 * leading bytes of the key are looked up in the table. The hash (FNV-1a) is computed incrementally
 * from one length to the next. That takes about 10 ns for each length, and allocates nothing.
 */
import { type Bytes, startsWith } from '../lib/bytes.ts'
import type { PrefixRule } from '../model/invalidation-rule.ts'
import { compareStamps } from '../model/version.ts'

const SEED = 0x811c9dc5
const PRIME = 0x01000193

export class PrefixRules {
  /** The rules, grouped by the hash of their prefix. */
  readonly #rules = new Map<number, readonly PrefixRule[]>()
  /** The lengths of all prefixes, in ascending order. */
  #lengths: readonly number[] = []
  /** For each prefix length, the number of rules whose prefix has that length. */
  readonly #counts = new Map<number, number>()
  size = 0

  /**
   * Adds a rule. Returns false, without any change, if its prefix already has a rule with this or a
   * later stamp.
   */
  raise(rule: PrefixRule): boolean {
    const hash = hashOf(rule.prefix)
    const rules = this.#rules.get(hash) ?? []
    const known = rules.find(({ prefix }) => prefix.equals(rule.prefix))
    if (known !== undefined && compareStamps(rule, known) <= 0) return false
    this.#rules.set(hash, [...rules.filter((other) => other !== known), rule])
    if (known === undefined) this.#count(rule.prefix.length, 1)
    return true
  }

  *[Symbol.iterator](): IterableIterator<PrefixRule> {
    for (const rules of this.#rules.values()) yield* rules
  }

  /** Removes a rule, which must be an object from this table. */
  delete(rule: PrefixRule): void {
    const hash = hashOf(rule.prefix)
    const others = (this.#rules.get(hash) ?? []).filter((other) => other !== rule)
    if (others.length > 0) this.#rules.set(hash, others)
    else this.#rules.delete(hash)
    this.#count(rule.prefix.length, -1)
  }

  /**
   * Returns the newest rule whose prefix matches the key `key[start, end)`, or `null` if no rule
   * matches.
   */
  latest(key: Bytes, start: number, end: number): PrefixRule | null {
    let latest: PrefixRule | null = null
    let hash = SEED
    let at = start
    for (const length of this.#lengths) {
      if (start + length > end) break
      for (; at < start + length; at++) hash = Math.imul(hash ^ (key[at] as number), PRIME)
      const rules = this.#rules.get(hash)
      if (rules === undefined) continue
      for (const rule of rules) {
        const applies = rule.prefix.length === length && startsWith(key, start, end, rule.prefix)
        if (applies && (latest === null || compareStamps(rule, latest) > 0)) latest = rule
      }
    }
    return latest
  }

  #count(length: number, by: 1 | -1): void {
    this.size += by
    const count = (this.#counts.get(length) ?? 0) + by
    if (count === 0) this.#counts.delete(length)
    else this.#counts.set(length, count)
    if (this.#lengths.length !== this.#counts.size) this.#lengths = [...this.#counts.keys()].sort((a, b) => a - b)
  }
}

function hashOf(prefix: Buffer): number {
  let hash = SEED
  for (const byte of prefix) hash = Math.imul(hash ^ byte, PRIME)
  return hash
}
