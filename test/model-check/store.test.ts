/** The model of a store loses no write, and loses one in each mutant. */
import { spawnSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DECISIONS, RULES } from './mutants.ts'

const test = suite('model of a store')

function check(mutant: string = ''): string {
  const { stdout, stderr } = spawnSync(process.execPath, [`${import.meta.dirname}/run.ts`, '5', mutant])
  return `${stdout}${stderr}`
}

test('no history of five steps loses a write', () => assert.match(check(), '1 passed, 0 failed'))

for (const mutant of [...RULES, ...Object.keys(DECISIONS)])
  test(`the model finds the mutant "${mutant}"`, () => assert.match(check(mutant), '0 passed, 1 failed'))

test.run()
