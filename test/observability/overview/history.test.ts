/** The history of one member: steps of cluster time, rates and durations. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { NO_MISSES } from '../../../src/model/removal-reason.ts'
import { type Counters, FIGURES, History, KEPT_SAMPLES, STEP_MS } from '../../../src/observability/overview/history.ts'
import { quantileOf } from '../../../src/observability/overview/quantile.ts'

const test = suite('monitoring: history')

const START_MS = STEP_MS * 1000

function counters(change: Partial<Counters>): Counters {
  const requests = { http: 0, resp: 0, text: 0, grpc: 0 }
  const none = {
    errors: 0,
    gets: 0,
    local: 0,
    forwarded: 0,
    crossZone: 0,
    hits: 0,
    misses: NO_MISSES,
    expired: 0,
    evicted: 0,
    cpuMs: 0,
    keys: 0,
    bytes: 0,
    maxBytes: 0,
    lagMs: 0,
  }
  return { requests, durations: [0, 0, 0], ...none, ...change }
}

test('a sample has the rates since the last one, and is taken once in each step', () => {
  const history = new History([0.001, 0.01])
  history.tick(START_MS + 10, () => counters({}))
  history.tick(START_MS + 4000, () => {
    throw new Error('the step has not ended')
  })
  history.tick(START_MS + STEP_MS + 10, () =>
    counters({ gets: 500, hits: 400, cpuMs: 1000, durations: [100, 0, 0], bytes: 123_456 }),
  )
  const [sample] = history.after(0)
  const figures = Object.fromEntries(FIGURES.map((name, i) => [name, sample?.[i + 1]]))
  assert.is(sample?.[0], 1001)
  assert.equal(
    [figures['gets'], figures['hits'], figures['cpu'], figures['p50'], figures['bytes']],
    [100, 80, 0.2, 0.5, 123_456],
  )
  assert.equal(history.after(1001), [])
})

test('errors are the last figure, and no rate of requests is negative', () => {
  const history = new History([1])
  history.tick(START_MS, () => counters({}))
  history.tick(START_MS + STEP_MS, () => counters({ errors: 50, requests: { http: 5, resp: -5, text: 0, grpc: 0 } }))
  const [, http, resp, ...others] = history.after(0)[0] ?? []
  assert.equal([http, resp, others.at(-1), FIGURES.at(-1)], [1, 0, 10, 'errors'])
})

test('a late sample applies to the steps since the last one, and a long pause is a gap', () => {
  const history = new History([1])
  for (const step of [0, 1, 4, 100]) history.tick(START_MS + step * STEP_MS, () => counters({ gets: step * 5 }))
  const steps = history.after(0).map(([step]) => step - 1000)
  assert.equal(steps, [1, 2, 3, 4, 94, 95, 96, 97, 98, 99, 100])
  assert.is(history.after(0)[2]?.[FIGURES.indexOf('gets') + 1], 1)
})

test('samples of the last 15 minutes are kept', () => {
  const history = new History([1])
  for (let step = 0; step <= KEPT_SAMPLES + 10; step++) history.tick(START_MS + step * STEP_MS, () => counters({}))
  assert.is(history.after(0).length, KEPT_SAMPLES)
  assert.is(history.after(0)[0]?.[0], 1011)
})

test('a quantile is interpolated within its bucket', () => {
  assert.is(quantileOf(0.5, [0, 0, 0], [1, 2]), null)
  assert.is(quantileOf(0.5, [10, 10, 0], [1, 2]), 1)
  assert.is(quantileOf(0.75, [10, 10, 0], [1, 2]), 1.5)
  assert.is(quantileOf(0.99, [0, 0, 5], [1, 2]), 2)
})

test.run()
