/** A third of the mutants: see chaos/mutant-suite.ts. */
import * as assert from 'uvu/assert'
import { mutantSuite } from './chaos/mutant-suite.ts'
import { rewrite } from './chaos/rewrites.ts'

const test = mutantSuite(1)

test('a rewrite whose snippet is missing or occurs twice is refused', () => {
  for (const find of ['no such thing', 'const'])
    assert.throws(() => rewrite([{ file: 'node/node.ts', find, replace: '' }]), /a rewrite looks for one/)
})

test.run()
