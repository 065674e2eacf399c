/** The cluster info of a node: addresses that operators register. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Member, Swim } from '../../src/membership/index.ts'
import { NodeClusterInfo } from '../../src/node/node-cluster-info.ts'
import type { Replication } from '../../src/replication/index.ts'
import { meta } from '../membership/swim-cluster.ts'

const test = suite('cluster info')

function member(name: string, address: string, state: Member['state']): Member {
  return { name, generation: 1, incarnation: 0, state, address, meta: meta(`uid-${name}`) }
}

function setting(
  others: readonly Member[] = [],
  address: string = '10.0.0.1:7946',
  advertiseDomain: string | null = null,
): { clusterInfo: NodeClusterInfo; changes: () => number; events: object[] } {
  let changes = 0
  const events: object[] = []
  const membership = {
    self: () => member('self', address, 'alive'),
    members: () => others,
    updateMeta: (change: object) => void events.push(change),
  } as unknown as Swim
  const clusterInfo = new NodeClusterInfo({
    advertiseDomain,
    membership,
    replication: { replicationInfo: { version: 'v' } } as unknown as Replication,
    expected: () => [],
    leaving: () => false,
    ready: () => true,
    decommission: () => {},
    removalOf: () => ({ reason: null, ms: 0 }),
    registeredChanged: () => changes++,
  })
  return { clusterInfo, changes: () => changes, events }
}

test('a registered address is contacted until it is removed, and an existing member counts as met', () => {
  const { clusterInfo, changes } = setting([
    member('b', '10.0.0.2:7946', 'suspect'),
    member('c', '10.0.0.3:7946', 'dead'),
  ])
  assert.is(clusterInfo.join('10.0.0.1:7946'), 'met')
  assert.is(clusterInfo.join('10.0.0.2:7946'), 'met')
  assert.equal([clusterInfo.manualSeeds, changes()], [[], 0])
  assert.is(clusterInfo.join('10.0.0.3:7946'), 'asked')
  assert.is(clusterInfo.join('host.example:7946'), 'asked')
  assert.equal([clusterInfo.manualSeeds, changes()], [['10.0.0.3:7946', 'host.example:7946'], 2])
  assert.is(clusterInfo.removeSeed('10.0.0.3:7946'), true)
  assert.is(clusterInfo.removeSeed('10.0.0.3:7946'), false)
  assert.equal([clusterInfo.manualSeeds, changes()], [['host.example:7946'], 3])
  for (const address of ['', 'host', 'host:', 'host:0', 'host:65536', ':7946', 'fd00::6:7946'])
    assert.is(clusterInfo.join(address), 'malformed', address)
  assert.is(clusterInfo.join('[fd00::6]:7946'), 'asked')
})

test('other ports than the own gossip port are refused, except among loopback addresses', () => {
  const { clusterInfo, changes } = setting([member('b', '10.0.0.2:7999', 'alive')])
  for (const address of ['10.0.0.9:80', '127.0.0.1:9090', 'metadata.example:443'])
    assert.is(clusterInfo.join(address), 'refused')
  assert.is(clusterInfo.join('10.0.0.2:7999'), 'met')
  assert.is(changes(), 0)
  const onOneMachine = setting([], '127.0.0.1:8180').clusterInfo
  assert.is(onOneMachine.join('127.0.0.1:8181'), 'asked')
  assert.is(onOneMachine.join('10.0.0.9:80'), 'refused')
})

test('the oldest address is removed if there are too many', () => {
  const { clusterInfo } = setting()
  for (let i = 1; i <= 100; i++) clusterInfo.join(`10.0.1.${i}:7946`)
  assert.is(clusterInfo.manualSeeds.length, 64)
  assert.equal([clusterInfo.manualSeeds[0], clusterInfo.manualSeeds.at(-1)], ['10.0.1.37:7946', '10.0.1.100:7946'])
  clusterInfo.join('10.0.1.37:7946')
  clusterInfo.join('10.0.1.101:7946')
  assert.ok(clusterInfo.manualSeeds.includes('10.0.1.37:7946'), 'one that is registered again is the newest')
})

test('the ports are gossiped, shown immediately, and change the version', () => {
  const { clusterInfo, events } = setting()
  const { version } = clusterInfo
  const ports = { http: 1, resp: 2, cluster: 3, text: 4, grpc: 5 }
  clusterInfo.announce(ports)
  assert.equal(events, [{ protocolPorts: ports }])
  assert.equal(clusterInfo.members()[0]?.ports, ports)
  assert.is.not(clusterInfo.version, version)
  assert.is(clusterInfo.members()[0]?.host, '10.0.0.1')
})

test('with a domain, clients receive names, and members keep their addresses', () => {
  const { clusterInfo } = setting([member('b', '10.0.0.2:7946', 'alive')], undefined, 'peers.caches.svc')
  const shown = clusterInfo.members().map(({ host, gossipAddress }) => [host, gossipAddress])
  assert.equal(shown, [
    ['self.peers.caches.svc', '10.0.0.1:7946'],
    ['b.peers.caches.svc', '10.0.0.2:7946'],
  ])
})

test('a member is in another zone only if both zones are known and differ', () => {
  const isInOtherZone = (own: string, other: string | null): boolean => {
    const membership = {
      self: () => ({ meta: { zone: own } }),
      member: () => (other !== null ? { meta: { zone: other } } : undefined),
    }
    return new NodeClusterInfo({ membership } as never).isInOtherZone('b')
  }
  assert.equal(
    ['west', 'east', '', null].map((other) => isInOtherZone('east', other)),
    [true, false, false, false],
  )
  assert.not.ok(isInOtherZone('', 'west'))
})

test.run()
