/** Pipelines over real sockets: responses are in order, and memory is limited. */
import { once } from 'node:events'
import { connect, Socket } from 'node:net'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { HttpServer, HttpServerOptions } from '../../../src/protocols/http/index.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { FakeCache } from '../../support/fake-cache.ts'
import { call, raw } from '../../support/http-client.ts'
import { until } from '../../support/until.ts'
import { httpServer } from './harness.ts'

const test = suite('http connection')

/** Closed after each test. */
const servers: HttpServer[] = []
const sockets: Socket[] = []

test.after.each(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  for (const server of servers.splice(0)) await server.close(0)
})

const HOST = 'Host: x\r\n'
const get = (key: string, fields: string = HOST): string => `GET /get/${key} HTTP/1.1\r\n${fields}\r\n`

async function start(options: Partial<HttpServerOptions> = {}): Promise<{ cache: FakeCache; port: number }> {
  const cache = new FakeCache()
  cache.put('k', 'three')
  const server = httpServer({ cache, ...options })
  servers.push(server)
  return { cache, port: await server.listen('127.0.0.1', 0) }
}

/** A client that reads only on demand. */
function open(port: number): Socket {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).pause()
  socket.on('error', () => {})
  sockets.push(socket)
  return socket
}

/** Memory of this process after a garbage collection. */
function heldMemory(): number {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

/** Waits until no more requests are executed, and returns their number. */
async function settled(cache: FakeCache): Promise<number> {
  for (let before = -1; before !== cache.executed; ) {
    before = cache.executed
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  return cache.executed
}

test('a pipeline is answered in order, wherever its input is split', async () => {
  const { cache, port } = await start()
  // Both bodies contain empty lines.
  const chunked = `POST /set HTTP/1.1\r\n${HOST}Transfer-Encoding: chunked\r\n\r\n9\r\n{"y":\r\n\r\n\r\n2\r\n1}\r\n0\r\n\r\n`
  const bodies = `POST /set HTTP/1.1\r\n${HOST}Content-Length: 11\r\n\r\n{"z":\r\n\r\n1}${chunked}`
  const input = `${get('k')}${bodies}${get('none')}${get('z')}${get('y', `${HOST}Connection: close\r\n`)}`
  const expected = ['200 "three"', '200 {"set":1}', '200 {"set":1}', '404 ', '200 1', '200 1']
  for (const later of [false, true]) {
    cache.later = later
    const cuts = Array.from({ length: input.length }, (_, at) => at)
    for (let i = 0; i < cuts.length; i += 40) {
      await Promise.all(
        cuts.slice(i, i + 40).map(async (at) => {
          const socket = open(port)
          let received = ''
          socket.setEncoding('latin1').on('data', (text: string) => {
            received += text
          })
          const closed = new Promise((resolve) => socket.on('close', resolve))
          socket.write(input.slice(0, at))
          setTimeout(() => socket.write(input.slice(at)), 5)
          socket.resume()
          await closed
          const answers = [...received.matchAll(/HTTP\/1.1 (\d+) .*?\r\n\r\n("three"|{"set":1}|1|)/gs)].map(
            ([, status, body]) => `${status} ${body}`,
          )
          assert.equal(answers, expected, `cut at ${at}`)
        }),
      )
    }
  }
})

test('thousands of requests in one write are answered in order, and other clients are served meanwhile', async () => {
  const { cache, port } = await start()
  const keys = Array.from({ length: 3000 }, (_, i) => `key-${i}`)
  for (const key of keys) cache.put(key, `of ${key}`)
  const last = get('k', `${HOST}Connection: close\r\n`)
  let answered = false
  const all = raw(port, keys.map((key) => get(key)).join('') + last).then((text) => {
    answered = true
    return text
  })
  await until(() => cache.executed > 0, 'the pipeline has begun')
  assert.is((await call(port, '/live')).status, 200)
  assert.is(answered, false)
  assert.equal(
    [...(await all).matchAll(/"of (key-\d+)"/g)].map((match) => match[1]),
    keys,
  )
})

test('the responses to a pipeline are sent together', async () => {
  const { port } = await start()
  const { _write, _writev } = Socket.prototype
  let writes = 0
  const counted = <Write extends (this: Socket, ...rest: never[]) => void>(write: Write) =>
    function (this: Socket, ...rest: Parameters<Write>): void {
      if (this.localPort === port) writes++
      write.apply(this, rest)
    }
  Object.assign(Socket.prototype, { _write: counted(_write), _writev: counted(_writev as unknown as typeof _write) })
  try {
    const text = await raw(port, get('k').repeat(499) + get('k', `${HOST}Connection: close\r\n`))
    assert.is(text.match(/"three"/g)?.length, 500)
    assert.ok(writes < 250, `${writes} writes`)
  } finally {
    Object.assign(Socket.prototype, { _write, _writev })
  }
})

test('a client that closes its side still receives all responses', async () => {
  const { cache, port } = await start()
  cache.later = true
  const socket = open(port)
  let received = ''
  socket.on('data', (chunk) => {
    received += chunk
  })
  const closed = new Promise((resolve) => socket.on('close', resolve))
  socket.end(get('k').repeat(3))
  socket.resume()
  await closed
  assert.is(received.match(/"three"/g)?.length, 3)
})

test('a pipeline whose responses are not read does not delay other clients', async () => {
  const memory = clientMemory()
  const { cache, port } = await start({ clientMemory: memory })
  const requests = 150_000
  const socket = open(port)
  socket.write(get('k').repeat(requests))
  const executed = await settled(cache)
  assert.ok(executed < requests / 2, `${executed} executed`)
  const waitingBytes = (): number => (requests - cache.executed) * get('k').length
  await until(() => memory.inputBytes >= waitingBytes(), 'the rest waits as bytes')
  assert.ok(memory.inputBytes < waitingBytes() + 256 * 1024, 'and nothing else')
  assert.is((await call(port, '/live')).status, 200)
  socket.destroy()
  assert.is((await call(port, '/live')).status, 200)
  await until(() => memory.inputBytes + memory.outputBytes === 0, 'nothing is held any more')
  assert.ok(cache.executed < requests / 2, `${cache.executed} executed for a client that has left`)
})

test('a client that writes everything before it reads receives all responses', async () => {
  const { cache, port } = await start()
  cache.put('large', 'x'.repeat(20_000))
  const requests = 2000
  const socket = open(port)
  // More than the buffers of both sockets, in both directions.
  const written = new Promise((resolve) =>
    socket.write(get('large', `${HOST}X-Padding: ${'x'.repeat(10_000)}\r\n`).repeat(requests), resolve),
  )
  await written
  let received = 0
  socket.on('data', (chunk) => {
    received += chunk.length
  })
  socket.resume()
  await until(() => received > requests * 20_000 && cache.executed === requests, 'all answers')
})

test('a client that sends and never reads is closed at the memory limit', async () => {
  const memory = clientMemory({ connectionBytes: 1024 * 1024 })
  const { cache, port } = await start({ clientMemory: memory })
  cache.put('large', 'x'.repeat(500_000))
  const socket = open(port)
  let most = 0
  const sending = setInterval(() => {
    if (socket.writableLength < 100_000) socket.write(get('large').repeat(1000))
    most = Math.max(most, memory.inputBytes + memory.outputBytes)
  }, 1)
  await until(() => socket.destroyed, 'closed')
  clearInterval(sending)
  assert.is(memory.evictedTotal, 1)
  assert.ok(most <= 2 * 1024 * 1024, 'the limit, and responses that have had room')
  assert.is((await call(port, '/live')).status, 200)
})

test('reading pauses while a request is executed, and then continues', async () => {
  const memory = clientMemory({ connectionBytes: 1024 * 1024 })
  const { cache, port } = await start({ clientMemory: memory })
  cache.hold()
  const requests = 2000
  const socket = open(port)
  let received = ''
  socket.setEncoding('latin1').on('data', (text: string) => {
    received += text
  })
  socket.resume()
  socket.write(get('k', `${HOST}X-Padding: ${'x'.repeat(10_000)}\r\n`).repeat(requests))
  await until(() => cache.waiting === 1, 'the first request is executed')
  await new Promise((resolve) => setTimeout(resolve, 100))
  assert.ok(memory.inputBytes > 0 && memory.inputBytes < 256 * 1024, `${memory.inputBytes} bytes wait`)
  cache.release()
  await until(() => received.match(/"three"/g)?.length === requests, 'all answers')
  assert.is(memory.evictedTotal, 0)
})

test('the memory of a body with chunks of one byte is counted', async () => {
  const memory = clientMemory()
  const { port } = await start({ clientMemory: memory, maxBodyBytes: 1024 * 1024 })
  const length = 300_000
  const socket = open(port)
  const before = heldMemory()
  socket.write(`POST /set HTTP/1.1\r\n${HOST}Transfer-Encoding: chunked\r\n\r\n`)
  socket.write('1\r\n \r\n'.repeat(length))
  await until(() => memory.inputBytes > length, 'the body arrives')
  assert.is((await call(port, '/live')).status, 200)
  assert.ok(heldMemory() - before < 20 * length, `${(heldMemory() - before) / length} bytes for each byte`)
})

test('an idle connection does not keep the value of its last request', async () => {
  const bytes = 500_000
  const cache = new FakeCache({ maxKeyBytes: 64, maxValueBytes: 2 * bytes })
  const { port } = await start({ cache, maxBodyBytes: 2 * bytes })
  // With an escape, the value is not a part of a pooled buffer.
  const body = JSON.stringify(`${'x'.repeat(bytes)}\n`)
  const put = `PUT /v1/k HTTP/1.1\r\n${HOST}Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`
  const connections = 20
  const before = heldMemory()
  for (let i = 0; i < connections; i++) {
    const socket = open(port).resume()
    socket.write(put)
    assert.match(String(await once(socket, 'data')), '200 OK')
  }
  // Buffers are freed some time after the garbage collection that finds them.
  heldMemory()
  const kept = (heldMemory() - before) / connections
  assert.ok(kept < bytes / 2, `${kept} bytes for each connection`)
})

test('no more large responses are produced after their client has disconnected', async () => {
  const { cache, port } = await start()
  cache.put('large', 'x'.repeat(1_000_000))
  const clients = Array.from({ length: 5 }, () => open(port))
  for (const socket of clients) socket.write(get('large').repeat(1800))
  const executed = await settled(cache)
  for (const socket of clients) socket.destroy()
  assert.is((await call(port, '/live')).status, 200)
  // One request may have been in progress.
  assert.ok((await settled(cache)) <= executed + clients.length)
})

test('a value that grows beyond the limits of client memory by its escapes is sent', async () => {
  const bytes = 2 * 1024 * 1024
  const cache = new FakeCache({ maxKeyBytes: 64, maxValueBytes: bytes })
  cache.put('k', '\x01'.repeat(bytes))
  const memory = clientMemory({ connectionBytes: 3 * bytes, totalBytes: 3 * bytes })
  const { port } = await start({ cache, clientMemory: memory })
  const response = await fetch(`http://127.0.0.1:${port}/get/k`)
  assert.ok((await response.text()).length > 6 * bytes)
})

test.run()
