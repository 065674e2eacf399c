/** Failover: when a candidate takes a slot, with which copy, and under which term. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as proto from '../../../src/generated/peer.ts'
import { CallKind } from '../../../src/generated/peer.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { decode } from '../../../src/lib/protobuf.ts'
import { slotsFromProto } from '../../../src/model/proto-values.ts'
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { ClusterView, compareTerms, sameHistory, type Term } from '../../../src/placement/index.ts'
import type { Context } from '../../../src/replication/core/context.ts'
import { type Copy, encodeSlotStatus } from '../../../src/replication/core/messages.ts'
import { SlotTable } from '../../../src/replication/core/slot-table.ts'
import { Evictions } from '../../../src/replication/memory/evictions.ts'
import { CANDIDATE_TIMEOUT_MS, MAX_TAKEN_SLOTS, MINORITY_WAIT_MS, TICK_MS } from '../../../src/replication/options.ts'
import { Failover } from '../../../src/replication/ownership/failover.ts'
import { LostSlots } from '../../../src/replication/ownership/lost-slots.ts'
import { Replicas } from '../../../src/replication/replicas/replicas.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import type { EvictionPolicy } from '../../../src/store/store.ts'
import { EPOCH_MS, FakeClock } from '../../support/fake-clock.ts'
import { forked, term } from '../../support/terms.ts'
import { ALL_LIVE, contextOf, entry, FakeNetwork, newStore, peer } from '../fakes.ts'

const test = suite('failover')

const SLOT = slotOf(Buffer.from('k'))
const NAMES = ['me', 'owner', 'third']
const OWNER = term('owner', EPOCH_MS - 100_000)
const START_WAIT_MS = 2000

function copyAt(agoMs: number, change: Partial<Copy> = {}): Copy {
  return { term: OWNER, position: { ms: EPOCH_MS - agoMs, counter: 0 }, isComplete: true, isRestored: false, ...change }
}

interface Setting {
  /** The copies of the candidate and of the third member. */
  readonly own?: Copy
  readonly third?: Copy
  /** The term that both know. `null` after a restart of all members. */
  readonly known?: Term | null
  readonly policy?: EvictionPolicy
  readonly partition?: Context['partition']
  /** The slots with that term. All others have a live owner. */
  readonly slots?: SlotSet
}

/** A candidate, an owner that is gone and may return, and a third member that takes nothing. */
class Scene {
  readonly clock = new FakeClock()
  ownerIsGone = true
  mayReturn = true
  present = ['me', 'third']
  readonly lostSlots = new LostSlots()
  readonly logged: object[] = []
  readonly context: Context
  readonly failover: Failover

  constructor({ own, third, known = OWNER, policy, partition = 'serve', slots = SlotSet.of([SLOT]) }: Setting) {
    const { clock, lostSlots } = this
    const network = new FakeNetwork(clock)
    const isGone = (name: string): boolean => name === 'owner' && this.ownerIsGone
    const ignore = (): void => {}
    const events = { routesChanged: ignore, publicationChanged: ignore, onDeposed: ignore, onHistoryChanged: ignore }
    const table = new SlotTable({ nowMs: () => 0, isGone, ...events })
    network.join(peer('third')).handle(CallKind.SLOT_STATUS, (_from, body, respond) => {
      respond?.(
        encodeSlotStatus(slotsFromProto(decode(proto.SlotStatusRequest, body).slots), () => ({
          term: known,
          copy: third ?? null,
          seenStampMs: EPOCH_MS,
        })),
      )
    })
    const views = new Map<string, ClusterView>()
    const view = (): ClusterView => {
      const present = this.present.map((name) => ({ ...peer(name), leaving: false }))
      const id = this.present.join()
      if (!views.has(id)) views.set(id, new ClusterView({ ringNames: NAMES, present, confirmedGone: [], replicas: 1 }))
      return views.get(id) as ClusterView
    }
    const context = contextOf({
      self: () => peer('me'),
      clock,
      calls: network.join(peer('me')),
      logger: { ...SILENT, info: (fields) => this.logged.push(fields) },
      store: newStore(policy),
      table,
      view,
      partition,
      startWaitMs: START_WAIT_MS,
      members: { ...ALL_LIVE, isGone, isAnyAbsent: () => this.mayReturn },
      mayCopiesReturn: () => this.mayReturn,
    })
    const streams = new SlotStreams(context)
    const replicas = new Replicas(context, new Evictions(context))
    const [volume, lease] = [{ seenStampMs: () => 0 }, { hasQuorum: () => false }]
    this.context = context
    this.failover = new Failover(context, { replicas, streams, volume, lostSlots, lease })
    const live = term('third', 1)
    for (const slot of SlotSet.all().removeAll(slots)) table.adopt(slot, live)
    for (const slot of slots) {
      if (known !== null) table.adopt(slot, known)
      if (own === undefined) continue
      table.copyRestored(slot, own.term, own.isComplete)
      if (!own.isRestored) table.copyFollows(slot, own.term)
      streams.end(slot, own.position)
    }
    if (own !== undefined) context.store.apply(entry('k', 'v', OWNER.ms + 1), 0)
  }

