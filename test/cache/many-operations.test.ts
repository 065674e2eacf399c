/** How the operations of one long request are begun. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { beginEach } from '../../src/cache/many-operations.ts'
import { BusyClock } from '../support/busy-clock.ts'

const test = suite('many operations')

/** Each task notes the end of the step in which it began. That is `Infinity` outside the queue. */
function run(count: number, finishesAtOnce: boolean, lookMs: number = 0) {
  const clock = Object.assign(new BusyClock(), { lookMs })
  const seen = { stepEnds: [] as number[], open: [] as (() => void)[], done: 0 }
  const begin = (_: number, onFinish: () => void): boolean => {
    seen.stepEnds.push(clock.queue.stepEndMs)
    if (finishesAtOnce) onFinish()
    else seen.open.push(onFinish)
    return true
  }
  beginEach(clock, count, begin, () => seen.done++)
  const perStep = (): number[] => [...Map.groupBy(seen.stepEnds, (ms) => ms).values()].map(({ length }) => length)
  return { clock, seen, perStep }
}

test('at most 500 tasks begin in one step, even if they finish at once', () => {
  const { clock, seen, perStep } = run(1100, true)
  clock.advance(100)
  assert.equal([perStep(), seen.done], [[500, 500, 100], 1])
})

test('a step ends with its time slice, but begins at least one task', () => {
  const { clock, seen, perStep } = run(3, true, 5)
  clock.advance(100)
  assert.equal([perStep(), seen.done], [[1, 1, 1], 1])
})

test('finished tasks are replaced in one step of the request queue, and the last one ends the request', () => {
  const { clock, seen, perStep } = run(510, false)
  for (const [finished, expected, done] of [
    [0, [500], 0],
    [4, [500, 4], 0],
    [500, [500, 4, 6], 0],
    [5, [500, 4, 6], 0],
    [1, [500, 4, 6], 1],
  ] as const) {
    for (const finish of seen.open.splice(0, finished)) finish()
    clock.advance(1)
    assert.is(clock.pending, 0)
    assert.equal([perStep(), seen.done], [expected, done])
  }
})

test('a task that cannot begin is tried again after another one has finished', () => {
  const clock = new BusyClock()
  const [tried, open] = [[] as number[], [] as (() => void)[]]
  const begin = (index: number, onFinish: () => void): boolean => tried.push(index) !== 2 && open.push(onFinish) > 0
  beginEach(clock, 2, begin, () => tried.push(-1))
  open.pop()?.()
  clock.advance(100)
  open.pop()?.()
  assert.equal(tried, [0, 1, 1, -1])
})

test.run()
