import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter } from '../../../../../src/lib/bytes.ts'
import { loadValue, MAX_LOADED_ITEMS } from '../../../../../src/protocols/commands/table/dump/rdb-value.ts'

const test = suite('protocols/resp: dumped values')

const repeated = (item: readonly number[], count: number): Buffer =>
  Buffer.alloc(item.length * count, Buffer.from(item))
const withLength = (length: number, bytes: Buffer): Buffer =>
  new ByteWriter().u8(0x80).u32(length).raw(bytes).toBuffer()
const string = (...parts: Buffer[]): Buffer => withLength(Buffer.concat(parts).length, Buffer.concat(parts))
const listpack = (items: number): Buffer => string(Buffer.alloc(6), repeated([1, 1], items), Buffer.of(0xff))
const ziplist = (items: number): Buffer => string(Buffer.alloc(10), repeated([2, 0xf2], items), Buffer.of(0xff))

function intset(items: number): Buffer {
  const head = Buffer.of(2, 0, 0, 0, 0, 0, 0, 0)
  head.writeUInt32LE(items, 4)
  return string(head, repeated([1, 0], items))
}

/** The types, and their value with an even number of items. */
const ENCODINGS: readonly (readonly [types: readonly number[], valueWith: (items: number) => Buffer])[] = [
  [[1, 2], (items) => withLength(items, repeated([0], items))],
  [[3, 4], (items) => withLength(items / 2, repeated([1, 0x31], items))],
  [[5], (items) => withLength(items / 2, Buffer.alloc((9 * items) / 2))],
  [[10, 12, 13], ziplist],
  [[11], intset],
  [[14], (items) => withLength(items / 2, repeated([...ziplist(2)], items / 2))],
  [[16, 17, 20], listpack],
  [[18], (items) => withLength(items / 2, repeated([2, ...listpack(2)], items / 2))],
]

test('a value of any encoding is refused if it has too many items for one turn', () => {
  for (const [types, valueWith] of ENCODINGS) {
    for (const type of types) {
      const load = (items: number): unknown =>
        loadValue(Buffer.concat([Buffer.of(type), valueWith(items), Buffer.alloc(10)]))
      load(4)
      assert.throws(() => load(MAX_LOADED_ITEMS + 2), /over the limit/, `type ${type}`)
    }
  }
})

test.run()
