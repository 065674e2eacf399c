/** What a real server measures of itself and its process, and what it reports to operators. */
import '../support/few-slots.ts'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { mock } from 'node:test'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { garbage } from '../../src/lib/garbage.ts'
import { TOO_COSTLY } from '../../src/model/command-budget.ts'
import type { Overview } from '../../src/observability/overview/overview-types.ts'
import type { TopReport } from '../../src/observability/top/top-report.ts'
import { podObject, statefulSetObject } from '../discovery/fake-api-server.ts'
import { freePorts } from '../support/free-ports.ts'
import { call, raw } from '../support/http-client.ts'
import { encodeCommand } from '../support/raw-resp.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'
import { podFlags, Servers } from './harness.ts'

const test = suite('server: reports')

const MIB = 2 ** 20

/** Returns how many events the history of a lone member has for each of the figures `names`. */
function totals({ figures, samples }: Overview, names: readonly string[]): number[] {
  const own = samples['jackdaw-0'] ?? []
  return names.map((name) => own.reduce((sum, one) => sum + Math.round(5 * (one[1 + figures.indexOf(name)] ?? 0)), 0))
}

test('the command budget is measured in CPU time', async () => {
  await using servers = new Servers()
  const member = await servers.ready()
  await member.ask(`RPUSH list${' 2 1'.repeat(30_000)}`)
  const cpu = { user: 0, system: 0 }
  const usage = mock.method(process, 'threadCpuUsage', () => cpu)
  assert.is(await member.ask('SORT list LIMIT 0 1'), '*1 $1 1')
  usage.mock.mockImplementation(() => ({ ...cpu, user: 1e6 * usage.mock.callCount() }))
  assert.is(await member.ask('SORT list LIMIT 0 1'), `-OVERLIMIT ${TOO_COSTLY.message}`)
})

test('large buffers cause a garbage collection', async () => {
  await using servers = new Servers()
  const [original, gc] = [globalThis.gc, mock.fn()]
  Object.assign(globalThis, { gc })
  await servers.ready()
  globalThis.gc = original
  gc.mock.resetCalls()
  garbage.report(Buffer.alloc(64 * MIB).length)
  await servers.pass(10)
  assert.ok(gc.mock.callCount() > 0)
})

test('the store follows the limit of the container, unless CONFIG SET has given it a size', async () => {
  await using servers = new Servers()
  let limit = 64 * MIB
  const container = { isStoreFixed: false, readLimit: () => limit, storeBytesFor: (bytes: number) => bytes / 2 }
  const member = await servers.ready([], { container })
  const mibAt = async (limitMib: number): Promise<number> => {
    limit = limitMib * MIB
    await servers.pass(6000)
    assert.is(await member.metric('container_memory_limit_bytes'), limit)
    return (await member.metric('memory_limit_bytes')) / MIB
  }
  assert.is(await mibAt(100), 50)
  await member.ask('CONFIG SET maxmemory 40mb')
  assert.is(await mibAt(120), 40)
  await member.ask('CONFIG SET maxmemory 0')
  assert.is(await mibAt(140), 70)
})

