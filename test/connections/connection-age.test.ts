/** HTTP and gRPC connections end at their age, and no request fails by it. */
import { once } from 'node:events'
import { Agent } from 'node:http'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { mock } from 'node:test'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomAgeMs } from '../../src/connections/connection-age.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { type Running, withServer } from '../protocols/grpc/running.ts'
import { httpServer } from '../protocols/http/harness.ts'
import { FakeCache } from '../support/fake-cache.ts'
import { SteppedClock } from '../support/fake-clock.ts'
import { call, raw } from '../support/http-client.ts'
import { until } from '../support/until.ts'

const test = suite('connection age')

const AGE_MS = 1000
const GET = 'GET /get/k HTTP/1.1\r\nhost: a\r\n\r\n'
const LAST_GET = 'GET /get/k HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n'
const key = Buffer.from('k')

async function withHttp(ageMs: number, use: (port: number, clock: SteppedClock) => Promise<void>): Promise<void> {
  const [cache, clock] = [new FakeCache(), new SteppedClock()]
  cache.put('k', 'v')
  const server = httpServer({ cache, clock, connectionAgeMs: () => ageMs })
  try {
    await use(await server.listen('127.0.0.1', 0), clock)
  } finally {
    await server.close(100)
  }
}

interface Aging extends Running {
  readonly clock: SteppedClock
  /** Makes two calls that must succeed, and returns the number of connections so far. */
  readonly connectionsAfterCalls: () => Promise<number>
}

function withGrpc(use: (aging: Aging) => Promise<void>): Promise<void> {
  const clock = new SteppedClock()
  return withServer({ clock, connectionAgeMs: () => AGE_MS, maxClients: 100 }, async (running) => {
    const connectionsAfterCalls = async (): Promise<number> => {
      for (let i = 0; i < 2; i++) assert.not('details' in (await running.client.call<object>('Set', { key })))
      return running.server.stats().connectionsTotal
    }
    await connectionsAfterCalls()
    await use({ ...running, clock, connectionsAfterCalls })
  })
}

const statusesOf = (responses: string): string => responses.match(/(?<=HTTP\/1.1 )\d+/g)?.join() ?? ''

test('ages are spread between 30 and 60 s', () => {
  const random = new SeededRandom(1)
  const tens = new Set(Array.from({ length: 100 }, () => Math.floor(randomAgeMs(random) / 10_000)))
  assert.equal([...tens].sort(), [3, 4, 5])
})

test('http: the first response after the age ends the connection, and says so', () =>
  withHttp(AGE_MS, async (port, clock) => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    const answers: string[] = []
    for (const ms of [0, AGE_MS - 1, 5 * AGE_MS, 0]) {
      clock.advance(ms)
      const { status, headers } = await call(port, '/get/k', { agent })
      answers.push(`${status} ${headers.connection}`)
    }
    agent.destroy()
    assert.equal(answers, ['200 keep-alive', '200 keep-alive', '200 close', '200 keep-alive'])
  }))

test('http: a client that has pipelined keeps its connection', () =>
  withHttp(0, async (port) => {
    const socket = connect(port, '127.0.0.1')
    let responses = ''
    socket.on('data', (part) => (responses += part)).write(GET + GET)
    await until(() => statusesOf(responses) === '200,200')
    socket.destroy()
    assert.not.match(responses, 'connection: close')
  }))

test('http: a response that precedes the body of its request drops no pipelined request', () =>
  withHttp(0, async (port) => {
    const refused = 'POST /none HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\n{}'
    assert.is(statusesOf(await raw(port, refused + LAST_GET)), '404,200')
    const socket = connect(port, '127.0.0.1')
    socket.write(refused.slice(0, -2))
    await once(socket, 'readable')
    socket.write(`{}${LAST_GET}`)
    assert.is(statusesOf(await text(socket)), '404,200')
  }))

test('http: a request whose body arrives after the age is answered', () =>
  withHttp(AGE_MS, async (port, clock) => {
    const socket = connect(port, '127.0.0.1')
    socket.write('POST /set HTTP/1.1\r\nhost: a\r\nexpect: 100-continue\r\ncontent-length: 7\r\n\r\n')
    await once(socket, 'readable')
    clock.advance(AGE_MS)
    socket.write('{"a":1}')
    assert.is(statusesOf(await text(socket)), '100,200')
  }))

test('grpc: the first call after the age ends the connection', () =>
  withGrpc(async ({ clock, connectionsAfterCalls }) => {
    clock.advance(AGE_MS - 1)
    assert.is(await connectionsAfterCalls(), 1)
    clock.advance(1)
    assert.is(await connectionsAfterCalls(), 2)
  }))

test('grpc: concurrent calls succeed and are executed once while their connections end', () =>
  withGrpc(async ({ clock, client, server, observed }) => {
    const before = observed.length
    const caller = async (_: unknown, number: number): Promise<void> => {
      for (let i = 0; i < 50; i++) {
        if (number === 0 && i % 5 === 4) clock.advance(AGE_MS)
        const answer = await client.call<object>('Set', { key, value: Buffer.alloc(number * 5000) })
        assert.not('details' in answer, JSON.stringify(answer))
      }
    }
    await Promise.all(Array.from({ length: 20 }, caller))
    assert.is(observed.length - before, 1000)
    assert.ok(server.stats().connectionsTotal > 5)
  }))

test('grpc: a connection stays while it has a stream', () =>
  withGrpc(async ({ clock, client, observed, connectionsAfterCalls }) => {
    const watch = client.stream('Watch', {}).on('error', () => {})
    await connectionsAfterCalls()
    clock.advance(AGE_MS)
    assert.is(await connectionsAfterCalls(), 1)
    watch.cancel()
    await until(() => observed.some((method) => /watch/i.test(method)))
    assert.is(await connectionsAfterCalls(), 2)
  }))

test('grpc: a call that may wait for a lease does not end its connection', () =>
  withGrpc(async ({ clock, client, server }) => {
    clock.advance(AGE_MS)
    for (let i = 0; i < 2; i++) await client.call('GetLease', { key, lease_ms: 1000 })
    assert.is(server.stats().connectionsTotal, 1)
  }))

test('grpc: the connection of a proxy stays', () =>
  withGrpc(async ({ clock, client, connectionsAfterCalls }) => {
    clock.advance(AGE_MS)
    for (const header of ['x-forwarded-for', 'x-forwarded-proto']) {
      client.metadata.set(header, 'any')
      assert.is(await connectionsAfterCalls(), 1)
      client.metadata.remove(header)
    }
  }))

test('grpc: a request that is too large to be repeated restarts the age', () =>
  withGrpc(async ({ clock, client, connectionsAfterCalls }) => {
    clock.advance(AGE_MS - 1)
    await client.call('Set', { key, value: Buffer.alloc(256 * 1024) })
    clock.advance(AGE_MS - 1)
    assert.is(await connectionsAfterCalls(), 1)
    clock.advance(1)
    assert.is(await connectionsAfterCalls(), 2)
  }))

test('grpc: a ping that is due after the GOAWAY cuts no call', async () => {
  const timers = mock.method(globalThis, 'setTimeout')
  await withGrpc(async ({ clock, cache, client }) => {
    const [ping] = timers.mock.calls.findLast((timer) => timer.arguments[1] === 30_000)?.arguments ?? []
    assert.ok(ping)
    const { execute } = cache
    cache.execute = (...args) => {
      ping()
      return execute.apply(cache, args)
    }
    clock.advance(AGE_MS)
    assert.not('details' in (await client.call<object>('Set', { key })))
  }).finally(() => timers.mock.restore())
})

test.run()
