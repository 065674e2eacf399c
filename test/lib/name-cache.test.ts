import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MalformedError } from '../../src/lib/bytes.ts'
import { NameCache } from '../../src/lib/name-cache.ts'

const test = suite('name cache')

test('names are read correctly in any order', () => {
  const names = new NameCache()
  const bytes = Buffer.from('onetwoöne')
  assert.is(names.nameAt(bytes, 0, 3), 'one')
  assert.is(names.nameAt(bytes, 3, 3), 'two')
  assert.is(names.nameAt(bytes, 3, 3), 'two')
  assert.is(names.nameAt(bytes, 6, 4), 'öne')
  assert.is(names.nameAt(bytes, 0, 0), '')
  assert.equal(names.bytesOf('öne'), Buffer.from('öne'))
  assert.equal(names.bytesOf(''), Buffer.alloc(0))
})

test('the same name again allocates nothing', () => {
  const names = new NameCache()
  assert.is(names.bytesOf('one'), names.bytesOf('one'))
})

test('bytes that are not UTF-8 are an error, and the cached name stays', () => {
  const names = new NameCache()
  const known = names.bytesOf('one')
  assert.throws(
    () => names.nameAt(Buffer.of(0x61, 0xff), 0, 2),
    (error: Error) => error instanceof MalformedError,
  )
  assert.is(names.bytesOf('one'), known)
})

test('names with the same ending do not get mixed up', () => {
  const names = new NameCache()
  for (const name of ['a-1', 'b-1', 'b-1-1', 'b-1', 'a', ''])
    assert.is(names.nameAt(Buffer.from(name), 0, name.length), name)
  for (const name of ['a-1', 'b-1']) assert.is(String(names.bytesOf(name)), name)
})

test.run()
