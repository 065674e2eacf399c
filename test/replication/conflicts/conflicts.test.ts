/** Conflicts: which keys a deposed primary sends, and what their owner does with them. */
import { mock } from 'node:test'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CallKind } from '../../../src/generated/peer.ts'
import { Entry, NEVER } from '../../../src/model/entry.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { Conflicts } from '../../../src/replication/conflicts/conflicts.ts'
import type { Context } from '../../../src/replication/core/context.ts'
import { CALL_TIMEOUT_MS, CONFLICT_CALL_KEYS } from '../../../src/replication/options.ts'
import type { EvictionPolicy } from '../../../src/store/store.ts'
import { EPOCH_MS, FakeClock } from '../../support/fake-clock.ts'
import { forked, term } from '../../support/terms.ts'
import { contextOf, entry, FakeNetwork, newStore, newTable, peer } from '../fakes.ts'

const test = suite('conflicts')

const SLOT = slotOf(Buffer.from('k'))
const FIRST = term('loser', EPOCH_MS - 1000)
/** Times of writes. */
const [BEFORE, FORK, AFTER] = [EPOCH_MS - 501, EPOCH_MS - 500, EPOCH_MS - 100]
const SECOND = forked(term('winner', FORK + 10), FIRST, FORK)

interface Setting {
  readonly policy?: EvictionPolicy
  readonly partition?: Context['partition']
}

class Member {
  readonly context: Context
  readonly conflicts: Conflicts

  constructor(name: string, clock: FakeClock, network: FakeNetwork, setting: Setting) {
    const { policy, partition = 'serve' } = setting
    const ringNames = ['loser', 'winner', 'third']
    const present = [{ ...peer(name), leaving: false }]
    const view = new ClusterView({ ringNames, present, confirmedGone: [], replicas: 1 })
    const [store, table, calls] = [newStore(policy), newTable(), network.join(peer(name))]
    this.context = contextOf({ self: () => peer(name), clock, calls, store, table, partition, view: () => view })
    this.conflicts = new Conflicts(this.context, {
      evict: (evicted) => void store.drop(evicted.key, evicted.keyStart, evicted.keyEnd, evicted),
    })
    this.conflicts.tick(false)
  }

  /** Stores the key without an entry in the write log, as a replica does. */
  store(name: string, ms: number, expiresAtMs: number = NEVER): void {
    this.context.store.apply(Object.assign(entry(`{k}${name}`, 'v', ms), { expiresAtMs }), EPOCH_MS)
  }

  write(name: string, ms: number): void {
    const key = Buffer.from(`{k}${name}`)
    this.store(name, ms)
    this.conflicts.log.add(key, 0, key.length, SLOT, { ms, counter: 0 })
  }

  has(...names: string[]): string[] {
    return names.filter((name) => this.context.store.peek(Buffer.from(`{k}${name}`), 0, 3 + name.length, new Entry()))
  }
}

/** Two primaries of one slot. */
class Scene {
  readonly clock = new FakeClock()
  readonly network = new FakeNetwork(this.clock)
  readonly loser: Member
  readonly winner: Member

  constructor(setting: Setting = {}) {
    this.loser = new Member('loser', this.clock, this.network, setting)
    this.winner = new Member('winner', this.clock, this.network, setting)
    this.loser.context.table.take(SLOT, FIRST)
    this.winner.context.table.take(SLOT, SECOND)
  }

  depose(by = SECOND): void {
    this.loser.conflicts.onHistoryChanged(SLOT, FIRST, by)
    this.loser.context.table.adopt(SLOT, by)
    this.clock.advance(20)
  }
}

test('the owner evicts the keys that the deposed primary has written since the fork, and no others', () => {
  const scene = new Scene()
  const { loser, winner } = scene
  for (const name of ['shared', 'old']) winner.store(name, BEFORE)
  for (const name of ['both', 'own']) winner.write(name, AFTER + 1)
  loser.write('shared', BEFORE)
  for (const name of ['old', 'both', 'new']) loser.write(name, FORK)
  scene.depose()
  assert.equal(winner.has('shared', 'old', 'both', 'own', 'new'), ['shared', 'own'])
  assert.equal([winner.conflicts.evictedTotal, winner.conflicts.droppedTotal], [3, 0])
  assert.not(loser.conflicts.isPending())
})

test('nothing is sent without writes since the fork', () => {
  const scene = new Scene()
  scene.loser.write('shared', BEFORE)
  scene.depose()
  assert.equal(scene.network.log, [])
})

