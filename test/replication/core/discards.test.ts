/** Discards: how much a turn removes, and which entries stay. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Entry } from '../../../src/model/entry.ts'
import { SLOT_ENTRIES_PER_TURN, slotOf } from '../../../src/model/slot.ts'
import { Discards } from '../../../src/replication/core/discards.ts'
import { DELETED_ENTRIES_PER_TURN } from '../../../src/replication/options.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { newStore } from '../fakes.ts'

const test = suite('discards')

const SLOT = slotOf(Buffer.from('k'))

function entryOf(key: string, ms: number): Entry {
  return new Entry().setKey(Buffer.from(`{k}${key}`)).setVersion(ms, 0, 'a')
}

/** Entries with the milliseconds 1 to `count`. */
function filled(count: number) {
  const [clock, store] = [new FakeClock(), newStore()]
  for (let ms = 1; ms <= count; ms++) store.apply(entryOf(String(ms), ms), 0)
  return { clock, store, discards: new Discards({ clock, store }) }
}

test('one turn examines a limited number of entries, and `finish` completes an ordinary slot', () => {
  const { store, discards } = filled(SLOT_ENTRIES_PER_TURN)
  discards.begin(SLOT, { selects: ({ ms }) => ms > 10 })
  assert.ok(discards.slots.has(SLOT) && store.slotEntries(SLOT) > 10)
  assert.ok(discards.finish(SLOT))
  assert.equal([store.slotEntries(SLOT), discards.slots.size], [10, 0])
})

test('a large slot takes several turns, and keeps the entries that arrive meanwhile', () => {
  const count = 3 * SLOT_ENTRIES_PER_TURN
  const { clock, store, discards } = filled(count)
  discards.begin(SLOT)
  assert.not(discards.finish(SLOT))
  assert.ok(count - store.slotEntries(SLOT) < 1.1 * DELETED_ENTRIES_PER_TURN)
  for (let i = 0; i < 100; i++) store.apply(entryOf(`new ${i}`, count + 1), 0)
  clock.advance(10)
  assert.equal([store.slotEntries(SLOT), discards.slots.size], [100, 0])
})

test('a second discard of a slot does not replace the first, and `remove` gets the selected entries', () => {
  const { clock, store, discards } = filled(4 * DELETED_ENTRIES_PER_TURN)
  const removed: number[] = []
  discards.begin(SLOT, { selects: ({ ms }) => ms > 10 })
  discards.begin(SLOT, { selects: ({ ms }) => ms < 3, remove: ({ ms }) => void removed.push(ms) })
  clock.advance(10)
  assert.equal([store.slotEntries(SLOT), removed.sort()], [10, [1, 2]])
})

test('an entry that is written during a discard stays, even if another slot has a later one', () => {
  const { clock, store, discards } = filled(3 * SLOT_ENTRIES_PER_TURN)
  store.apply(entryOf('', 1_000_000).setKey(Buffer.from('in another slot')), 0)
  discards.begin(SLOT)
  for (let i = 0; i < 100; i++) store.apply(entryOf(`new ${i}`, 999_999), 0)
  clock.advance(10)
  assert.is(store.slotEntries(SLOT), 100)
})

test.run()
