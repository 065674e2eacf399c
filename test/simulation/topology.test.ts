/** The topology that members report while members join, crash and are decommissioned. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterReport } from '../../src/cache/cache.ts'
import type { CacheError } from '../../src/model/errors.ts'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'
import { setOf } from '../support/operations.ts'

const test = suite('simulation: topology')

const PORTS = { http: 8080, resp: 6379, cluster: 6380, text: 31_337, grpc: 50_051 }

function running(nodes: number, seed: number): Cluster {
  const run = cluster({ nodes, seed })
  run.startAll()
  for (const { node } of run.instances.values()) node.announce(PORTS)
  run.untilReady()
  run.untilAgreed()
  return run
}

function report(run: Cluster, instance: Instance): ClusterReport {
  let reported: ClusterReport | null = null
  instance.node.cache.topology.report(false, (answer) => {
    reported = answer
  })
  run.runUntil(() => reported !== null, 1500, 'the report')
  return reported as unknown as ClusterReport
}

/** The primary and the replicas in sync of each slot. */
function slotMap(instance: Instance): string[] {
  const slots: string[] = []
  for (const { from, to, owner, copies } of instance.node.cache.topology.snapshot().ranges) {
    const complete = copies.filter((copy) => copy.complete).map(({ name }) => name)
    for (let slot = from; slot <= to; slot++) slots[slot] = `${owner}: ${complete.sort().join()}`
  }
  return slots
}

function decommission(run: Cluster, caller: Instance, member: string): CacheError | string | null {
  let answer: { error: CacheError | null; name: string | null } | null = null
  caller.node.cache.topology.decommission(member, (error, name) => {
    answer = { error, name }
  })
  run.runUntil(() => answer !== null, 3000, 'the answer')
  const { error, name } = answer as unknown as { error: CacheError | null; name: string | null }
  return error ?? name
}

test('all members report the same topology, with a primary and a replica for every slot, and it is stable while nothing changes', () => {
  const run = running(4, 1)
  run.clock.advance(2000)
  const [first, ...others] = [...run.instances.values()] as [Instance, ...Instance[]]
  const slots = slotMap(first)
  assert.is(slots.length, SLOT_COUNT)
  for (const slot of slots) assert.match(slot, /^jackdaw-\d: jackdaw-\d$/)
  for (const instance of others) assert.equal(slotMap(instance), slots)
  const { topology } = first.node.cache
  const snapshot = topology.snapshot()
  run.clock.advance(10_000)
  assert.is(topology.version, snapshot.version)
  assert.is(topology.snapshot(), snapshot)
  for (const { name, state, ports, host } of snapshot.members) {
    assert.equal([state, ports, host], ['alive', PORTS, run.instance(name).host])
  }
  for (let slot = 0; slot < SLOT_COUNT; slot += 97) {
    const primary = (slots[slot] as string).split(':')[0]
    assert.is(topology.ownerFor(slot), primary === first.name ? 'here' : primary)
  }
  run.close()
})

test('the statistics of all members add up', () => {
  const run = running(3, 2)
  const instance = run.instance('jackdaw-1')
  let written = 0
  for (let i = 0; i < 300; i++) set(instance, `key-${i}`, 'value', (error) => (written += error === null ? 1 : 0))
  run.runUntil(() => written === 300, 5000, 'the writes')
  run.clock.advance(1000)
  const reported = report(run, instance)
  assert.is(reported.seenBy, 'jackdaw-1')
  assert.equal([reported.unservedSlots, reported.slotsWithoutReplica], [0, 0])
  const stats = reported.members.map((member) => member.stats)
  const sum = (of: (one: NonNullable<(typeof stats)[number]>) => number): number =>
    stats.reduce((total, one) => total + (one === null ? Number.NaN : of(one)), 0)
  assert.is(
    sum(({ primarySlots }) => primarySlots),
    SLOT_COUNT,
  )
  assert.is(
    sum(({ inSyncSlots }) => inSyncSlots),
    2 * SLOT_COUNT,
  )
  assert.is(
    sum(({ entries }) => entries),
    600,
  )
  for (const one of stats) {
    assert.ok(one?.ready)
    assert.is(one.replicas.length, 2)
    for (const { backlogBytes, outOfSyncSlots } of one.replicas) assert.equal([backlogBytes, outOfSyncSlots], [0, 0])
  }
  assert.is(new Set(stats.map((one) => one?.digest)).size, 3)
  assert.equal(
    report(run, run.instance('jackdaw-2')).members.find(({ name }) => name === 'jackdaw-0')?.stats?.digest,
    stats.find((_, i) => reported.members[i]?.name === 'jackdaw-0')?.digest,
  )
  run.close()
})

