/** Which change of a value wins if its primary may be behind. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type CopyTrust, setCreation } from '../../../src/cache/execute/write-basis.ts'
import { compareEntries } from '../../../src/model/creation.ts'
import { Entry } from '../../../src/model/entry.ts'
import { MAX_COUNTER } from '../../../src/model/version.ts'

const test = suite('write basis')

function change(stored: Entry, ms: number, trust: CopyTrust): Entry {
  const entry = new Entry().setVersion(ms, 0, 'a')
  setCreation(entry, 'value', stored, ms, trust)
  assert.ok(compareEntries(entry, stored) > 0, 'a change beats what it has changed')
  return entry
}

for (const counter of [0, MAX_COUNTER]) {
  const value = new Entry().setVersion(1000, counter, 'a')

  test(`each change of a majority that is behind beats a minority that has missed it, from counter ${counter}`, () => {
    const first = change(value, 2000, 'behind')
    const second = change(first, 3000, 'behind')
    const inMinority = (stored: Entry): Entry =>
      change(change(stored, 4000, 'behind in a minority'), 5000, 'behind in a minority')
    assert.ok(compareEntries(first, inMinority(value)) > 0)
    assert.ok(compareEntries(second, inMinority(first)) > 0)
  })

  test(`many changes of a majority that is behind lose against one that it has missed, from counter ${counter}`, () => {
    let last = value
    for (let i = 0; i < 10_000; i++) last = change(last, 2000 + i, 'behind')
    assert.ok(compareEntries(change(value, 1002, 'current'), last) > 0)
  })
}

test.run()
