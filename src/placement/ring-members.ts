/**
 * Ring members: decides which members are on the hash ring. An absent member stays on the ring for
 * a while, because a restarted member returns soon. Otherwise a rolling update would copy all its
 * slots twice.
 *
 * An absent member stays for a grace period of `REJOIN_GRACE_MS`. It is removed at once if it was
 * decommissioned, if Kubernetes no longer expects it, or if a member with a new name appears. The
 * new member is then taken for its replacement, because some containers get a new name at each
 * start. A member that crashes again soon after its return stays only for the rest of its first
 * grace period.
 *
 * After that period, a crashed or unreachable member counts as `missing` until it returns or is
 * confirmed gone. Its slots are assigned to others, but it still counts for the quorum. Callers
 * pass `nowMs`.
 */

import { REJOIN_GRACE_MS } from './options.ts'

const MAX_MISSING_MEMBERS = 4096

export type Absence = 'stopped' | 'crashed' | 'for-good'

export class RingMembers {
  readonly #graceMs: number
  readonly #present = new Set<string>()
  /** For each absent member: when it is removed from the ring, in monotonic ms. */
  readonly #absentUntilMs = new Map<string, number>()
  /**
   * For each member that has crashed: the end of its grace period, during which it stays on the
   * hash ring, in monotonic ms. The map entry is kept for a while after that time, so that a second
   * crash does not start a new grace period.
   */
  readonly #crashUntilMs = new Map<string, number>()
  /** The absent members that crashed or became unreachable, oldest first. */
  readonly #crashed = new Set<string>()
  /**
   * The members that were removed from the hash ring because they stayed absent too long, and that
   * no new member has replaced.
   */
  readonly #overdue = new Set<string>()
  #unwanted: (name: string) => boolean = () => false

  constructor(graceMs: number = REJOIN_GRACE_MS) {
    this.#graceMs = graceMs
  }

  /**
   * Records that a member is alive. `forGood` means that the member is being decommissioned. Such a
   * member is taken off the ring, although it still runs to transfer its slots.
   */
  memberUp(name: string, forGood: boolean): void {
    const isKnown = this.#present.has(name) || this.#absentUntilMs.delete(name)
    if (!isKnown && !forGood) {
      this.#absentUntilMs.clear()
      if (!this.#overdue.delete(name)) this.#overdue.clear()
    }
    this.#crashed.delete(name)
    if (forGood) this.#present.delete(name)
    else this.#present.add(name)
  }

  memberDown(name: string, absence: Absence, nowMs: number): void {
    const wasPresent = this.#present.delete(name)
    if (absence !== 'crashed') this.#crashed.delete(name)
    else if (wasPresent) this.#crashed.add(name)
    if (absence === 'for-good') this.#absentUntilMs.delete(name)
    else if (wasPresent)
      this.#absentUntilMs.set(name, absence === 'stopped' ? nowMs + this.#graceMs : this.#crashedUntil(name, nowMs))
  }

  #crashedUntil(name: string, nowMs: number): number {
    for (const [other, untilMs] of this.#crashUntilMs)
      if (nowMs - untilMs >= this.#graceMs) this.#crashUntilMs.delete(other)
    const untilMs = Math.max(this.#crashUntilMs.get(name) ?? nowMs + this.#graceMs, nowMs)
    this.#crashUntilMs.set(name, untilMs)
    return untilMs
  }

  /**
   * Sets the function that tells whether Kubernetes no longer expects a member, as after a
   * scale-down. Such a member is removed from the hash ring as soon as it is no longer live.
   */
  setExpectedMembers(unwanted: (name: string) => boolean): void {
    this.#unwanted = unwanted
  }

  isUnwanted(name: string): boolean {
    return this.#unwanted(name)
  }

  /** Records that an absent member has certainly ended, so that it no longer counts as missing. */
  confirmGone(name: string): void {
    this.#crashed.delete(name)
  }

  /**
   * The crashed or unreachable members that have left the ring but may still be running. At most
   * 4096 are remembered, and the oldest are forgotten first.
   */
  missing(nowMs: number): string[] {
    const onRing = new Set(this.names(nowMs))
    for (const name of this.#crashed)
      if (this.#unwanted(name) || this.#crashed.size > MAX_MISSING_MEMBERS) this.#crashed.delete(name)
    return [...this.#crashed].filter((name) => !onRing.has(name)).sort()
  }

  /**
   * Returns the members that were removed from the hash ring after a long absence, but are expected
   * to return. The list is as current as the last call of `names`.
   */
  overdue(): string[] {
    for (const name of this.#overdue) if (this.#unwanted(name)) this.#overdue.delete(name)
    return [...this.#overdue]
  }

  names(nowMs: number): string[] {
    for (const [name, untilMs] of this.#absentUntilMs) {
      if (untilMs <= nowMs) this.#overdue.add(name)
      if (untilMs <= nowMs || this.#unwanted(name)) this.#absentUntilMs.delete(name)
    }
    return [...this.#present, ...this.#absentUntilMs.keys()].sort()
  }
}