test('a killed member is reported dead, its slots fail over, and clients are not redirected to it meanwhile', () => {
  const run = running(3, 3)
  const instance = run.instance('jackdaw-0')
  const { topology } = instance.node.cache
  const { version } = topology
  const lost = slotMap(instance).flatMap((slot, i) => (slot.startsWith('jackdaw-2:') ? [i] : []))
  run.kill('jackdaw-2', true)
  let sentThere = 0
  run.runUntil(
    () => {
      const state = topology.member('jackdaw-2')?.state
      if (state !== 'alive') sentThere += lost.filter((slot) => topology.ownerFor(slot) === 'jackdaw-2').length
      return (
        state === 'dead' &&
        topology.snapshot().ranges.every(({ owner }) => owner === 'jackdaw-0' || owner === 'jackdaw-1')
      )
    },
    15_000,
    'the slots to be taken over',
  )
  assert.is(sentThere, 0)
  assert.ok(topology.version > version)
  assert.ok(
    report(run, instance).slotsWithoutReplica > lost.length / 2,
    'the slots of the dead member have no replica in sync yet',
  )
  const dead = report(run, instance).members.find(({ name }) => name === 'jackdaw-2')
  assert.equal([dead?.state, dead?.slots, dead?.stats], ['dead', 0, null])
  run.runUntil(() => report(run, instance).slotsWithoutReplica === 0, 60_000, 'a copy of every slot', 500)
  run.close()
})

test('while the copies of a dead member wait, all members count the same slots without a replica', () => {
  const run = running(4, 4)
  for (let i = 0; i < 100; i++) set(run.instance('jackdaw-0'), `key-${i}`, 'value', () => {})
  run.clock.advance(1000)
  run.kill('jackdaw-3', true)
  run.clock.advance(10_000)
  for (const name of ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']) {
    const { slotsWithoutReplica, members } = report(run, run.instance(name))
    const replicas = members.flatMap(({ stats }) => stats?.replicas ?? [])
    const outOfSync = replicas.reduce((sum, { outOfSyncSlots }) => sum + outOfSyncSlots, 0)
    assert.ok(outOfSync > 0)
    assert.is(slotsWithoutReplica, outOfSync, name)
  }
  run.close()
})

/** The slots that `instance` replicates, grouped by the state that its own topology reports. */
function ownCopies(instance: Instance): { complete: number[]; partial: number[] } {
  const own = { complete: [] as number[], partial: [] as number[] }
  for (const { from, to, copies } of instance.node.cache.topology.snapshot().ranges) {
    const copy = copies.find(({ name }) => name === instance.name)
    if (copy === undefined) continue
    for (let slot = from; slot <= to; slot++) own[copy.complete ? 'complete' : 'partial'].push(slot)
  }
  return own
}

test('copies of a restarted member are reported as partial during the sync, and as complete soon afterwards', () => {
  const run = running(3, 6)
  // The copy of an empty slot is complete at once.
  for (let i = 0; i < 1000; i++) set(run.instance('jackdaw-0'), `key-${i}`, 'value', () => {})
  run.clock.advance(1000)
  run.kill('jackdaw-2')
  const watcher = run.instance('jackdaw-0')
  run.runUntil(
    () => !slotMap(watcher).some((slot) => slot.startsWith('jackdaw-2') || slot.startsWith('null')),
    15_000,
    'the failover',
  )
  const back = run.start('jackdaw-2')
  const partial = { own: false, others: false }
  const completeSinceMs = new Map<number, number>()
  let lateMs = 0
  let reported = 0
  for (let step = 0; step < 400; step++) {
    run.clock.advance(10)
    for (const { owner, copies } of watcher.node.cache.topology.snapshot().ranges) {
      if (copies.some(({ name, complete }) => name === 'jackdaw-2' && !complete))
        partial[owner === 'jackdaw-0' ? 'own' : 'others'] = true
    }
    for (const slot of ownCopies(back).partial) {
      if (!back.node.cache.topology.hasCopy(slot)) continue
      const since = completeSinceMs.get(slot) ?? run.clock.now()
      completeSinceMs.set(slot, since)
      lateMs = Math.max(lateMs, run.clock.now() - since)
    }
    reported = Math.max(reported, ownCopies(back).complete.length)
  }
  assert.equal(partial, { own: true, others: true })
  assert.ok(reported > SLOT_COUNT / 16, 'its copies became complete')
  assert.ok(lateMs < 400, `a copy that was complete was reported as partial for ${lateMs} ms`)
  run.untilAgreed()
  run.clock.advance(1000)
  for (const instance of run.instances.values())
    for (const slot of slotMap(instance)) assert.match(slot, /^jackdaw-\d: jackdaw-\d$/)
  run.close()
})

