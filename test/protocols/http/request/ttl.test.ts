import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CacheError } from '../../../../src/model/errors.ts'
import { MAX_TTL_MS, parseTtlMs } from '../../../../src/protocols/http/request/ttl.ts'

const test = suite('ttl')

test('a duration is in seconds or has a unit', () => {
  const cases: [text: string, ms: number][] = [
    ['1', 1000],
    ['0.5', 500],
    ['0.001', 1],
    ['1.0005', 1001],
    ['500ms', 500],
    ['5s', 5000],
    ['5m', 300_000],
    ['1.5h', 5_400_000],
    ['1d', 86_400_000],
    ['3650d', MAX_TTL_MS],
  ]
  for (const [text, ms] of cases) assert.is(parseTtlMs(text), ms, text)
})

test('an invalid, empty or too long duration is rejected', () => {
  const wrong = [
    '',
    ' 1',
    '1 s',
    '-1',
    '+1',
    '1e3',
    '.5',
    '5.',
    'x',
    '5M',
    '5w',
    '0',
    '0s',
    '0.0004',
    '0.4ms',
    '3650.1d',
    '9'.repeat(400),
    'NaN',
    'Infinity',
  ]
  for (const text of wrong) {
    try {
      parseTtlMs(text)
      assert.unreachable(text)
    } catch (error) {
      assert.instance(error, CacheError, text)
      assert.is((error as CacheError).code, 'TTL_INVALID', text)
    }
  }
})

test('the error for a TTL that is too long contains the limit', () => {
  assert.throws(() => parseTtlMs('11000d'), /at most 10 years/)
})

test.run()
