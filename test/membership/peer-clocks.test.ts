/** Clocks of other members, measured by acks of probes. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PeerClocks } from '../../src/membership/peer-clocks.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { record } from './samples.ts'

const test = suite('peer clocks')

const LIFE = { name: 'a-0', generation: 5 }
const LIVE = [record(LIFE)]
const TOLD = { clockMs: 10_000, wallMs: 20_000, settled: true }

test('the clock is assumed to be read half-way between ping and ack', () => {
  const clocks = new PeerClocks(new FakeClock())
  clocks.onAck(LIFE, TOLD, 1_000, 1_100)
  assert.equal(clocks.of(LIVE), [
    { ...LIFE, clockOffsetMs: 8_950, wallOffsetMs: 18_950, settled: true, heardMs: 1_100 },
  ])
})

test('a response that took more than 500 ms is ignored', () => {
  const clocks = new PeerClocks(new FakeClock())
  clocks.onAck(LIFE, TOLD, 1_000, 1_501)
  assert.equal(clocks.of(LIVE), [])
  clocks.onAck(LIFE, TOLD, 1_000, 1_500)
  assert.is(clocks.of(LIVE).length, 1)
})

test('the last ack counts, for the same process and for a newer one', () => {
  const clocks = new PeerClocks(new FakeClock())
  for (const [generation, settled] of [
    [5, false],
    [5, true],
    [6, false],
  ] as const) {
    clocks.onAck({ ...LIFE, generation }, { ...TOLD, settled }, 0, 1)
    assert.equal(
      clocks.of([record({ ...LIFE, generation })]).map((clock) => [clock.generation, clock.settled]),
      [[generation, settled]],
    )
  }
})

test('only the clocks of live members are returned, with their current generations', () => {
  const clocks = new PeerClocks(new FakeClock())
  clocks.onAck(LIFE, TOLD, 0, 1)
  clocks.onAck({ name: 'b-0', generation: 1 }, TOLD, 0, 1)
  assert.equal(
    clocks.of([...LIVE, record({ name: 'b-0', generation: 2 })]).map(({ name }) => name),
    ['a-0'],
  )
  assert.equal(clocks.of([]), [])
  assert.equal(clocks.of(LIVE), [])
})

test.run()
