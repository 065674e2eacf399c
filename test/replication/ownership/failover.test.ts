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
import { ClusterView, NO_GENERATION, sameHistory, type Term } from '../../../src/placement/index.ts'
import type { Context } from '../../../src/replication/core/context.ts'
import { type Copy, encodeSlotStatus } from '../../../src/replication/core/messages.ts'
import { SlotTable } from '../../../src/replication/core/slot-table.ts'
import { Evictions } from '../../../src/replication/memory/evictions.ts'
import { CANDIDATE_TIMEOUT_MS, MAX_TAKEN_SLOTS, MINORITY_WAIT_MS, TICK_MS } from '../../../src/replication/options.ts'
import { Failover } from '../../../src/replication/ownership/failover.ts'
import { LostSlots } from '../../../src/replication/ownership/lost-slots.ts'
import { Replicas } from '../../../src/replication/replicas/replicas.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import { EPOCH_MS, FakeClock } from '../../support/fake-clock.ts'
import { forked, term } from '../../support/terms.ts'
import { ALL_LIVE, contextOf, entry, FakeNetwork, peer } from '../fakes.ts'

const test = suite('failover')

const SLOT = slotOf(Buffer.from('k'))
const NAMES = ['me', 'owner', 'third']
const OWNER = term('owner', EPOCH_MS - 100_000)
const MAX_ABSENCE_MS = 20_000

function copyAt(agoMs: number, change: Partial<Copy> = {}): Copy {
  return { term: OWNER, position: { ms: EPOCH_MS - agoMs, counter: 0 }, isComplete: true, isRestored: false, ...change }
}

interface Setting {
  /** The copies of the candidate and of the third member. */
  readonly own?: Copy
  readonly third?: Copy
  /** The term that both know. `null` after a restart of all members. */
  readonly known?: Term | null
  /** The members of the in-sync set that both have stored. */
  readonly listed?: readonly string[]
  readonly leaving?: boolean
  readonly partition?: Context['partition']
  /** The slots with that term. All others have a live owner. */
  readonly slots?: SlotSet
  readonly members?: Partial<Context['members']>
  /** The members that have not been ready yet. */
  readonly starting?: readonly string[]
  /** Whether the third member still reaches the owner. */
  readonly isServed?: boolean
}

/** A candidate, an owner that is gone and may return, and a third member that takes nothing. */
class Scene {
  readonly clock = new FakeClock()
  ownerIsGone = true
  mayReturn = true
  /** The number of ballots that the third member has received. */
  ballots = 0
  present = ['me', 'third']
  readonly lostSlots = new LostSlots()
  readonly logged: object[] = []
  readonly warnings: string[] = []
  readonly context: Context
  readonly failover: Failover

