/** Layouts: the bytes of each kind of field, and messages of other releases. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MalformedError } from '../../../src/lib/bytes.ts'
import { bool, checked, decode, encode, list, struct, text, u8, u16, u32 } from '../../../src/membership/wire/layout.ts'
import { shortBlock } from '../../../src/membership/wire/record-codec.ts'

const test = suite('layout')

const MESSAGE = struct({
  count: checked(u16, 'the count', (count) => count < 1000),
  names: list(u8, text),
  key: shortBlock,
  isLast: bool,
})
const message = { count: 258, names: ['a', 'bc'], key: Buffer.from('k'), isLast: false }
const bytes = Buffer.from('0102 02 0161 026263 00016b 00'.replaceAll(' ', ''), 'hex')
const malformed = (error: unknown): boolean => error instanceof MalformedError

test('fields are written in the order of the layout, and read back', () => {
  assert.equal(encode(MESSAGE, message), bytes)
  assert.equal(decode(MESSAGE, bytes), message)
})

test('fields of a later release are ignored', () => {
  assert.equal(decode(MESSAGE, Buffer.concat([bytes, Buffer.from('later')])), message)
})

test('a truncated message, a count without its items and an invalid value are malformed', () => {
  for (let length = 0; length < bytes.length; length++)
    assert.throws(() => decode(MESSAGE, bytes.subarray(0, length)), malformed)
  assert.throws(() => decode(list(u32, u8), Buffer.from('ffffffff01', 'hex')), malformed)
  assert.throws(() => decode(MESSAGE, encode(MESSAGE, { ...message, count: 1000 })), malformed)
})

test('a decoded value does not refer to the received bytes', () => {
  const received = Buffer.from(bytes)
  const decoded = decode(MESSAGE, received)
  received.fill(0)
  assert.equal(decoded, message)
})

test.run()