test('requests show in the metrics, INFO, the console and the report of top', async () => {
  await using servers = new Servers()
  const member = await servers.ready(['--zone=west', '--profile=read-heavy'], { lostLogLines: () => 7 })
  await servers.pass(5000)
  for (const command of ['SET k v', 'GET k', 'GET absent', 'NONSENSE']) await member.ask(command)
  await call(member.ports.http, '/get/k')
  await raw(member.ports.text, 'get k\n', '\n')
  await servers.pass(6000)
  const metrics = { gets_total: 4, hits_total: 3, misses_total: 1, refused_commands_total: 1, log_lines_lost_total: 7 }
  for (const [name, value] of Object.entries(metrics)) assert.is(await member.metric(name), value, name)
  await member.probes()
  for (const name of ['http_request', 'resp_command', 'text_command', 'grpc_call'])
    assert.ok((await member.metric(`${name}_duration_seconds_count`)) > 0, name)
  assert.match((await call(member.ports.admin, '/metrics')).text, /^process_resident_memory_bytes [1-9]/m)
  assert.match(await member.ask('INFO'), 'keyspace_hits:3 keyspace_misses:1 ')

  const overview = await member.json<Overview>('/console/overview')
  const { capacity, isSharded, members } = overview
  const { zone, version, keys, maxBytes } = members[0] ?? {}
  assert.equal(
    [capacity.profile, isSharded, zone, version, keys, maxBytes],
    ['read-heavy', true, 'west', '1.2.3', 1, 32 * MIB],
  )
  assert.equal(totals(overview, ['gets', 'hits', 'local', 'forwarded']), [4, 3, 5, 0])

  const top = await servers.finish(member.json<TopReport>('/top'))
  assert.equal([top.hotKeys[0]?.name, top.largestKeys[0]?.name, top.missedKeys[0]?.name], ['k', 'k', 'absent'])
  await servers.pass(30_000)
  assert.equal((await servers.finish(member.json<TopReport>('/top'))).hotKeys, [])
})

test('the console counts refused requests as errors, which are a part of the requests', async () => {
  await using servers = new Servers()
  const member = await servers.ready(['--max-memory-bytes=1MiB', '--eviction-policy=noeviction'])
  await servers.pass(5000)
  let stored = 0
  while ((await member.ask(`SETRANGE k${stored} 20000 v`)) === ':20001') stored++
  await member.ask('NONSENSE')
  await call(member.ports.http, '/set', { body: JSON.stringify({ k: 'v'.repeat(30_000) }) })
  await call(member.ports.http, '/get/absent')
  await servers.pass(6000)
  assert.equal(totals(await member.json<Overview>('/console/overview'), ['resp', 'http', 'errors']), [stored + 1, 2, 3])
})

test('a cache that misses for lack of memory advises a size, but not with noeviction', async () => {
  await using servers = new Servers()
  const member = await servers.ready(['--max-memory-bytes=2MiB', '--eviction-policy=allkeys-lru'])
  const client = await member.connect()
  const commands = Array.from({ length: 1200 }, (_, i) => [`GET k${i}`, `SETRANGE k${i} 2000 v`]).flat()
  const pipeline = Buffer.concat(commands.map((command) => encodeCommand(command.split(' '))))
  for (let pass = 0; pass < 6; pass++) await servers.finish(client.exchange([pipeline], commands.length))
  const advice = async (path: string) => (await servers.finish(member.json<TopReport | Overview>(path))).advice
  for (const path of ['/top', '/console/overview'])
    assert.is((await advice(path))?.command, 'jackdaw start --max-memory-bytes=4MiB')
  await member.ask('CONFIG SET maxmemory-policy noeviction')
  assert.is(await advice('/console/overview'), null)
})

test('evictableDatabases evicts pages, and each client sees the policy of its database', async () => {
  await using servers = new Servers()
  const member = await servers.ready(['--profile=store', '--max-memory-bytes=2MiB', '--evictable-databases=1,3'])
  const ask = async (...commands: string[]): Promise<string> => {
    const client = await member.connect()
    const pipeline = Buffer.concat(commands.map((command) => encodeCommand(command.split(' '))))
    return String(await servers.finish(client.exchange([pipeline], commands.length).finally(() => client.close())))
  }
  const pages = Array.from({ length: 300 }, (_, i) => `SETRANGE page-${i} 20000 v`)
  assert.not.match(await ask('SET job kept', 'SELECT 1', ...pages), 'OOM')
  for (const [database, policy] of ['noeviction', 'allkeys-lru', 'noeviction', 'allkeys-lru'].entries()) {
    assert.match(await ask(`SELECT ${database}`, 'INFO memory'), `maxmemory_policy:${policy}`)
    assert.match(await ask(`SELECT ${database}`, 'CONFIG GET maxmemory-policy'), policy)
  }
  assert.match(await ask('CONFIG SET maxmemory-policy volatile-lru'), 'evictableDatabases is set')
  assert.match(await ask('CONFIG SET maxmemory-policy noeviction', 'GET job'), /^[^-]*kept/)
})

