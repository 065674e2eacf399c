import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { SecretKeys } from '../../src/lib/secret-keys.ts'
import { KeyRotation } from '../../src/server/key-rotation.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('key rotation')

const keysOf = (letters: string): SecretKeys =>
  SecretKeys.parse([...letters].map((letter) => Buffer.alloc(32, letter).toString('base64')))

/** Each letter is a key. Takes the files by minute, and returns the keys in use by minute. */
function rotate(first: string, files: Readonly<Record<number, string>>): Record<number, string> {
  const clock = new FakeClock()
  const used: Record<number, string> = {}
  const rotation = new KeyRotation(keysOf(first), clock, SILENT, (keys) => {
    used[clock.now() / 60_000] = keys
      .bytes()
      .map((key) => key.toString('latin1', 0, 1))
      .join('')
  })
  for (const [minute, file] of Object.entries(files))
    clock.after(Number(minute) * 60_000, () => rotation.fileChanged(keysOf(file)))
  clock.advance(3_600_000)
  return used
}

test('a key that is replaced in one step signs for five minutes, and is accepted for ten', () => {
  assert.equal(rotate('a', { 0: 'b' }), { 0: 'ab', 5: 'ba', 10: 'b' })
})

test('a file that shares a key with the last one applies at once', () => {
  const files = { 0: 'ab', 1: 'ba', 2: 'bc', 3: 'c' }
  assert.equal(rotate('a', files), files)
})

test('a second replacement or a rollback keeps the key that signs, and begins the overlap again', () => {
  assert.equal(rotate('a', { 0: 'b', 1: 'c' }), { 0: 'ab', 1: 'abc', 6: 'cab', 11: 'c' })
  assert.equal(rotate('a', { 0: 'b', 6: 'a' }), { 0: 'ab', 5: 'ba', 6: 'ba', 11: 'ab', 16: 'a' })
})

test('during an overlap, new keys are added and removed at once', () => {
  assert.equal(rotate('a', { 0: 'b', 1: 'bc', 2: 'b' }), { 0: 'ab', 1: 'abc', 2: 'ab', 5: 'ba', 10: 'b' })
})

test('a file that lists the old key again ends the overlap', () => {
  assert.equal(rotate('a', { 0: 'b', 1: 'ba', 2: 'b' }), { 0: 'ab', 1: 'ba', 2: 'b' })
})

test.run()
