/** Time history: which stamps are certainly older than a span of monotonic time. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TimeHistory } from '../../src/model/time-history.ts'

const test = suite('time history')

function steppedAt200(byMs: number): TimeHistory {
  const history = new TimeHistory(100)
  history.record(0, 5000)
  history.record(200, 5000 + byMs)
  return history
}

test('nothing is old before the history is as long as the span', () => {
  const history = new TimeHistory(100)
  assert.is(history.earliestMs(1000, 100), Number.NEGATIVE_INFINITY)
  history.record(1000, 5000)
  assert.equal([history.earliestMs(1099, 100), history.earliestMs(1100, 100)], [Number.NEGATIVE_INFINITY, 6000])
})

test('a step forward has no effect until the span has passed', () => {
  const history = steppedAt200(9000)
  history.record(299, 14_000)
  assert.equal([history.earliestMs(299, 100), history.earliestMs(300, 100)], [5199, 14_200])
  assert.is(history.earliestMs(299, 10), 14_289)
})

test('after a step back, no stamp of the new time is old', () => {
  const history = steppedAt200(-3000)
  assert.equal([history.earliestMs(250, 100), history.earliestMs(350, 100)], [2200, 2250])
})

test.run()
