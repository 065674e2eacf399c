/** Encoding of entries between members. */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteReader, ByteWriter, MalformedError } from '../../src/lib/bytes.ts'
import { Entry, NEVER, ValueKind } from '../../src/model/entry.ts'
import { decodeEntry, ENTRY_OVERHEAD, encodeEntry } from '../../src/model/entry-codec.ts'
import { decodeStamp, encodeStamp } from '../../src/model/stamp-codec.ts'
import { MAX_STAMP_MS } from '../../src/model/version.ts'
import { fill, type Held, read } from '../store/held.ts'

const test = suite('entry codec')

const latin1 = (maxLength: number): fc.Arbitrary<string> =>
  fc.uint8Array({ maxLength }).map((array) => Buffer.from(array).toString('latin1'))

const held: fc.Arbitrary<Held> = fc.record<Held>(
  {
    key: latin1(40),
    value: latin1(200),
    kind: fc.constantFrom(ValueKind.String, ValueKind.Json),
    tombstone: fc.boolean(),
    expiresAtMs: fc.oneof(fc.constant(NEVER), fc.integer({ min: 1, max: 2 ** 48 - 1 })),
    ms: fc.integer({ min: 0, max: 2 ** 47 }),
    counter: fc.integer({ min: 0, max: 0xffff }),
    writer: fc.constantFrom('', 'jackdaw-0', 'ü'.repeat(127)),
  },
  { noNullPrototype: true },
)

const SAMPLE: Held = {
  key: 'key',
  value: '{"n":1}',
  kind: ValueKind.Json,
  tombstone: false,
  expiresAtMs: 1_767_225_600_000,
  ms: 1_767_225_500_000,
  counter: 513,
  writer: 'jackdaw-1',
}

function encode(entry: Held, withValue: boolean = true): Buffer {
  const writer = new ByteWriter(8)
  encodeEntry(writer, fill(new Entry(), entry), withValue)
  return writer.toBuffer()
}

test('every entry is decoded as it was encoded, into a reused object', () => {
  const reused = fill(new Entry(), { ...SAMPLE, tombstone: true })
  fc.assert(
    fc.property(fc.array(held, { maxLength: 5 }), (list) => {
      const reader = new ByteReader(Buffer.concat(list.map((entry) => encode(entry))))
      for (const entry of list) assert.equal(read(decodeEntry(reader, reused)), entry)
      assert.is(reader.remaining, 0)
    }),
  )
})

test('no entry has more overhead than documented', () => {
  fc.assert(
    fc.property(held, (entry) => {
      const own = entry.key.length + entry.value.length + Buffer.byteLength(entry.writer)
      assert.ok(encode(entry).length <= own + ENTRY_OVERHEAD)
    }),
  )
})

test('an entry without its value keeps all other fields', () => {
  fc.assert(
    fc.property(held, (entry) => {
      assert.equal(read(decodeEntry(new ByteReader(encode(entry, false)), new Entry())), { ...entry, value: '' })
    }),
  )
})

test('an entry that is truncated at any byte is malformed', () => {
  for (const sample of [
    SAMPLE,
    { ...SAMPLE, expiresAtMs: NEVER, value: '' },
    { ...SAMPLE, key: '', tombstone: true, value: '' },
  ]) {
    const whole = encode(sample)
    for (let length = 0; length < whole.length; length++) {
      const cut = (): Entry => decodeEntry(new ByteReader(whole.subarray(0, length)), new Entry())
      assert.throws(cut, (error: Error) => error instanceof MalformedError, `${length} of ${whole.length} bytes`)
    }
    assert.equal(read(decodeEntry(new ByteReader(whole), new Entry())), sample)
  }
})

test('the layout matches the header of entry-codec.ts', () => {
  const expected = new ByteWriter()
    .u8(16 | 4)
    .u48(SAMPLE.ms)
    .u16(SAMPLE.counter)
    .text(SAMPLE.writer)
    .u48(SAMPLE.expiresAtMs)
    .u16(3)
    .raw(Buffer.from('key'))
    .block(Buffer.from(SAMPLE.value))
    .toBuffer()
  assert.equal(encode(SAMPLE), expected)
  const tombstone = encode({ ...SAMPLE, kind: ValueKind.String, value: '', tombstone: true, expiresAtMs: NEVER })
  assert.is(tombstone[0], 2)
})

test('a decoded entry refers to the received bytes', () => {
  const bytes = encode(SAMPLE)
  const entry = decodeEntry(new ByteReader(bytes), new Entry())
  assert.is(entry.key, bytes)
  assert.is(entry.value, bytes)
})

test('a name that is not UTF-8 is malformed, and does not affect later ones', () => {
  const bytes = new ByteWriter()
  encodeEntry(bytes, fill(new Entry(), { ...SAMPLE, writer: 'abc' }))
  const broken = bytes.toBuffer()
  broken.fill(0xff, 10, 13)
  for (let i = 0; i < 2; i++) {
    assert.throws(
      () => decodeEntry(new ByteReader(broken), new Entry()),
      (error: Error) => error instanceof MalformedError,
    )
    assert.is(decodeEntry(new ByteReader(bytes.toBuffer()), new Entry()).writer, 'abc')
  }
})

test('a stamp without any possible later stamp is malformed', () => {
  const encode = (ms: number): Buffer => {
    const bytes = new ByteWriter()
    encodeEntry(bytes, fill(new Entry(), { ...SAMPLE, ms }))
    return bytes.toBuffer()
  }
  assert.is(decodeEntry(new ByteReader(encode(MAX_STAMP_MS)), new Entry()).ms, MAX_STAMP_MS)
  for (const ms of [MAX_STAMP_MS + 1, 2 ** 48 - 1]) {
    assert.throws(
      () => decodeEntry(new ByteReader(encode(ms)), new Entry()),
      (error: Error) => error instanceof MalformedError,
    )
    assert.throws(
      () => decodeStamp(new ByteReader(encodeStamp(new ByteWriter(), { ms, counter: 0 }).toBuffer())),
      (error: Error) => error instanceof MalformedError,
    )
  }
})

test('a key or name that is too long is an error without a partial write', () => {
  const bytes = new ByteWriter()
  assert.throws(
    () => encodeEntry(bytes, fill(new Entry(), { ...SAMPLE, key: 'k'.repeat(65_536) })),
    (error: Error) => error instanceof RangeError,
  )
  assert.throws(
    () => encodeEntry(bytes, fill(new Entry(), { ...SAMPLE, writer: 'w'.repeat(256) })),
    (error: Error) => error instanceof RangeError,
  )
  assert.is(bytes.length, 0)
})

test.run()
