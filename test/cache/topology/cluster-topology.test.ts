/** The topology as one member sees it, from routes and cluster info that the test defines. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DECOMMISSION, MEMBER_STATS } from '../../../src/cache/remote/call-table.ts'
import type { ClusterInfo } from '../../../src/cache/topology/cluster-info.ts'
import { ClusterTopology } from '../../../src/cache/topology/cluster-topology.ts'
import type { ClusterReport, CopyInfo } from '../../../src/cache/topology/topology.ts'
import { MalformedError } from '../../../src/lib/bytes.ts'
import type { CacheError } from '../../../src/model/errors.ts'
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { clusterMember, memberStats, singleMemberInfo } from '../../support/fake-topology.ts'
import { FakeMember, FakeNetwork } from '../fakes.ts'
import { term } from '../trio.ts'

const test = suite('cluster topology')

interface Setting {
  readonly clock: FakeClock
  readonly network: FakeNetwork
  readonly member: FakeMember
  readonly topology: ClusterTopology
}

/** The topology of `a`, which knows `b` and `c`. */
function setting(clusterInfo: Partial<ClusterInfo> = {}): Setting {
  const clock = new FakeClock()
  const network = new FakeNetwork(clock)
  const topologies = ['a', 'b', 'c'].map((name) => {
    const member = new FakeMember(name, network)
    const members = ['a', 'b', 'c']
      .sort((one, other) => Number(other === name) - Number(one === name))
      .map((one) => clusterMember(one))
    const info = { ...singleMemberInfo(name), members: () => members }
    return new ClusterTopology(member.context(), name === 'a' ? withParts(info, clusterInfo) : info)
  })
  return { clock, network, member: network.members.get('a') as FakeMember, topology: topologies[0] as ClusterTopology }
}

/** Copies the object with its getters. */
function withParts(clusterInfo: ClusterInfo, parts: Partial<ClusterInfo>): ClusterInfo {
  return Object.defineProperties(clusterInfo, Object.getOwnPropertyDescriptors(parts))
}

function ask(clock: FakeClock, topology: ClusterTopology): ClusterReport {
  let report: ClusterReport | null = null
  topology.report(false, (told) => {
    report = told
  })
  clock.runUntilTrue(() => report !== null, 1500, 'the report', 1)
  return report as unknown as ClusterReport
}

test('a client is redirected to a live primary, and stays here while the primary is doubtful or about to change', () => {
  const moving = new Set<number>([3, 4])
  const states = { b: 'alive', c: 'suspect' } as const
  const { member, topology } = setting({
    members: () => [
      clusterMember('a'),
      clusterMember('b', { state: states.b }),
      clusterMember('c', { state: states.c }),
    ],
    isMigrating: (slot) => moving.has(slot),
  })
  member.routes.set(1, 'b').set(2, 'c').set(3, 'b').set(4, 'here').set(5, null).set(6, 'unheard-of')
  assert.equal(
    [0, 1, 2, 3, 4, 5, 6].map((slot) => topology.ownerFor(slot)),
    ['here', 'b', null, null, 'here', null, null],
  )
  assert.equal(
    [0, 1, 2, 3, 4].map((slot) => topology.migrationTarget(slot)),
    [null, null, null, 'b', null],
    'the new owner is known at the member that transfers the slot',
  )
})

test('adjacent slots with the same primary, quorum and replicas are one range', () => {
  const complete = { name: 'b', complete: true }
  const partial = { name: 'b', complete: false }
  const copies = (slot: number): readonly CopyInfo[] =>
    slot < 10 ? [complete] : slot < 20 ? [partial] : slot < 30 ? [partial, complete] : []
  const { member, topology } = setting({ copies: () => copies })
  for (let slot = 5; slot < 15; slot++) member.routes.set(slot, 'c')
  for (let slot = 12; slot < 15; slot++) member.terms.set(slot, { ...term('c', 1), hasQuorum: false })
  member.routes.set(40, null)
  assert.equal(topology.snapshot().ranges, [
    { from: 0, to: 4, owner: 'a', minorityTerm: false, copies: [complete] },
    { from: 5, to: 9, owner: 'c', minorityTerm: false, copies: [complete] },
    { from: 10, to: 11, owner: 'c', minorityTerm: false, copies: [partial] },
    { from: 12, to: 14, owner: 'c', minorityTerm: true, copies: [partial] },
    { from: 15, to: 19, owner: 'a', minorityTerm: false, copies: [partial] },
    { from: 20, to: 29, owner: 'a', minorityTerm: false, copies: [partial, complete] },
    { from: 30, to: 39, owner: 'a', minorityTerm: false, copies: [] },
    { from: 40, to: 40, owner: null, minorityTerm: false, copies: [] },
    { from: 41, to: SLOT_COUNT - 1, owner: 'a', minorityTerm: false, copies: [] },
  ])
})

