/**
 * Purge watermarks: which entries a copy must discard, depending on how long it was in sync, and
 * which member may purge tombstones.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HybridClock } from '../../../src/model/hybrid-clock.ts'
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { Discards } from '../../../src/replication/core/discards.ts'
import type { PeerIdentity } from '../../../src/replication/core/peers.ts'
import { WatermarkTable } from '../../../src/replication/core/watermark-table.ts'
import type { ReplicationReceiver } from '../../../src/replication/stream/receiver.ts'
import type { ReplicationSender } from '../../../src/replication/stream/sender.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import { PurgeWatermarks } from '../../../src/replication/tombstones/purge-watermark.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { contextOf, entry, FakeNetwork, newStore, newTable, peer, term } from '../fakes.ts'

const test = suite('purge watermarks')

const KEY = 'k'
const SLOT = slotOf(Buffer.from(KEY))
const NAMES = ['me', 'other', 'third']

class Scene {
  readonly clock = new FakeClock()
  readonly hybrid = new HybridClock(this.clock)
  readonly store = newStore()
  readonly table = newTable()
  readonly known = new WatermarkTable()
  readonly discards: Discards = new Discards(this)
  readonly streams = new SlotStreams(this)
  readonly watermarks: PurgeWatermarks
  /** The replica, and the time of its last acknowledgement. */
  readonly other = {
    peer: peer('other'),
    lastAckMs: Number.NEGATIVE_INFINITY,
    quietMs: 0,
  }
  /** Requests for routing tables that have no response yet. */
  readonly asked: { readonly peer: PeerIdentity; readonly response: (isRead: boolean) => void }[] = []
  present = ['me', 'other']

  constructor() {
    const calls = new FakeNetwork(this.clock).join(peer('me'))
    const context = contextOf({
      self: () => peer('me'),
      clock: this.clock,
      hybrid: this.hybrid,
      store: this.store,
      calls,
      table: this.table,
      watermarks: this.known,
      view: () =>
        new ClusterView({
          ringNames: this.present,
          present: this.present.map((name) => ({ ...peer(name), leaving: false })),
          confirmedGone: [],
          missing: NAMES.filter((name) => !this.present.includes(name)),
          replicas: 1,
        }),
    })
    this.watermarks = new PurgeWatermarks(
      context,
      { all: () => [this.other as unknown as ReplicationSender].values(), inSyncForMs: () => 0 },
      this.streams,
      { fetch: (of, response) => this.asked.push({ peer: of, response }) },
    )
  }

  /** Makes this member the primary of the slot, and stores an entry. */
  owned(): this {
    this.table.take(SLOT, term('me', 1))
    this.store.apply(entry(KEY, 'v', this.hybrid.physicalMs(), 0, 'other'), 0)
    return this
  }

  /** Runs `times` reviews, a second apart. `heard`: whether the replica acknowledges meanwhile. */
  review(times: number, heard: boolean): this {
    for (let i = 0; i < times; i++) {
      this.clock.advance(1000)
      if (heard) this.other.lastAckMs = this.clock.now()
      this.watermarks.review(false)
    }
    return this
  }

  /** Responds to all open requests for routing tables. */
  responded(): this {
    for (const { response } of this.asked.splice(0)) response(true)
    return this
  }

  /**
   * The other member takes the slot, with a purge watermark at `watermarkMs`. Returns the number of
   * entries that are discarded here.
   */
  deposed(watermarkMs: number): number {
    this.watermarks.onDeposed(SLOT, peer('other'))
    this.table.adopt(SLOT, term('other', 2))
    this.known.raise(SLOT, { ms: watermarkMs, counter: 0 })
    const before = this.watermarks.staleEntriesDiscardedTotal
    this.watermarks.discardBelowWatermark(SLOT)
    return this.watermarks.staleEntriesDiscardedTotal - before
  }
}

test('a deposed primary discards its entries if tombstones were purged after its last contact with the new owner', () => {
  const scene = new Scene().owned().review(3, true).responded().review(10, true)
  const lastHeardMs = scene.hybrid.physicalMs()
  scene.review(20, false)
  assert.is(scene.deposed(lastHeardMs + 5000), 1)
  const inSync = new Scene().owned().review(3, true).responded().review(20, true)
  assert.is(inSync.deposed(inSync.hybrid.physicalMs() - 15_000), 0, 'the member had seen the deletion')
})

test('a deletion that waited for a new owner has a version from before the last contact, and the copy has not seen it', () => {
  const scene = new Scene().owned().review(3, true).responded().review(20, true)
  const lastHeardMs = scene.hybrid.physicalMs()
  scene.review(20, false)
  assert.is(scene.deposed(lastHeardMs - 5000), 1)
})

test('an acknowledgement after a silence counts only when the routing table of that member has been read', () => {
  for (const responded of [false, true]) {
    const scene = new Scene().owned().review(3, true).responded().review(10, true).review(20, false)
    const deletedMs = scene.hybrid.physicalMs() - 15_000
    scene.review(1, true)
    assert.equal(
      scene.asked.map((one) => one.peer.name),
      ['other'],
    )
    if (responded) scene.responded().review(1, true)
    assert.is(scene.deposed(deletedMs), responded ? 0 : 1)
  }
})

