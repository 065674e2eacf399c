/** Majority lease: when a confirmation counts, and when it no longer does. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CallKind } from '../../../src/generated/peer.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { SlotTable } from '../../../src/replication/core/slot-table.ts'
import { LEASE_MS, PROMISE_MS, REFUSE_AFTER_MS } from '../../../src/replication/options.ts'
import { MajorityLease } from '../../../src/replication/ownership/majority-lease.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { ALL_LIVE, contextOf, FakeNetwork, peer, term } from '../fakes.ts'

const test = suite('majority lease')

const SLOT = 7

/** A primary and one other of three voters, whose responses wait until the test sends them. */
function scene(routesChanged: () => void = () => {}) {
  const clock = new FakeClock()
  const network = new FakeNetwork(clock)
  const present = ['me', 'voter'].map((name) => ({ ...peer(name), leaving: false }))
  const view = new ClusterView({ ringNames: ['me', 'voter', 'absent'], present, confirmedGone: [], replicas: 1 })
  const mayRun = new Map(view.ring.names.map((name) => [name, true]))
  const members = { ...ALL_LIVE, voters: () => ({ mayRun, isLoaded: true }) }
  const start = (name: string) => {
    const ignore = (): void => {}
    const table = new SlotTable({
      isGone: () => false,
      nowMs: () => clock.now(),
      routesChanged: ignore,
      publicationChanged: ignore,
      onDeposed: ignore,
      onHistoryChanged: ignore,
    })
    const calls = network.join(peer(name))
    const parts = { self: () => peer(name), clock, calls, table, view: () => view, members, routesChanged }
    return { table, calls, lease: new MajorityLease(contextOf({ ...parts, partition: 'refuse' })) }
  }
  const [{ lease, table }, voter] = [start('me'), start('voter')]
  table.take(SLOT, term('me', 1))
  voter.table.adopt(SLOT, term('me', 1))
  const responses: (() => void)[] = []
  const confirm = voter.calls.handlers.get(CallKind.CONFIRM_SLOTS)
  voter.calls.handle(CallKind.CONFIRM_SLOTS, (from, body, respond) =>
    confirm?.(from, body, (response) => responses.push(() => respond?.(response))),
  )
  clock.advance(PROMISE_MS)
  lease.tick()
  const respond = (): void => {
    responses.shift()?.()
    clock.advance(1)
  }
  return { clock, lease, table, respond }
}

test('a late confirmation is valid only for what is left of the lease since its request', () => {
  const { clock, lease, respond } = scene()
  clock.advance(LEASE_MS - 100)
  assert.equal([lease.delays(SLOT), lease.delaysAny], [true, true])
  respond()
  assert.equal([lease.delays(SLOT), lease.delaysAny], [false, false])
  clock.advance(99)
  assert.equal([lease.delays(SLOT), lease.delaysAny], [true, true])
})

test('waiting requests are retried as soon as the lease is held, so that no new request overtakes them', () => {
  const delayed: boolean[] = []
  const { clock, lease, respond } = scene(() => delayed.push(lease.delays(SLOT)))
  clock.advance(10)
  assert.equal(delayed, [])
  respond()
  assert.equal(delayed, [false])
})

test('a confirmation does not count for a slot that was given up and taken back meanwhile', () => {
  const { clock, lease, table, respond } = scene()
  clock.advance(10)
  table.beginMigration(SLOT, term('voter', 2))
  lease.tick()
  table.take(SLOT, term('me', 3))
  respond()
  assert.ok(lease.delays(SLOT))
})

test('without a quorum, requests wait at first, and then are refused', () => {
  const { clock, lease } = scene()
  clock.advance(REFUSE_AFTER_MS - 1)
  lease.tick()
  assert.equal([lease.delays(SLOT), lease.refusesWrites], [true, false])
  clock.advance(1)
  lease.tick()
  assert.equal([lease.delays(SLOT), lease.refusesWrites], [true, true])
})

test.run()
