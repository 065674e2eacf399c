import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Entry } from '../../../src/model/entry.ts'
import { LARGE_SLOT_ENTRIES, slotOf } from '../../../src/model/slot.ts'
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

test('an ordinary slot is done at once', () => {
  const { store, discards } = filled(LARGE_SLOT_ENTRIES)
  discards.begin(SLOT, ({ ms }) => ms > 10)
  assert.equal([store.slotEntries(SLOT), discards.isPending(SLOT)], [10, false])
})

test('a large slot takes several turns, and keeps the entries that arrive meanwhile', () => {
  const count = 3 * LARGE_SLOT_ENTRIES
  const { clock, store, discards } = filled(count)
  let removed = 0
  discards.begin(
    SLOT,
    ({ ms }) => ms > 10,
    () => removed++,
  )
  assert.ok(removed < 1.1 * DELETED_ENTRIES_PER_TURN && discards.isPending(SLOT))
  assert.equal([discards.covers(entryOf('a', 10), SLOT), discards.covers(entryOf('a', 11), SLOT)], [false, true])
  for (let i = 0; i < 100; i++) store.apply(entryOf(`new ${i}`, count + 1), 0)
  clock.advance(10)
  assert.equal([removed, store.slotEntries(SLOT), discards.isPending(SLOT)], [count - 10, 110, false])
})

test.run()
