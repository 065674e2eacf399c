/** When a starting replica of a store waits for an in-sync set, and a write for a sync. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HybridClock } from '../../../src/model/hybrid-clock.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import type { Context } from '../../../src/replication/core/context.ts'
import { InSyncSets } from '../../../src/replication/replicas/in-sync-sets.ts'
import type { Replicas } from '../../../src/replication/replicas/replicas.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { term } from '../../support/terms.ts'
import { FakeNetwork, peer } from '../fakes.ts'

const test = suite('in-sync sets')

type Lease = ConstructorParameters<typeof InSyncSets>[2]

const TERM = term('primary', 2)
const LISTED = { ms: 3, counter: 0, term: TERM, members: ['primary', 'me'], voters: 3 }
const USUAL = { partition: 'refuse', refusesWrites: false, isNeeded: true, set: null, since: 'running' } as const

for (const [waits, rule, changes] of [
  [true, 'without a set', {}],
  [false, 'once it is listed', { set: LISTED }],
  [true, 'if the set lists only others', { set: { ...LISTED, members: ['primary'] } }],
  [true, 'if the set lists an earlier process', { set: LISTED, since: 'crashed' }],
  [true, 'if the set is of another history', { set: { ...LISTED, term: term('primary', 1) } }],
  [false, 'in a cache', { partition: 'serve' }],
  [false, 'without a quorum', { refusesWrites: true }],
  [false, 'if its primary asks for no lease', { isNeeded: false }],
] as const)
  test(`a replica ${waits ? 'waits' : 'does not wait'} ${rule}`, () => {
    const { partition, refusesWrites, isNeeded, set, since } = { ...USUAL, ...changes }
    const clock = new FakeClock()
    const calls = new FakeNetwork(clock).join(peer('me'))
    const context = { clock, calls, partition, self: () => peer('me'), table: { knownTerm: () => TERM } }
    const lease = { refusesWrites, isNeededBy: () => isNeeded } as unknown as Lease
    const sets = new InSyncSets(context as unknown as Context, {} as Replicas, lease)
    sets.restored(0, set, since)
    assert.is(sets.awaitsListing(0), waits)
  })

test('a write waits for a sync as soon as a set without a replica is proposed', () => {
  const clock = new FakeClock()
  const events: string[] = []
  const rangeEnd = (_from: number, to: number): number => to
  const context = {
    clock,
    calls: new FakeNetwork(clock).join(peer('primary')),
    hybrid: new HybridClock(clock),
    partition: 'refuse',
    self: () => peer('primary'),
    isFenced: () => false,
    view: () => ({ size: 3 }),
    members: { voters: () => ({ mayRun: { size: 3 } }) },
    store: { log: { whenSynced: () => events.push('sync') } },
    table: {
      primariesByTerm: () => [[TERM, SlotSet.all()]],
      termRangeEnd: rangeEnd,
      // No proposal is sent to the other members, so none is recorded.
      primarySlots: new SlotSet(),
    },
  }
  const replicas = { all: () => [], of: () => [], rangeEnd } as unknown as Replicas
  const sets = new InSyncSets(context as unknown as Context, replicas, { isQuorum: () => true } as unknown as Lease)
  sets.restored(0, LISTED, 'running')
  sets.whenDurable(0, 100, () => events.push('durable'))
  sets.review()
  sets.whenDurable(0, 100, () => events.push('durable'))
  assert.equal([events, sets.of(0)], [['durable', 'sync'], LISTED])
})

test('only a store with a volume waits for a sync, and only while no replica is listed', () => {
  const alone = { ...LISTED, members: ['primary'] }
  for (const [expected, set, partition, hasVolume] of [
    ['sync', alone, 'refuse', true],
    ['sync', null, 'refuse', true],
    ['durable', LISTED, 'refuse', true],
    ['durable', alone, 'serve', true],
    ['durable', alone, 'refuse', false],
  ] as const) {
    const clock = new FakeClock()
    const events: string[] = []
    const store = { log: hasVolume ? { whenSynced: () => events.push('sync') } : null }
    const context = { clock, calls: new FakeNetwork(clock).join(peer('primary')), partition, store }
    const sets = new InSyncSets(context as unknown as Context, {} as Replicas, {} as Lease)
    sets.restored(0, set, 'running')
    sets.whenDurable(0, 100, () => events.push('durable'))
    assert.equal(events, [expected])
  }
})

test.run()
