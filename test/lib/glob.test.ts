import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { backtrackBytes, matchesGlob, tryGlob } from '../../src/lib/glob.ts'

const test = suite('lib/glob')

const CASES: readonly [pattern: string, text: string, matches: boolean][] = [
  ['', '', true],
  ['', 'a', false],
  ['*', '', true],
  ['*', 'anything', true],
  ['**a', 'bba', true],
  ['h?llo', 'hello', true],
  ['h?llo', 'hllo', false],
  ['h*llo', 'heeeello', true],
  ['h*llo', 'heeeell', false],
  ['h[ae]llo', 'hallo', true],
  ['h[ae]llo', 'hillo', false],
  ['h[^e]llo', 'hallo', true],
  ['h[^e]llo', 'hello', false],
  ['h[a-b]llo', 'hbllo', true],
  ['h[b-a]llo', 'hallo', true],
  ['h[a-b]llo', 'hcllo', false],
  ['[\\]]', ']', true],
  ['[a', 'a', true],
  ['[a', 'b', false],
  ['[]', 'a', false],
  ['[^]', 'a', true],
  ['\\*', '*', true],
  ['\\*', 'a', false],
  ['\\', '\\', true],
  ['a*b*c', 'axbxbxc', true],
  ['a*b*c', 'axbxbx', false],
  ['*.jpg', 'a.jpg.jpg', true],
  ['a?', 'a', false],
]

for (const [pattern, text, matches] of CASES) {
  test(`${JSON.stringify(pattern)} ${matches ? 'matches' : 'does not match'} ${JSON.stringify(text)}`, () => {
    assert.is(matchesGlob(Buffer.from(pattern), Buffer.from(text)), matches)
  })
}

test('case is ignored when asked to', () => {
  assert.ok(matchesGlob(Buffer.from('MaxM*[A-C]'), Buffer.from('maxmemoryB'), 0, 10, true))
  assert.not(matchesGlob(Buffer.from('MAX'), Buffer.from('max')))
})

test('a part of the bytes is matched', () => {
  assert.ok(matchesGlob(Buffer.from('b*d'), Buffer.from('abcde'), 1, 4))
})

/** Returns how many bytes of the text a failing match reads. */
function readsOfMismatch(pattern: Buffer, text: string): number {
  let reads = 0
  const counting = new Proxy(Buffer.from(text), {
    get(bytes, index) {
      reads++
      return Reflect.get(bytes, index)
    },
  })
  assert.not(tryGlob(pattern, counting, 0, text.length))
  return reads
}

test('backtracking returns only to the last star, so many stars cost little', () => {
  const reads = readsOfMismatch(Buffer.from(`${'a*'.repeat(500)}b`), 'a'.repeat(20_000))
  assert.ok(reads <= 20_000, `${reads} reads`)
})

test('a match that takes more than 65,536 steps has no result', () => {
  const costly = Buffer.from(`*${'a'.repeat(500)}b*`)
  assert.ok(tryGlob(costly, Buffer.from(`${'a'.repeat(600)}bc`)))
  assert.is(tryGlob(costly, Buffer.from(`${'a'.repeat(1000)}bc`)), null)
  const classes = Buffer.from(`*${`[${'x'.repeat(90)}a]`.repeat(10)}b*`)
  assert.ok(tryGlob(classes, Buffer.from(`${'a'.repeat(20)}bc`)))
  assert.not(tryGlob(classes, Buffer.from(`${'a'.repeat(1000)}bc`)))
  assert.ok(tryGlob(Buffer.from('a'.repeat(1024)), Buffer.from('a'.repeat(1024))))
  const reads = readsOfMismatch(costly, 'a'.repeat(1024))
  assert.ok(reads <= 65_536, `${reads} reads`)
})

test('a long text matches a final star, and other stars with extra steps', () => {
  const text = Buffer.from(`${'a'.repeat(70_000)}b`)
  assert.ok(tryGlob(Buffer.from('a*'), text))
  assert.not(tryGlob(Buffer.from('*b'), text))
  assert.ok(tryGlob(Buffer.from('*b'), text, 0, text.length, false, text.length))
})

test('bytes above 127 and zero bytes are bytes like others', () => {
  assert.ok(matchesGlob(Buffer.from([0x00, 0x2a, 0xff]), Buffer.from([0x00, 0x80, 0x81, 0xff])))
})

test('backtracking covers the longest part after a star, which an escaped star does not end', () => {
  const lengths = { abcdef: 0, 'abcdef*': 0, 'abcdef*ab*abc*a': 3, '*a\\*b': 4, '*a[*]b': 5 }
  for (const [pattern, bytes] of Object.entries(lengths)) assert.is(backtrackBytes(Buffer.from(pattern)), bytes)
})

test.run()
