/** Ranges of slots, compared with a decision for each slot. */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { filterRanges, forEachRange, type RangeEnd, sameNumberUntil, sameUntil } from '../../src/model/slot-ranges.ts'
import { SlotSet } from '../../src/model/slot-set.ts'

const test = suite('slot ranges')

/** Overlapping ranges at both ends of the slots, each to be set or cleared. */
const ranges = fc.array(
  fc
    .tuple(fc.constantFrom(0, SLOT_COUNT - 301), fc.nat(300), fc.nat(200), fc.boolean())
    .map(([base, at, length, isSet]) => ({ from: base + at, to: Math.min(base + at + length, SLOT_COUNT), isSet })),
)

test('a decision for each range selects the same slots as one for each slot', () => {
  fc.assert(
    fc.property(ranges, ranges, ranges, (members, numbered, named) => {
      const slots = new SlotSet()
      const isMember = new Uint8Array(SLOT_COUNT)
      const numbers = new Uint8Array(SLOT_COUNT)
      const names: (string | null)[] = new Array(SLOT_COUNT).fill(null)
      for (const { from, to, isSet } of members) {
        slots.setRange(from, to, isSet)
        isMember.fill(Number(isSet), from, to)
      }
      for (const { from, to, isSet } of numbered) numbers.fill(Number(isSet), from, to)
      for (const { from, to, isSet } of named) names.fill(isSet ? 'name' : null, from, to)
      const endOf: RangeEnd = (from, to) => sameUntil(names, from, sameNumberUntil(numbers, from, to))
      const accepts = (slot: number): boolean => (numbers[slot] === 0) === (names[slot] === null)
      const expected = [...isMember.keys()].filter((slot) => isMember[slot] === 1)
      assert.equal([...slots], expected)
      assert.equal([...filterRanges(slots, endOf, accepts)], expected.filter(accepts))
    }),
  )
})

test('equal slots need less than one decision for each hundred', () => {
  let decisions = 0
  forEachRange(
    SlotSet.all(),
    (_from, to) => to,
    () => decisions++,
  )
  assert.ok(decisions > 0 && decisions < SLOT_COUNT / 100, `${decisions} decisions`)
})

test.run()
