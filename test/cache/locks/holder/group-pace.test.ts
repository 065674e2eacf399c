import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GroupPace } from '../../../../src/cache/locks/holder/group-pace.ts'
import { GROUP_RETURN_MS, MAX_HELD_MS } from '../../../../src/cache/options.ts'
import { FakeClock } from '../../../support/fake-clock.ts'

const test = suite('cache/locks/holder/group-pace')

function scene() {
  const clock = new FakeClock()
  const retries: number[] = []
  const pace = new GroupPace(clock, () => retries.push(clock.now()))
  const group = {}
  pace.started(group)
  return { clock, retries, pace, group }
}

test('a client that is alone never waits', () => {
  const { pace, group } = scene()
  pace.ended(group, 1)
  assert.ok(pace.mayBegin(1))
})

test('requests collect while the latest group runs, but not for ever', () => {
  const { clock, retries, pace } = scene()
  pace.ended({}, 0)
  assert.not(pace.mayBegin(1000))
  clock.advance(2 * MAX_HELD_MS)
  assert.equal([retries, pace.mayBegin(1)], [[MAX_HELD_MS], true])
})

test('the next group waits a moment for as many requests as were under way', () => {
  const { clock, retries, pace, group } = scene()
  pace.mayBegin(1)
  pace.ended(group, 3)
  assert.equal([pace.mayBegin(2), pace.mayBegin(3)], [false, true])
  clock.advance(2 * MAX_HELD_MS)
  assert.equal([retries, pace.mayBegin(2)], [[GROUP_RETURN_MS], true])
})

test.run()
