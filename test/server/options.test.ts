/** Options have their effect in a real server. The tests of its parts have the details. */
import '../support/few-slots.ts'
import { rejects } from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { Agent } from 'node:http'
import { connect as connectHttp2 } from 'node:http2'
import { join } from 'node:path'
import { mock } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Gossip } from '../../src/server/gossip-port.ts'
import { GrpcStreams } from '../../src/transport/grpc.ts'
import { claimObject, podObject, statefulSetObject, withVolumes } from '../discovery/fake-api-server.ts'
import { TestCa } from '../support/certificates.ts'
import { freePorts } from '../support/free-ports.ts'
import { call, raw } from '../support/http-client.ts'
import { RawClient } from '../support/raw-resp.ts'
import { missingOpenssl, NOT_LINUX, skipIf } from '../support/skip.ts'
import { podFlags, Servers } from './harness.ts'

const test = suite('server: options')

const PROTOCOLS = ['http', 'resp', 'cluster', 'text', 'grpc'] as const
const keyOf = (fill: number): string => `--member-keys=${Buffer.alloc(32, fill).toString('base64')}`

test('each port has the number of its option, and cluster clients learn it', async () => {
  await using servers = new Servers()
  const names = [...PROTOCOLS, 'gossip', 'peer', 'admin']
  const numbers = await freePorts(names.length)
  const flags = names.map((name, i) => `--${name}-port=${numbers[i]}`)
  const { ports } = await servers.ready([...flags, '--name=a', '--advertise-domain=shop.svc'])
  assert.equal(ports, Object.fromEntries(names.map((name, i) => [name, numbers[i]])))
  assert.match(await raw(ports.cluster, 'CLUSTER SLOTS\r\nQUIT\r\n'), `a.shop.svc\r\n:${ports.cluster}\r\n`)
  assert.match((await call(ports.http, '/metrics')).text, `admin port (${ports.admin})`)
})

test('HTTP connections end within a minute, and gRPC and Redis connections stay', async () => {
  await using servers = new Servers()
  const member = await servers.ready()
  const agent = new Agent({ keepAlive: true })
  const grpc = connectHttp2(`http://127.0.0.1:${member.ports.grpc}`)
  const redis = await member.connect()
  const check = { ':method': 'POST', ':path': '/grpc.health.v1.Health/Check', 'content-type': 'application/grpc' }
  const ask = async (): Promise<unknown[]> => {
    await once(grpc.request(check).end(Buffer.alloc(5)).resume(), 'close')
    const { headers } = await call(member.ports.http, '/ready', { agent })
    return [headers.connection, grpc.closed, String(await redis.ask('PING'))]
  }
  try {
    assert.equal(await ask(), ['keep-alive', false, '+PONG\r\n'])
    await servers.pass(60_000)
    assert.equal(await ask(), ['close', false, '+PONG\r\n'])
  } finally {
    agent.destroy()
    grpc.destroy()
    redis.close()
  }
})

test('only the chosen protocols listen', async () => {
  await using servers = new Servers()
  for (const protocol of PROTOCOLS) {
    const { ports } = await servers.start([`--protocols=${protocol}`])
    assert.is(PROTOCOLS.filter((name) => ports[name] !== 0).join(), protocol)
  }
})

skipIf(NOT_LINUX, test)(
  'ports listen on the host, but a login without a member key hides those for members',
  async () => {
    await using servers = new Servers()
    const exposed = async (...flags: string[]): Promise<string> => {
      const names: string[] = []
      for (const [name, port] of Object.entries((await servers.start(flags)).ports)) {
        const client = await RawClient.connect({ host: '127.0.0.2', port }).catch(() => null)
        client?.close()
        if (client !== null) names.push(name)
      }
      return names.join()
    }
    const login = ['--host=0.0.0.0', '--advertise-host=127.0.0.1', '--password=a-long-secret']
    assert.is(await exposed(), '')
    assert.is(await exposed(...login), `${PROTOCOLS},admin`)
    assert.is(await exposed(...login, keyOf(1)), `gossip,peer,${PROTOCOLS},admin`)
  },
)

test('a member joins only members with the same cluster ID, member key and unsharded databases', async () => {
  for (const flag of ['--zone=other', '--cluster-id=other', keyOf(2), '--unsharded-databases=1']) {
    await using servers = new Servers()
    const [first = [], second = []] = await servers.seeds(2)
    const a = await servers.start([...first, keyOf(1)])
    await servers.start([...second, flag, ...(flag === keyOf(2) ? [] : [keyOf(1)])])
    await servers.pass(3000)
    assert.is(a.log.join().includes('member changed'), flag === '--zone=other', flag)
  }
})

