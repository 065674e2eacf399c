/**
 * Zone order: reorders the members of a slot so that its copies are in different zones.
 *
 * The new order has the first member of every zone, then the second member of every zone, and so
 * on. Within each of these rounds, the members keep their order on the hash ring. The very first
 * member stays the first, so zones do not move any primary.
 *
 * A member without a zone counts as a zone of its own. If zones are configured on a running cluster
 * member by member, this moves the fewest copies.
 *
 * When a member joins, only the copies that it takes over are moved.
 */

/**
 * The zone of each member name, as a number. `null` if zones cannot change the preference order,
 * because all members are in the same zone, no member has a zone, or each member is in a different
 * zone.
 */
export type ZoneNumbers = readonly number[] | null

/**
 * Returns a zone number for each member in `names`, such that members of the same zone get the same
 * number. The result depends only on which members share a zone, not on what the zones are called.
 * `names` must be in the order of `Ring.names`.
 */
export function numberZones(names: readonly string[], zoneOf: (name: string) => string): ZoneNumbers {
  const numbers = new Map<string, number>()
  let next = 0
  const all = names.map((name) => {
    const zone = zoneOf(name)
    const known = zone === '' ? undefined : numbers.get(zone)
    if (known !== undefined) return known
    if (zone !== '') numbers.set(zone, next)
    return next++
  })
  return next <= 1 || next === names.length ? null : all
}

/**
 * Computes the position (rank) of each member in a slot's zone-aware preference order. It takes the
 * members one at a time in ring order, so that a caller can stop early.
 */
export class ZoneRanks {
  readonly #zones: readonly number[]
  /**
   * Ranks are assigned in rounds: round 0 has the first member of every zone, round 1 the second
   * member of every zone, and so on. This array has the lowest rank of each round.
   */
  readonly #firstRanks: number[] = [0]
  /**
   * The next unassigned rank of each round. Round 0 ranks the first member of every zone, round 1
   * the second member, and so on.
   */
  readonly #nextRanks: number[] = []
  /**
   * For each zone: how many of its members have been given a position in the preference order so
   * far.
   */
  readonly #seen: Uint16Array

  constructor(zones: readonly number[]) {
    this.#zones = zones
    this.#seen = new Uint16Array(Math.max(...zones) + 1)
    const rounds = zones.map((_, name) => this.#roundOf(name))
    for (let round = 1; rounds.includes(round); round++)
      this.#firstRanks.push(rounds.filter((other) => other < round).length)
  }

  /** Resets the state, so that the preference order of another slot can be computed. */
  reset(): void {
    this.#seen.fill(0)
    this.#nextRanks.length = 0
  }

  /**
   * Takes the next member in hash ring order, and returns its position in the zone-aware preference
   * order. `name` is the member's index in `Ring.names`. O(1).
   */
  next(name: number): number {
    const round = this.#roundOf(name)
    const rank = this.#nextRanks[round] ?? (this.#firstRanks[round] as number)
    this.#nextRanks[round] = rank + 1
    return rank
  }

  #roundOf(name: number): number {
    const zone = this.#zones[name] as number
    const round = this.#seen[zone] as number
    this.#seen[zone] = round + 1
    return round
  }
}
