/** Failover fetch: all entries of the other copies arrive, however long they take to send. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { ZERO_STAMP } from '../../../src/model/version.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import type { SnapshotJob, SnapshotSender } from '../../../src/replication/stream/snapshot.ts'
import { FailoverFetch } from '../../../src/replication/sync/failover-fetch.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { contextOf, FakeNetwork, newTable, peer, term } from '../fakes.ts'

const test = suite('failover fetch')

const NAMES = ['me', 'other']

/** A candidate, and a copy that is slow to send a slot. */
class Scene {
  readonly clock = new FakeClock()
  readonly network = new FakeNetwork(this.clock)
  readonly table = newTable()
  readonly failoverFetch: FailoverFetch
  /** The slots in the order in which they were sent. */
  readonly sent: number[] = []
  #freeMs = 0

  constructor(sendMs: (slot: number) => number) {
    const snapshots = {
      isOpen: true,
      send: (job: SnapshotJob): void => {
        this.#freeMs = Math.max(this.#freeMs, this.clock.now()) + sendMs(job.slot)
        this.clock.after(this.#freeMs - this.clock.now(), () => {
          this.sent.push(job.slot)
          job.done(true, false)
        })
      },
    } as unknown as SnapshotSender
    this.failoverFetch = this.#fetchOf('me', undefined)
    this.#fetchOf('other', snapshots)
  }

  /** Starts the failover of slots that the other member has a copy of. */
  takeOver(slots: SlotSet): void {
    for (const slot of slots) this.table.beginFailover(slot)
    const take = (ready: SlotSet): void => {
      for (const slot of ready) this.table.take(slot, term('me', 9))
    }
    this.failoverFetch.get(slots, new Map([['other', { slots, since: ZERO_STAMP }]]), take)
  }

  #fetchOf(name: string, snapshots: SnapshotSender | undefined): FailoverFetch {
    const calls = this.network.join(peer(name))
    const view = new ClusterView({
      ringNames: NAMES,
      present: NAMES.map((each) => ({ ...peer(each), leaving: false })),
      confirmedGone: [],
      replicas: 1,
    })
    const context = contextOf({
      self: () => peer(name),
      clock: this.clock,
      calls,
      table: this.table,
      view: () => view,
    })
    return new FailoverFetch(context, {
      replicas: { snapshotSender: () => snapshots },
      watermarks: { discardBelowWatermark: () => 0, hasMissedWatermark: () => false },
      localReplicas: { merge: () => 'applied' },
    })
  }
}

function slotsTo(end: number): SlotSet {
  return SlotSet.of(Array.from({ length: end }, (_, slot) => slot))
}

test('a fetch that takes longer than the call timeout completes, and few slots are sent twice', () => {
  const scene = new Scene(() => 10)
  scene.takeOver(slotsTo(4000))
  scene.clock.advance(5000)
  assert.ok(scene.failoverFetch.isIncomplete(3999) && scene.table.isPrimary(3999))
  scene.clock.runUntilTrue(() => !scene.failoverFetch.isFetching, 300_000, 'the fetch to complete', 1000)
  assert.is(new Set(scene.sent).size, 4000)
  assert.ok(scene.sent.length < 12_000, `${scene.sent.length} slots sent`)
  const before = scene.sent.length
  scene.clock.advance(60_000)
  assert.is(scene.sent.length, before, 'nothing is sent afterwards')
})

test('a fetch completes even if a single slot takes longer than the call timeout', () => {
  const scene = new Scene((slot) => (slot === 3 ? 35_000 : 1))
  scene.takeOver(slotsTo(10))
  scene.clock.runUntilTrue(
    () => !scene.failoverFetch.isFetching && scene.table.isPrimary(3),
    600_000,
    'the fetch to complete',
    1000,
  )
  assert.ok(scene.sent.length < 100, `${scene.sent.length} slots sent`)
})

test.run()