  /** Returns what the candidate serves after that time. */
  after(ms: number): 'its copy' | 'an empty slot' | 'nothing' {
    for (let passedMs = 0; passedMs < ms; passedMs += TICK_MS) {
      this.failover.tick(this.clock.now())
      this.clock.advance(TICK_MS)
    }
    if (!this.context.table.isPrimary(SLOT)) return 'nothing'
    return this.context.store.slotEntries(SLOT) > 0 ? 'its copy' : 'an empty slot'
  }

  get term(): Term {
    return this.context.table.knownTerm(SLOT)
  }
}

test('the furthest copy takes over at once, and its history forks at its position', () => {
  const own = copyAt(10)
  const scene = new Scene({ own, third: copyAt(11) })
  assert.is(scene.after(TICK_MS), 'its copy')
  const { hasQuorum, isProvisional, history } = scene.term
  assert.equal([hasQuorum, isProvisional, history.source, history.fork], [true, false, peer('owner'), own.position])
  assert.equal([sameHistory(scene.term, OWNER), scene.lostSlots.lostTotal], [false, 0])
})

test('the candidate yields to a further copy for one turn, and the slot then counts as lost', () => {
  const scene = new Scene({ own: copyAt(11), third: copyAt(10) })
  assert.is(scene.after(CANDIDATE_TIMEOUT_MS - 1000), 'nothing')
  assert.equal([scene.after(2000), scene.lostSlots.lostTotal], ['its copy', 1])
})

test('a copy of a replaced history is discarded if entries may be evicted, and used otherwise', () => {
  const known = forked(term('owner', EPOCH_MS - 5000), OWNER, EPOCH_MS - 6000)
  for (const [policy, served] of [
    ['allkeys-lru', 'an empty slot'],
    ['noeviction', 'its copy'],
  ] as const) {
    const scene = new Scene({ own: copyAt(6000), known, policy })
    assert.equal([scene.after(CANDIDATE_TIMEOUT_MS + 1000), scene.lostSlots.lostTotal], [served, 1])
  }
})

test('an owner that returns during the round keeps its slot', () => {
  const scene = new Scene({ own: copyAt(10) })
  scene.failover.tick(scene.clock.now())
  scene.ownerIsGone = false
  assert.equal([scene.after(1000), scene.term], ['nothing', OWNER])
})

test('a candidate without a majority waits, and takes a minority term', () => {
  const scene = new Scene({ own: copyAt(10) })
  scene.present = ['me']
  assert.is(scene.after(MINORITY_WAIT_MS - TICK_MS), 'nothing')
  assert.equal([scene.after(1000), scene.term.hasQuorum], ['its copy', false])
})