test('a decommissioned member transfers all slots, loses nothing, and keeps answering requests', () => {
  const run = running(3, 4)
  const caller = run.instance('jackdaw-0')
  const leaver = run.instance('jackdaw-1')
  let written = 0
  for (let i = 0; i < 200; i++) set(caller, `key-${i}`, `value-${i}`, (error) => (written += error === null ? 1 : 0))
  run.runUntil(() => written === 200, 5000, 'the writes')
  assert.is((decommission(run, caller, 'nobody') as CacheError).code, 'MEMBER_NOT_FOUND')
  assert.is(decommission(run, caller, `${leaver.host}:6380`), 'jackdaw-1')
  run.runUntil(
    () => !slotMap(caller).some((slot) => slot.includes('jackdaw-1')),
    30_000,
    'its slots to be elsewhere, copies too',
  )
  run.runUntil(() => slotMap(caller).every((slot) => /: jackdaw-\d$/.test(slot)), 30_000, 'each slot to have a replica')
  const reported = report(run, caller).members.find(({ name }) => name === 'jackdaw-1')
  assert.equal(
    [reported?.state, reported?.leaving, reported?.slots, reported?.stats?.primarySlots],
    ['alive', true, 0, 0],
  )
  let read = 0
  for (let i = 0; i < 200; i++)
    get(leaver, `key-${i}`, (error, value) => (read += error === null && value === `value-${i}` ? 1 : 0))
  run.runUntil(() => read === 200, 5000, 'every key to be read through the decommissioned member')
  assert.is(decommission(run, leaver, 'jackdaw-1'), 'jackdaw-1', 'a member can decommission itself, also a second time')
  run.close()
})

test('the local keys of a slot are counted and listed', () => {
  const run = running(2, 5)
  const instance = run.instance('jackdaw-0')
  let written = 0
  for (const key of ['{tag}a', '{tag}b', '{tag}c']) set(instance, key, 'value', () => written++)
  instance.node.cache.select(1).execute(setOf('{tag}d', 'value'), () => written++)
  run.runUntil(() => written === 4, 5000, 'the writes')
  run.clock.advance(1000)
  const { topology } = instance.node.cache
  const slot = slotOf(Buffer.from('tag'))
  assert.is(topology.keysHere(slot), 3)
  assert.equal(topology.listKeysHere(slot, 10).map(String).sort(), ['{tag}a', '{tag}b', '{tag}c'])
  assert.is(topology.listKeysHere(slot, 2).length, 2)
  assert.equal(topology.listKeysHere(slot, 0), [])
  assert.ok(topology.hasCopy(slot))
  run.close()
})

test('a member that was scaled down for a moment transfers its slots, restarts and rejoins', () => {
  const run = running(3, 5)
  const before = run.instance('jackdaw-2')
  const wrong: string[] = []
  const keys = Array.from({ length: 200 }, (_, i) => `key-${i}`)
  for (const key of keys) {
    set(run.instance('jackdaw-0'), key, key, (error) => {
      if (error !== null) wrong.push(`set ${key}: ${error.code}`)
    })
  }
  run.clock.advance(1000)
  run.platform.scale(2)
  run.clock.advance(700)
  run.platform.scale(3)
  run.clock.advance(60_000)
  run.untilReady()
  run.untilAgreed()
  const after = run.instance('jackdaw-2')
  assert.is.not(after, before)
  assert.is(after.uid, before.uid)
  assert.not(after.node.leaving)
  for (const { node } of run.instances.values()) assert.ok(node.stats().replication.primarySlots > SLOT_COUNT / 4)
  for (const key of keys) {
    get(after, key, (error, value) => {
      if (value !== key) wrong.push(`get ${key}: ${error?.code ?? value}`)
    })
  }
  run.clock.advance(1000)
  assert.equal(wrong, [])
  run.close()
})

test.run()
