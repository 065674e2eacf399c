import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter } from '../../../../src/lib/bytes.ts'
import { Entry, ValueKind } from '../../../../src/model/entry.ts'
import { PairReader } from '../../../../src/protocols/http/json/json-pairs.ts'
import { appendString, appendValue, isPlainString } from '../../../../src/protocols/http/json/json-text.ts'

const test = suite('json text')

function quoted(text: string): string {
  const bytes = Buffer.from(`<${text}>`)
  const out = new ByteWriter(1)
  appendString(out, bytes, 1, bytes.length - 1)
  return out.toBuffer().toString()
}

test('every character is escaped as by JSON.stringify', () => {
  const all = Array.from({ length: 0x180 }, (_, point) => String.fromCodePoint(point)).join('')
  for (const text of [
    '',
    'three',
    all,
    '\u2028\u2029',
    '\u{1f600}',
    '"',
    '\\',
    '\n',
    'a"b"\\c\nd',
    all.repeat(100),
    'é'.repeat(20_000),
  ])
    assert.is(quoted(text), JSON.stringify(text))
})

test('a byte that is not plain is found at each position of a word, and around the end of a block', () => {
  for (const at of [0, 5, 10, 15, 16_383, 16_384, 32_767, 32_768, 32_769]) {
    for (let byte = 0; byte < 256; byte++) {
      const value = Buffer.alloc(32_770, byte % 2 === 0 ? ' ' : '\x7f')
      value[at] = byte
      const isPlain = JSON.stringify(value.toString('latin1', at, at + 1)).length === 3 && byte < 0x80
      assert.is(isPlainString(new Entry().setValue(value)), isPlain, `${byte} at ${at}`)
    }
  }
})

test('any string value can be returned and set again, also if it is not UTF-8', () => {
  void fc.assert(
    fc.property(
      fc.oneof(
        fc.uint8Array(),
        fc.string({ unit: 'grapheme' }).map((text) => Buffer.from(text)),
      ),
      (bytes) => {
        const out = new ByteWriter()
        out.raw(Buffer.from('{"k":'))
        appendValue(out, new Entry().setValue(Buffer.from(bytes)))
        out.raw(Buffer.from('}'))
        const reader = new PairReader(out.toBuffer(), null, { maxKeyBytes: 1, maxValueBytes: 1000 })
        assert.ok(reader.read())
        const [request] = reader.requests
        assert.equal(request?.value.subarray(request.valueStart, request.valueEnd), Buffer.from(bytes))
      },
    ),
  )
})

test('a JSON value is returned unchanged', () => {
  const out = new ByteWriter()
  const entry = new Entry().setValue(Buffer.from('x1.0x'), 1, 4)
  entry.kind = ValueKind.Json
  appendValue(out, entry)
  assert.is(out.toBuffer().toString(), '1.0')
})

test.run()