test('the term of a partial copy is provisional if entries may not be evicted and a better copy may return', () => {
  for (const [policy, mayReturn, isProvisional] of [
    ['noeviction', true, true],
    ['volatile-lru', true, true],
    ['noeviction', false, false],
    ['allkeys-lru', true, false],
  ] as const) {
    const scene = Object.assign(new Scene({ own: copyAt(10, { isComplete: false }), policy }), { mayReturn })
    assert.equal([scene.after(TICK_MS), scene.term.isProvisional], ['its copy', isProvisional], policy)
  }
})

test('with `refuse`, such a slot waits until the better copy cannot return, or an operator ends the wait', () => {
  const ends = [(scene: Scene) => assert.is(scene.failover.force(), 1), (scene: Scene) => (scene.mayReturn = false)]
  for (const end of ends) {
    const scene = new Scene({ own: copyAt(10, { isComplete: false }), policy: 'noeviction', partition: 'refuse' })
    assert.is(scene.after(2 * CANDIDATE_TIMEOUT_MS), 'nothing')
    end(scene)
    assert.equal([scene.after(1000), scene.term.isProvisional], ['its copy', false])
  }
  assert.is(new Scene({ own: copyAt(10), policy: 'noeviction', partition: 'refuse' }).after(TICK_MS), 'its copy')
})

test('a complete copy takes the slot from a live owner only if its term is provisional', () => {
  for (const isProvisional of [true, false]) {
    const known = { ...forked(term('third', EPOCH_MS - 5000), OWNER, 0), isProvisional }
    const scene = new Scene({ own: copyAt(6000), third: copyAt(0, { term: known }), known, policy: 'noeviction' })
    scene.mayReturn = false
    assert.is(scene.after(1000), isProvisional ? 'its copy' : 'nothing')
  }
})

test('a copy from a volume is served only if it is shown to be current, or all members have responded', () => {
  const restored = (agoMs: number, policy?: EvictionPolicy): Scene =>
    new Scene({ own: copyAt(agoMs, { isRestored: true }), known: null, ...(policy && { policy }) })
  assert.is(restored(1000).after(TICK_MS), 'its copy')
  assert.is(Object.assign(restored(60_000), { mayReturn: false }).after(TICK_MS), 'its copy')
  assert.is(Object.assign(restored(1000), { present: ['me'] }).after(START_WAIT_MS + 1000), 'an empty slot')
  const old = restored(60_000)
  assert.equal(
    [old.after(START_WAIT_MS - TICK_MS), old.after(CANDIDATE_TIMEOUT_MS + 2000)],
    ['nothing', 'an empty slot'],
  )
  const kept = restored(60_000, 'noeviction')
  assert.is(kept.after(2 * CANDIDATE_TIMEOUT_MS), 'nothing')
  kept.failover.force()
  assert.is(kept.after(1000), 'its copy')
})

test('a slot that is taken back keeps its copy under a higher term', () => {
  const own = term('me', EPOCH_MS - 9000, false)
  const quorum = forked(term('third', EPOCH_MS - 5000), own, EPOCH_MS - 6000)
  const minority = (rank: Partial<Term['history']>): Term => ({
    ...quorum,
    hasQuorum: false,
    history: { ...quorum.history, ...rank },
  })
  for (const known of [quorum, minority({}), minority({ inheritedStampMs: 7 }), minority({ inheritedTermMs: 7 })]) {
    const scene = new Scene({ own: copyAt(0, { term: own }), known })
    scene.failover.takeBack(SlotSet.of([SLOT]))
    assert.is(scene.after(0), 'its copy')
    assert.ok(compareTerms(scene.term, known) > 0, JSON.stringify(known))
  }
})

test('many slots are taken over several turns, under one term and with one line in the log', () => {
  const scene = new Scene({ own: copyAt(10), slots: SlotSet.all() })
  const { table } = scene.context
  const counts = new Set<number>()
  scene.clock.observer = () => void counts.add(table.primaries)
  scene.after(TICK_MS)
  assert.equal([[...counts].find((count) => count > 0), table.primaries], [MAX_TAKEN_SLOTS, SLOT_COUNT])
  assert.equal([table.primariesByTerm().size, scene.logged], [1, [{ slots: SLOT_COUNT, lost: 0, quorum: true }]])
})

test.run()
