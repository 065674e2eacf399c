/**
 * The placement of feature level 0: each slot is a key on the hash ring, so the slots of a member
 * are scattered. Used only while members of the first release are running. To be removed when
 * updates from that release are no longer supported.
 */
import HashRing from 'hashring'
import { SLOT_COUNT } from '../model/slot.ts'
import { serverOf } from './contiguous-slots.ts'

/** Digests per name, with four points each. */
const DIGESTS_PER_NAME = 160

/** Returns indexes into `names` in preference order, by slot. `names` must be sorted. */
export function scatteredOrders(names: readonly string[]): readonly (readonly number[])[] {
  const indexOf = new Map(names.map((name, index) => [serverOf(name), index]))
  // A number of points for each server, because the package's own rounding moves keys between old
  // members at some sizes.
  const ring = new HashRing(Object.fromEntries(names.map((name) => [serverOf(name), { vnodes: DIGESTS_PER_NAME }])))
  return Array.from({ length: SLOT_COUNT }, (_, slot) =>
    ring.range(`slot-${slot}`, names.length).map((server) => indexOf.get(server) as number),
  )
}
