/** Lost slots: which of them count as found when their primary is deposed. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LostSlots } from '../../../src/replication/ownership/lost-slots.ts'

const test = suite('lost slots')

test('a slot is found once, and only if the history that has lost it is replaced', () => {
  const slots = new LostSlots()
  for (const slot of [1, 2]) slots.lost(slot, 5000)
  slots.onDeposed(1, 5000)
  slots.onDeposed(1, 5000)
  slots.onDeposed(2, 5001)
  slots.onDeposed(3, 5000)
  assert.equal([slots.lostTotal, slots.foundTotal], [2, 1])
  assert.equal([slots.lostStampMs(1), slots.lostStampMs(2), slots.lostStampMs(3)], [0, 5000, 0])
})

test.run()