test('a history that did not begin with a copy of this primary may lack earlier writes too', () => {
  const scene = new Scene()
  scene.winner.store('old', BEFORE - 1)
  scene.loser.write('old', BEFORE)
  scene.depose(forked(SECOND, term('third', 1), FORK))
  assert.equal(scene.winner.has('old'), [])
})

test("in a store, a history may also continue this member's copy, or any copy if this member has none", () => {
  const between = forked(term('third', FORK - 100), FIRST, FORK - 100)
  for (const [partition, hasCopy, source, kept] of [
    ['refuse', true, FIRST, ['old']],
    ['refuse', true, term('fourth', 1), []],
    ['refuse', false, term('fourth', 1), ['old']],
    ['serve', true, FIRST, []],
  ] as const) {
    const { clock, loser, winner } = new Scene({ partition })
    const next = forked(SECOND, source, FORK)
    winner.store('old', BEFORE - 1)
    loser.write('old', BEFORE)
    mock.method(loser.context.table, 'copyTerm', () => (hasCopy ? FIRST : null))
    loser.conflicts.onHistoryChanged(SLOT, between, next)
    loser.context.table.adopt(SLOT, next)
    clock.advance(20)
    assert.equal(winner.has('old'), kept)
  }
})

test('protected keys stay, whether keys or the whole slot are sent', () => {
  for (const [policy, kept] of [
    ['allkeys-lru', []],
    ['volatile-lru', ['lasting']],
    ['noeviction', ['lasting', 'expiring']],
  ] as const) {
    for (const isWhole of [false, true]) {
      const scene = new Scene({ policy })
      const { loser, winner } = scene
      winner.store('lasting', BEFORE)
      winner.store('expiring', BEFORE, EPOCH_MS + 60_000)
      if (isWhole) loser.conflicts.log.addSlot(SLOT, { ms: AFTER, counter: 0 })
      else for (const name of ['lasting', 'expiring']) loser.write(name, AFTER)
      scene.depose()
      assert.equal([winner.has('lasting', 'expiring'), winner.conflicts.evictedTotal], [kept, 2 - kept.length], policy)
      if (!isWhole) assert.is(winner.conflicts.droppedTotal, kept.length)
      assert.not(loser.conflicts.isPending())
    }
  }
})

test('many keys take several calls, and a failed call is repeated', () => {
  const scene = new Scene()
  const { clock, loser, network, winner } = scene
  for (let i = 0; i <= 2 * CONFLICT_CALL_KEYS; i++) {
    winner.store(String(i), BEFORE)
    loser.write(String(i), AFTER)
  }
  network.cut.add('loser>winner')
  scene.depose()
  clock.advance(CALL_TIMEOUT_MS)
  assert.ok(loser.conflicts.isPending(SLOT))
  network.cut.clear()
  loser.conflicts.tick(false)
  clock.advance(20)
  assert.equal(network.log, new Array(4).fill(`loser>winner ${CallKind.CONFLICTING_KEYS}`))
  assert.equal([winner.context.store.slotEntries(SLOT), loser.conflicts.isPending()], [0, false])
})

test('repeated writes of one key during a partition evict no other key', () => {
  const scene = new Scene()
  const key = Buffer.from(`{k}${'hot'.repeat(300)}`)
  scene.winner.store('old', BEFORE)
  for (let counter = 0; counter < 20_000; counter++)
    scene.loser.conflicts.log.add(key, 0, key.length, SLOT, { ms: AFTER, counter })
  scene.depose()
  assert.equal(scene.winner.has('old'), ['old'])
})

test('a member that is not primary evicts nothing, and the keys stay pending', () => {
  const scene = new Scene()
  scene.winner.store('old', BEFORE)
  scene.winner.context.table.adopt(SLOT, term('third', EPOCH_MS))
  scene.loser.write('old', AFTER)
  scene.depose()
  assert.equal([scene.winner.has('old'), scene.loser.conflicts.isPending(SLOT)], [['old'], true])
})

test('a late rule removes later entries of its prefix, and protected ones only while its client waits', () => {
  for (const [policy, isRequest, isRemoved] of [
    ['allkeys-lru', false, true],
    ['noeviction', false, false],
    ['noeviction', true, true],
  ] as const) {
    const { winner } = new Scene({ policy })
    for (const name of ['covered', 'other']) winner.write(name, AFTER)
    winner.conflicts.onLateRule({ scope: 'prefix', prefix: Buffer.from('{k}c'), ms: FORK, counter: 0 }, isRequest)
    assert.equal(winner.has('covered', 'other'), isRemoved ? ['other'] : ['covered', 'other'])
  }
})

test.run()
