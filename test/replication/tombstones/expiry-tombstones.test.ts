/** Expiry tombstones: an expired entry leaves a tombstone if a copy may have an older value. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Entry } from '../../../src/model/entry.ts'
import { HybridClock } from '../../../src/model/hybrid-clock.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { ExpiryTombstones } from '../../../src/replication/tombstones/expiry-tombstones.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { contextOf, entry, FakeNetwork, newStore, newTable, peer, term } from '../fakes.ts'

const test = suite('expiry tombstones')

const SLOT = slotOf(Buffer.from('k'))

/** The primary of the slot of `k`, with a healthy replica. */
class Scene {
  readonly clock = new FakeClock()
  readonly hybrid = new HybridClock(this.clock)
  readonly store = newStore()
  allHeardFrom = true
  readonly tombstones: string[] = []
  readonly expiryTombstones: ExpiryTombstones

  constructor() {
    const calls = new FakeNetwork(this.clock).join(peer('me'))
    const names = ['me', 'other']
    const view = new ClusterView({
      ringNames: names,
      present: names.map((name) => ({ ...peer(name), leaving: false })),
      confirmedGone: [],
      replicas: 1,
    })
    const table = newTable()
    table.take(SLOT, term('me', 1))
    const context = contextOf({
      self: () => peer('me'),
      clock: this.clock,
      hybrid: this.hybrid,
      store: this.store,
      calls,
      table,
      view: () => view,
    })
    const replicas = {
      inSyncForMs: () => this.clock.now(),
      allAcknowledgedSince: () => true,
      allHeardFrom: () => this.allHeardFrom,
      write: (tombstone: Entry) => {
        this.tombstones.push(tombstone.keyBytes().toString())
        return 'applied' as const
      },
      writeDrop: () => {},
    }
    this.expiryTombstones = new ExpiryTombstones(context, replicas, { onEvicted: () => false })
    this.pass(60_000)
  }

  /** Advances the time, with one review a second. */
  pass(ms: number): void {
    for (let end = this.clock.now() + ms; this.clock.now() < end; this.clock.advance(1000))
      this.expiryTombstones.review(this.clock.now())
  }

  /**
   * Expires an entry that replaced a longer-lived one five seconds ago. Returns whether it leaves a
   * tombstone.
   */
  expireEntry(): boolean {
    const expired = entry('k', 'v', this.hybrid.physicalMs() - 5000)
    expired.expiresAtMs = this.hybrid.physicalMs()
    expired.needsTombstone = true
    const before = this.tombstones.length
    const leftTombstone = this.expiryTombstones.onExpired(expired, SLOT)
    this.clock.advance(1)
    assert.is(this.tombstones.length > before, leftTombstone)
    return leftTombstone
  }
}

test('in a healthy cluster, an expired entry leaves no tombstone', () => {
  assert.not(new Scene().expireEntry())
})

test('an expired entry leaves a tombstone while a member is silent, and for a while afterwards', () => {
  const scene = new Scene()
  scene.allHeardFrom = false
  scene.pass(1000)
  assert.ok(scene.expireEntry())
  scene.allHeardFrom = true
  scene.pass(10_000)
  assert.ok(scene.expireEntry())
  scene.pass(20_000)
  assert.not(scene.expireEntry())
})

test('the tombstone of an expired entry does not replace a guess of the same turn', () => {
  const scene = new Scene()
  scene.allHeardFrom = false
  scene.pass(1000)
  const nowMs = scene.hybrid.physicalMs()
  const expired = entry('k', 'v', nowMs - 5000)
  expired.needsTombstone = true
  assert.ok(scene.expiryTombstones.onExpired(expired, SLOT))
  const guess = entry('k', '1', nowMs)
  guess.createdMs = -nowMs
  scene.store.apply(guess, nowMs)
  scene.clock.advance(1)
  assert.equal(scene.tombstones, [])
})

test.run()
