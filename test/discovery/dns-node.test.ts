/** Nodes with discovery by DNS: the first one starts alone, and later ones join. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode } from '../../src/cache/operation.ts'
import { DnsDiscovery, type DnsResolver } from '../../src/discovery/index.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { Swim } from '../../src/membership/index.ts'
import { Node } from '../../src/node/node.ts'
import { FakeClock, HostClock } from '../support/fake-clock.ts'
import { MemoryNetwork } from '../support/memory-network.ts'

const test = suite('discovery by DNS: node')

class Scene {
  readonly clock = new FakeClock()
  readonly network: MemoryNetwork
  /** The addresses that DNS returns. */
  hosts: readonly string[] = []
  /** By member: the addresses that its DNS server has cached. */
  readonly cached = new Map<string, readonly string[]>()
  /** The SRV targets whose lookup fails. Each target is named after its address. */
  failing: readonly string[] = []
  readonly #seed: number

  constructor(seed: number = 2) {
    this.#seed = seed
    this.network = new MemoryNetwork(this.clock, new SeededRandom(seed))
  }

  untilReady(nodes: readonly Node[], withinMs: number): void {
    this.clock.runUntilTrue(() => nodes.every((node) => node.ready().ok), withinMs, 'the members to be ready')
  }

  /** The member must take no slot and stay unready for so long. */
  assertWaits(node: Node, ms: number): void {
    this.clock.advance(ms)
    assert.equal([node.ready().ok, node.stats().replication.failedOverTotal], [false, 0])
    assert.match(node.ready().reason, 'waiting for discovery')
  }

  start(name: string, host: string, dnsName: string = 'flock', partition: 'serve' | 'refuse' = 'serve'): Node {
    const clock = new HostClock(this.clock)
    const machine = this.network.host(host, clock)
    const random = new SeededRandom(this.#seed + name.charCodeAt(0))
    const hosts = (): readonly string[] => this.cached.get(name) ?? this.hosts
    const resolver: DnsResolver = {
      addresses: (asked, done) =>
        clock.soon(() =>
          this.failing.includes(asked)
            ? done(new Error('EAI_AGAIN'), [])
            : done(null, asked === dnsName ? hosts() : [asked]),
        ),
      services: (_name, done) =>
        clock.soon(() =>
          done(
            null,
            hosts().map((target) => ({ name: target, port: 7946 })),
          ),
        ),
    }
    const dns = {
      clock,
      random,
      logger: SILENT,
      resolver,
      dnsName,
      self: name,
      advertiseHost: host,
      ownHosts: [],
      gossipPort: 7946,
      startWaitMs: 30_000,
    }
    const node = new Node(
      {
        name,
        clusterId: 'dns',
        gossipAddress: `${host}:7946`,
        peerAddress: `${host}:7947`,
        podUid: '',
        zone: '',
        replicas: 1,
        maxMemoryBytes: 2 ** 26,
        evictionPolicy: 'allkeys-lru',
        evictableDatabases: 0,
        limits: { maxKeyBytes: 1024, maxValueBytes: 2 ** 20 },
        stopTimeoutMs: 35_000,
        forwardTimeoutMs: 5000,
        advertiseDomain: null,
        unshardedDatabases: 0,
        maxStaleMs: 0,
        ack: AckMode.Local,
        partition,
        startWaitMs: 30_000,
        maxAbsenceMs: 600_000,
        usesKubernetes: false,
      },
      {
        clock,
        random,
        logger: SILENT,
        membership: (self, events) =>
          new Swim({
            clock,
            random,
            logger: SILENT,
            packets: machine.packets(7946),
            exchanges: machine.exchanges(7946),
            clusterId: 'dns',
            self,
            events,
          }),
        streams: machine.streams(7947),
        discovery: new DnsDiscovery(dns),
        replaced: () => assert.unreachable(),
        scaledUpAgain: () => assert.unreachable(),
      },
    )
    node.start()
    return node
  }
}

