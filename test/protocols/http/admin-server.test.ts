import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { Metrics } from '../../../src/observability/metric-registry.ts'
import { AdminServer } from '../../../src/protocols/http/index.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { call, raw } from '../../support/http-client.ts'
import { until } from '../../support/until.ts'

interface Context {
  admin: AdminServer
  metrics: Metrics
  port: number
  ready: { ok: boolean; reason: string }
  started: { ok: boolean; reason: string }
}

const test = suite<Context>('admin')

const PARTS = { clock: new SystemClock(), logger: SILENT, clientMemory: clientMemory() }

test.before.each(async (context) => {
  context.ready = { ok: false, reason: 'slots are being filled' }
  context.started = { ok: false, reason: 'joining' }
  context.metrics = new Metrics('1')
  const health = { ready: () => context.ready, started: () => context.started }
  context.admin = new AdminServer({ metrics: context.metrics, health, ...PARTS })
  context.port = await context.admin.listen('127.0.0.1', 0)
})

test.after.each(async ({ admin }) => {
  await admin.close()
})

test('the three probes return the state of the member with a reason', async (context) => {
  const probe = async (path: string): Promise<string> => {
    const { status, text } = await call(context.port, path)
    return `${status} ${text}`
  }
  assert.is(await probe('/livez'), '200 ok\n')
  assert.is(await probe('/readyz'), '503 slots are being filled\n')
  assert.is(await probe('/startupz'), '503 joining\n')
  context.ready = { ok: true, reason: '' }
  context.started = { ok: true, reason: '' }
  assert.is(await probe('/readyz?verbose'), '200 ok\n')
  assert.is(await probe('/startupz'), '200 ok\n')
})

test('metrics have the Prometheus text format', async ({ port }) => {
  const answer = await call(port, '/metrics')
  assert.is(answer.status, 200)
  assert.match(String(answer.headers['content-type']), /^text\/plain; version=0\.0\.4/)
  assert.match(answer.text, 'jackdaw_build_info{version="1"')
})

test('a pipeline of requests for metrics does not delay a probe', async (context) => {
  const { port, metrics } = context
  let collected = 0
  metrics.gauge('jackdaw_collected', 'How often metrics were collected.', () => ++collected)
  const socket = connect(port, '127.0.0.1')
  socket.on('error', () => {})
  socket.write('GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(20_000))
  await until(() => collected > 0)
  assert.is((await call(port, '/livez')).status, 200)
  assert.ok(collected < 500, `collected ${collected} times before the probe was answered`)
  socket.destroy()
  assert.is((await call(port, '/livez')).status, 200)
  assert.ok(collected < 1000, `collected ${collected} times before the second probe was answered`)
})

test('concurrent requests for metrics share one collection', async ({ port, metrics }) => {
  let collected = 0
  metrics.gauge('jackdaw_collected', 'How often metrics were collected.', () => ++collected)
  const sockets = Array.from({ length: 50 }, () => connect(port, '127.0.0.1'))
  for (const path of ['/livez', '/metrics']) {
    const answers = sockets.map((socket) => new Promise((resolve) => socket.once('data', resolve)))
    for (const socket of sockets) socket.write(`GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`)
    await Promise.all(answers)
  }
  for (const socket of sockets) socket.destroy()
  assert.ok(collected < 10, `collected ${collected} times`)
})

test('a metric that throws is a 500 error, and the process continues', async ({ port, metrics }) => {
  metrics.gauge('jackdaw_broken', 'Broken.', () => {
    throw new Error('broken')
  })
  assert.is((await call(port, '/metrics')).status, 500)
  assert.is((await call(port, '/livez')).status, 200)
})

test('other paths are 404, other methods 405, and HEAD has no body', async ({ port }) => {
  assert.is((await call(port, '/')).status, 404)
  assert.is((await call(port, '/metrics/')).status, 404)
  const put = await call(port, '/livez', { method: 'PUT' })
  assert.is(put.status, 405)
  assert.is(put.headers.allow, 'GET, HEAD')
  const head = await call(port, '/livez', { method: 'HEAD' })
  assert.is(`${head.status} ${head.headers['content-length']} ${head.text}`, '200 3 ')
})

test('a port in use is an error, and close ends every connection', async ({ admin, port, metrics }) => {
  const verdict = { ok: true, reason: '' }
  const other = new AdminServer({
    metrics,
    health: { ready: () => verdict, started: () => verdict },
    ...PARTS,
  })
  let code: unknown
  await other.listen('127.0.0.1', port).catch((error: { code?: string }) => {
    code = error.code
  })
  assert.is(code, 'EADDRINUSE')
  await other.close()
  const kept = raw(port, 'GET /livez HTTP/1.1\r\nHost: x\r\n\r\n')
  await call(port, '/livez')
  await admin.close()
  await kept.catch(() => '')
})

test.run()
