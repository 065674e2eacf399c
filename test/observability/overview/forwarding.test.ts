/** The share of forwarded requests, and its hint. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type ForwardingInput, forwardingOf } from '../../../src/observability/overview/forwarding.ts'
import { FIGURES, type Sample, STEP_MS } from '../../../src/observability/overview/history.ts'

const test = suite('forwarding')

const NOW = { nowMs: 100 * STEP_MS, members: 3, replicas: 1, maxStaleMs: 0, isSharded: true, primaryService: null }

function sample(step: number, figures: Partial<Record<(typeof FIGURES)[number], number>>): Sample {
  return [step, ...FIGURES.map((name) => figures[name] ?? 0)]
}

test('the shares are those of all members in the last minute', () => {
  const old = sample(88, { forwarded: 1000 })
  const samples = [old, sample(89, { local: 50 }), sample(100, { local: 40, forwarded: 10, crossZone: 5 })]
  assert.equal(forwardingOf({ ...NOW, samples }), { share: 0.1, crossZoneShare: 0.05, hint: null })
  assert.is(forwardingOf({ ...NOW, samples: [old] }), null)
})

test('the hint names the next option that would help', () => {
  const samples = [sample(100, { local: 1, forwarded: 2 })]
  const hint = (options: Partial<ForwardingInput>): string => forwardingOf({ ...NOW, samples, ...options })?.hint ?? ''
  assert.match(hint({}), 'set maxStaleMs')
  assert.match(hint({ maxStaleMs: 1000 }), 'replicas=all')
  assert.match(hint({ maxStaleMs: 1000, replicas: 2 }), 'Writes need the primary')
  assert.match(hint({ isSharded: false }), /CPU. Connect clients to the primary.$/)
  assert.match(hint({ isSharded: false, primaryService: 'jobs-primary' }), 'the Service jobs-primary')
})

test.run()
