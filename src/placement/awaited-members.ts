/**
 * Awaited members: the absent members that are expected back soon. No key is evicted for the copies
 * that replace theirs (`replication/memory/memory-pressure.ts`).
 *
 * A member is awaited for `maxAbsenceMs`, whether or not it is still on the hash ring. A starting
 * member cannot know since when the others are absent, so it counts from its own start. The wait
 * ends early after a scale-down. If discovery does not know names, it also ends when a member with
 * a new name appears, as in `ring-members.ts`.
 */
export class AwaitedMembers {
  readonly #maxAbsenceMs: number
  readonly #present = new Set<string>()
  /** For each awaited member: when the wait ends, in monotonic ms. */
  readonly #untilMs = new Map<string, number>()
  #wanted: readonly string[] | null = null

  constructor(maxAbsenceMs: number) {
    this.#maxAbsenceMs = maxAbsenceMs
  }

  memberUp(name: string): void {
    if (this.#present.has(name)) return
    this.#present.add(name)
    if (this.#untilMs.delete(name)) return
    for (const other of this.#untilMs.keys()) if (!this.#wanted?.includes(other)) this.#untilMs.delete(other)
  }

  memberDown(name: string, forGood: boolean, nowMs: number): void {
    if (this.#present.delete(name)) this.#untilMs.set(name, nowMs + this.#maxAbsenceMs)
    if (forGood) this.#untilMs.delete(name)
  }

  /**
   * Sets the members that discovery expects. Those that a later scale-up adds have no copies yet.
   */
  discovered(wanted: readonly string[], nowMs: number): void {
    if (this.#wanted === null)
      for (const name of wanted) if (!this.#present.has(name)) this.#untilMs.set(name, nowMs + this.#maxAbsenceMs)
    this.#wanted = wanted
  }

  names(nowMs: number, isScaledDown: (name: string) => boolean): string[] {
    for (const [name, untilMs] of this.#untilMs) if (untilMs <= nowMs || isScaledDown(name)) this.#untilMs.delete(name)
    return [...this.#untilMs.keys()]
  }
}
