import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { loadValue } from '../../../../src/commands/table/dump/rdb-value.ts'
import { ByteWriter, MalformedError } from '../../../../src/lib/bytes.ts'
import {
  writeConsumerStart,
  writeGroupStart,
  writePendingEntry,
  writeStreamEnd,
  writeStreamNode,
} from '../../../../src/rdb/stream.ts'
import { writeLength } from '../../../../src/rdb/strings.ts'

const test = suite('commands: dumped values')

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

test('in every encoding, only a list may have an item twice', () => {
  for (const [types, valueWith] of ENCODINGS) {
    for (const type of types) {
      const load = (): unknown => loadValue(Buffer.concat([Buffer.of(type), valueWith(4), Buffer.alloc(10)]))
      if ([1, 10, 14, 18].includes(type)) load()
      else assert.throws(load, /occurs twice/, `type ${type}`)
    }
  }
})

const idOf = (number: number): Buffer => new ByteWriter().raw(Buffer.alloc(12)).u32(number).toBuffer()
const loadStream = (value: Buffer): unknown => loadValue(Buffer.concat([value, Buffer.alloc(10)]))

/** A stream with one entry. Each group has `consumers`, each of which has `pending` entries. */
function streamWith({ groups = 1, consumers = 1, pending = 1, entriesAdded = 1 }): Buffer {
  const writer = new ByteWriter().u8(19).u8(1)
  const lastId = idOf(1_000_000)
  writeStreamNode(
    writer,
    { id: idOf(1), visitFields: (each) => [0, 1].map((at) => each(Buffer.from('ab'), at, at + 1)) },
    1,
  )
  writeStreamEnd(writer, { length: 1, groups, lastId, maxDeletedId: idOf(0), entriesAdded }, idOf(1))
  for (let group = 0; group < groups; group++) {
    writeGroupStart(writer, { name: Buffer.from(`g${group}`), lastId, entriesRead: 1 }, consumers * pending)
    for (let i = 1; i <= consumers * pending; i++)
      writePendingEntry(writer, { id: idOf(i), deliveredMs: 1, deliveries: 1 })
    writeLength(writer, consumers)
    for (let consumer = 0; consumer < consumers; consumer++) {
      writeConsumerStart(writer, Buffer.from(`c${consumer}`), 1, pending)
      for (let i = 1; i <= pending; i++) writer.raw(idOf(consumer * pending + i))
    }
  }
  return writer.toBuffer()
}

test('a stream with groups is malformed if it is truncated, or has more entries than were added', () => {
  const isMalformed = (error: unknown): boolean => error instanceof MalformedError
  const whole = streamWith({ groups: 2, consumers: 2 })
  loadStream(whole)
  for (let end = 1; end < whole.length; end++) assert.throws(() => loadStream(whole.subarray(0, end)), isMalformed)
  assert.throws(() => loadStream(streamWith({ entriesAdded: 0 })), isMalformed)
})

test.run()
