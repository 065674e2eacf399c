/** Seeds as suites. Several test files share them, so that they run in parallel. */
import '../../support/few-slots.ts'
import { suite, type Test } from 'uvu'
import * as assert from 'uvu/assert'
import { chaos } from './chaos.ts'

/** Seeds above 200 that once violated an invariant, with the cause. */
const ONCE: ReadonlyMap<number, string> = new Map([
  [252, 'a candidate took over slots whose owner had returned during the fetch'],
  [394, 'a deposed primary took its old copy for in sync when the partition ended, and deleted keys returned'],
  [634, 'a primary crashed before its replicas had the watermark of a purged tombstone, and the deleted key returned'],
  [762, 'the last write of a suspended member arrived late in its stream, and a deleted key returned'],
  [794, 'a copy without a stream counted as in sync after its isolated member had taken over the slot'],
  [808, 'a deposed primary accepted the acknowledgement of a replica that followed the new primary'],
  [
    866,
    'a member that was deposed during a pause became the owner again when its successor was declared dead, without the newer writes',
  ],
  [1196, 'a temporary replica was not told that its stream had ended, and reported its copy as in sync permanently'],
  [1895, 'a member executed a deletion after a pause with the time at which the pause began, and the key returned'],
  [501512, 'a member that had just become isolated took slots as soon as their owner had been silent for five seconds'],
  [600296, 'the same, after a pause'],
  [
    610386,
    'a candidate called its copy in sync although the primary was alive and had not been heard for eight seconds',
  ],
  [975437, 'with refuse, a member that a quorum confirmed accepted writes under a minority term'],
  [976623, 'a member that had just become isolated took slots at once, on its last confirmations'],
  [740302, 'the new primary confirmed a deletion of a deposed one, which it discarded'],
  [
    960000,
    'a member took over the slots of an unreachable one and transferred them, which the check took for a failed transfer',
  ],
  [
    1101327,
    'a member that was suspended gave a new write the time at which the pause began, and an older one replaced it',
  ],
  [
    2040,
    'a transferred minority term lost against an earlier quorum term of the sender, and each member took the other for the owner',
  ],
  [880, 'a snapshot lacked a purged tombstone and had an earlier checkpoint, so an old volume brought the key back'],
  [1860, 'a drop frame removed an entry from a copy that had not been merged yet'],
  [2101, 'a primary evicted an entry and crashed, and the older value of a paused member returned'],
  [2604, 'an isolated member did not count the successor of a deleted pod, and took itself for one of two'],
  [10026, 'a minority built a value from a missing key, and that won against a write just after the cut'],
  [30582, 'the rule for another prefix made a leased fill newer than a deletion'],
  [40777, 'a majority lease lapsed during a scale-up, between the lock and the commit of a transaction'],
  [831773, 'a member learned an earlier term of its own, and began no failover until its view changed'],
  [40898, 'a drop frame raised the watermark of a replica, which then discarded the only copy'],
  [921885, 'an in-sync copy evicted the last entry of its stream, and then discarded all older ones'],
  [943694, 'a candidate took over after its fetch without asking the members that had returned meanwhile'],
  [960565, 'a candidate discarded what it had fetched from a temporary replica that had evicted another key'],
  [982047, 'members exited to get a higher generation after a step back of the clocks, and nothing restarted them'],
  [982638, 'a paused member never heard of its successors, and their volumes discarded the writes that it lacked'],
  [987418, 'the check asked for copies of a purged tombstone that had taken the place of a discarded entry'],
  [988536, 'a copy that the new owner had never streamed took over, and its change beat the writes that it lacked'],
  [990005, 'the check asked for an unconfirmed write that an isolated member had evicted before its crash'],
  [1201710, 'the check dated a partition from an earlier reset, before the end of the only replica'],
  [1210147, 'the check counted a member for a majority that Kubernetes had scaled down behind a partition'],
  [1220462, 'the check asked for copies of unconfirmed writes of a member that had crashed in a minority'],
  [1224115, 'a flush added its margin to that of an invalidation, and deleted a later write of the other side'],
  [1224516, 'a silent replica got no substitute, because the only other member was leaving'],
  [2103423, 'the checker took an outdated tombstone of a former replica for a copy of a later deletion'],
  [2107802, 'the checker ordered two concurrent SETs with the same stamp by their writers, although one was changed'],
  [2111659, 'the checker excused a write that returned with a volume, but not the next change of its value'],
  [2114414, 'the checker asked for a change whose only replica had crashed unnoticed, just before a partition'],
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
