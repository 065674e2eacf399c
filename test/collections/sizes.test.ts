/** How much memory a collection takes, and what happens at its limit. */
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import {
  HashCommand,
  ListCommand,
  MAX_COLLECTION_BYTES,
  SetCommand,
  SortedSetCommand,
  Stream,
  StreamCommand,
  TrimBy,
} from '../../src/collections/index.ts'
import type { ErrorCode } from '../../src/model/errors.ts'
import { streamId } from '../../src/model/stream-id.ts'
import { StoredCollection } from './stored.ts'

const test = suite('sizes of collections')

interface Type {
  /** The bytes of an item in addition to its text. */
  readonly overhead: number
  readonly add: (stored: StoredCollection, i: number, text: string) => ErrorCode | null
  /** Removes the oldest item. */
  readonly remove: (stored: StoredCollection, i: number, text: string) => void
  /** Adds an item in exchange for the oldest one, or changes that one. */
  readonly exchange: (stored: StoredCollection, i: number, text: string) => ErrorCode | null
}

const byLength = (length: number): string[] => [String(TrimBy.Length), String(length), '100']
const textOf = (i: number, bytes: number): string => `${i}:`.padEnd(bytes, 'x')

const TYPES: Readonly<Record<string, Type>> = {
  list: {
    overhead: 1,
    add: (stored, _, text) => stored.run(ListCommand.PushRight, text),
    remove: (stored) => stored.run(ListCommand.PopLeft),
    exchange: (stored, _, text) => stored.run(ListCommand.Set, '0', text),
  },
  set: {
    overhead: 9,
    add: (stored, _, text) => stored.run(SetCommand.Add, text),
    remove: (stored, _, text) => stored.run(SetCommand.Remove, text),
    exchange: (stored, _, text) => stored.run(SetCommand.Add, 'short', text),
  },
  hash: {
    overhead: 14,
    add: (stored, i, text) => stored.run(HashCommand.Set, String(i), text),
    remove: (stored, i) => stored.run(HashCommand.Delete, String(i)),
    exchange: (stored, i, text) => stored.run(HashCommand.Set, String(i), text.toUpperCase()),
  },
  'sorted set': {
    overhead: 60,
    add: (stored, i, text) => stored.run(SortedSetCommand.Add, '0', text, (i * 7919) % 1009),
    remove: (stored, _, text) => stored.run(SortedSetCommand.Remove, text),
    exchange: (stored, i, text) => stored.run(SortedSetCommand.Add, '0', text, 500.5 + i),
  },
  stream: {
    overhead: 21,
    add: (stored, _, text) => stored.run(StreamCommand.Add, '', ...byLength(1e9), 'f', text),
    remove: (stored, i) => stored.run(StreamCommand.Delete, streamId(0n, BigInt(i + 1))),
    exchange: (stored, _, text) =>
      stored.run(StreamCommand.Add, '', ...byLength(new Stream().open(stored.runner.collection).length), 'f', text),
  },
}

const SHAPES: Readonly<Record<string, readonly [items: number, bytesOf: (i: number) => number]>> = {
  short: [1500, () => 64],
  'half a leaf': [200, () => 600],
  long: [30, () => 10_000],
  mixed: [400, (i) => (i % 40 === 1 ? 5000 : 12 + ((i * 37) % 200))],
}

for (const [name, { overhead, add, remove, exchange }] of Object.entries(TYPES)) {
  test(`a ${name} takes at most a third more than its items while it grows and shrinks`, () => {
    for (const [shape, [items, bytesOf]] of Object.entries(SHAPES)) {
      const stored = new StoredCollection()
      let bytes = 0
      for (let step = 0; step < 2 * items - 1; step++) {
        const i = step % items
        const change = step < items ? add : remove
        change(stored, i, textOf(i, bytesOf(i)))
        bytes += (step < items ? 1 : -1) * (bytesOf(i) + overhead)
        assert.ok(stored.bytes < 1.35 * bytes + 300, `${shape}, step ${step}: ${stored.bytes} for ${bytes} bytes`)
      }
      assert.ok(stored.copies < 300, `${shape}: ${stored.copies} copies`)
    }
  })

  test(`a ${name} at its limit is not copied: neither for a refusal nor for a change that fits`, () => {
    const stored = new StoredCollection()
    const text = (i: number): string => textOf(i, 400_000)
    let items = 0
    while (items < 200 && add(stored, items, text(items)) === null) items++
    assert.ok(items * 400_000 > 0.95 * MAX_COLLECTION_BYTES && stored.bytes <= MAX_COLLECTION_BYTES, `${items} items`)
    stored.copies = 0
    const before = Buffer.from(stored.value as Buffer)
    assert.equal(add(stored, items, text(items)), 'COLLECTION_TOO_LARGE')
    assert.ok(stored.value?.equals(before))
    for (let i = 0; i < 4; i++) {
      remove(stored, i, text(i))
      assert.equal(add(stored, items + i, text(items + i)), null)
    }
    for (let i = 4; i < 8; i++) assert.equal(exchange(stored, i, text(i)), null)
    assert.equal(stored.copies, 0)
  })
}

test('entries of a stream share their names, and numbers take half their length', () => {
  const stored = new StoredCollection()
  for (let i = 0; i < 5000; i++) {
    const fields = ['created_at_ms', String(1_767_225_600_000 + i), 'temperature_celsius', '-12.5', 'state', 'ok']
    stored.run(StreamCommand.Add, '', ...byLength(1e9), ...fields)
  }
  assert.ok(stored.bytes < 5000 * 25, `${stored.bytes} bytes`)
})

test('the limit of a stream counts the names of each entry, because a reply repeats them', () => {
  const stored = new StoredCollection()
  const add = (length: number): ErrorCode | null =>
    stored.run(StreamCommand.Add, '', ...byLength(length), 'n'.repeat(3000), 'v')
  let entries = 0
  while (entries < 20_000 && add(1e9) === null) entries++
  assert.ok(entries * 3000 < MAX_COLLECTION_BYTES && stored.bytes < MAX_COLLECTION_BYTES / 20, `${entries} entries`)
  for (let i = 0; i < 300; i++) assert.equal(add(entries), null)
  assert.equal(add(entries + 1), 'COLLECTION_TOO_LARGE')
})

test('a hash that one command creates has no unused bytes, wherever its long field is', () => {
  for (const dataBytes of [2000, 10_000]) {
    const stored = new StoredCollection()
    stored.run(HashCommand.Set, 'name', 'mail', 'data', 'x'.repeat(dataBytes), 'opts', '{}', 'delay', '0')
    assert.ok(stored.bytes < dataBytes + 250, `${stored.bytes} bytes`)
  }
})

test.run()
