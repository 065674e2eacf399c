/** A planned stop of the HTTP server must not lose requests. */
import { Agent } from 'node:http'
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { HttpServer, HttpServerOptions } from '../../../src/protocols/http/index.ts'
import { FakeCache } from '../../support/fake-cache.ts'
import { SteppedClock } from '../../support/fake-clock.ts'
import { call, raw } from '../../support/http-client.ts'
import { until } from '../../support/until.ts'
import { httpServer } from './harness.ts'

const test = suite('drain')

async function start(
  options: Partial<HttpServerOptions> = {},
): Promise<{ cache: FakeCache; server: HttpServer; port: number }> {
  const cache = new FakeCache()
  cache.put('k', 'v')
  const server = httpServer({ cache, maxBodyBytes: 1024, ...options })
  return { cache, server, port: await server.listen('127.0.0.1', 0) }
}

test('connections stay open between requests until the drain begins', async () => {
  const { server, port } = await start()
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  for (let i = 0; i < 3; i++) assert.is((await call(port, '/get/k', { agent })).headers.connection, 'keep-alive')
  server.drain()
  const last = await call(port, '/get/k', { agent })
  assert.is(last.text, '"v"')
  assert.is(last.headers.connection, 'close')
  agent.destroy()
  await server.close(100)
})

test('during the drain, new connections are accepted, and each response closes its connection', async () => {
  const { cache, server, port } = await start()
  server.drain()
  assert.is((await call(port, '/set', { body: '{"a":1}' })).status, 200)
  assert.is(cache.held.size, 2)
  const agent = new Agent({ keepAlive: true })
  for (const [path, status] of [
    ['/get/k', 200],
    ['/get/none', 404],
    ['/get/%ff', 400],
    ['/set', 405],
    ['/none', 404],
    ['/search', 200],
    ['/', 200],
  ] as const) {
    const answer = await call(port, path, { agent })
    assert.is(`${path} ${answer.status} ${answer.headers.connection}`, `${path} ${status} close`)
  }
  const tooLarge = await call(port, '/set', { body: 'x'.repeat(2000), agent })
  assert.is(`${tooLarge.status} ${tooLarge.headers.connection}`, '413 close')
  agent.destroy()
  await server.close(100)
})

test('a streamed response also closes its connection', async () => {
  const { cache, server, port } = await start()
  for (let i = 0; i < 200; i++) cache.put(`k${i}`, 'x'.repeat(1000))
  cache.pageSize = 10
  server.drain()
  const agent = new Agent({ keepAlive: true })
  assert.is((await call(port, '/', { agent })).headers.connection, 'close')
  agent.destroy()
  await server.close(100)
})

test('a current request is answered, and closes its connection', async () => {
  const { cache, server, port } = await start()
  cache.hold()
  const agent = new Agent({ keepAlive: true })
  const answer = call(port, '/get/k', { agent })
  await until(() => cache.waiting === 1)
  server.drain()
  cache.release()
  assert.is((await answer).headers.connection, 'close')
  agent.destroy()
  await server.close(100)
})

test('close finishes current responses and accepts no more connections', async () => {
  const { cache, server, port } = await start()
  cache.hold()
  const answer = call(port, '/get/k')
  await until(() => cache.waiting === 1)
  let closed = false
  const closing = server.close(5000).then(() => {
    closed = true
  })
  let refused: unknown
  await until(() => {
    call(port, '/get/k').catch((error: unknown) => {
      refused = error
    })
    return refused !== undefined
  })
  assert.is((refused as { code?: string }).code, 'ECONNREFUSED')
  assert.not(closed)
  cache.release()
  assert.is((await answer).text, '"v"')
  await closing
})

test('a request that still arrives during close is served', async () => {
  const clock = new SteppedClock()
  const { server, port } = await start({ clock })
  let received = ''
  const socket = connect(port, '127.0.0.1', () => socket.write('GET /get/k HTTP/1.1\r\n'))
  socket.on('data', (chunk) => {
    received += chunk
  })
  const ended = new Promise((resolve) => socket.on('close', resolve))
  await until(() => server.stats().connections === 1)
  const closing = server.close(5000)
  clock.advance(20)
  socket.write('Host: x\r\n\r\n')
  await ended
  await closing
  assert.match(received, /^HTTP\/1.1 200 OK\r\n.*connection: close\r\n.*"v"$/is)
})

test('requests that arrive on idle connections during close are served', async () => {
  const clock = new SteppedClock()
  const { server, port } = await start({ clock })
  const request = 'GET /get/k HTTP/1.1\r\nHost: x\r\n\r\n'
  const open = async (first: string, answer: RegExp): Promise<() => Promise<string>> => {
    let received = ''
    const socket = connect(port, '127.0.0.1', () => socket.write(first))
    socket.on('data', (chunk) => {
      received += chunk
    })
    const ended = new Promise((resolve) => socket.on('close', resolve))
    await until(() => !socket.connecting && answer.test(received))
    received = ''
    return async () => {
      socket.write(request)
      await ended
      return received
    }
  }
  const again = [
    await open('', /^$/),
    await open(request, /"v"$/),
    await open(`POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 7\r\n\r\n{"a":1}`, /\}$/),
  ]
  await until(() => server.stats().connections === 3)
  const closing = server.close(5000)
  clock.advance(20)
  for (const ask of again) assert.match(await ask(), /^HTTP\/1.1 200 OK\r\n.*connection: close\r\n.*"v"$/is)
  await closing
})

test('close ends idle connections immediately, and the others after the grace period', async () => {
  const { cache, server, port } = await start()
  const idle = raw(port, 'GET /get/k HTTP/1.1\r\nHost: x\r\n\r\n')
  const silent = connect(port, '127.0.0.1')
  const silentClosed = new Promise((resolve) => silent.on('close', resolve))
  silent.on('error', () => {})
  cache.hold()
  const stuck = call(port, '/get/k').then(
    () => 'answered',
    () => 'cut',
  )
  await until(() => cache.waiting >= 1)
  cache.later = false
  await server.close(50)
  assert.is(await stuck, 'cut')
  await silentClosed
  await idle.catch(() => '')
})

test('close works before listen', async () => {
  const server = httpServer({ cache: new FakeCache() })
  await server.close(100)
})

test('a port in use is an error', async () => {
  const { server, port } = await start()
  const other = httpServer({ cache: new FakeCache() })
  let code: unknown
  await other.listen('127.0.0.1', port).catch((error: { code?: string }) => {
    code = error.code
  })
  assert.is(code, 'EADDRINUSE')
  await other.close(0)
  await server.close(0)
})

test.run()
