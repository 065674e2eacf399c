/**
 * Claims: what becomes of one when the holder that was held to be gone is back before the claimant
 * has pulled what others have.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import type { Entry } from '../../../src/lib/entry.ts'
import { encodeEntry } from '../../../src/lib/entry-codec.ts'
import { SLOT_COUNT } from '../../../src/lib/slot.ts'
import { ZERO_STAMP } from '../../../src/lib/version.ts'
import { ClusterView, sameTerm, type Term } from '../../../src/placement/index.ts'
import {
  COPY_NONE,
  COPY_PARTIAL,
  decodeSlotSet,
  encodeSlotStatus,
  KIND_FETCH_KEY,
  KIND_FETCH_SLOTS,
  KIND_SLOT_STATUS,
} from '../../../src/replication/core/messages.ts'
import { CANDIDATE, NONE, PRIMARY, SlotTable } from '../../../src/replication/core/slot-table.ts'
import { Failover } from '../../../src/replication/ownership/failover.ts'
import { Replicas } from '../../../src/replication/replicas/replicas.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import { FailoverFetch } from '../../../src/replication/sync/failover-fetch.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { ALL_LIVE, contextOf, entry, FakeNetwork, peer, term } from '../fakes.ts'

const test = suite('claims')

const SLOT = 7
const TICK_MS = 50
const NAMES = ['me', 'holder', 'third']

/**
 * One that claims, a holder that is gone, and a third with a part of a copy, which sends it when it
 * is told to.
 */
class Scene {
  readonly clock = new FakeClock()
  holderIsGone = true
  onFetched: (() => void) | null = null
  readonly taken: number[] = []
  readonly table = new SlotTable({
    isGone: (name) => name === 'holder' && this.holderIsGone,
    routesChanged: () => {},
    publicationChanged: () => {},
    onDeposed: () => {},
  })
  readonly failover: Failover
  readonly failoverFetch: FailoverFetch
  readonly found: string[] = []
  view = new ClusterView({ ringNames: NAMES, present: present('me', 'third'), confirmedGone: ['holder'], replicas: 1 })

  /**
   * `believed`: whose term the third goes by. Where that is none that `me` knows, its copy is
   * better than that of `me`.
   */
  constructor(believed: Term | null = null) {
    const network = new FakeNetwork(this.clock)
    const third = network.join(peer('third'))
    third.handle(KIND_SLOT_STATUS, (_from, body, respond) => {
      respond?.(
        encodeSlotStatus(decodeSlotSet(body), (slot) => ({
          term: believed ?? this.table.term(SLOT),
          copy: slot === SLOT ? COPY_PARTIAL : COPY_NONE,
          position: later(),
          watermark: ZERO_STAMP,
        })),
      )
    })
    third.handle(KIND_FETCH_SLOTS, (_from, _body, respond) => {
      this.onFetched = () => respond?.(Buffer.from([1]))
    })
    const calls = network.join(peer('me'))
    const context = contextOf({
      self: () => peer('me'),
      clock: this.clock,
      calls,
      table: this.table,
      view: () => this.view,
      members: { ...ALL_LIVE, isGone: (name) => name === 'holder' && this.holderIsGone },
    })
    const replicas = new Replicas(context)
    third.handle(KIND_FETCH_KEY, (_from, _body, respond) => {
      const writer = new ByteWriter(64).u8(1)
      encodeEntry(writer, entry('k', 'beyond', 9))
      respond?.(writer.toBuffer())
    })
    const watermarks = { beforeTakeover: (slot: number) => this.taken.push(slot), discardBelowWatermark: () => 0 }
    const apply = (found: Entry, slot: number): 'applied' => {
      this.found.push(`${slot} ${found.keyBytes()}=${found.valueBytes()}`)
      return 'applied'
    }
    this.failoverFetch = new FailoverFetch(context, { replicas, watermarks, localReplicas: { apply } })
    this.failover = new Failover(context, {
      replicas,
      streams: new SlotStreams(context),
      watermarks,
      failoverFetch: this.failoverFetch,
      lostSlots: { lost: () => {} },
    })
    for (let slot = 0; slot < 100; slot++) this.table.adopt(slot, term('holder', 5))
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.table.copyReceived(slot)
    if (believed === null) this.table.markInSync(SLOT, term('holder', 5))
    for (let i = 0; i < 10 && this.onFetched === null; i++) {
      this.failover.tick(this.clock.now())
      this.clock.advance(TICK_MS)
    }
  }
}

