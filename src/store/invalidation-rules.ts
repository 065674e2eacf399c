/**
 * The invalidation rules of a store: the stamp (timestamp) of the last flush of each database, and
 * the stamps of a limited number of invalidated key prefixes.
 *
 * An entry that was written at or before the stamp of a rule for its key is invisible, and the
 * store no longer accepts it. New writes get stamps above those of all rules, so for a recent entry
 * one comparison with the highest rule is enough.
 */

import type { Bytes } from '../lib/bytes.ts'
import type { InvalidationRule } from '../model/invalidation-rule.ts'
import { DATABASE_NUMBERS, DATABASES, databaseOf } from '../model/stored-key.ts'
import { compareStamps, type Stamp, ZERO_STAMP } from '../model/version.ts'
import { KEPT_PREFIX_RULES, MAX_PREFIX_RULES } from './options.ts'
import { PrefixRules } from './prefix-rules.ts'
import type { Rules } from './store.ts'

/** The stamp for a database that was never flushed. It is below every real stamp. */
const NO_FLUSH: Stamp = { ms: -1, counter: 0 }

export class InvalidationRules implements Rules {
  readonly prefixes: PrefixRules = new PrefixRules()
  highest: Stamp = ZERO_STAMP
  readonly #flushes = new Array<Stamp>(DATABASE_NUMBERS).fill(NO_FLUSH)
  /** The time of the newest rule in ms since 1970, or -1 if there are no rules. */
  #highestMs = -1

  get isFull(): boolean {
    return this.prefixes.size >= MAX_PREFIX_RULES
  }

  *[Symbol.iterator](): IterableIterator<InvalidationRule> {
    for (let database = 0; database < DATABASES; database++) {
      const stamp = this.#flushes[database] as Stamp
      if (stamp !== NO_FLUSH) yield { scope: 'database', database, ...stamp }
    }
    yield* this.prefixes
  }

  covers(key: Bytes, start: number, end: number, ms: number, counter: number): boolean {
    if (ms > this.#highestMs) return false
    if (isAtOrBelow(ms, counter, this.#flushes[databaseOf(key, start)] as Stamp)) return true
    const rule = this.prefixes.size === 0 ? null : this.prefixes.latest(key, start, end)
    return rule !== null && isAtOrBelow(ms, counter, rule)
  }

  /** Whether an entry with this stamp was written at or before the last flush of its database. */
  flushes(database: number, ms: number, counter: number): boolean {
    return isAtOrBelow(ms, counter, this.#flushes[database] as Stamp)
  }

  latestMs(key: Bytes, start: number, end: number): number {
    return Math.max(0, this.databaseMs(databaseOf(key, start)), this.prefixes.latest(key, start, end)?.ms ?? 0)
  }

  /** Returns the time of the last flush of a database, in ms since 1970, or -1. */
  databaseMs(database: number): number {
    return (this.#flushes[database] as Stamp).ms
  }

  /**
   * Adds a rule. Returns false, without any change, if the same keys already have a rule with this
   * or a later stamp.
   */
  raise(rule: InvalidationRule): boolean {
    const { ms, counter } = rule
    if (rule.scope === 'prefix') {
      if (!this.prefixes.raise(rule)) return false
    } else {
      if (isAtOrBelow(ms, counter, this.#flushes[rule.database] as Stamp)) return false
      this.#flushes[rule.database] = { ms, counter }
    }
    if (compareStamps(rule, this.highest) > 0) this.highest = { ms, counter }
    this.#highestMs = this.highest.ms
    return true
  }

  /**
   * Forgets old invalidation rules for prefixes. All rules that were created at or before `oldMs`
   * are forgotten. If too many remain, the oldest of those are forgotten too. A rule that was
   * created after `spreadMs` is exempt from this second step, because it may not have reached all
   * members yet.
   */
  forget(oldMs: number, spreadMs: number): void {
    let left = this.prefixes.size
    for (const rule of [...this.prefixes].sort(compareStamps)) {
      if (rule.ms > oldMs && (left <= KEPT_PREFIX_RULES || rule.ms > spreadMs)) break
      this.prefixes.delete(rule)
      left--
    }
  }
}

function isAtOrBelow(ms: number, counter: number, stamp: Stamp): boolean {
  return ms < stamp.ms || (ms === stamp.ms && counter <= stamp.counter)
}
