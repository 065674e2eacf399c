/** The simulation excuses nothing that the documentation does not allow. */
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { EXEMPTIONS } from './exemptions.ts'

const test = suite('simulation: exemptions')

const PAGE = new URL('../../../docs/concepts/consistency.md', import.meta.url)

for (const [name, sentence] of Object.entries(EXEMPTIONS)) {
  test(`the page on consistency has the sentence of the exemption "${name}"`, () => {
    assert.ok(readFileSync(PAGE, 'utf8').replace(/\s+/g, ' ').includes(sentence), sentence)
  })
}

test.run()
