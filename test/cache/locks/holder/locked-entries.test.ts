import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FINAL_ATTEMPT } from '../../../../src/cache/attempt.ts'
import { LockedEntries } from '../../../../src/cache/locks/holder/locked-entries.ts'
import { Entry } from '../../../../src/model/entry.ts'
import { ValueKind } from '../../../../src/model/item.ts'
import { localCache } from '../../../support/local-cache.ts'

const test = suite('locked entries')

test('each transaction of a group commits its own write, although a later one edits the collection in place', () => {
  const entries = new LockedEntries(localCache().store)
  const key = Buffer.from('list')
  const entry = new Entry().setKey(key).setValue(Buffer.from('first'))
  entry.kind = ValueKind.List
  entries.write(entry, 0)
  entries.beginTransaction(FINAL_ATTEMPT)
  assert.ok(entries.peek(key, 0, key.length, entry))
  entry.valueBytes().write('later')
  entries.write(entry, 0)
  assert.equal(
    entries.written.map((write) => write.entry.valueBytes().toString()),
    ['first', 'later'],
  )
})

test.run()
