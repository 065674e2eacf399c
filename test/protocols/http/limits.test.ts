/** Limits of HTTP connections: their number, idle time and unread responses. */
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { HttpServer, HttpServerOptions } from '../../../src/protocols/http/index.ts'
import { FakeCache } from '../../support/fake-cache.ts'
import { SteppedClock } from '../../support/fake-clock.ts'
import { call, raw } from '../../support/http-client.ts'
import { steady, until } from '../../support/until.ts'
import { httpServer } from './harness.ts'

const test = suite('limits')

const HOST = 'Host: x\r\n'
const GET = `GET /get/k HTTP/1.1\r\n${HOST}\r\n`
const LIVE = `GET /live HTTP/1.1\r\n${HOST}\r\n`

async function start(
  options: Partial<HttpServerOptions>,
): Promise<{ cache: FakeCache; server: HttpServer; port: number }> {
  const cache = new FakeCache()
  cache.put('k', 'v')
  const server = httpServer({ cache, ...options })
  return { cache, server, port: await server.listen('127.0.0.1', 0) }
}

function open(port: number): Promise<Socket> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => resolve(socket))
    socket.on('error', () => {})
  })
}

/** Sends `request`, and returns all that the server sends until it closes the silent connection. */
async function sendAndWait(request: string): Promise<string> {
  const clock = new SteppedClock()
  const { server, port } = await start({ clock, idleTimeoutMs: 200 })
  const socket = await open(port)
  const response = text(socket)
  socket.write(request)
  await until(() => server.stats().connections === 1)
  await steady(() => socket.bytesRead)
  const receivedBytes = socket.bytesRead
  clock.advance(199)
  assert.is(await steady(() => socket.bytesRead), receivedBytes)
  assert.not(socket.readableEnded)
  clock.advance(1)
  const received = await response
  await server.close(0)
  return received
}

test('connections over maxClients are answered with 503, closed and counted', async () => {
  const { server, port } = await start({ maxClients: 2 })
  const [first, second] = [await open(port), await open(port)]
  await until(() => server.stats().connections === 2)
  const refused = await raw(port, GET)
  assert.match(
    refused,
    /^HTTP\/1.1 503 Service Unavailable\r\nConnection: close\r\n.*"code":"too_many_clients","message":"maxClients \(2\)/s,
  )
  assert.is(server.stats().refusedConnectionsTotal, 1)
  let answer = ''
  first.on('data', (chunk) => {
    answer += chunk
  })
  first.write(GET)
  await until(() => answer.endsWith('"v"'))
  second.destroy()
  await until(() => server.stats().connections === 1)
  assert.is((await call(port, '/get/k')).status, 200)
  first.destroy()
  await server.close(0)
})

test('a flood of rejected connections is closed without a response, and leaves nothing behind', async () => {
  const { server, port } = await start({ maxClients: 1 })
  const kept = await open(port)
  await until(() => server.stats().connections === 1)
  const flood = await Promise.all(Array.from({ length: 200 }, () => open(port)))
  await until(() => server.stats().refusedConnectionsTotal === 200)
  for (const socket of flood) socket.resume().end()
  await until(() => flood.every((socket) => socket.closed))
  kept.destroy()
  await server.close(0)
})

test('a connection is closed after the idle timeout', async () => {
  for (const request of [GET, LIVE]) assert.match(await sendAndWait(request), /^HTTP\/1.1 200 OK\r\n/)
  assert.is(await sendAndWait(''), '')
})

test('a connection that is used or waits for a response is not idle', async () => {
  const clock = new SteppedClock()
  const { cache, server, port } = await start({ clock, idleTimeoutMs: 150 })
  const socket = await open(port)
  let received = ''
  socket.on('data', (chunk) => {
    received += chunk
  })
  for (let i = 1; i <= 6; i++) {
    socket.write(GET)
    await until(() => received.split('"v"').length === i + 1)
    clock.advance(100)
  }
  cache.hold()
  socket.write(GET)
  await until(() => cache.waiting === 1)
  clock.advance(400)
  cache.release()
  await until(() => received.split('"v"').length === 8)
  socket.destroy()
  await server.close(0)
})

test('a client that does not read a pipeline uses the memory of one response, and later receives all', async () => {
  const { cache, server, port } = await start({})
  cache.put('large', 'x'.repeat(1_000_000))
  for (const target of ['/get/large', '/v1/large']) {
    cache.executed = 0
    const socket = await open(port)
    socket.pause()
    socket.write(`GET ${target} HTTP/1.1\r\n${HOST}\r\n`.repeat(100))
    await until(() => cache.executed > 0)
    const executed = await steady(() => cache.executed)
    // The buffers of the kernel hold more than one response and fewer than twenty.
    assert.ok(executed < 20, `${executed} executed`)
    assert.is((await call(port, '/get/k')).text, '"v"')
    let received = 0
    socket.on('data', (chunk) => {
      received += chunk.length
    })
    socket.resume()
    await until(() => received > 100_000_000)
    assert.is(cache.executed, 101)
    socket.destroy()
  }
  await server.close(0)
})

test('a scan is streamed in parts of outputBufferLimitBytes, which also limits a page', async () => {
  const { cache, server, port } = await start({ outputBufferLimitBytes: 4096 })
  for (let i = 0; i < 100; i++) cache.put(`key-${i}`, 'x'.repeat(1000))
  cache.pageSize = 1
  const page = await call(port, '/search?values=true&limit=100')
  assert.equal(Object.keys(JSON.parse(page.text)), ['k', 'key-0', 'key-1', 'key-10', 'key-11', 'key-12'])
  assert.match(String(page.headers['link']), 'cursor=')
  assert.is(Object.keys(JSON.parse((await call(port, '/')).text)).length, 101)
  await server.close(0)
})

test('an incomplete request is answered with 408 after the timeout', async () => {
  for (const request of ['GET /get/k HTTP/1.1\r\nHost', `POST /set HTTP/1.1\r\n${HOST}Content-Length: 7\r\n\r\n{"a"`])
    assert.match(await sendAndWait(request), /^HTTP\/1.1 408 Request Timeout\r\n.*"code":"request_timeout"/s)
})

test.run()
