import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALSO_CI, ALSO_QUICK, LONG_SIMULATIONS, NOT_QUICK, type Tier, testFiles } from './tiers.ts'

const test = suite('tiers')

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

function filesOf(tier: Tier, ...filters: readonly string[]): string[] {
  return testFiles(ROOT, tier, filters)
}

test('quick and added together have all files', () => {
  assert.equal([...new Set([...filesOf('quick'), ...filesOf('added')])].sort(), filesOf('all').sort())
})

test('ci has all of quick, and leaves out only real processes, the model check and long simulations', () => {
  const [quick, ci] = [filesOf('quick'), filesOf('ci')]
  for (const file of filesOf('all').filter((file) => !ci.includes(file))) {
    assert.not.ok(quick.includes(file), file)
    if (LONG_SIMULATIONS.includes(file)) continue
    assert.match(
      file,
      /^test\/(integration\/|model-check\/|namespaces\/|simulation\/(mutants-|chaos-(3|4|once|replay)\.))/,
    )
  }
})

test('every file that is listed by name exists', () => {
  const all = filesOf('all')
  for (const file of [...ALSO_CI, ...ALSO_QUICK, ...NOT_QUICK, ...LONG_SIMULATIONS]) assert.ok(all.includes(file), file)
})

test('a filter finds files of any tier', () => {
  assert.equal(filesOf('quick', 'simulation/mutants-1'), ['test/simulation/mutants-1.test.ts'])
})

test.run()
