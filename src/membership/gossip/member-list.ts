/**
 * Member list: all other known members, and the order in which live members are probed.
 *
 * Dead members and those that left stay in the list, so that late updates cannot revive them. The
 * list has one record for each name and at most 4096 names. Probes go round robin over a shuffled
 * order (SWIM, section 4.3), so every member is probed within 2n - 1 intervals. A new member gets a
 * random place in the rest of the round.
 */

import { type Random, randomBelow, sample, shuffle } from '../../lib/random.ts'
import { isLive } from '../../model/member-state.ts'
import type { MemberRecord } from '../record.ts'
import { MAX_PUSH_PULL_MEMBERS } from '../wire/codec.ts'

/**
 * Limit for the other members in the list. It is one less than the limit for the records in a
 * push/pull, because a push/pull also contains the local member's own record.
 */
const MAX_OTHERS = MAX_PUSH_PULL_MEMBERS - 1

export class MemberList {
  readonly #random: Random
  readonly #records = new Map<string, MemberRecord>()
  #live: MemberRecord[] | null = null
  readonly #round: string[] = []
  #at = 0

  constructor(random: Random) {
    this.#random = random
  }

  get(name: string): MemberRecord | undefined {
    return this.#records.get(name)
  }

  all(): MemberRecord[] {
    return [...this.#records.values()]
  }

  /** The members in the states alive and suspect. The array is cached and must not be modified. */
  live(): readonly MemberRecord[] {
    this.#live ??= this.all().filter(isLive)
    return this.#live
  }

  sampleLive(count: number, except?: string): MemberRecord[] {
    const candidates = except === undefined ? this.live() : this.live().filter((member) => member.name !== except)
    return sample(this.#random, candidates, count)
  }

  /**
   * Ensures that another member can be added. If the list is full, removes a member that is dead or
   * has left, in O(n). Returns false if the list is full and all its members are live.
   */
  makeSpace(): boolean {
    if (this.#records.size < MAX_OTHERS) return true
    for (const record of this.#records.values()) {
      if (isLive(record)) continue
      this.#records.delete(record.name)
      return true
    }
    return false
  }

  put(record: MemberRecord): void {
    this.#records.set(record.name, record)
    this.#live = null
    if (isLive(record) && !this.#round.includes(record.name)) {
      const place = this.#at + randomBelow(this.#random, this.#round.length - this.#at + 1)
      this.#round.splice(place, 0, record.name)
    }
  }

  /** The next live member to probe, or undefined. */
  nextToProbe(): MemberRecord | undefined {
    while (this.#round.length > 0) {
      if (this.#at >= this.#round.length) {
        shuffle(this.#random, this.#round)
        this.#at = 0
      }
      const record = this.#records.get(this.#round[this.#at] as string)
      if (record !== undefined && isLive(record)) {
        this.#at++
        return record
      }
      this.#round.splice(this.#at, 1)
    }
    return undefined
  }
}
