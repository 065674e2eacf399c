/**
 * Zone order: reorders the members of a slot so that its copies are in different zones.
 *
 * Names are sorted by the number of names of their own zone before them. Equal names keep their
 * order. The first name of each zone therefore comes before the second name of any zone. The first
 * name stays the first, so zones do not move any primary.
 *
 * A name without a zone counts as a zone of its own. If zones are configured on a running cluster
 * member by member, this moves the fewest copies.
 *
 * A new name moves only the copies that it takes over.
 */

/**
 * The zone of each name, as a number. `null` if zones do not change the order: all names have the
 * same zone, none, or a different one each.
 */
export type ZoneNumbers = readonly number[] | null

/**
 * `names` are in the order of the ring. The names of the zones have no influence, only which
 * members share one.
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
 * Writes the order of one slot to `target` at `start`. `order` has indexes into `zones` in
 * preference order. O(n).
 */
export function spreadOverZones(
  order: readonly number[],
  zones: readonly number[],
  target: Uint16Array,
  start: number,
): void {
  /** `seen` counts the names of each zone. */
  const seen = new Map<number, number>()
  const rounds: number[] = []
  const roundOf = order.map((index) => {
    const zone = zones[index] as number
    const round = seen.get(zone) ?? 0
    seen.set(zone, round + 1)
    rounds[round] = (rounds[round] ?? 0) + 1
    return round
  })
  let end = start
  const next = rounds.map((count) => {
    const begin = end
    end += count
    return begin
  })
  for (const [i, index] of order.entries()) {
    const round = roundOf[i] as number
    const place = next[round] as number
    target[place] = index
    next[round] = place + 1
  }
}
