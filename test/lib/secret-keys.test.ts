/** Parsing of secret keys. No error message contains them. */
import { inspect } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SecretKeys } from '../../src/lib/secret-keys.ts'

const test = suite('secret keys')

const A = Buffer.alloc(32, 1).toString('base64')
const B = Buffer.alloc(16, 2).toString('base64')
const SECRET = 'c2VjcmV0'

function refusal(texts: readonly string[]): string {
  try {
    SecretKeys.parse(texts)
  } catch (error) {
    assert.instance(error, RangeError)
    return (error as Error).message
  }
  return 'taken'
}

test('keys are parsed in order, with and without padding', () => {
  const keys = SecretKeys.parse([A, B.replace(/=+$/, '')])
  assert.equal(keys.bytes(), [Buffer.alloc(32, 1), Buffer.alloc(16, 2)])
})

for (const [what, texts, reason] of [
  ['no key', [], /there are 0 keys/],
  ['nine keys', Array(9).fill(A), /there are 9 keys/],
  ['a short one', [A, SECRET], /^key 2 has 6 bytes, but must have 16 to 64$/],
  ['a long one', [Buffer.alloc(65).toString('base64')], /^key 1 has 65 bytes/],
  ['no base64', [`${A.slice(0, -2)}!=`], /^key 1 is not base64$/],
  ['base64 that stops in the middle of a byte', [`${A.slice(0, -1)}AA`], /^key 1 is not base64$/],
  ['an empty one', [A, ''], /^key 2 is not base64$/],
  ['one twice', [A, A], /^key 2 occurs twice$/],
] as const) {
  test(`${what} is rejected without being quoted`, () => {
    const message = refusal(texts)
    assert.match(message, reason)
    for (const text of texts) if (text !== '') assert.not.ok(message.includes(text), message)
  })
}

test('printing the object does not show the keys', () => {
  const keys = SecretKeys.parse([A])
  for (const shown of [JSON.stringify({ keys }), inspect({ keys }, { depth: 9, showHidden: true }), String(keys)]) {
    assert.not.ok(shown.includes(A), shown)
    assert.not.ok(shown.includes('01 01'), shown)
  }
})

test('each line of a file has one key, and blank lines and comments are ignored', () => {
  assert.equal(SecretKeys.parseFile(`# first\n${A}\r\n\n  ${B}  \n`).bytes(), [
    Buffer.alloc(32, 1),
    Buffer.alloc(16, 2),
  ])
  assert.throws(() => SecretKeys.parseFile('\n# nothing\n'), /^there are 0 keys, but must be 1 to 8$/)
})

test.run()
