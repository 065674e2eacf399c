import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { SlotCounts } from '../../../src/store/indexes/slot-counts.ts'

const test = suite('slot counts')

test('the sums and the used slots follow changes of the counts and of the set of slots', () => {
  const step = fc.tuple(fc.constantFrom('add', 'add', 'remove', 'own', 'flush'), fc.nat(5), fc.nat(2))
  fc.assert(
    fc.property(fc.array(step, { size: 'large' }), (steps) => {
      const [counts, own] = [new SlotCounts(), SlotSet.all()]
      for (const [action, slot, database] of steps) {
        if (action === 'add') counts.add(slot, database, 1)
        else if (action === 'own') own.setRange(slot, slot + 1, !own.has(slot))
        else if (action === 'flush') counts.clearDatabase(database)
        else if (counts.of(slot, database) > 0) counts.add(slot, database, -1)
        const used = [0, 1, 2, 3, 4, 5].filter((one) => counts.of(one, database) > 0)
        const sum = used.reduce((total, one) => total + (own.has(one) ? counts.of(one, database) : 0), 0)
        assert.equal([[...counts.usedSlots(database)], counts.inSlots(own)[database]], [used, sum])
      }
    }),
  )
})

test.run()
