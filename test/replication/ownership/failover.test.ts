/**
 * Failover: when a candidate takes a slot, and what it does if the owner returns or the majority is
 * lost during the fetch.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { CallKind } from '../../../src/model/call-kind.ts'
import type { Entry } from '../../../src/model/entry.ts'
import { encodeEntry } from '../../../src/model/entry-codec.ts'
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import { ZERO_STAMP } from '../../../src/model/version.ts'
import { ClusterView, sameTerm, type Term } from '../../../src/placement/index.ts'
import type { Discards } from '../../../src/replication/core/discards.ts'
import { CopyState, decodeSlotSet, encodeSlotStatus } from '../../../src/replication/core/messages.ts'
import { Role, SlotTable } from '../../../src/replication/core/slot-table.ts'
import { Evictions } from '../../../src/replication/memory/evictions.ts'
import { MAX_TAKEN_SLOTS } from '../../../src/replication/options.ts'
import { Failover } from '../../../src/replication/ownership/failover.ts'
import { Replicas } from '../../../src/replication/replicas/replicas.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import { FailoverFetch } from '../../../src/replication/sync/failover-fetch.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { ALL_LIVE, contextOf, entry, FakeNetwork, peer, term } from '../fakes.ts'

const test = suite('failover')

const SLOT = 7
const TICK_MS = 50
const NAMES = ['me', 'owner', 'third']

/**
 * A candidate, a dead owner, and a third member with an incomplete copy. The third member completes
 * the fetch when the test calls `onFetched`.
 */
class Scene {
  readonly clock = new FakeClock()
  ownerIsGone = true
  onFetched: (() => void) | null = null
  readonly taken: number[] = []
  /** By slot: how many slots had been taken at its last discard. */
  readonly takenAtDiscard = new Map<number, number>()
  readonly table = new SlotTable({
    nowMs: () => 0,
    isGone: (name) => name === 'owner' && this.ownerIsGone,
    routesChanged: () => {},
    publicationChanged: () => {},
    onDeposed: () => {},
    onFailover: () => {},
  })
  readonly discards: Discards
  readonly failover: Failover
  readonly failoverFetch: FailoverFetch
  readonly found: string[] = []
  readonly logged: object[] = []
  view = new ClusterView({ ringNames: NAMES, present: present('me', 'third'), confirmedGone: ['owner'], replicas: 1 })

  /**
   * `thirdTerm` is the term that the third member reports. If it is given, the copy of the
   * candidate is not in sync, and that of the third member is better.
   */
  constructor(thirdTerm: Term | null = null) {
    const network = new FakeNetwork(this.clock)
    const third = network.join(peer('third'))
    third.handle(CallKind.SlotStatus, (_from, body, respond) => {
      respond?.(
        encodeSlotStatus(decodeSlotSet(body), (slot) => ({
          term: thirdTerm ?? this.table.term(SLOT),
          copy: slot === SLOT ? CopyState.Partial : CopyState.None,
          position: later(),
          watermark: ZERO_STAMP,
        })),
      )
    })
    third.handle(CallKind.FetchSlots, (_from, _body, respond) => {
      this.onFetched = () => respond?.(Buffer.from([1]))
    })
    const calls = network.join(peer('me'))
    const context = contextOf({
      self: () => peer('me'),
      clock: this.clock,
      calls,
      logger: { ...SILENT, info: (fields) => this.logged.push(fields) },
      table: this.table,
      view: () => this.view,
      members: { ...ALL_LIVE, isGone: (name) => name === 'owner' && this.ownerIsGone },
    })
    this.discards = context.discards
    const replicas = new Replicas(context, new Evictions(context))
    third.handle(CallKind.FetchKey, (_from, _body, respond) => {
      const writer = new ByteWriter(64).u8(1)
      encodeEntry(writer, entry('k', 'beyond', 9))
      respond?.(writer.toBuffer())
    })
    const watermarks = {
      beforeTakeover: (slot: number) => this.taken.push(slot),
      discardBelowWatermark: (slot: number) => this.takenAtDiscard.set(slot, this.taken.length),
      hasMissedWatermark: () => false,
    }
    const merge = (found: Entry, slot: number): 'applied' => {
      this.found.push(`${slot} ${found.keyBytes()}=${found.valueBytes()}`)
      return 'applied'
    }
    this.failoverFetch = new FailoverFetch(context, { replicas, watermarks, localReplicas: { merge } })
    this.failover = new Failover(context, {
      replicas,
      streams: new SlotStreams(context),
      watermarks,
      failoverFetch: this.failoverFetch,
      lostSlots: { lost: () => {} },
      lease: { hasQuorum: () => false },
    })
    for (let slot = 0; slot < 100; slot++) this.table.adopt(slot, term('owner', 5))
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.table.copyReceived(slot)
    if (thirdTerm === null) this.table.markInSync(SLOT, term('owner', 5))
    for (let i = 0; i < 10 && this.onFetched === null; i++) {
      this.failover.tick(this.clock.now())
      this.clock.advance(TICK_MS)
    }
  }
}

