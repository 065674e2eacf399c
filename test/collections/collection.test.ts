import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { Collection } from '../../src/collections/collection.ts'
import { writeString } from '../../src/collections/item-encoding.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { type CollectionKind, ValueKind } from '../../src/model/item.ts'

const test = suite('collection')

/** Encodes an item. */
function item(...strings: string[]): Buffer {
  const writer = new ByteWriter()
  for (const string of strings) writeString(writer, Buffer.from(string))
  return writer.toBuffer()
}

/** A value between two others, as in the memory of the store. */
class Stored {
  value: Buffer | null = null
  readonly #collection = new Collection()
  copies = 0

  get collection(): Collection {
    const { value } = this
    return value === null ? this.#collection : this.#collection.open(value, 5, value.length - 5)
  }

  change(kind: CollectionKind, items: number, bytes: number, change: (collection: Collection) => void): void {
    const collection = this.value === null ? this.#collection.create(kind) : this.collection
    collection.edit(items, bytes)
    change(collection)
    collection.finish()
    if (collection.buffer === this.value) return
    this.copies++
    this.value = Buffer.concat([
      Buffer.alloc(5, 0xee),
      collection.buffer.subarray(collection.start, collection.end),
      Buffer.alloc(5, 0xee),
    ])
  }
}

function text(collection: Collection, start: number, end: number): string {
  return collection.buffer.toString('latin1', start, end)
}

function allOf({ collection }: Stored): string[] {
  const all: string[] = []
  const { items } = collection
  for (let more = items.first(); more; more = items.next()) all.push(text(collection, items.keyStart, items.keyEnd))
  return all
}

function randomText(random: Random, longest: number): string {
  const length = random.next() < 0.02 ? randomBelow(random, longest) : 1 + randomBelow(random, 20)
  return 'x'.repeat(length) + randomBelow(random, 1e9)
}

for (const longest of [30, 6000]) {
  test(`a list is equal to an array after random changes, with items of up to ${longest} bytes`, () => {
    const random = new SeededRandom(longest)
    const stored = new Stored()
    const model: string[] = []
    for (let step = 0; step < 12_000; step++) {
      const grows = model.length === 0 || random.next() < (step < 8000 ? 0.7 : 0.2)
      const at = randomBelow(random, 3) === 0 ? 0 : randomBelow(random, model.length + (grows ? 1 : 0))
      const value = randomText(random, longest)
      const bytes = item(value)
      stored.change(ValueKind.List, 1, bytes.length, ({ items }) => {
        items.seek(at)
        if (grows) {
          items.insert(bytes, 0, bytes.length)
          model.splice(at, 0, value)
        } else if (random.next() < 0.3) {
          items.replace(bytes, 0, bytes.length)
          model[at] = value
        } else {
          items.remove()
          model.splice(at, 1)
        }
      })
      if (step % 500 === 0 || step > 11_950) assert.deepEqual(allOf(stored), model)
    }
    const { collection } = stored
    const { items } = collection
    assert.equal(items.length, model.length)
    for (let i = 0; i < model.length; i++) {
      assert(items.seek(i))
      assert.equal(items.index, i)
      assert.equal(text(collection, items.keyStart, items.keyEnd), model[i])
    }
    const backwards: string[] = []
    for (let more = items.last(); more; more = items.previous())
      backwards.push(text(collection, items.keyStart, items.keyEnd))
    assert.deepEqual(backwards.reverse(), model)
  })

  test(`a hash is equal to a map after random changes, with values of up to ${longest} bytes`, () => {
    const random = new SeededRandom(longest)
    const stored = new Stored()
    const model = new Map<string, string>()
    for (let step = 0; step < 20_000; step++) {
      const key = `field:${randomBelow(random, step < 15_000 ? 3000 : 3000)}`
      const value = randomText(random, longest)
      const bytes = item(key, value)
      const removes = random.next() < (step < 15_000 ? 0.2 : 0.95)
      stored.change(ValueKind.Hash, 1, bytes.length, ({ items }) => {
        const found = items.find(Buffer.from(key), 0, key.length)
        assert.equal(found, model.has(key))
        if (removes) {
          if (found) items.remove()
          model.delete(key)
          return
        }
        if (found) items.replace(bytes, 0, bytes.length)
        else items.add(bytes, 0, bytes.length)
        model.set(key, value)
      })
      if (step % 500 !== 0 && step < 19_950) continue
      const { collection } = stored
      const { items } = collection
      assert.equal(items.length, model.size)
      let seen = 0
      for (let more = items.first(); more; more = items.next(), seen++) {
        const value = text(collection, items.valueStart, items.valueEnd)
        assert.equal(model.get(text(collection, items.keyStart, items.keyEnd)), value)
      }
      assert.equal(seen, model.size)
    }
    assert(stored.copies < 19_000, 'changes are made in place')
  })
}

test('a sorted sequence stays in order', () => {
  const random = new SeededRandom(1)
  const stored = new Stored()
  const model: string[] = []
  for (let step = 0; step < 5000; step++) {
    const value = randomText(random, 20).slice(-6)
    const bytes = item(value, 'v')
    stored.change(ValueKind.SortedSet, 1, bytes.length, (collection) => {
      const { items, scores } = collection
      items.seekFirst(() => text(collection, items.keyStart, items.keyEnd) < value)
      items.insert(bytes, 0, bytes.length)
      if (collection.isLarge) scores.add(bytes, 0, bytes.length)
    })
    model.push(value)
  }
  assert.deepEqual(allOf(stored), model.sort())
})

test('a change of a large set moves few bytes', () => {
  const stored = new Stored()
  for (let i = 0; i < 20_000; i++) {
    const bytes = item(`member:${i}`)
    stored.change(ValueKind.Set, 1, bytes.length, ({ items }) => items.add(bytes, 0, bytes.length))
  }
  assert.equal(stored.collection.length, 20_000)
  // Each copy allows a quarter more items.
  assert(stored.copies < 1000, `${stored.copies} copies`)
  assert((stored.value as Buffer).length < 20_000 * 30, `${stored.value?.length} bytes`)
})

test('the unused bytes of a value hold nothing of another collection', () => {
  const collection = new Collection()
  const bytesOf = (text: string, items: number): Buffer => {
    const added = item(text.repeat(20))
    collection.create(ValueKind.List).edit(items, items * added.length)
    for (let i = 0; i < items; i++) {
      collection.items.end()
      collection.items.insert(added, 0, added.length)
    }
    collection.finish()
    return collection.buffer.subarray(collection.start, collection.end)
  }
  for (const items of [20, 100]) {
    bytesOf('secret', 300)
    assert.ok(!bytesOf('public', items).includes('secret'), `${items} items`)
  }
})

test('removing a range of a list moves its directory a few times, not for each leaf', () => {
  const stored = new Stored()
  const all = Array.from({ length: 2000 }, (_, i) => `${i}`.padEnd(300, 'x'))
  for (const bytes of all.map((one) => item(one))) {
    stored.change(ValueKind.List, 1, bytes.length, ({ items }) => {
      items.end()
      items.insert(bytes, 0, bytes.length)
    })
  }
  let moves = 0
  stored.change(ValueKind.List, 0, 0, ({ items, buffer }) => {
    buffer.copyWithin = (to, start, end) => {
      moves++
      return Buffer.prototype.copyWithin.call(buffer, to, start, end)
    }
    items.seek(100)
    items.remove(700)
  })
  assert(moves < 10, `${moves} moves`)
  assert.deepEqual(allOf(stored), all.toSpliced(100, 700))
})

test.run()
