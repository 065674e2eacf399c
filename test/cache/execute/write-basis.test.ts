/** Which change of a value wins if its primary may be behind. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Behind, setCreation } from '../../../src/cache/execute/write-basis.ts'
import { compareEntries } from '../../../src/model/creation.ts'
import { Entry } from '../../../src/model/entry.ts'
import { MAX_COUNTER } from '../../../src/model/version.ts'

const test = suite('write basis')

const MAJORITY: Behind = { isInMinority: false, termMs: 0 }
const MINORITY: Behind = { isInMinority: true, termMs: 0 }

function change(stored: Entry, ms: number, behind: Behind | null): Entry {
  const entry = new Entry().setVersion(ms, 0, 'a')
  setCreation(entry, 'value', stored, ms, behind)
  assert.ok(compareEntries(entry, stored) > 0, 'a change beats what it has changed')
  return entry
}

for (const counter of [0, MAX_COUNTER]) {
  const value = new Entry().setVersion(1000, counter, 'a')

  test(`each change of a majority that is behind beats a minority that has missed it, from counter ${counter}`, () => {
    const first = change(value, 2000, MAJORITY)
    const second = change(first, 3000, MAJORITY)
    const inMinority = (stored: Entry): Entry => change(change(stored, 4000, MINORITY), 5000, MINORITY)
    assert.ok(compareEntries(first, inMinority(value)) > 0)
    assert.ok(compareEntries(second, inMinority(first)) > 0)
  })

  test(`many changes of a majority that is behind lose against one that it has missed, from counter ${counter}`, () => {
    let last = value
    for (let i = 0; i < 10_000; i++) last = change(last, 2000 + i, MAJORITY)
    assert.ok(compareEntries(change(value, 1002, null), last) > 0)
  })
}

test('one change after a failover beats all that the former primary made before it noticed the partition', () => {
  const value = change(new Entry().setVersion(1000, 0, 'a'), 2000, MAJORITY)
  let last = value
  for (let i = 0; i < 1000; i++) last = change(last, 3000 + i, MAJORITY)
  assert.ok(compareEntries(change(value, 6000, { ...MAJORITY, termMs: 5000 }), change(last, 7000, MINORITY)) > 0)
})

test.run()