test('the snapshot is updated after changes of routes or members, at most ten times per second', () => {
  let version = '1'
  const { clock, member, topology } = setting({
    get version() {
      return version
    },
  })
  const first = topology.snapshot()
  assert.is(topology.snapshot(), first)
  member.routeVersion++
  assert.is(topology.version, first.version + 1)
  assert.is(topology.snapshot(), first)
  clock.advance(100)
  const second = topology.snapshot()
  assert.is(second.version, first.version + 1)
  clock.advance(100)
  assert.is(topology.snapshot(), second)
  version = '2'
  assert.is(topology.snapshot().version, second.version + 1)
})

test('a member is found by its current name and addresses', () => {
  let version = '1'
  let zone = 'east'
  const { topology } = setting({
    get version() {
      return version
    },
    members: () => [clusterMember('a'), clusterMember('b', { zone })],
  })
  assert.is(topology.member('b')?.zone, 'east')
  zone = 'west'
  version = '2'
  assert.is(topology.member('b')?.zone, 'west')
  assert.is(topology.member('z'), undefined)
})

test('statistics are requested from all live members, and missing for those that do not respond', () => {
  const { clock, network, topology } = setting()
  network.failing.set('c', 'lost')
  const report = ask(clock, topology)
  assert.equal(
    report.members.map(({ name, stats }) => [name, stats?.primarySlots ?? null]),
    [
      ['a', SLOT_COUNT],
      ['b', SLOT_COUNT],
      ['c', null],
    ],
  )
  network.failing.set('b', 'unreachable')
  assert.equal(
    ask(clock, topology).members.map(({ stats }) => stats === null),
    [false, true, true],
  )
})

test('the digest does not depend on the order of the entries', () => {
  const digests = [
    ['x', 'y', 'z'],
    ['z', 'x', 'y'],
    ['x', 'y'],
  ].map((keys) => {
    const { clock, member, topology } = setting()
    for (const key of keys) member.put(key, 'value', (entry) => entry.setVersion(1000, 0, 'w'))
    return ask(clock, topology).members[0]?.stats?.digest
  })
  assert.match(digests[0] as string, /^[0-9a-f]{16}$/)
  assert.is(digests[1], digests[0])
  assert.is.not(digests[2], digests[0])
})

test('a member can be decommissioned by its name or by any of its addresses', () => {
  const decommissioned: string[] = []
  const { clock, network, topology } = setting({
    decommission: () => decommissioned.push('a'),
    removeSeed: (address) => address === '10.9.9.9:7946',
  })
  const outcomes: (string | null)[] = []
  const decommission = (member: string): string | null | undefined => {
    topology.decommission(member, (error: CacheError | null, name) => void outcomes.push(error?.code ?? name))
    clock.advance(2500)
    return outcomes.at(-1)
  }
  assert.is(decommission('b'), 'b')
  for (const address of [
    'host-b:7946',
    'host-b:7947',
    'host-b:8080',
    'host-b:6379',
    'host-b:6380',
    'host-b:31337',
    'host-b:50051',
  ]) {
    assert.is(decommission(address), 'b', address)
  }
  assert.is(network.log.filter((line) => line === `a>b ${DECOMMISSION.kind}`).length, 8)
  assert.equal(decommissioned, [])
  assert.is(decommission('host-a:8080'), 'a')
  assert.equal(decommissioned, ['a'])
  assert.is(decommission('host-b:1'), 'MEMBER_NOT_FOUND')
  assert.is(decommission('10.9.9.9:7946'), null)
  network.failing.set(`b ${DECOMMISSION.kind}`, 'lost')
  assert.is(decommission('b'), 'OUTCOME_UNKNOWN')
  assert.is(outcomes.length, 12)
})

test('statistics are decoded as they were encoded: truncated ones are malformed, and unknown fields are ignored', () => {
  const stats = memberStats({
    replicas: [{ name: 'b', lagMs: 12, backlogBytes: 2 ** 40, outOfSyncSlots: 7 }],
    volume: { usedBytes: 2 ** 40, capacityBytes: 2 ** 41, isFailing: true },
  })
  const bytes = MEMBER_STATS.response.encode(stats)
  assert.equal(MEMBER_STATS.response.decode(bytes), stats)
  assert.equal(MEMBER_STATS.response.decode(Buffer.concat([bytes, Buffer.of(14 << 3, 1)])), stats)
  for (const length of [0, 1, bytes.length - 1]) {
    assert.throws(
      () => MEMBER_STATS.response.decode(bytes.subarray(0, length)),
      (error: unknown) => error instanceof MalformedError,
    )
  }
  assert.is(MEMBER_STATS.kind, 40)
})

test.run()
