/** When a member may answer a whole search from its copies. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Counters } from '../../src/cache/counters.ts'
import { ReplicaReads } from '../../src/cache/replica-reads.ts'
import { NO_BYTES } from '../../src/lib/bytes.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { FakeMember, FakeNetwork } from './fakes.ts'

const test = suite('replica reads')

const NEVER = Number.NEGATIVE_INFINITY

/** A member with two streams, whose slots 1 and 2 are stale by 0 and by `staleMs`. */
function scene(changes: Partial<FakeMember> = {}, staleMs: number = 0) {
  const clock = new FakeClock()
  clock.advance(1000)
  const refreshed: number[] = []
  const streams = { slotPerStream: () => [1, 2], refreshCopy: (slot: number) => refreshed.push(slot) }
  const member = Object.assign(new FakeMember('a', new FakeNetwork(clock)), streams, changes)
  member.stale.set(1, 0).set(2, staleMs)
  const counters = new Counters()
  const reads = new ReplicaReads(member.context(), { isInOtherZone: (name) => name === 'far' }, counters)
  return { member, reads, refreshed, counters }
}

for (const [rule, mayRead, maxStaleMs, changes] of [
  ['fresh copies of all slots are enough', true, 100, {}],
  ['a missing copy prevents it', false, 100, { slotPerStream: () => null }],
  ['no copy is fresh enough for a client that accepts no staleness', false, 0, {}],
  ['the primary of all slots needs no staleness', true, 0, { slotPerStream: () => [] }],
  ['a fence prevents it', false, 100, { fenced: true }],
  ['a locked slot prevents it', false, 100, { locked: new Set([3]) }],
  ['an unconfirmed slot prevents it', false, 100, { hasUnconfirmedSlots: true }],
] as const)
  test(`a search of the copies: ${rule}`, () =>
    assert.is(scene(changes).reads.mayReadAllHere(maxStaleMs, NEVER), mayRead))

test('each copy must be within the limit and younger than the last write, and is refreshed from half of that', () => {
  for (const [staleMs, writtenMs, mayRead, slots] of [
    [50, NEVER, true, []],
    [100, NEVER, true, [2]],
    [101, NEVER, false, [2]],
    [50, 990, false, [2]],
  ] as const) {
    const { reads, refreshed } = scene({}, staleMs)
    assert.equal([reads.mayReadAllHere(100, writtenMs), refreshed], [mayRead, slots])
  }
})

test('a write counts for its slot, and for the searches that its keys match, or for all if they are unknown', () => {
  for (const keys of [[Buffer.from('a')], null]) {
    const { reads } = scene({}, 50)
    reads.written(2, keys, 990)
    const sees = (prefix: string): boolean => reads.lastWrittenMs(Buffer.from(prefix), NO_BYTES, 100) === 990
    assert.equal([reads.mayReadHere(2, 100), sees('a'), sees('b')], [false, true, keys === null])
  }
})

test('only requests to another zone count as crossing zones', () => {
  const { reads, counters } = scene()
  reads.countForwarded('near', 3)
  reads.countForwarded('far', 2)
  assert.equal([counters.forwardedTotal, counters.crossZoneTotal], [5, 2])
})

test.run()
