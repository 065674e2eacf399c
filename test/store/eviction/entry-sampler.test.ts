/** The entry sampler draws all entries of its slots equally often. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { EntrySampler } from '../../../src/store/eviction/entry-sampler.ts'
import type { SlotTables } from '../../../src/store/indexes/slot-tables.ts'

const test = suite('entry sampler')

/** The number of entries by slot. The address of an entry is 1000 times its slot plus its index. */
const COUNTS = [0, 1, 300, 0, 3, 40, 500]
const TABLES = {
  count: (slot: number) => COUNTS[slot] ?? 0,
  entryAt: (slot: number, position: number) => slot * 1000 + Math.floor(position * (COUNTS[slot] as number)),
} as SlotTables

test('all entries are equally likely, however unevenly they are spread over the slots', () => {
  const sampled = new Uint32Array(344 * 200)
  assert.ok(new EntrySampler(TABLES, SlotSet.of([0, 1, 2, 3, 4, 5]), new SeededRandom(1)).sample(sampled))
  const draws = Map.groupBy(sampled, (address) => address)
  assert.is(draws.size, 344)
  for (const [address, { length }] of draws) assert.ok(length > 140 && length < 260, `${address}: ${length} draws`)
})

test('a slot that leaves the set is not drawn again, and empty slots give no sample', () => {
  const slots = SlotSet.of([0, 2, 6])
  const sampler = new EntrySampler(TABLES, slots, new SeededRandom(1))
  const sampled = new Uint32Array(50)
  sampler.sample(sampled)
  slots.delete(6)
  assert.ok(sampler.sample(sampled))
  assert.ok(sampled.every((address) => address >= 2000 && address < 2300))
  slots.delete(2)
  assert.not(sampler.sample(sampled))
})

test.run()
