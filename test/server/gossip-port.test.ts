/** Membership over real sockets. */
import { once } from 'node:events'
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../src/lib/clock.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { SecretKeys } from '../../src/lib/secret-keys.ts'
import { KeyRing, type Swim } from '../../src/membership/index.ts'
import { NO_PORTS } from '../../src/model/client-ports.ts'
import { Gossip, type GossipOptions } from '../../src/server/gossip-port.ts'
import { MemberKeys } from '../../src/server/member-keys.ts'
import { TcpExchanges } from '../../src/transport/tcp.ts'
import { until } from '../support/until.ts'

const test = suite('gossip')

const KEY = Buffer.alloc(32, 7).toString('base64')
const OTHER_KEY = Buffer.alloc(32, 8).toString('base64')

interface Observer {
  readonly gossip: Gossip
  readonly membership: Swim
  readonly address: string
  readonly told: string[]
}

async function observe(
  name: string,
  seeds: readonly string[],
  options: Partial<GossipOptions> = {},
): Promise<Observer> {
  const gossip = await open(options)
  const told: string[] = []
  const address = `127.0.0.1:${gossip.port}`
  const meta = {
    peerAddress: address,
    uid: '',
    zone: '',
    leaving: false,
    decommissioned: false,
    passesData: false,
    withdrawn: false,
    tableVersion: 0,
    protocolMin: 1,
    protocolMax: 1,
    protocolPorts: NO_PORTS,
    featureLevel: 0,
    maxFeatureLevel: 1,
    replicas: 1,
  }
  const membership = gossip.membership(
    { name, generation: 1, address, meta },
    {
      memberChanged: (member) => void told.push(`${member.name} ${member.state}`),
      hasStream: () => false,
      declaredDead: () => void told.push('declared dead'),
      replaced: () => void told.push('superseded'),
    },
  )
  membership.setSeeds(seeds.map((address) => ({ address })))
  membership.start()
  return { gossip, membership, address, told }
}

function open(options: Partial<GossipOptions>): Promise<Gossip> {
  return Gossip.open(
    { host: '127.0.0.1', port: 0, clusterId: 'blocked', keys: new KeyRing(null, false), ...options },
    { clock: new SystemClock(), random: new SystemRandom(), logger: SILENT },
  )
}

async function close(observers: readonly Observer[]): Promise<void> {
  for (const { membership, gossip } of observers) {
    membership.close()
    await gossip.close()
  }
}

test('members with different keys do not join until the key file has a common key', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-keys-'))
  const file = join(folder, 'keys')
  /** The kubelet also replaces the file at once. */
  const write = (text: string): void => {
    writeFileSync(`${file}.new`, text)
    renameSync(`${file}.new`, file)
  }
  write(`# the old key\n${OTHER_KEY}\n`)
  const logged: string[] = []
  const line = (_fields: object, message: string): void => void logged.push(message)
  const a = await observe('a', [], { keys: new KeyRing(SecretKeys.parse([KEY]), true) })
  const own = await MemberKeys.open(
    {
      memberKeys: null,
      memberKeysFile: file,
      memberVerify: 'on',
      memberCertificates: null,
      clusterId: 'blocked',
      podUid: null,
    },
    new SystemClock(),
    {
      ...SILENT,
      info: line,
      warn: line,
    },
  )
  const b = await observe('b', [a.address], { keys: own.gossip })
  try {
    await until(() => a.membership.stats().packetsUnsignedTotal > 0, 'a to refuse what b has signed')
    assert.is(b.membership.joined, false)
    write('no key at all')
    await until(() => logged.some((text) => text.includes('cannot reload member keys')), 'b to complain')
    write(`${KEY}\n${OTHER_KEY}\n`)
    await until(() => a.membership.member('b')?.state === 'alive' && b.membership.joined, 'the two to meet')
    assert.not.ok(logged.join().includes(KEY))
  } finally {
    await close([a, b])
    rmSync(folder, { recursive: true })
  }
})

test('a port in use is an error at the start', async () => {
  const taken = createServer().listen(0, '127.0.0.1')
  await once(taken, 'listening')
  const { port } = taken.address() as { port: number }
  const reasonOf = (options: Partial<GossipOptions>): Promise<string> =>
    open(options).then(
      () => 'open',
      (error: Error) => error.message,
    )
  try {
    assert.match(await reasonOf({ port }), /EADDRINUSE/)
  } finally {
    taken.close()
  }
})

test('port 0 opens another port if the first one is in use for TCP', async () => {
  const { listen } = TcpExchanges.prototype
  TcpExchanges.prototype.listen = () => {
    TcpExchanges.prototype.listen = listen
    return Promise.reject(new Error('listen EADDRINUSE'))
  }
  const gossip = await open({})
  try {
    const socket = connect(gossip.port, '127.0.0.1')
    await once(socket, 'connect')
    socket.destroy()
  } finally {
    await gossip.close()
  }
})

test('two processes on one machine report the same time, although their monotonic clocks differ', async () => {
  const clock = new SystemClock()
  const a = await observe('a', [])
  const b = await observe('b', [a.address])
  try {
    const offsetMs = clock.wallMs() - clock.now()
    for (const { membership } of [a, b]) membership.setClock({ offsetMs, settled: true })
    await until(() => [a, b].every(({ membership }) => membership.peerClocks().length === 1), 'each to hear the other')
    for (const { membership } of [a, b]) {
      const [heard] = membership.peerClocks()
      assert.ok(heard)
      // Half of a round trip, which is at most 500 ms.
      for (const told of [heard.clockOffsetMs, heard.wallOffsetMs])
        assert.ok(Math.abs(told - offsetMs) <= 260, `${told - offsetMs} ms`)
    }
  } finally {
    await close([a, b])
  }
})

test.run()
