/** Slots compared with the vectors and the rule for hash tags of Redis Cluster. */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT, slotOf, slotOfClientKey } from '../../src/model/slot.ts'

const test = suite('slot')

const slot = (key: string): number => slotOf(Buffer.from(key))

/** CRC16/XMODEM bit by bit, as in the specification. */
function crc16(bytes: Uint8Array): number {
  let crc = 0
  for (const byte of bytes) {
    crc ^= byte << 8
    for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) !== 0 ? ((crc << 1) ^ 0x1021) & 0xffff : (crc << 1) & 0xffff
  }
  return crc
}

/** Results of `CLUSTER KEYSLOT`. */
const VECTORS: readonly (readonly [string, number])[] = [
  ['123456789', 0x31c3],
  ['', 0],
  ['foo', 12182],
  ['bar', 5061],
  ['hello', 866],
  ['somekey', 11058],
]

for (const [key, expected] of VECTORS) test(`"${key}" is in slot ${expected}`, () => assert.is(slot(key), expected))

test("the CRC of the specification's example is 0x31c3", () => assert.is(slot('123456789'), 12_739))

/** The key and its hashed part. */
const TAGS: readonly (readonly [string, string])[] = [
  ['{user1000}.following', 'user1000'],
  ['foo{bar}', 'bar'],
  ['foo{}{bar}', 'foo{}{bar}'],
  ['foo{{bar}}zap', '{bar'],
  ['foo{bar}{zap}', 'bar'],
  ['{}', '{}'],
  ['{', '{'],
  ['}', '}'],
  ['a{', 'a{'],
  ['a}b{c', 'a}b{c'],
  ['}{a}', 'a'],
  ['{a', '{a'],
  ['{ }', ' '],
  ['{{}', '{'],
  ['{}}', '{}}'],
]

for (const [key, hashed] of TAGS) {
  test(`of ${key}, the bytes ${hashed} are hashed`, () => assert.is(slot(key), crc16(Buffer.from(hashed)) % SLOT_COUNT))
}

test('keys with the same tag are in one slot', () => {
  assert.is(slot('{user1000}.following'), slot('{user1000}.followers'))
  assert.is(slot('{user1000}.following'), slot('user1000'))
})

test('only bytes within the range count', () => {
  const bytes = Buffer.from('{x}123456789}')
  assert.is(slotOf(bytes, 3, 12), 12_739)
  // One brace of the tag is outside the range.
  assert.is(slotOf(Buffer.from('{a}'), 0, 2), slot('{a'))
  assert.is(slotOf(Buffer.from('{a}'), 1, 3), slot('a}'))
})

test('bytes without braces are hashed as in the specification', () => {
  const bytes = fc.uint8Array({ maxLength: 40 }).filter((array) => !array.includes(0x7b))
  fc.assert(
    fc.property(bytes, (array) => {
      assert.is(slotOfClientKey(array), crc16(array) % SLOT_COUNT)
    }),
  )
})

test('random keys are distributed evenly', () => {
  const eighths = new Array<number>(8).fill(0)
  for (let i = 0; i < 16_000; i++) {
    const part = Math.floor((slot(`key:${i}`) * 8) / SLOT_COUNT)
    eighths[part] = (eighths[part] as number) + 1
  }
  for (const count of eighths) assert.ok(count > 1800 && count < 2200, eighths.join(' '))
})

test.run()
