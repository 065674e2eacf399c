/** When each seed is contacted. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { type Seed, Seeds } from '../../../src/membership/gossip/seeds.ts'
import type { Destination } from '../../../src/membership/record.ts'

const test = suite('seeds')

const nobody = (): undefined => undefined
const at = (...addresses: string[]): Destination[] => addresses.map((address) => ({ address }))
const addressesOf = (seeds: readonly Seed[]): string[] => seeds.map(({ address }) => address)

/** Returns the times at which a seed without a response is contacted. */
function attempts(joined: boolean, untilMs: number): number[] {
  const seeds = new Seeds(new SeededRandom(1))
  seeds.replace(at('a:1'), 0)
  const times: number[] = []
  for (let nowMs = 0; nowMs < untilMs; nowMs += 10) {
    for (const seed of seeds.takeDue(nowMs, 9, nobody)) {
      times.push(nowMs)
      seeds.tried(seed, undefined, joined, nowMs)
    }
  }
  return times
}

function gaps(times: readonly number[]): number[] {
  return times.slice(1).map((time, i) => time - (times[i] as number))
}

test('before joining: immediately, after 100, 200, 400 ms and so on, then every 2 s', () => {
  const found = gaps(attempts(false, 60_000))
  for (const [i, wantedMs] of [100, 200, 400, 800, 1_600, 2_000, 2_000, 2_000].entries()) {
    const gapMs = found[i] as number
    assert.ok(gapMs >= wantedMs * 0.75 && gapMs <= wantedMs * 1.25 + 10, `${gapMs} ms for ${wantedMs}`)
  }
})

test('after joining: the first attempts are as fast, and later ones are 5 to 10 s apart', () => {
  const found = gaps(attempts(true, 120_000))
  assert.ok((found[0] as number) < 150)
  for (const gapMs of found.slice(5)) assert.ok(gapMs >= 5_000 && gapMs <= 10_010, `${gapMs} ms`)
})

test('a seed that is being contacted or has been met is skipped', () => {
  const seeds = new Seeds(new SeededRandom(1))
  seeds.replace(at('a:1', 'b:1', 'c:1'), 0)
  const due = seeds.takeDue(0, 9, ({ address }) => (address === 'b:1' ? 'b' : undefined))
  assert.equal(addressesOf(due), ['a:1', 'c:1'])
  assert.equal(addressesOf(seeds.takeDue(10_000, 9, nobody)), ['b:1'])
})

test('a seed admits the member that it names, or else the first one that responds or is live there', () => {
  const seeds = new Seeds(new SeededRandom(1))
  seeds.replace([{ address: 'a:1', name: 'named' }, ...at('b:1', 'c:1')], 0)
  for (const seed of seeds.takeDue(0, 9, ({ address }) => (address === 'c:1' ? 'live' : undefined)))
    seeds.tried(seed, 'first', true, 0)
  for (const seed of seeds.takeDue(60_000, 9, nobody)) seeds.tried(seed, 'second', true, 60_000)
  assert.equal(
    seeds.takeDue(120_000, 9, nobody).map(({ name, responder }) => [name, responder]),
    [
      ['named', undefined],
      ['first', 'first'],
      ['live', undefined],
    ],
  )
})

test('a new list keeps the backoff of its known seeds', () => {
  const seeds = new Seeds(new SeededRandom(1))
  seeds.replace(at('a:1'), 0)
  for (const seed of seeds.takeDue(0, 1, nobody)) seeds.tried(seed, undefined, false, 0)
  seeds.replace(at('a:1', 'b:1'), 1)
  assert.equal(addressesOf(seeds.takeDue(1, 9, nobody)), ['b:1'])
})

test.run()