test('a candidate with an incomplete copy is no more in sync than that copy, until all assigned replicas have it', () => {
  for (const [present, discarded] of [
    [['me'], 1],
    [['me', 'other'], 0],
  ] as const) {
    const scene = new Scene()
    scene.present = [...present]
    scene.watermarks.beforeTakeover(SLOT)
    scene.owned().review(3, true).responded()
    const deletedMs = scene.hybrid.physicalMs()
    scene.review(20, true)
    assert.is(scene.deposed(deletedMs), discarded)
  }
})

test('only the primary purges tombstones, and only if it sees a majority', () => {
  const scene = new Scene()
  assert.not(scene.watermarks.mayPurge(SLOT))
  scene.owned()
  assert.ok(scene.watermarks.mayPurge(SLOT))
  scene.present = ['me']
  assert.not(scene.watermarks.mayPurge(SLOT))
})

test('under a minority term no tombstone is purged: an earlier owner with a quorum term may return without it', () => {
  const scene = new Scene()
  scene.table.take(SLOT, { ...term('me', 1), hasQuorum: false })
  assert.not(scene.watermarks.mayPurge(SLOT))
  scene.table.take(SLOT, term('me', 2))
  assert.ok(scene.watermarks.mayPurge(SLOT))
})

test('a value at or below the watermark may have been deleted, unlike a tombstone or any entry without a watermark', () => {
  const scene = new Scene()
  const of = (ms: number, counter: number): boolean =>
    scene.known.mayBeDeleted(entry(KEY, 'v', ms, counter), SLOT, false)
  assert.not(of(5, 0))
  scene.known.raise(SLOT, { ms: 10, counter: 3 })
  assert.equal([of(9, 9), of(10, 3), of(10, 4), of(11, 0)], [true, true, false, false])
  const tombstone = entry(KEY, '', 9)
  tombstone.tombstone = true
  assert.not(scene.known.mayBeDeleted(tombstone, SLOT, false))
})

test('a later change of an older value may have been deleted only if its primary may lack the tombstone', () => {
  const scene = new Scene()
  scene.known.raise(SLOT, { ms: 10, counter: 3 })
  const changed = Object.assign(entry(KEY, 'v', 20), { createdMs: 9 })
  assert.ok(scene.known.mayBeDeleted(changed, SLOT, true))
  assert.not(scene.known.mayBeDeleted(changed, SLOT, false))
})

test('an old invalidation rule becomes the purge watermark of all slots, where the others must have it', () => {
  const scene = new Scene()
  const ms = scene.hybrid.physicalMs()
  scene.store.invalidate({ scope: 'prefix', prefix: Buffer.from('user:'), ms, counter: 0 }, ms)
  for (let slot = 0; slot < SLOT_COUNT; slot++) scene.table.adopt(slot, term('other', 1))
  scene.clock.advance(890_000)
  scene.review(1, true)
  assert.is([...scene.store.rules].length, 1, 'it is not old enough')
  scene.present = ['me']
  scene.clock.advance(20_000)
  scene.review(1, false)
  assert.is([...scene.store.rules].length, 1, 'most members may not have it')
  scene.present = ['me', 'other']
  scene.review(1, true)
  assert.equal(
    [[...scene.store.rules], scene.known.of(SLOT), scene.known.of(0)],
    [[], { ms, counter: 0 }, { ms, counter: 0 }],
  )
})

test('an old rule from the disk does not make a member discard the other entries from there', () => {
  const scene = new Scene()
  const ms = scene.hybrid.physicalMs()
  scene.store.apply(entry(KEY, 'v', ms - 1, 0, 'other'), 0)
  scene.store.invalidate({ scope: 'prefix', prefix: Buffer.from('user:'), ms, counter: 0 }, ms)
  scene.clock.advance(1_000_000)
  scene.review(1, true).watermarks.discardBelowWatermark(SLOT)
  assert.is(scene.store.slotEntries(SLOT), 1)
})

test('a guess counts as deleted by a tombstone from a slower clock, and a known creation does not', () => {
  const known = new WatermarkTable()
  known.raise(SLOT, { ms: 5000, counter: 0 })
  const written = entry(KEY, '1', 5100)
  assert.is(known.mayBeDeleted(written, SLOT, true), false)
  written.createdMs = -written.ms
  assert.is(known.mayBeDeleted(written, SLOT, true), true)
})

test('a copy that is not in sync keeps what its stream has brought, if the stream has passed the watermark', () => {
  const discarded = (positionMs: number): number => {
    const scene = new Scene()
    const stream = { peer: peer('other'), position: { ms: 50, counter: 0 } }
    scene.store.apply(entry(KEY, 'from before the stream', 100), 0)
    scene.table.adopt(SLOT, term('other', 2))
    scene.streams.cover(SLOT, stream as ReplicationReceiver, term('other', 2))
    scene.store.apply(entry(`{${KEY}}streamed`, 'v', 200), 0)
    scene.known.raise(SLOT, { ms: 300, counter: 0 })
    stream.position.ms = positionMs
    scene.watermarks.discardBelowWatermark(SLOT)
    return scene.watermarks.staleEntriesDiscardedTotal
  }
  assert.is(discarded(301), 1)
  assert.is(discarded(300), 2)
})

test.run()
