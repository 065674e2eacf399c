/** The simulation of requests with several keys is repeatable, and knows the real replies. */
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KINDS, type Kind } from './kinds.ts'
import { severalKeys } from './scenario.ts'

const test = suite('simulation: scenario for several keys')

/** A script without keys can use any slot. */
const kinds = (Object.keys(KINDS) as Kind[]).filter((kind) => !/keyless|exec-stopped/.test(kind))

for (const fault of ['none', 'kill', 'pause'] as const)
  test(`requests within one slot keep the promise, with the fault ${fault}`, () => {
    const { plan, story, answers } = severalKeys(4, { fault, kinds, oneSlot: true })
    assert.is(story[0], undefined, plan)
    assert.is(answers['unknown'] !== undefined, fault !== 'none', JSON.stringify(answers))
  })

test('a seed has the same trace each time, and another seed has another', () => {
  const [one, same, other] = [1, 1, 2].map(
    (seed) => severalKeys(seed, { fault: 'kill', kinds: ['set', 'mset', 'post-get'] }).trace,
  )
  assert.equal([one === same, one === other], [true, false])
})

test.run()
