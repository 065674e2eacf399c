/** The model of a store loses no write, and loses one without any rule of the protocol. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { explore, RULES } from './store.ts'

const test = suite('model of a store')

const STEPS = 5

test(`no history of ${STEPS} steps loses a write`, () => {
  assert.equal(explore(STEPS).counterexample, null)
})

for (const rule of RULES)
  test(`a write is lost without the rule "${rule}"`, () => assert.ok(explore(STEPS, rule).counterexample))

test.run()
