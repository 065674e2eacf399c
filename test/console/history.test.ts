/** The charts of the console keep the samples of the last 15 minutes. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { History } from '../../packages/console/src/history.ts'

const test = suite('console history')

test('a member that restarts stays in the earlier sums', () => {
  const history = new History()
  for (const [step, names] of [['a', 'b'], ['a'], ['a', 'b'], ['a', 'b']].entries()) {
    const samples = Object.fromEntries(names.map((name) => [name, [[step, 10] as const]]))
    history.add({ samples, figures: ['http'], stepMs: 5000 })
  }
  assert.equal(history.sum('http').slice(-3), [20, 10, 20])
})

test.run()