test('a single member in DNS becomes ready alone, and a second one joins it', () => {
  const scene = new Scene()
  scene.hosts = ['10.0.0.1']
  const first = scene.start('a', '10.0.0.1')
  scene.assertWaits(first, 30_000)
  scene.clock.runUntilTrue(() => first.ready().ok, 10_000, 'the first is ready')
  scene.hosts = ['10.0.0.1', '10.0.0.2']
  const second = scene.start('b', '10.0.0.2')
  scene.clock.runUntilTrue(() => second.ready().ok, 20_000, 'the second is ready')
  assert.is(second.stats().membership.alive, 1)
  assert.is(second.stats().replication.slotsLostTotal, 0)
  // An unreachable address does not delay a member that has met the others.
  scene.hosts = ['10.0.0.1', '10.0.0.2', '10.0.0.9', '10.0.0.3']
  const third = scene.start('c', '10.0.0.3')
  scene.clock.runUntilTrue(() => third.ready().ok, 30_000, 'the third is ready')
  for (const node of [first, second, third]) node.close()
})

test('two members that start together and meet are ready without waiting for others', () => {
  const scene = new Scene()
  scene.hosts = ['10.0.0.1', '10.0.0.2']
  const nodes = [scene.start('a', '10.0.0.1'), scene.start('b', '10.0.0.2')]
  scene.clock.runUntilTrue(() => nodes.every((node) => node.ready().ok), 15_000, 'both are ready')
  for (const node of nodes) node.close()
})

test('a member that is missing in DNS owns no slots, and one whose peers are unreachable starts alone after a minute', () => {
  const scene = new Scene()
  const node = scene.start('a', '10.0.0.1')
  scene.clock.advance(60_000)
  assert.is(node.stats().replication.primarySlots, 0)
  scene.hosts = ['10.0.0.1', '10.0.0.2']
  scene.clock.advance(58_000)
  assert.is(node.stats().replication.primarySlots, 0)
  assert.is(node.ready().ok, false)
  scene.clock.runUntilTrue(() => node.ready().ok, 20_000, 'the member to be ready')
  node.close()
})

const [A, B, C, GONE] = ['10.0.0.1', '10.0.0.2', '10.0.0.3', '10.0.0.9']
const SRV = '_gossip._udp.flock'

/** A cache of one member, whose own DNS server never names another one. */
function withCache(seed: number, dnsName?: string): [Scene, Node] {
  const scene = new Scene(seed)
  scene.hosts = [A, B]
  scene.cached.set('a', [A])
  const first = scene.start('a', A, dnsName)
  scene.untilReady([first], 40_000)
  return [scene, first]
}

function assertJoins(scene: Scene, first: Node, second: Node): void {
  scene.untilReady([second], 20_000)
  assert.equal([second.stats().membership.alive, second.stats().replication.failedOverTotal], [1, 0])
  for (const node of [first, second]) node.close()
}

for (const seed of [1, 2, 3]) {
  for (const cached of [[B], [B, GONE]])
    test(`a response that is cached for 30 s starts no second cache (${cached}, seed ${seed})`, () => {
      const [scene, first] = withCache(seed)
      scene.cached.set('b', cached)
      const second = scene.start('b', B)
      scene.assertWaits(second, 30_000)
      scene.cached.delete('b')
      assertJoins(scene, first, second)
    })

  for (const hosts of [
    [A, B],
    [A, B, GONE],
  ])
    test(`a failed lookup of an SRV target starts no second cache (${hosts}, seed ${seed})`, () => {
      const [scene, first] = withCache(seed, SRV)
      scene.hosts = hosts
      scene.failing = [A]
      const second = scene.start('b', B, SRV)
      scene.assertWaits(second, 120_000)
      scene.failing = []
      assertJoins(scene, first, second)
    })

  for (const partition of ['serve', 'refuse'] as const)
    for (const [what, known, failing] of [
      ['a cached response', [A], []],
      ['no response', [], []],
      ['a failed target', [A, B, C], [C]],
    ] as const)
      test(`a member that has found a peer starts despite ${what} (${partition}, seed ${seed})`, () => {
        const scene = new Scene(seed)
        scene.hosts = [A, B, ...failing]
        scene.failing = failing
        scene.cached.set('a', known)
        const nodes = [scene.start('a', A, SRV, partition), scene.start('b', B, SRV, partition)]
        scene.untilReady(nodes, 15_000)
        for (const node of nodes) node.close()
      })
}

test.run()
