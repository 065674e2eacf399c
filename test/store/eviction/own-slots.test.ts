/** A store that has copies of other primaries evicts only from its own slots. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { Entry } from '../../../src/model/entry.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { createStore, type EvictionPolicy } from '../../../src/store/index.ts'
import { latin1, slotOfKey } from '../held.ts'

const test = suite('own slots')

const NOW_MS = 1_767_225_600_000
const [OWN, OTHER, COPY] = ['own', 'other', 'copy'].map(slotOfKey) as [number, number, number]

function sharedStore(evictionPolicy: EvictionPolicy) {
  const dropped = new Set<number>()
  const onDrop = (_entry: Entry, slot: number): void => void dropped.add(slot)
  const store = createStore({ maxMemoryBytes: 2 ** 21, evictionPolicy, tombstoneMs: 1000, onDrop }, new SeededRandom(1))
  store.ownSlots = SlotSet.of([OWN, OTHER])
  let written = 0
  const write = (tag: string, count: number, nowMs: number, ttlMs: number = 3_600_000): void => {
    for (let i = 0; i < count; i++) {
      const entry = new Entry().setKey(latin1(`{${tag}}${written++}`)).setValue(Buffer.alloc(1000))
      entry.expiresAtMs = nowMs + ttlMs
      assert.is(store.apply(entry.setVersion(nowMs, 0, 'w'), nowMs), 'applied')
    }
  }
  return { store, dropped, write }
}

for (const policy of ['allkeys-lru', 'allkeys-lhd', 'volatile-lru', 'volatile-ttl'] as const) {
  test(`a write evicts no entry of a copy, although these are colder or expired (${policy})`, () => {
    const { store, dropped, write } = sharedStore(policy)
    write('copy', 400, NOW_MS)
    write('copy', 100, NOW_MS, 1000)
    write('own', 3000, NOW_MS + 60_000)
    assert.equal([...dropped], [OWN])
    assert.is(store.slotEntries(COPY), 500)
  })
}

test('`evict` takes from the given slots as far as they are own ones, and `victimSlot` from any', () => {
  const { store, write } = sharedStore('allkeys-lru')
  for (const tag of ['own', 'other', 'copy']) write(tag, 50, NOW_MS)
  const [copies, others] = [SlotSet.of([COPY]), SlotSet.of([OTHER])]
  assert.is(store.evict(copies, NOW_MS), 0)
  assert.is(store.victimSlot(copies, NOW_MS), COPY)
  while (store.evict(others, NOW_MS) > 0);
  assert.equal(
    [OWN, OTHER, COPY].map((slot) => store.slotEntries(slot)),
    [50, 0, 50],
  )
})

test.run()