test('with a member key, the port for streams does not speak plain HTTP/2', async () => {
  await using servers = new Servers()
  const settings = '\x04\0\0\0\0\0'
  for (const flags of [[], [keyOf(1)]]) {
    const { ports } = await servers.start(flags)
    const answer = await raw(ports.peer, `PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0${settings}`, settings).catch(String)
    assert.is(answer.includes(settings), flags.length === 0)
  }
})

test('a member is told when a newer process has its name', async () => {
  await using servers = new Servers()
  const [a, b] = await servers.cluster(2)
  await servers.start(['--name=a', `--seeds=b=127.0.0.1:${b.ports.gossip}`])
  await servers.until(() => a.log.includes('replaced'))
})

skipIf(NOT_LINUX, test)('a member finds another one by a DNS name', async () => {
  await using servers = new Servers()
  const samePort = `--gossip-port=${await freePorts(1)}`
  const a = await servers.ready([samePort, '--name=a', '--host=127.0.0.2'])
  await servers.start([samePort, '--discovery=dns', '--dns-name=127.0.0.2'])
  await servers.until(() => a.log.join().includes('"member":"jackdaw-0"'))
})

test('a pod watches its own release, and sets its labels', async () => {
  await using servers = new Servers()
  const api = await servers.kubernetes()
  const asked: string[] = []
  api.intercept = ({ path, query }, response) => {
    asked.push(`${path} ${[...query.values()]}`)
    if (response.req.method !== 'PATCH') return false
    response.req.on('data', (body) => {
      asked.push(String(body))
      response.end('{}')
    })
    return true
  }
  const labels = ['--kubernetes-service-label=serves', '--kubernetes-primary-label=leads']
  await servers.ready([...podFlags(0), ...labels, '--unsharded-databases=all'])
  await servers.until(() => asked.join().includes('{"serves":"true"}'))
  const pod = { metadata: { labels: { serves: 'true' } }, status: { podIP: '127.0.0.1' } }
  api.put('pods', podObject('jackdaw-0', 'uid-0', pod))
  await servers.until(() => asked.join().includes('{"leads":"true"}'))
  assert.match(asked.join('\n'), /shop\/pods .*app=jackdaw/)
  assert.match(asked.join('\n'), /shop\/statefulsets .*name=jackdaw/)
})

test('INFO warns of a node whose loss would stop writes', async () => {
  await using servers = new Servers()
  const api = await servers.kubernetes()
  const member = await servers.ready(podFlags(0))
  assert.not.match(await member.ask('INFO cluster'), 'node_loss')
  const pod = podObject('jackdaw-0', 'uid-0', { status: { podIP: '127.0.0.1' } })
  api.put('pods', Object.assign(pod, { spec: { nodeName: 'west' } }))
  api.put('statefulsets', statefulSetObject(2))
  const warning = 'node_loss_warning:The loss of node west would stop writes.'
  await servers.until(async () => (await member.ask('INFO cluster')).includes(warning))
})

test('an empty store waits for the claim of a pod that was scaled down, and a cache does not', async () => {
  await using servers = new Servers()
  const api = await servers.kubernetes()
  api.put('statefulsets', withVolumes(statefulSetObject(1)))
  api.put('persistentvolumeclaims', claimObject('data-jackdaw-2'))
  const cache = await servers.ready([...podFlags(0), `--data-dir=${servers.folder}/cache`])
  await servers.finish(cache.stop())
  assert.equal(api.listsOf('persistentvolumeclaims'), [])
  const store = await servers.start([...podFlags(0), '--profile=store', `--data-dir=${servers.folder}/store`])
  await servers.until(() => store.server.ready().reason.includes('the data of jackdaw-2: scale up again'))
  await servers.until(() => /warn slots wait for absent members.*scale up again.*TAKEOVER/.test(store.log.join('\n')))
  api.remove('persistentvolumeclaims', 'data-jackdaw-2')
  await servers.until(() => store.server.ready().ok)
})

test('a forwarded request fails after forwardTimeoutMs, and is logged from slowRequestMs on', async () => {
  await using servers = new Servers()
  const [a, b] = await servers.cluster(2, ['--forward-timeout-ms=700', '--slow-request-ms=500'])
  const [primary, other] = (await servers.finish(a.ask('EXPLAIN k'))).includes('"primary":"a"') ? [a, b] : [b, a]
  primary.clock.pause()
  servers.clock.after(300, () => primary.clock.resume())
  assert.is(await servers.finish(other.ask('INCR k')), ':1')
  assert.not.match(other.log.join(), 'slow')
  primary.clock.pause()
  servers.clock.after(2000, () => primary.clock.resume())
  assert.match(await servers.finish(other.ask('INCR k')), /^-OUTCOMEUNKNOWN/)
  assert.match(other.log.join(), 'slow')
})

