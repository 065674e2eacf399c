import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MissingKeys } from '../../src/store/missing-keys.ts'
import { KEPT_MISSING_KEYS } from '../../src/store/options.ts'

const test = suite('store/missing-keys')

test('a version lasts while the limit of other keys is watched, and not for twice as many', () => {
  const missing = new MissingKeys((key) => Number(key.toString()))
  const keyOf = (i: number): Buffer => Buffer.from(String(i))
  for (let i = 0; i < 3 * KEPT_MISSING_KEYS; i++) {
    missing.watch(keyOf(i), null, { ms: i, counter: 0, writer: 'a' })
    const kept = Math.max(0, i - KEPT_MISSING_KEYS)
    assert.is(missing.versionOf(keyOf(kept), null)?.ms, kept)
    assert.is(missing.versionOf(keyOf(i - 2 * KEPT_MISSING_KEYS), null), null)
  }
  for (let i = 0; i < 3 * KEPT_MISSING_KEYS; i++) {
    missing.created(i)
    assert.is(missing.versionOf(keyOf(i), null), null)
  }
})

test.run()
