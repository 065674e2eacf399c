import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { isValidPatch, PatchWriter, patchedCopy } from '../../src/model/patch.ts'

const test = suite('patch')

function patchOf(length: number, offset: number): PatchWriter {
  const patch = new PatchWriter().begin(length)
  patch.put(offset, Buffer.from('xy'), 0, 2)
  return patch
}

test('a patch has the format that logs on disk contain, and fills a gap with zeros', () => {
  const patch = patchOf(5, 3)
  assert.is(patch.command.toString('hex', 0, patch.end), 'ff0000000500000003000000027879')
  assert.is(patchedCopy(patch, Buffer.from('ab')).toString(), 'ab\0xy')
})

test('a patch is invalid if it writes beyond the string, shortens it or is incomplete', () => {
  const { command, end } = patchOf(5, 3)
  assert.ok(isValidPatch({ command, start: 0, end }, 5))
  assert.not(isValidPatch({ command, start: 0, end }, 6))
  assert.not(isValidPatch({ command, start: 0, end: end - 1 }, 5))
  assert.not(isValidPatch(patchOf(5, 4), 5))
})

test.run()