function later(): { readonly ms: number; readonly counter: number } {
  return { ms: 9, counter: 0 }
}

function present(
  ...names: string[]
): { readonly name: string; readonly generation: number; readonly leaving: boolean }[] {
  return names.map((name) => ({ ...peer(name), leaving: false }))
}

test('if the owner stays away, the slot is taken when the fetch is complete', () => {
  const scene = new Scene()
  assert.is(scene.table.role(SLOT), Role.Candidate)
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.is(scene.table.role(SLOT), Role.Primary)
  assert.ok(scene.taken.includes(SLOT))
})

test('a slot is not taken before its copy has discarded the entries that may have been deleted', () => {
  const scene = new Scene()
  scene.discards.isPending = (slot) => slot === SLOT
  scene.onFetched?.()
  scene.clock.advance(500)
  assert.is(scene.table.role(SLOT), Role.Candidate)
  scene.discards.isPending = () => false
  scene.clock.advance(100)
  assert.is(scene.table.role(SLOT), Role.Primary)
})

test('no slot discards entries after the first one is taken, whose writes may evict others', () => {
  const scene = new Scene()
  scene.takenAtDiscard.clear()
  scene.taken.length = 0
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.is(scene.takenAtDiscard.get(SLOT), 0)
  assert.is(Math.max(...scene.takenAtDiscard.values()), 0)
})

test('many slots are taken over several turns', () => {
  const scene = new Scene()
  const byTerm = [...scene.table.primariesByTerm().values()].map(({ size }) => size)
  assert.equal([Math.max(...byTerm), scene.table.primaries], [MAX_TAKEN_SLOTS, SLOT_COUNT - 1])
})

test('the slots of all turns are in one line of the log', () => {
  assert.equal(new Scene().logged, [{ slots: SLOT_COUNT - 1, lost: SLOT_COUNT - 1, quorum: true }])
})

test('a slow copy delays only the slots that it is needed for', () => {
  const scene = new Scene()
  assert.is(scene.table.role(SLOT), Role.Candidate)
  assert.is(scene.table.role(SLOT + 1), Role.Primary)
  assert.is(scene.taken.length, SLOT_COUNT - 1)
  assert.not(scene.failoverFetch.isIncomplete(SLOT + 1))
})

test('after two seconds the slot is taken anyway, and keys are read through until the fetch is complete', () => {
  const scene = new Scene()
  scene.clock.advance(2100)
  assert.is(scene.table.role(SLOT), Role.Primary)
  assert.ok(scene.failoverFetch.isIncomplete(SLOT))
  let responded = 0
  scene.failoverFetch.fetchKeys([Buffer.from('k')], SLOT, () => responded++)
  assert.is(responded, 0)
  scene.clock.advance(10)
  assert.equal([responded, ...scene.found], [1, '7 k=beyond'])
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.not(scene.failoverFetch.isIncomplete(SLOT))
  assert.not(scene.failoverFetch.isFetching)
  scene.failoverFetch.fetchKeys([Buffer.from('k')], SLOT, () => responded++)
  assert.is(responded, 2)
})

test('the fetch ends if an incomplete slot gets another owner', () => {
  const scene = new Scene()
  scene.clock.advance(2100)
  scene.table.adopt(SLOT, term('third', Number.MAX_SAFE_INTEGER))
  assert.not(scene.failoverFetch.isIncomplete(SLOT))
  scene.clock.advance(15_000)
  assert.not(scene.failoverFetch.isFetching)
})

test('if the owner returns during the fetch, it keeps the slot, and the local copy is out of sync', () => {
  const scene = new Scene()
  scene.ownerIsGone = false
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.is(scene.table.role(SLOT), Role.None)
  assert.ok(sameTerm(scene.table.term(SLOT), term('owner', 5)))
  assert.not(scene.table.isInSync(SLOT))
  assert.not(scene.taken.includes(SLOT))
})

test('a candidate that loses the majority during the fetch starts again', () => {
  const scene = new Scene()
  scene.view = new ClusterView({ ringNames: NAMES, present: present('me'), confirmedGone: ['owner'], replicas: 1 })
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.is(scene.table.role(SLOT), Role.None)
  for (let i = 0; i < 20; i++) {
    scene.failover.tick(scene.clock.now())
    scene.clock.advance(TICK_MS)
  }
  assert.is(scene.table.role(SLOT), Role.Primary)
  assert.is(scene.table.term(SLOT)?.hasQuorum, false)
})

test('the candidate does not yield to a better copy whose member believes that the candidate is the owner', () => {
  const scene = new Scene(term('me', 3))
  assert.is(scene.table.role(SLOT), Role.Candidate)
  scene.onFetched?.()
  scene.clock.advance(10)
  assert.is(scene.table.role(SLOT), Role.Primary)
})

test('the candidate yields to a better copy whose member knows that the owner is dead', () => {
  const scene = new Scene(term('owner', 5))
  assert.is(scene.onFetched, null)
  assert.is(scene.table.role(SLOT), Role.None)
})

test.run()
