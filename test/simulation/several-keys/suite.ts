/** Seeds as a suite. Consecutive seeds have a kill, a pause, a rolling update and no fault. */
import '../../support/few-slots.ts'
import { suite, type Test } from 'uvu'
import * as assert from 'uvu/assert'
import { severalKeys } from './scenario.ts'

/** Of the 60 histories of a seed with a kill or a pause. More would hide violations. */
const MAX_UNDECIDED = 3

export function severalKeysSuite(seeds: readonly number[]): Test {
  const test = suite('simulation: several keys')
  for (const seed of seeds) {
    test(`the requests of seed ${seed} take one instant, or end whole or absent after a fault`, () => {
      const { plan, story, exemptions } = severalKeys(seed)
      const replay = `npm run simulate -- --several-keys --seed ${seed} --trace`
      assert.ok(story.length === 0, `${plan}\n${story[0]}\n${replay}`)
      assert.ok((exemptions['undecided'] ?? 0) <= MAX_UNDECIDED, plan)
    })
  }
  return test
}
