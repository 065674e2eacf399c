/** The time of the last write that a search matches may be too late, but is never too early. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RECENT_KEY_END_BYTES, RECENT_WRITES } from '../../src/cache/options.ts'
import { RecentWrites } from '../../src/cache/recent-writes.ts'

const test = suite('recent writes')

const NEVER = Number.NEGATIVE_INFINITY

/** The first key is written at 1 ms, the second at 2 ms, and so on. */
function writesOf(keys: readonly string[]): RecentWrites {
  const writes = new RecentWrites()
  for (const [i, key] of keys.entries()) writes.add(Buffer.from(`${'<'.repeat(99)}${key}>`), 99, key.length + 99, i + 1)
  return writes
}

function lastMs(writes: RecentWrites, prefix: string, suffix: string = '', sinceMs: number = 0): number {
  return writes.lastMs(Buffer.from(prefix), Buffer.from(suffix), sinceMs)
}

test('the last write with both the prefix and the suffix counts', () => {
  const writes = writesOf(['a:1', 'a:2', 'b:1', 'c'])
  assert.equal([lastMs(writes, 'a'), lastMs(writes, '', '1'), lastMs(writes, 'a', '1')], [2, 3, 1])
  assert.equal([lastMs(writes, ''), lastMs(writes, 'b', '2'), lastMs(writes, 'c>')], [4, NEVER, NEVER])
})

test('a write to unknown keys matches every search', () => {
  const writes = writesOf(['a'])
  writes.addAnyKey(5)
  writes.add(Buffer.from('b'), 0, 1, 6)
  assert.equal([lastMs(writes, 'a'), lastMs(writes, 'b'), lastMs(writes, 'c')], [5, 6, 5])
})

test('forgotten writes match every search, at the time of the oldest known write', () => {
  const others = Array.from({ length: RECENT_WRITES + 10 }, () => 'b')
  assert.is(lastMs(writesOf(['a', ...others]), 'a'), 12)
})

test('writes before the given time are not compared', () => {
  assert.is(lastMs(writesOf(['a', 'b', 'b', 'b']), 'a', '', 3), 2)
})

test('a key of any length matches its prefixes and suffixes, and differs by both its ends', () => {
  for (let length = 1; length <= 3 * RECENT_KEY_END_BYTES; length++) {
    const key = Array.from({ length }, (_, i) => String.fromCharCode(65 + (i % 53))).join('')
    const writes = writesOf([key, '0'])
    for (let n = 1; n <= length; n++) assert.is(lastMs(writes, key.slice(0, n), key.slice(-n)), 1)
    assert.equal([lastMs(writes, `${key[0]}1`), lastMs(writes, '', `1${key.at(-1)}`)], [NEVER, NEVER])
  }
})

test.run()
