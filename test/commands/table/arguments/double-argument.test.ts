import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseDouble } from '../../../../src/commands/table/arguments/double-argument.ts'
import { randomBelow, SeededRandom } from '../../../../src/lib/random.ts'

const test = suite('commands/table/arguments/double-argument')

function parse(text: string): number | null {
  return parseDouble(Buffer.from(`-${text}1`), 1, 1 + text.length)
}

test('a decimal number of any length is rounded to the nearest double', () => {
  const random = new SeededRandom(1)
  const digits = (most: number): string =>
    Array.from({ length: 1 + randomBelow(random, most) }, () => randomBelow(random, 10)).join('')
  const texts = Array.from(
    { length: 5000 },
    (_, i) => `${i % 2 === 0 ? '' : '-'}${digits(12)}${i % 3 === 0 ? '' : `.${digits(12)}`}`,
  )
  for (const text of [...texts, '-0', '1.', '.5', '+1', '1e3']) assert.ok(Object.is(parse(text), Number(text)), text)
})

test('other texts are no numbers', () => {
  for (const text of ['', '-', '.', '-.', '1.2.3', '1-', '--1', ' 1', '1/', '1:', 'nan', '1e999'])
    assert.is(parse(text), null, text)
})

test.run()
