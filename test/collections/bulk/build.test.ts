import assert from 'node:assert/strict'
import { crc32 } from 'node:zlib'
import { suite } from 'uvu'
import { buildChecked, Collection, ItemBuffer } from '../../../src/collections/index.ts'
import { findElement } from '../../../src/collections/score-index.ts'
import { MalformedError } from '../../../src/lib/bytes.ts'
import { hashOf } from '../../../src/lib/hash.ts'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { budget } from '../../../src/model/command-budget.ts'
import { type CollectionKind, ValueKind } from '../../../src/model/item.ts'

const test = suite('collections: bulk loading')

const random = new SeededRandom(1)
const scoreOf = (key: Buffer): number => [-Infinity, 0, 1.5][hashOf(key, 0, key.length) % 3] as number

/** Different keys of all lengths, many of which are prefixes of others or differ only by zeros. */
function randomKeys(count: number): Buffer[] {
  const randomKey = (): string =>
    'x'.repeat([0, 0, 5, 20, 1500][randomBelow(random, 5)] as number) +
    Array.from({ length: randomBelow(random, 15) }, () => '\0\0\xff'[randomBelow(random, 3)]).join('')
  return Array.from(new Set(Array.from({ length: count }, randomKey)), (key) => Buffer.from(key, 'latin1'))
}

function itemsOf(kind: CollectionKind, keys: readonly Buffer[]): ItemBuffer {
  const items = new ItemBuffer()
  for (const key of keys) {
    items.addString(key, 0, key.length)
    if (kind === ValueKind.SortedSet) items.addDouble(scoreOf(key))
  }
  return items
}

function built(kind: CollectionKind, keys: readonly Buffer[]): Collection {
  const { buffer, start, end } = buildChecked(kind, itemsOf(kind, keys).view())
  return new Collection().open(buffer, start, end)
}

test('a sorted set is in order of scores and bytes, and its index finds each element', () => {
  // The index abbreviates elements from 24 bytes on.
  const short = [23, 24].map((most) => randomKeys(3000).filter(({ length }) => length <= most))
  for (const keys of [...[3, 30, 3000].map(randomKeys), ...short]) {
    const set = built(ValueKind.SortedSet, keys)
    for (const [rank, key] of keys.toSorted((a, b) => scoreOf(a) - scoreOf(b) || a.compare(b)).entries()) {
      assert(set.items.seek(rank) && set.items.hasKey(key, 0, key.length))
      assert(findElement(set, key, 0, key.length))
    }
    assert.throws(() => built(ValueKind.SortedSet, [...keys, ...keys.slice(0, 1)]), MalformedError)
  }
})

test('a set with a narrow range of hashes gets short leaves, and its duplicates are found', () => {
  const keys = Array.from({ length: 40_000 }, (_, i) => Buffer.from(`user:${i}`)).filter(
    (key) => hashOf(key, 0, key.length) >>> 27 === 31,
  )
  const set = built(ValueKind.Set, keys)
  assert(set.leaves >= set.content / 1024)
  assert(keys.every((key) => set.items.find(key, 0, key.length)))
  assert.throws(() => built(ValueKind.Set, [...keys, ...keys.slice(-1)]), MalformedError)
})

test('long keys that end in their own checksum are checked within the command budget', () => {
  const keys = Array.from({ length: 2000 }, (_, i) => {
    const key = Buffer.alloc(1100, `${i},`)
    key.writeUInt32LE(crc32(key.subarray(0, -4)), key.length - 4)
    return key
  })
  assert.doesNotThrow(() => budget.run(() => built(ValueKind.Set, keys)))
})

test('items that all have the same key are refused', () => {
  for (const kind of [ValueKind.Set, ValueKind.SortedSet])
    for (const key of ['', 'a', 'a'.repeat(30)])
      assert.throws(() => built(kind, new Array(100_000).fill(Buffer.from(key))), MalformedError)
})

test.run()