function later(): { readonly ms: number; readonly counter: number } {
  return { ms: 9, counter: 0 }
}

function present(...names: string[]): { readonly name: string; readonly generation: number; readonly leaving: boolean }[] {
  return names.map((name) => ({ ...peer(name), leaving: false }))
}

test('a slot whose holder stays away is taken when all has been pulled', () => {
  const scene = new Scene()
  assert.is(scene.table.role(SLOT), CANDIDATE)
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.is(scene.table.role(SLOT), PRIMARY)
  assert.ok(scene.taken.includes(SLOT))
})

test('a copy that is slow to send holds up only the slots that it is needed for', () => {
  const scene = new Scene()
  assert.is(scene.table.role(SLOT), CANDIDATE)
  assert.is(scene.table.role(SLOT + 1), PRIMARY)
  assert.is(scene.taken.length, SLOT_COUNT - 1)
  assert.not(scene.failoverFetch.isIncomplete(SLOT + 1))
})

test('what has not come after two seconds is taken without, and the copy is asked for each key until it has', () => {
  const scene = new Scene()
  scene.clock.advance(2100)
  assert.is(scene.table.role(SLOT), PRIMARY)
  assert.ok(scene.failoverFetch.isIncomplete(SLOT))
  let answered = 0
  scene.failoverFetch.fetchKeys([Buffer.from('k')], SLOT, () => answered++)
  assert.is(answered, 0)
  scene.clock.advance(10)
  assert.equal([answered, ...scene.found], [1, '7 k=beyond'])
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.not(scene.failoverFetch.isIncomplete(SLOT))
  assert.not(scene.failoverFetch.isFetching)
  scene.failoverFetch.fetchKeys([Buffer.from('k')], SLOT, () => answered++)
  assert.is(answered, 2)
})

test('a slot that was taken without and is given away lacks nothing here', () => {
  const scene = new Scene()
  scene.clock.advance(2100)
  scene.table.adopt(SLOT, term('third', Number.MAX_SAFE_INTEGER))
  assert.not(scene.failoverFetch.isIncomplete(SLOT))
  scene.clock.advance(15_000)
  assert.not(scene.failoverFetch.isFetching)
})

test('a slot whose holder is back by then is left to it, with a copy that is to be compared anew', () => {
  const scene = new Scene()
  scene.holderIsGone = false
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.is(scene.table.role(SLOT), NONE)
  assert.ok(sameTerm(scene.table.term(SLOT), term('holder', 5)))
  assert.not(scene.table.isInSync(SLOT))
  assert.not(scene.taken.includes(SLOT))
})

test('a candidate that loses sight of the majority while it fetches entries begins again', () => {
  const scene = new Scene()
  scene.view = new ClusterView({ ringNames: NAMES, present: present('me'), confirmedGone: ['holder'], replicas: 1 })
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.is(scene.table.role(SLOT), NONE)
  for (let i = 0; i < 20; i++) {
    scene.failover.tick(scene.clock.now())
    scene.clock.advance(TICK_MS)
  }
  assert.is(scene.table.role(SLOT), PRIMARY)
  assert.is(scene.table.term(SLOT)?.hasQuorum, false)
})

test('a better copy whose member takes this one for the holder is not waited for: it would wait for ever', () => {
  const scene = new Scene(term('me', 3))
  assert.is(scene.table.role(SLOT), CANDIDATE)
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.is(scene.table.role(SLOT), PRIMARY)
})

test('a better copy whose member knows that the slot has no holder is left the slot', () => {
  const scene = new Scene(term('holder', 5))
  assert.is(scene.onFetched, null)
  assert.is(scene.table.role(SLOT), NONE)
})

test.run()
