/** Lost slots: which of them count as found when a member returns. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../../src/lib/logger.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { LostSlots } from '../../../src/replication/ownership/lost-slots.ts'
import { newTable, peer, term } from '../fakes.ts'

const test = suite('lost slots')

test('slots are found once, and only when the same process of their last owner is back', () => {
  const table = newTable()
  const slots = new LostSlots({ logger: SILENT, table })
  table.adopt(1, term('one', 1))
  table.adopt(2, term('one', 2))
  table.adopt(3, term('other', 1))
  slots.lost(SlotSet.of([1, 2, 3]), 5000)
  assert.equal([slots.lostTotal, slots.foundTotal], [3, 0])
  slots.memberPresent(peer('one', 2))
  assert.is(slots.foundTotal, 0)
  slots.memberPresent(peer('one', 1))
  slots.memberPresent(peer('one', 1))
  assert.equal([slots.lostTotal, slots.foundTotal], [3, 2])
  assert.equal([slots.lostMs(1), slots.lostMs(3), slots.lostMs(4)], [0, 5000, 0])
})

test.run()
