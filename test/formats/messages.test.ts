/**
 * The bytes of messages and the numbers of calls, fields and codes equal the committed ones. After
 * a deliberate change, run `npm run formats` and read the diff. What a release has frozen must not
 * change, because its members run beside newer ones during a rolling update.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { numbers } from './numbers.ts'
import { describe, SAMPLES } from './samples.ts'

const test = suite('formats: messages')

const read = (name: string): string => readFileSync(join(import.meta.dirname, name), 'utf8')
const fixtures = read('messages.txt')
  .split('\n\n')
  .map((block) => block.split('\n') as [name: string, hex: string, decoded: string])

test('every sample has a fixture', () => {
  assert.equal(
    Object.keys(SAMPLES),
    fixtures.map(([name]) => name),
  )
})

// Decoding comes first, because the decoder of terms returns the objects that were encoded before.
for (const [name, hex, decoded] of fixtures)
  test(`${name}: the committed bytes keep their meaning`, () => {
    assert.is(describe(SAMPLES[name]?.decode?.(Buffer.from(hex, 'hex'))), decoded)
  })

for (const [name, hex] of fixtures)
  test(`${name}: the encoder writes the committed bytes`, () => {
    assert.is(SAMPLES[name]?.encode().toString('hex'), hex)
  })

test('calls, fields and codes keep their numbers', () => {
  assert.fixture(numbers(), read('numbers.txt'))
})

test('the messages and numbers of version 0.8.0 are unchanged', () => {
  const current = new Set([...fixtures.map(([name, hex]) => `${name} = ${hex}`), ...numbers().split('\n')])
  const released = new Set(read('0.8.0.txt').split('\n'))
  assert.equal([...released.difference(current)], [])
})

test.run()