test('after a stop of all members, a cache waits maxAbsenceMs for a data directory', async () => {
  await using servers = new Servers()
  const common = ['--replicas=0', '--drain-ms=0', '--start-wait-ms=1000', '--max-absence-ms=12000']
  const flags = (await servers.seeds(2)).map((own, i) => [...own, ...common, `--data-dir=${servers.folder}/${i}`])
  const members = [await servers.start(flags[0]), await servers.ready(flags[1])]
  await servers.pass(3000)
  await servers.finish(Promise.all(members.map((member) => member.stop())))
  assert.match(members.map(({ log }) => log.at(-1)).join(), 'info stopped: the remaining slots stay in the data')
  const a = await servers.start(flags[0])
  await servers.pass(10_000)
  assert.is(a.server.ready().ok, false)
  assert.match(a.server.ready().reason, 'waiting for the data of b: start the absent members')
  assert.match(JSON.stringify(await a.json('/console/overview')), 'of the keys wait for b.')
  await servers.pass(5000)
  assert.ok(a.server.ready().ok)
})

test('with persistSync=always, and only then, each write is synced', async () => {
  await using file = await open(import.meta.filename)
  for (const mode of ['always', 'no']) {
    await using servers = new Servers()
    const member = await servers.ready([`--data-dir=${servers.folder}`, `--persist-sync=${mode}`])
    const syncs = mock.method(Object.getPrototypeOf(file), 'datasync')
    for (let i = 0; i < 10; i++) await servers.finish(member.ask('INCR n'))
    assert.is(syncs.mock.callCount() >= 10, mode === 'always')
  }
})

test('a member reports whether it has loaded anything from its data directory', async () => {
  await using servers = new Servers()
  for (const isNew of [true, false]) {
    const member = await servers.ready([`--data-dir=${servers.folder}`])
    await servers.finish(member.ask('SET k v'))
    assert.is((await member.metric('disk_loaded_records')) === 0, isNew)
    await servers.finish(member.stop())
  }
})

test('a data directory takes snapshots, and serves no other cluster, member or sharding', async () => {
  await using servers = new Servers()
  writeFileSync(join(servers.folder, 'dump.rdb'), '')
  const flags = [
    `--data-dir=${servers.folder}`,
    '--seeds=other=127.0.0.1:1',
    '--start-wait-ms=1000',
    '--max-absence-ms=0',
  ]
  const member = await servers.ready(flags)
  assert.match(member.log.join(), 'a Redis dump is not loaded')
  assert.match(await servers.finish(member.ask('BGSAVE')), /^\+Background/)
  await servers.until(async () => (await member.metric('disk_snapshots_total')) > 0)
  assert.match(await member.ask('INFO persistence'), /aof_enabled:1 .*aof_base_size:[1-9]/)
  await servers.finish(member.stop())
  // A failed start leaves its sockets to the exit of the process.
  const [gossips, streams] = [mock.method(Gossip, 'open'), mock.method(GrpcStreams.prototype, 'listen')]
  await using cleanup = new AsyncDisposableStack()
  cleanup.defer(async () => {
    for (const { result } of gossips.mock.calls) await (await result)?.close()
    for (const listening of streams.mock.calls) (listening.this as GrpcStreams).close()
  })
  await rejects(servers.start([...flags, '--cluster-id=blog']), /not to 'blog'/)
  await rejects(servers.start([...flags, '--name=b']), /'b'/)
  await rejects(servers.start([...flags, '--unsharded-databases=all']), /unshardedDatabases/)
  await rejects(servers.start([`--data-dir=${servers.folder}/dump.rdb/x`]), /cannot use the data directory/)
})

test('the limits of requests and connections apply to the protocols', async () => {
  await using servers = new Servers()
  const sizes = ['--max-value-bytes=1000', '--max-body-bytes=8KiB', '--output-buffer-limit-bytes=300KiB']
  const member = await servers.ready([...sizes, '--max-clients=3', '--idle-timeout-ms=4000'])
  const { http, resp, text } = member.ports
  const value = 'v'.repeat(1000)
  assert.is((await call(http, '/set', { body: '{"k":1}'.padEnd(9000) })).status, 413)
  assert.match(await member.ask(`MSET${` k ${value}`.repeat(20)}`), /^-OVERLIMIT/)
  await member.ask(`SET k ${value}`)
  assert.match(await member.ask(`MGET${' k'.repeat(400)}`), /^-OVERLIMIT/)
  await servers.pass(100)
  let closed = 0
  for (const port of [http, resp, text]) for (let i = 0; i < 4; i++) void raw(port, '').then(() => closed++)
  await servers.pass(3000)
  assert.is(closed, 3)
  await servers.pass(3000)
  assert.is(closed, 12)
})

