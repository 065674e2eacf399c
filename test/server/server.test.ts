/**
 * What only the wiring of `src/server` decides: which options reach the parts of a member, and the
 * order of a stop. The server runs in this process, with real sockets and a virtual clock.
 */
import '../support/few-slots.ts'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { mock } from 'node:test'
import { KubeConfig } from '@kubernetes/client-node'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readOptions } from '../../src/config/options.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { Server } from '../../src/server/server.ts'
import { FakeApiServer, podObject, statefulSetObject } from '../discovery/fake-api-server.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { call } from '../support/http-client.ts'
import { RawClient } from '../support/raw-resp.ts'
import { until } from '../support/until.ts'

const test = suite('server')

const MACHINE = { hostname: 'jackdaw-0', addresses: [], memoryLimitBytes: null, cpuLimit: null, openFilesLimit: null }
const PORTS = ['http', 'resp', 'cluster', 'text', 'grpc', 'gossip', 'peer', 'admin'].map((port) => `--${port}-port=0`)

interface Member {
  readonly server: Server
  readonly clock: FakeClock
  /** The options that the server has not read. */
  readonly unread: ReadonlySet<string>
  /** Begins a graceful stop. */
  stop(): void
}

async function withMember(flags: readonly string[], use: (member: Member) => Promise<void>): Promise<void> {
  const options = readOptions([...PORTS, '--max-memory-bytes=32MiB', ...flags], {}, MACHINE)
  const unread = new Set(Object.keys(options))
  const watched = new Proxy(options, {
    get: (target, name) => {
      unread.delete(String(name))
      return Reflect.get(target, name)
    },
  })
  const clock = new FakeClock()
  const turns = setInterval(() => clock.advance(0), 1).unref()
  const server = await Server.start(watched, {
    clock,
    random: new SeededRandom(1),
    logger: SILENT,
    version: '1.2.3',
    container: { isStoreFixed: true, readLimit: () => null, storeBytesFor: (bytes) => bytes },
    lostLogLines: () => 0,
    otlpProtocol: null,
    replaced: () => {},
    scaledUpAgain: () => {},
  })
  let stopping: Promise<unknown> | null = null
  let hasStopped = false
  const stop = () => (stopping ??= server.stop().finally(() => (hasStopped = true)))
  try {
    await stepUntil(clock, () => server.ready().ok)
    await use({ server, clock, unread, stop })
  } finally {
    void stop()
    await stepUntil(clock, () => hasStopped)
    clearInterval(turns)
  }
}

function stepUntil(clock: FakeClock, done: () => boolean | Promise<boolean>): Promise<void> {
  return until(() => {
    clock.advance(100)
    return done()
  }, String(done))
}

/** Runs a member as the only pod of a StatefulSet. */
async function withPod(flags: readonly string[], use: (member: Member, api: FakeApiServer) => Promise<void>) {
  const api = new FakeApiServer()
  await api.up()
  api.put('statefulsets', statefulSetObject(1))
  api.put('pods', podObject('jackdaw-0', 'uid-0', { status: { podIP: '127.0.0.1' } }))
  mock.method(KubeConfig.prototype, 'loadFromCluster', function (this: KubeConfig) {
    this.loadFromClusterAndUser({ name: 'fake', server: api.url, skipTLSVerify: true }, { name: 'pod' })
  })
  const pod = [
    '--discovery=kubernetes',
    '--pod-uid=uid-0',
    '--kubernetes-namespace=shop',
    '--kubernetes-selector=app=jackdaw',
    '--kubernetes-stateful-set=jackdaw',
  ]
  await withMember([...pod, ...flags], (member) => use(member, api)).finally(() => api.down())
}

test('for drainMs, a stopping member is unready, serves, and asks clients to reconnect', () =>
  withMember(['--drain-ms=9000'], async ({ server: { ports }, clock, stop }) => {
    const state = async () => {
      const { text, headers } = await call(ports.http, '/get/k', { headers: { connection: 'keep-alive' } })
      const probes = [await call(ports.admin, '/readyz'), await call(ports.http, '/ready')]
      return [text, headers.connection, ...probes.map(({ status }) => status)]
    }
    await call(ports.http, '/set', { body: '{"k":1}' })
    assert.equal(await state(), ['1', 'keep-alive', 200, 200])
    stop()
    for (let second = 0; second < 9; second++) {
      assert.equal(await state(), ['1', 'close', 503, 503], `after ${second} s`)
      clock.advance(1000)
    }
  }))

test('a member begins to leave when its StatefulSet is scaled down', () =>
  withPod([], async ({ server: { ports }, clock }, api) => {
    const isLeaving = async () => /^jackdaw_draining 1/m.test((await call(ports.admin, '/metrics')).text)
    assert.not.ok(await isLeaving())
    api.put('statefulsets', statefulSetObject(0))
    await stepUntil(clock, isLeaving)
  }))

test('the value of an option shows in the replies of the member', () => {
  const cases = [
    ['--ack=replica', 'CLIENT ACK', 'replica'],
    ['--max-stale-ms=700', 'CLIENT MAXSTALE', ':700\r'],
    ['--eviction-policy=volatile-ttl', 'CONFIG GET maxmemory-policy', 'volatile-ttl'],
    ['--max-clients=77', 'CONFIG GET maxclients', '\n77\r'],
    ['--idle-timeout-ms=88000', 'CONFIG GET timeout', '\n88\r'],
    ['--notify-keyspace-events=xE', 'CONFIG GET notify-keyspace-events', '\nxE\r'],
    ['--max-key-bytes=100', `SET ${'k'.repeat(101)} v`, 'limit of 100\r'],
    ['--max-value-bytes=2000', `SET k ${'v'.repeat(2001)}`, 'limit of 2000 '],
    ['--unsharded-databases=all', 'EXPLAIN k', '"slot":0,'],
    ['--debug-commands=on', 'DEBUG SLEEP 0', '+OK'],
  ] as const
  return withMember(
    cases.map(([flag]) => flag),
    async ({ server }) => {
      const client = await RawClient.connect({ host: '127.0.0.1', port: server.ports.resp })
      for (const [flag, command, expected] of cases) {
        const reply = String(await client.ask(...command.split(' ')))
        assert.match(reply, expected, `${flag}: ${reply}`)
      }
      client.close()
    },
  )
})

test('the server reads every option', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-server-'))
  await withPod([`--data-dir=${folder}`], async ({ stop, unread }) => {
    stop()
    const ofOtherDiscovery = ['dnsName', 'seeds']
    const withCertificate = ['tls', 'respTls', 'clusterTls', 'textTls', 'grpcTls']
    const ofMain = ['logLevel']
    assert.equal([...unread].sort(), [...ofOtherDiscovery, ...withCertificate, ...ofMain].sort())
  }).finally(() => rmSync(folder, { recursive: true }))
})

test.run()
