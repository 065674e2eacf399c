import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Background } from '../../src/lib/background.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('background')

const TOTAL_MS = 4000

/** Time also passes while a step works. */
class WorkingClock extends FakeClock {
  workedMs = 0

  override now(): number {
    return super.now() + this.workedMs
  }
}

/** Runs endless jobs with steps of these lengths. Returns each one's share of the time in %. */
function shares(stepsMs: readonly number[], requestsUntilMs: number): number[] {
  const clock = new WorkingClock()
  const background = new Background(clock, () => Math.min(clock.now(), requestsUntilMs))
  const jobs = stepsMs.map((stepMs) => {
    const job = { workedMs: 0 }
    const step = (): void => {
      clock.workedMs += stepMs
      job.workedMs += stepMs
      if (clock.now() < TOTAL_MS) background.run(step)
    }
    background.run(step)
    return job
  })
  clock.advance(TOTAL_MS)
  return jobs.map(({ workedMs }) => Math.round((100 * workedMs) / TOTAL_MS))
}

test('while requests arrive, all jobs share a tenth of the time', () => {
  assert.equal(shares([0.5], TOTAL_MS), [10])
  assert.equal(shares([0.1], TOTAL_MS), [10])
  assert.equal(shares([0.5, 0.5], TOTAL_MS), [5, 5])
})

test('without requests, the jobs get all of the time', () => {
  assert.equal(shares([1, 1], 0), [50, 50])
  assert.equal(shares([0.5], TOTAL_MS / 2), [53])
})

test('a long step does not lengthen the pause after it', () => {
  assert.equal(shares([5], TOTAL_MS), [50])
})

test.run()