test('by default, DEBUG is refused, and an idle HTTP connection outlasts that of a proxy', async () => {
  await using servers = new Servers()
  const member = await servers.ready()
  assert.match(await member.ask('DEBUG SLEEP 0'), /^-ERR/)
  const { headers } = await call(member.ports.http, '/ready', { headers: { connection: 'keep-alive' } })
  assert.ok(Number(String(headers['keep-alive']).replace('timeout=', '')) > 90)
})

test('a password protects the protocols, but not the probes', async () => {
  await using servers = new Servers()
  const member = await servers.ready(['--password=a-long-secret'])
  assert.match(await member.ask('GET k'), /^-NOAUTH/)
  assert.is(await member.ask('AUTH a-long-secret'), '+OK')
  assert.is((await call(member.ports.http, '/get/k')).status, 401)
  assert.match(await raw(member.ports.text, 'get k\nquit\n'), 'A login is required')
  assert.is(await member.probes(), '200 200 SERVING')
})

test('without a login, a browser at a public name needs an allowed host and no protected mode', async () => {
  await using servers = new Servers()
  const headers = { host: 'b.example.com', 'sec-fetch-site': 'same-origin', 'user-agent': 'Mozilla/5.0' }
  const statusOf = async (...flags: string[]) =>
    (await call((await servers.ready(flags)).ports.http, '/get/k', { headers })).status
  assert.is(await statusOf('--allowed-hosts=a.example.com,b.example.com', '--protected-mode=off'), 404)
  assert.is(await statusOf('--allowed-hosts=a.example.com', '--protected-mode=off'), 403)
  assert.is(await statusOf('--allowed-hosts=b.example.com'), 403)
})

test('a pod of a renamed StatefulSet becomes ready, and serves browsers under the new name', async () => {
  await using servers = new Servers()
  await servers.kubernetes()
  const flags = podFlags(0).filter((flag) => !flag.startsWith('--kubernetes-stateful-set'))
  const { ports } = await servers.ready([...flags, '--kubernetes-stateful-set=old', '--protected-mode=off'])
  const statuses: number[] = []
  for (const host of ['jackdaw', 'jackdaw.shop.svc', 'jackdaw.shop.svc.cluster.local', 'jackdaw.shop', 'old'])
    statuses.push((await call(ports.http, '/get/k', { headers: { host, 'user-agent': 'Mozilla/5.0' } })).status)
  assert.equal(statuses, [404, 404, 404, 403, 403])
})

skipIf(missingOpenssl(), test)('each port follows its own option for TLS, and a renewed certificate', async () => {
  await using servers = new Servers()
  servers.clock.advance(Date.now() + 3_600_000 - servers.clock.wallMs())
  const ca = new TestCa()
  const { cert, key } = ca.issue('server')
  const files = [`--tls-cert-file=${cert}`, `--tls-key-file=${key}`]
  const dial = (port: number) => connectTls({ host: '127.0.0.1', port, ca: readFileSync(ca.file) })
  const serialAt = async (port: number): Promise<string | null> => {
    const socket = dial(port)
    const serial = once(socket, 'secureConnect').then(
      () => socket.getPeerCertificate().serialNumber,
      () => null,
    )
    return serial.finally(() => socket.destroy())
  }
  for (const protocol of PROTOCOLS) {
    const { ports } = await servers.start([...files, '--tls=off', `--${protocol}-tls=require`])
    assert.ok(await servers.finish(serialAt(ports[protocol])), protocol)
  }
  const strict = await servers.start([...files, '--tls-clients=require', `--tls-ca-file=${ca.file}`])
  assert.is.not(await strict.ask('PING').catch(String), '+PONG')
  await rejects(once(dial(strict.ports.resp).end('PING\r\n'), 'data'), /certificate required|ECONNRESET/)
  const lenient = await servers.start([...files, '--tls=allow'])
  assert.is(await lenient.ask('PING'), '+PONG')
  const before = await serialAt(lenient.ports.resp)
  ca.issue('server', 60)
  await servers.until(async () => (await lenient.metric('certificate_expiry_seconds')) > 50 * 86_400)
  assert.is.not(await serialAt(lenient.ports.resp), before)
  // A client that never begins its handshake does not prevent a stop.
  await strict.connect()
  await servers.finish(strict.stop())
})

test.run()
