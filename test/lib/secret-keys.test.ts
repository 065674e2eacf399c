/** Parsing of secret keys. No error message contains them. */
import { hash } from 'node:crypto'
import { inspect } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { passwordsIn, SecretKeys } from '../../src/lib/secret-keys.ts'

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

/** Returns up to 128 bytes that look random. */
function secret(bytes: number, encoding: BufferEncoding, seed: string = 'a'): string {
  return Buffer.concat([0, 1].map((half) => hash('sha512', seed + half, 'buffer'))).toString(encoding, 0, bytes)
}

function wrap(text: string, columns: number, lineEnd: string = '\n'): string {
  return text.replace(new RegExp(`.{1,${columns}}`, 'g'), `$&${lineEnd}`)
}

test('a wrapped password is refused without being quoted', () => {
  for (const [encoding, columns, sizes] of [
    ['base64', 76, [58, 60, 64, 100, 128]],
    ['base64url', 76, [58, 64]],
    ['base64', 64, [49, 50, 60, 64, 100, 128]],
    ['hex', 60, [31, 32, 48, 64]],
  ] as const) {
    for (const text of sizes.map((bytes) => secret(bytes, encoding))) {
      for (const file of [wrap(text, columns), wrap(text, columns, '\r\n'), `old\n${wrap(text, columns).trim()}`]) {
        const isRefusal = ({ message }: Error): boolean =>
          /wrapped/.test(message) && !message.includes(text.slice(0, 8))
        assert.throws(() => passwordsIn(file), isRefusal, file)
      }
    }
  }
})

test('two passwords are valid in either order, and any two with an empty line between them', () => {
  const made = (seed: string): string[] => [
    ...[16, 32].map((bytes) => secret(bytes, 'hex', seed)),
    ...[24, 32, 48].map((bytes) => secret(bytes, 'base64', seed)),
    `s3cret${seed}`,
  ]
  for (const first of made('a'))
    for (const second of made('b')) assert.equal(passwordsIn(`${first}\n${second}\n`), [first, second])
  for (const [first, second] of [
    [secret(32, 'hex'), 'abcd'],
    [secret(30, 'hex'), secret(30, 'hex', 'b')],
  ])
    assert.equal(passwordsIn(`${first}\n${second}`), [first, second])
  assert.equal(passwordsIn(`${secret(57, 'base64')}\n\nabcd\n`), [secret(57, 'base64'), 'abcd'])
})

test('a wrapped key is named as the cause, unless its lines are valid keys', () => {
  for (const file of [
    wrap(secret(64, 'base64'), 76),
    wrap(secret(60, 'base64'), 64, '\r\n'),
    wrap(secret(32, 'hex'), 60),
  ])
    assert.throws(() => SecretKeys.parseFile(file), /^key 2 has \d+ bytes.*wrapped/)
  assert.is(SecretKeys.parseFile(wrap(secret(64, 'base64'), 64)).bytes().length, 2)
  assert.throws(() => SecretKeys.parseFile(Buffer.from(A, 'utf16le').toString()), /UTF-16/)
})

test.run()
