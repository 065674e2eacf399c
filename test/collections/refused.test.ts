import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  buildCollection,
  Collection,
  CommandRunner,
  HashCommand,
  ListCommand,
  MAX_COLLECTION_BYTES,
  SetCommand,
  SortedSetCommand,
  writeDouble,
  writeString,
} from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Delta } from '../../src/model/delta.ts'
import { Entry } from '../../src/model/entry.ts'
import { type CollectionKind, ValueKind } from '../../src/model/item.ts'
import { equalHashes } from './stored.ts'

const test = suite('refused changes')

/** Encodes a command. Numbers are doubles. */
function command(code: number, values: readonly (number | string)[]): Buffer {
  const writer = new ByteWriter().u8(code)
  for (const value of values) {
    if (typeof value === 'number') writeDouble(writer, value)
    else writeString(writer, Buffer.from(value))
  }
  return writer.toBuffer()
}

/** A value in a store that can refuse to replace it. */
class Stored {
  #value: Buffer | null = null
  readonly #entry = new Entry()
  readonly #runner = new CommandRunner()
  changedInPlace = 0
  refused = 0

  constructor(kind: CollectionKind) {
    this.#entry.kind = kind
  }

  /** Returns whether the command was executed. */
  run(bytes: Buffer, refuses: boolean): boolean {
    const value = this.#value
    const former = value === null ? null : Buffer.from(value)
    assert.is(this.#runner.run(bytes, 0, bytes.length, value === null ? null : this.#entry.setValue(value)), null)
    const { changed, collection } = this.#runner
    if (!changed) return true
    if (collection.buffer === value) {
      this.changedInPlace++
      if (collection.length === 0) this.#value = null
      return true
    }
    // The store never refuses a value that has not grown.
    const hasGrown = collection.end - collection.start > (value?.length ?? 0)
    if (former !== null && value !== null && hasGrown)
      assert.ok(former.equals(value), 'the stored value changes only if it does not grow')
    if (refuses && hasGrown) this.refused++
    else
      this.#value =
        collection.length === 0 ? null : Buffer.from(collection.buffer.subarray(collection.start, collection.end))
    return !(refuses && hasGrown)
  }

  get bytes(): number {
    return this.#value?.length ?? 0
  }

  /** Returns the keys with their values. */
  get items(): [key: string, value: string | number][] {
    if (this.#value === null) return []
    const { buffer, items, kind } = new Collection().open(this.#value, 0, this.#value.length)
    const found: [string, string | number][] = []
    for (let more = items.first(); more; more = items.next()) {
      const key = buffer.toString('latin1', items.keyStart, items.keyEnd)
      if (kind === ValueKind.SortedSet) found.push([key, buffer.readDoubleLE(items.valueStart)])
      else found.push([key, items.hasValues ? buffer.toString('latin1', items.valueStart, items.valueEnd) : ''])
    }
    return found
  }
}

const KINDS: { name: string; kind: CollectionKind; add: number; remove: number }[] = [
  { name: 'list', kind: ValueKind.List, add: ListCommand.PushRight, remove: ListCommand.PopLeft },
  { name: 'set', kind: ValueKind.Set, add: SetCommand.Add, remove: SetCommand.Remove },
  { name: 'hash', kind: ValueKind.Hash, add: HashCommand.Set, remove: HashCommand.Delete },
  { name: 'sorted set', kind: ValueKind.SortedSet, add: SortedSetCommand.Add, remove: SortedSetCommand.Remove },
]

for (const { name, kind, add, remove } of KINDS) {
  test(`a ${name} stays as it was when the store has no memory for a change`, () => {
    const random = new SeededRandom(kind)
    const stored = new Stored(kind)
    const model = new Map<string, string | number>()
    const padding = (): string => 'x'.repeat(random.next() < 0.03 ? randomBelow(random, 4000) : randomBelow(random, 20))
    for (let step = 0; step < 3000; step++) {
      const refuses = step > 300 && random.next() < 0.8
      const count = 1 + randomBelow(random, random.next() < 0.1 ? 100 : 4)
      if (random.next() < (step < 2000 ? 0.7 : 0.3)) {
        const items = Array.from({ length: count }, (_, i): [string, string | number] => {
          // The elements of the list are all different.
          const key =
            kind === ValueKind.List
              ? `${step}:${i}:${padding()}`
              : `${randomBelow(random, 5000)}`.padEnd(randomBelow(random, 30), 'y')
          return [
            key,
            kind === ValueKind.Hash ? padding() : kind === ValueKind.SortedSet ? randomBelow(random, 1000) : '',
          ]
        })
        const args = kind === ValueKind.Hash || kind === ValueKind.SortedSet ? items.flat() : items.map(([key]) => key)
        if (stored.run(command(add, kind === ValueKind.SortedSet ? ['0', ...args] : args), refuses)) {
          for (const [key, value] of items) model.set(key, value)
        }
      } else {
        const keys =
          kind === ValueKind.List
            ? [...model.keys()].slice(0, count)
            : [...model.keys()].filter(() => random.next() < count / 100)
        if (stored.run(command(remove, kind === ValueKind.List ? [String(count)] : keys), refuses))
          for (const key of keys) model.delete(key)
      }
      if (step % 100 === 0) assert.equal(stored.items.sort(), [...model].sort(), `step ${step}`)
    }
    assert.ok(stored.refused > 30, `${stored.refused} refused`)
    assert.ok(stored.changedInPlace > 100, `${stored.changedInPlace} changed in place`)
  })
}

for (const { name, kind, add } of KINDS.filter(({ kind }) => kind === ValueKind.Set || kind === ValueKind.Hash)) {
  test(`most commands that add 100 items to a ${name} of 10,000 do not copy it`, () => {
    const stored = new Stored(kind)
    const item = (i: number): string[] => (kind === ValueKind.Hash ? [`field:${i}`, 'v'] : [`member:${i}`])
    const addItems = (from: number, length: number): boolean =>
      stored.run(command(add, Array.from({ length }, (_, i) => item(from + i)).flat()), false)
    addItems(0, 10_000)
    for (let from = 10_000; from < 15_000; from += 100) addItems(from, 100)
    assert.is(stored.items.length, 15_000)
    assert.ok(stored.changedInPlace >= 40, `${stored.changedInPlace} of 50 changed in place`)
  })
}

for (const { name, kind, add, remove } of KINDS) {
  test(`a ${name} releases its memory with the command that removes its items`, () => {
    for (let seed = 0; seed < 4; seed++) {
      const random = new SeededRandom(seed)
      const stored = new Stored(kind)
      const length = 2 ** (3 + 3 * seed)
      const keys = Array.from({ length: 400_000 / (length + 50) }, (_, i) => `${i}`.padEnd(length, 'x'))
      const value = kind === ValueKind.Hash ? ['v'] : kind === ValueKind.SortedSet ? [1] : []
      const args = keys.flatMap((key) => [key, ...value])
      stored.run(command(add, kind === ValueKind.SortedSet ? ['0', ...args] : args), false)
      const bytesEach = (length + 12) * (kind === ValueKind.SortedSet ? 2 : 1)
      while (keys.length > 1) {
        const removed = keys.splice(0, 1 + randomBelow(random, keys.length - 1))
        assert.ok(stored.run(command(remove, kind === ValueKind.List ? [String(removed.length)] : removed), true))
        const most = 9 * keys.length * bytesEach + 10_000
        assert.ok(stored.bytes < most, `${stored.bytes} bytes for ${keys.length} items of ${length}`)
        assert.equal(stored.items.map(([key]) => key).sort(), keys.toSorted())
      }
    }
  })
}

test('members with equal hashes are seldom copied', () => {
  const stored = new Stored(ValueKind.Set)
  const members = equalHashes(11)
  for (let i = 0; i < members.length; i += 4) stored.run(command(SetCommand.Add, members.slice(i, i + 4)), false)
  assert.is(stored.items.length, members.length)
  assert.ok(stored.bytes < 8 * members.join('').length, `${stored.bytes} bytes`)
})

test('unused bytes never bring a collection over its limit, whatever the steps of its growth', () => {
  const MIB = 1024 * 1024
  for (const sizes of [[40], [30, 12], [36, 8, 3]]) {
    const runner = new CommandRunner()
    const entry = new Entry()
    entry.kind = ValueKind.List
    for (const [index, size] of sizes.entries()) {
      const bytes = command(ListCommand.PushRight, new Array(size).fill('x'.repeat(MIB)))
      assert.is(runner.run(bytes, 0, bytes.length, index === 0 ? null : entry), null)
      const { buffer, start, end } = runner.collection
      assert.ok(end - start <= MAX_COLLECTION_BYTES, `${sizes}: ${end - start} bytes`)
      entry.setValue(buffer, start, end)
    }
  }
})

test('a pop whose reply would be too long removes nothing, but a replica follows its primary', () => {
  const items = 8_000_000
  const runner = new CommandRunner()
  const { buffer, start, end } = buildCollection(ValueKind.List, Buffer.alloc(items))
  const list = new Entry().setValue(Buffer.from(buffer.subarray(start, end)))
  list.kind = ValueKind.List
  const pop = command(ListCommand.PopLeft, [String(items)])
  assert.is(runner.run(pop, 0, pop.length, list), 'MESSAGE_TOO_LARGE')
  assert.is(new Collection().open(list.value, list.valueStart, list.valueEnd).length, items)
  assert.ok(
    runner.follow(
      Object.assign(new Delta(), { command: pop, start: 0, end: pop.length }),
      list,
      new Entry().setVersion(1, 0, 'a'),
    ),
  )
})

test.run()