  constructor({
    own,
    third,
    known = OWNER,
    listed,
    leaving = false,
    partition = 'serve',
    slots = SlotSet.of([SLOT]),
    members,
    starting = [],
    isServed = false,
  }: Setting) {
    const { clock, lostSlots } = this
    const network = new FakeNetwork(clock)
    const isGone = (name: string, generation: number): boolean =>
      generation === NO_GENERATION || (name === 'owner' && this.ownerIsGone)
    const ignore = (): void => {}
    const events = { routesChanged: ignore, publicationChanged: ignore, onDeposed: ignore, onHistoryChanged: ignore }
    const table = new SlotTable({ nowMs: () => 0, isGone, ...events }, partition)
    const inSync = listed === undefined ? null : { ms: OWNER.ms, counter: 1, term: OWNER, members: listed, voters: 3 }
    const record = { inSync, since: known === null ? 'left' : 'running' } as const
    // The fourth member answers like the third, if a test makes it present.
    for (const name of ['third', 'fourth'])
      network.join(peer(name)).handle(CallKind.SLOT_STATUS, (_from, body, respond) => {
        this.ballots += decode(proto.SlotStatusRequest, body).ballots.length
        respond?.(
          encodeSlotStatus(
            slotsFromProto(decode(proto.SlotStatusRequest, body).slots),
            () => ({
              term: known,
              copy: third ?? null,
              ...record,
            }),
            { served: isServed ? slots : new SlotSet(), isStarting: starting.includes(name) },
          ),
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
      logger: { ...SILENT, info: (fields) => this.logged.push(fields), warn: (_, text) => this.warnings.push(text) },
      start: { isStarting: starting.includes('me'), waitsFromMs: 0 },
      table,
      view,
      partition,
      maxAbsenceMs: MAX_ABSENCE_MS,
      leaving: () => leaving,
      members: {
        ...ALL_LIVE,
        isGone,
        voters: () => ({ mayRun: new Map([['owner', this.mayReturn]]), isLoaded: true }),
        ...members,
      },
    })
    const streams = new SlotStreams(context)
    const replicas = new Replicas(context, new Evictions(context))
    const volume = { statusOf: (slot: number) => ({ term: table.term(slot), copy: streams.copyOf(slot), ...record }) }
    const lease = { isQuorum: (others: Iterable<string>) => [...others].length > 0 }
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
  const { hasQuorum, history } = scene.term
  assert.equal([hasQuorum, history.source, history.fork], [true, peer('owner'), own.position])
  assert.equal([sameHistory(scene.term, OWNER), scene.lostSlots.lostTotal], [false, 0])
})

test('no timer lets the candidate overtake a live member with a better copy', () => {
  for (const partition of ['serve', 'refuse'] as const)
    for (const own of [{}, { own: copyAt(11) }])
      assert.is(new Scene({ ...own, third: copyAt(10), partition }).after(3 * CANDIDATE_TIMEOUT_MS), 'nothing')
})

test('a stopping member starts no slot empty', () => {
  assert.is(new Scene({ leaving: true }).after(3 * CANDIDATE_TIMEOUT_MS), 'nothing')
  assert.is(new Scene({ leaving: true, own: copyAt(10) }).after(TICK_MS), 'its copy')
})

test('a cache discards a copy of a replaced history, and counts the slot as lost', () => {
  const scene = new Scene({ own: copyAt(6000), known: forked(term('owner', EPOCH_MS - 5000), OWNER, EPOCH_MS - 6000) })
  assert.equal([scene.after(CANDIDATE_TIMEOUT_MS + 1000), scene.lostSlots.lostTotal], ['an empty slot', 1])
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

test('in a store, a listed copy takes over after a ballot, and only with a quorum', () => {
  const scene = new Scene({ own: copyAt(10), listed: ['me', 'owner'], partition: 'refuse' })
  scene.present = ['me']
  assert.equal([scene.after(2 * MINORITY_WAIT_MS), scene.term], ['nothing', OWNER])
  scene.present = ['me', 'third']
  assert.equal([scene.after(1000), scene.ballots, scene.lostSlots.lostTotal], ['its copy', 1, 0])
})

test('in a store, another copy waits until no listed one can return, or an operator ends the wait', () => {
  const ends = [(scene: Scene) => assert.is(scene.failover.force(), 1), (scene: Scene) => (scene.mayReturn = false)]
  for (const end of ends) {
    const scene = new Scene({ own: copyAt(10), listed: ['owner'], partition: 'refuse' })
    assert.equal([scene.after(2 * MAX_ABSENCE_MS), scene.failover.awaited], ['nothing', ['owner']])
    end(scene)
    assert.equal([scene.after(1000), scene.failover.awaited, scene.lostSlots.lostTotal], ['its copy', [], 1])
    assert.is(scene.warnings.filter((text) => text.startsWith('slots wait')).length, 1)
  }
})

test('after a stop of all, a cache waits for the absent volumes, and then prefers a miss to an outdated copy', () => {
  const restored = (...listed: string[]): Scene =>
    new Scene({ own: copyAt(1000, { isRestored: true }), known: null, listed })
  const last = restored('me')
  assert.equal([last.after(MAX_ABSENCE_MS - TICK_MS), last.after(2000)], ['nothing', 'its copy'])
  const old = restored('me', 'owner')
  assert.equal([old.after(MAX_ABSENCE_MS - TICK_MS), old.failover.awaited], ['nothing', ['owner']])
  assert.equal([old.after(CANDIDATE_TIMEOUT_MS + 2000), old.lostSlots.lostTotal], ['an empty slot', 1])
})

const SILENT_OWNER = { unreachable: () => ['owner'] }

test('a silent owner keeps its slot while another member reaches it, but a stopped one does not', () => {
  const after = (setting: Setting): string => new Scene({ own: copyAt(10), ...setting }).after(1000)
  assert.is(after({ members: SILENT_OWNER, isServed: true }), 'nothing')
  assert.is(after({ members: SILENT_OWNER }), 'its copy')
  assert.is(after({ isServed: true }), 'its copy')
})

test('members wait startWaitMs for a silent owner only if all are starting and have no copy', () => {
  const all = { members: SILENT_OWNER, starting: ['me', 'third'] }
  const waiting = new Scene(all)
  assert.equal([waiting.after(29_000), waiting.after(CANDIDATE_TIMEOUT_MS + 2000)], ['nothing', 'an empty slot'])
  for (const change of [{ starting: ['me'] }, { starting: ['third'] }, { members: {} }, { own: copyAt(10) }])
    assert.is.not(new Scene({ ...all, ...change }).after(CANDIDATE_TIMEOUT_MS + 2000), 'nothing')
})

test('one ready member among starting ones ends the wait for a silent owner', () => {
  const waits = (...starting: string[]): boolean => {
    const scene = new Scene({ members: SILENT_OWNER, starting })
    scene.present = ['me', 'third', 'fourth']
    return scene.after(29_000) === 'nothing'
  }
  assert.equal([waits('me', 'third', 'fourth'), waits('me', 'third'), waits('me', 'fourth')], [true, false, false])
})

test('a cache waits neither for the volume of a scaled-down pod nor for that of a silent owner', () => {
  const setting = { own: copyAt(1000, { isComplete: false }), listed: ['owner'] }
  const after = (members: Setting['members'] = {}): string => new Scene({ ...setting, members }).after(5000)
  assert.equal([{}, { isScaledDown: () => true }, SILENT_OWNER].map(after), ['nothing', 'its copy', 'its copy'])
})

test('a wait is logged once, again when it needs a takeover, and not by a stopping member', () => {
  for (const leaving of [false, true]) {
    const mayRun = new Map([['third', true]])
    const members = { voters: () => ({ mayRun, isLoaded: true }) }
    const scene = new Scene({ own: copyAt(10), listed: ['third'], partition: 'refuse', members, leaving })
    Object.assign(scene.context.store, { log: { syncsWrites: false } })
    const needing = (...present: string[]): number => {
      scene.present = present
      scene.after(10_000)
      return scene.failover.needingTakeover.size
    }
    assert.equal([needing('me'), needing('me', 'third')], [0, 1])
    const reasons = scene.warnings.map((text) => /^slots wait for (absent members|a takeover)/.exec(text)?.[1])
    assert.equal(reasons, leaving ? [] : ['absent members', 'a takeover'])
  }
})

test('members that start together log no wait for each other, unless it lasts', () => {
  const members = { voters: () => ({ mayRun: new Map([['owner', true]]), isLoaded: true }) }
  const scene = new Scene({ known: null, members, starting: ['me', 'third'] })
  Object.assign(scene.context.store, { log: { syncsWrites: false } })
  scene.after(3000)
  assert.equal([scene.failover.awaited, scene.warnings.length], [['owner'], 0])
  scene.after(10_000)
  assert.match(scene.warnings.join('\n'), /^slots wait for absent members[^\n]*$/)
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