test('the console shows the roles of a store, and a failover', async () => {
  await using servers = new Servers()
  const members = await servers.cluster(3, ['--profile=store'])
  const roles = await Promise.all(members.map((member) => member.metric('role{role="primary"}')))
  const [primary] = members.splice(roles.indexOf(1), 1)
  const overview = () => servers.finish(members[0].json<Overview>('/console/overview'))
  const { isSharded, capacity, verdict } = await overview()
  assert.equal([isSharded, capacity.copies, roles.sort()], [false, 3, [0, 0, 1]])
  assert.match(verdict.title, 'with 2 replicas in sync')
  void primary?.crash()
  await servers.pass(10_000)
  assert.is((await overview()).events.filter(({ kind }) => kind === 'primary').length, 2)
})

test('a store that has lost its latest volume reports the wait everywhere, until a takeover', async () => {
  await using servers = new Servers()
  const seeds = await servers.seeds(2)
  const start = (i: number, volume: string) =>
    servers.start([...(seeds[i] ?? []), '--profile=store', '--drain-ms=0', `--data-dir=${servers.folder}/${volume}`])
  const [first, last] = [await start(0, 'a'), await start(1, 'b')]
  await servers.pass(3000)
  assert.is(await servers.finish(first.ask('SET k v')), '+OK')
  for (const member of [first, last]) await servers.finish(member.stop())
  const member = await start(0, 'a')
  await start(1, 'new')
  await servers.until(async () => (await member.metric('slots_needing_takeover')) === 1)
  assert.match((await call(member.ports.admin, '/readyz')).text, 'waiting for a takeover: the volume of b ')
  const { verdict } = await servers.finish(member.json<Overview>('/console/overview'))
  assert.is(verdict.title, 'The store waits for a takeover.')

  await servers.finish(member.ask('CLUSTER FAILOVER TAKEOVER'))
  assert.is(await servers.finish(member.ask('GET k')), '$1 v')
  assert.equal([await member.metric('slots_needing_takeover'), await member.metric('slots_lost_total')], [0, 1])
})

skipIf(NOT_LINUX, test)(
  'with two pods, the loss of a node is a risk if writes need a replica or a majority',
  async () => {
    for (const [flag, risks] of [
      ['--ack=local', 0],
      ['--ack=replica', 2],
      ['--partition=refuse', 2],
    ] as const) {
      await using servers = new Servers()
      const api = await servers.kubernetes()
      api.put('statefulsets', statefulSetObject(2))
      for (const i of [0, 1]) {
        const pod = podObject(`jackdaw-${i}`, `uid-${i}`, { status: { podIP: `127.0.0.${i + 1}` } })
        api.put('pods', { ...pod, spec: { nodeName: `node-${i}` } })
      }
      const flags = [flag, `--gossip-port=${await freePorts(1)}`]
      const first = await servers.start([...flags, ...podFlags(0)])
      await servers.ready([...flags, ...podFlags(1), '--host=127.0.0.2'])
      await servers.pass(3000)
      assert.is(await first.metric('node_loss_risk'), risks, flag)
    }
  },
)

test('the spans of requests are exported before a stop ends', async () => {
  let spans = ''
  await using collector = createServer((request, response) =>
    request.on('data', (chunk) => (spans += chunk)).on('end', () => response.end('{}')),
  )
  await once(collector.listen(0, '127.0.0.1'), 'listening')
  process.env['OTEL_EXPORTER_OTLP_ENDPOINT'] = `http://127.0.0.1:${(collector.address() as AddressInfo).port}`
  process.env['OTEL_BSP_SCHEDULE_DELAY'] = '3600000'
  await using servers = new Servers()
  const member = await servers.ready([], { otlpProtocol: 'http/json' })
  const trace = 'ab'.repeat(16)
  await call(member.ports.http, '/get/k', { headers: { traceparent: `00-${trace}-${'cd'.repeat(8)}-01` } })
  await servers.finish(member.stop())
  assert.match(spans, trace)
})

test.run()
