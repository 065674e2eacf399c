/**
 * Contiguous slots: divides the slots into ranges, each with a preference order of all names.
 *
 * `hashring` supplies the points of each name (ketama: MD5, four points per digest). Each point
 * becomes a slot. Its name comes first for this slot and for those before it, down to the previous
 * point. The names of the next points follow in preference order.
 *
 * Hashed points give uneven shares. So the fullest name loses its last point, again and again,
 * until no name exceeds `MAX_SHARE`. A change of names therefore moves few slots between the
 * others. docs/decisions/0026-contiguous-slots.md has the figures.
 */
import HashRing from 'hashring'
import { SLOT_COUNT } from '../model/slot.ts'
import { DIGESTS_PER_NAME, MAX_SHARE } from './options.ts'

interface Point {
  /** Index into the names. */
  readonly name: number
  readonly slot: number
}

/**
 * Returns indexes into `names` in preference order, by slot. `names` must be sorted and not empty.
 * O(n^2) for n names.
 */
export function contiguousOrders(names: readonly string[]): readonly (readonly number[])[] {
  const points = balance(pointsOf(names), names.length)
  const orders: (readonly number[])[] = new Array(SLOT_COUNT)
  // The order after the last point, where the ring begins again.
  let order = [...new Set(points.map(({ name }) => name))]
  let slot = SLOT_COUNT - 1
  for (const point of points.toReversed()) {
    while (slot > point.slot) orders[slot--] = order
    order = [point.name, ...order.filter((name) => name !== point.name)]
  }
  while (slot >= 0) orders[slot--] = order
  return orders
}

/**
 * hashring treats a trailing `:digits` as a port and removes the default one. A slash prevents
 * this.
 */
function serverOf(name: string): string {
  return `${name}/`
}

function pointsOf(names: readonly string[]): Point[] {
  const servers = Object.fromEntries(names.map((name) => [serverOf(name), { vnodes: DIGESTS_PER_NAME }]))
  const values = new HashRing(servers).points()
  return names
    .flatMap((server, name) => (values[serverOf(server)] as number[]).map((value) => ({ name, value })))
    .sort((a, b) => a.value - b.value)
    .map(({ name, value }) => ({ name, slot: Math.floor((value / 2 ** 32) * SLOT_COUNT) }))
}

/** Removes points until no name has too many slots, or the fullest name has only one point. */
function balance(points: Point[], names: number): readonly Point[] {
  const most = (MAX_SHARE * SLOT_COUNT) / names
  const left = new Array<number>(names).fill(points.length / names)
  for (;;) {
    const loads = loadsOf(points, names)
    const load = Math.max(...loads)
    const fullest = loads.indexOf(load)
    if (load <= most || left[fullest] === 1) return points
    points.splice(
      points.findLastIndex(({ name }) => name === fullest),
      1,
    )
    left[fullest] = (left[fullest] as number) - 1
  }
}

/**
 * By name: the number of slots for which it comes first, or half the number of those for which it
 * is one of the first two, whichever is larger.
 */
function loadsOf(points: readonly Point[], names: number): number[] {
  const first = new Array<number>(names).fill(0)
  const copies = new Array<number>(names).fill(0)
  let next = (points[0] as Point).name
  let second = points.find(({ name }) => name !== next)?.name ?? next
  let end = (points.at(-1) as Point).slot
  for (let i = points.length - 1; i >= 0; i--) {
    const { name } = points[i] as Point
    if (name !== next) second = next
    next = name
    const before = i === 0 ? (points.at(-1) as Point).slot - SLOT_COUNT : (points[i - 1] as Point).slot
    const slots = end - before
    end = before
    first[name] = (first[name] as number) + slots
    copies[name] = (copies[name] as number) + slots / 2
    copies[second] = (copies[second] as number) + slots / 2
  }
  return first.map((slots, name) => Math.max(slots, copies[name] as number))
}
