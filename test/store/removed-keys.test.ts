/** The record of removed keys, and the time since which it is complete. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RemovedKeys } from '../../src/store/index.ts'

const test = suite('store: removed keys')

const START_MS = 1_700_000_000_000

test('the last removal of a key is remembered, with its reason', () => {
  const removed = new RemovedKeys(2 ** 20, START_MS)
  const key = Buffer.from('xkeyx')
  removed.add(key, 1, 4, 'expired', START_MS + 1000)
  removed.add(key, 1, 4, 'evicted', START_MS + 2000)
  assert.equal(removed.find(Buffer.from('key')), { reason: 'evicted', ms: START_MS + 2000 })
  assert.equal(removed.find(Buffer.from('other')), { reason: null, ms: START_MS })
})

test('when its memory is full, the oldest removals are forgotten, and the time without a trace begins later', () => {
  // A single bucket.
  const removed = new RemovedKeys(0, START_MS)
  for (let i = 1; i <= 10; i++) removed.add(Buffer.from(`${i % 10}`), 0, 1, 'deleted', START_MS + i * 1000)
  assert.equal(removed.find(Buffer.from('9')), { reason: 'deleted', ms: START_MS + 9000 })
  assert.equal(removed.find(Buffer.from('1')), { reason: null, ms: START_MS + 3000 })
})

test.run()
