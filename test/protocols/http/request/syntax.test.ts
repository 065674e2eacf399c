/** Rare but valid forms of request targets and lists. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseEntityTags } from '../../../../src/protocols/http/request/entity-tag.ts'
import { localTarget } from '../../../../src/protocols/http/request/request-target.ts'

const test = suite('request syntax')

test('an absolute target without a path is the root', () => {
  const targets = ['http://host', 'http://host?a=1', 'http://host/', 'https://host:1//a']
  assert.equal(targets.map(localTarget), ['/', '/?a=1', '/', '//a'])
})

test('empty elements in a list of entity tags are skipped, but the list needs a tag', () => {
  assert.equal([...parseEntityTags('If-Match', ', "a", ,W/"b" , ').tags], ['"a"', '"b"'])
  for (const text of ['', ',', '"a" "b"', '"a", b']) assert.throws(() => parseEntityTags('If-Match', text), /must be/)
})

test.run()
