/** Seeds as suites. Several test files share them, so that they run in parallel. */
import '../../support/few-slots.ts'
import { suite, type Test } from 'uvu'
import * as assert from 'uvu/assert'
import { chaos } from './chaos.ts'

/** Seeds above 200 that once violated an invariant, with the cause. */
const ONCE: ReadonlyMap<number, string> = new Map([
  [794, 'a copy without a stream counted as in sync after its isolated member had taken over the slot'],
  [808, 'a deposed primary accepted the acknowledgement of a replica that followed the new primary'],
  [1196, 'a temporary replica was not told that its stream had ended, and reported its copy as in sync permanently'],
  [
    2040,
    'a transferred minority term lost against an earlier quorum term, and each member took the other for the owner',
  ],
  [2604, 'an isolated member did not count the successor of a deleted pod, and took itself for one of two'],
  [10979, 'gossip about live members kept the write log from being trimmed, and a later partition evicted old keys'],
  [32015, 'a replica kept an earlier quorum term of a live member, which then deposed its own successor'],
  [40777, 'a majority lease lapsed during a scale-up, between the lock and the commit of a transaction'],
  [40863, 'a member that had left took slots over, so their next primary took its complete copy for outdated'],
  [501512, 'a member that had just become isolated took slots as soon as their owner had been silent for five seconds'],
  [831773, 'a member learned an earlier term of its own, and began no failover until its view changed'],
  [982047, 'members exited to get a higher generation after a step back of the clocks, and nothing restarted them'],
  [1224516, 'a silent replica got no substitute, because the only other member was leaving'],
  [100145, 'a write just after a transfer did not wait for the old primary, which alone could confirm it'],
  [120982, 'a member that started a slot empty reported its earlier writes as conflicts'],
  [121379, 'after a ballot, a former primary without a copy reported the writes that it had handed over'],
  [121610, 'a minority reported writes from before its own failover to the primary that had them'],
  [122802, 'a member that had been deaf took over the slots of a primary that only it considered dead'],
])

/** One test for each seed. */
export function chaosSuite(from: number, to: number): Test {
  const test = suite(`simulation: chaos, seeds ${from} to ${to}`)
  for (let seed = from; seed <= to; seed++) {
    test(`members, clients and faults of seed ${seed} break no invariant, and converge`, () => hold(seed))
  }
  return test
}

/** One test for each seed that failed once. */
export function onceSuite(): Test {
  const test = suite('simulation: chaos, seeds that failed once')
  for (const [seed, how] of ONCE) test(`seed ${seed} breaks no invariant any more: ${how}`, () => hold(seed))
  return test
}

function hold(seed: number): void {
  const { plan, story, trace } = chaos(seed)
  assert.is(story.slice(0, 5).join('\n'), '', `${plan}\ntrace ${trace}; npm run simulate -- --seed ${seed} --trace`)
}

/** The same seed is the same run. */
export function replaySuite(): Test {
  const test = suite('simulation: chaos, replayed')
  for (const seed of [1, 2, 3, 5, 38]) {
    test(`seed ${seed} has the same trace each time`, () => {
      const [one, other] = [chaos(seed), chaos(seed)]
      assert.is(one.trace, other.trace)
      assert.is(one.events, other.events)
      assert.ok(one.events > 1000, `${one.events} events`)
    })
  }
  test('another seed has another trace', () => {
    assert.is.not(chaos(1).trace, chaos(9).trace)
  })
  return test
}
