/** Memory limits of the gRPC server, over HTTP/2 connections whose clients read only on demand. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2'
import { buffer } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { processHeap } from '../../../src/lib/garbage.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { steady, until } from '../../support/until.ts'
import type { Failure } from './grpc-client.ts'
import { CACHE, type Running, withServer } from './running.ts'

const test = suite('grpc limits')

const MIB = 1024 * 1024
const CALLS = 100
const key = Buffer.from('k')

function message(payload: Buffer): Buffer {
  const head = Buffer.alloc(5)
  head.writeUInt32BE(payload.length, 1)
  return Buffer.concat([head, payload])
}

const GET_K = message(Buffer.from([0x0a, 1, 0x6b]))

function begin(session: ClientHttp2Session, path: string, metadata: object = {}): ClientHttp2Stream {
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
    ...metadata,
  })
  stream.on('error', () => {})
  return stream.pause()
}

async function open(port: number): Promise<ClientHttp2Session> {
  // In MB. Node's default of 10 resets streams while the client has more than that to send.
  const session = connect(`http://127.0.0.1:${port}`, { maxSessionMemory: 1000 })
  session.on('error', () => {})
  await new Promise((resolve) => session.once('remoteSettings', resolve))
  return session
}

function concurrently<T>(call: () => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: CALLS }, call))
}

/** Waits until no more calls are executed, and returns their number. */
function settled({ cache }: Running): Promise<number> {
  return steady(() => cache.executed)
}

test('unread responses delay only further requests of the same connection, until they are read', () => {
  const memory = clientMemory()
  return withServer({ clientMemory: memory }, async (running) => {
    const { cache, client, port } = running
    cache.put('k', Buffer.alloc(MIB, 'x'))
    const session = await open(port)
    const calls = Array.from({ length: 30 }, () => begin(session, `/${CACHE}/Get`))
    for (const call of calls) call.end(GET_K)
    assert.ok((await settled(running)) < 5, `${cache.executed} executed`)
    assert.ok(memory.outputBytes > MIB / 2)
    assert.is((await client.call<{ value: Buffer }>('Get', { key })).value.length, MIB)
    let received = 0
    for (const call of calls) {
      call.on('data', (chunk: Buffer) => {
        received += chunk.length
      })
      call.resume()
    }
    await until(() => received > 30 * MIB)
    assert.is(cache.executed, 31)
    await until(() => memory.inputBytes + memory.outputBytes === 0)
    session.destroy()
  })
})

test('no requests are executed after the client has disconnected', () =>
  withServer({}, async (running) => {
    const { cache, port } = running
    cache.put('k', Buffer.alloc(MIB, 'x'))
    const session = await open(port)
    for (let i = 0; i < 30; i++) begin(session, `/${CACHE}/Get`).end(GET_K)
    const executed = await settled(running)
    session.destroy()
    assert.is(await settled(running), executed)
  }))

test('an unread page of a search does not delay other calls of the connection', () =>
  withServer({}, async (running) => {
    const { cache, port } = running
    for (let i = 0; i < 5; i++) cache.put(`k${i}`, Buffer.alloc(MIB, 'x'))
    cache.put('k', 'v')
    const session = await open(port)
    const search = begin(session, `/${CACHE}/Search`)
    // values: true
    search.end(message(Buffer.from([0x28, 1])))
    await until(() => cache.pagesServed > 0)
    const get = begin(session, `/${CACHE}/Get`)
    get.end(GET_K)
    get.resume()
    await until(() => cache.executed === 1)
    session.destroy()
  }))

test('while a call waits for room, a client that reads nothing is closed, and a slow one stays', () => {
  const clock = new FakeClock()
  const memory = clientMemory({ totalBytes: 5 * MIB }, clock)
  return withServer({ clientMemory: memory }, async ({ cache, port }) => {
    cache.put('k', Buffer.alloc(2 * MIB, 'x'))
    const sessions = [await open(port), await open(port), await open(port)]
    const calls: ClientHttp2Stream[] = []
    for (const session of sessions) {
      calls.push(begin(session, `/${CACHE}/Get`).end(GET_K))
      await until(() => cache.executed + memory.rooms.length === calls.length)
    }
    for (let second = 0; second < 6; second++) {
      let readBytes = 0
      await until(() => {
        readBytes += calls[0]?.read()?.length ?? 0
        return readBytes > 200_000
      })
      clock.advance(1000)
    }
    await until(() => {
      clock.advance(1)
      return cache.executed === 3 && sessions[1]?.destroyed === true
    })
    assert.is(memory.evictedTotal, 1)
    for (const session of sessions) session.destroy()
  })
})

test('100 calls are in flight on one connection, even if only three maximal messages fit its limit', () =>
  withServer({ clientMemory: clientMemory({ connectionBytes: 4 * MIB }) }, async ({ cache, client, port }) => {
    const session = await open(port)
    assert.is(session.remoteSettings.maxConcurrentStreams, CALLS)
    session.destroy()
    cache.put('k', 'v')
    cache.hold()
    const responses = concurrently(() => client.call<{ value: Buffer }>('Get', { key }))
    await until(() => cache.waiting === CALLS)
    cache.release()
    for (const { value } of await responses) assert.is(String(value), 'v')
  }))

test('100 large writes at once are slowed down', () => {
  const memory = clientMemory({ connectionBytes: 32 * MIB })
  return withServer({ clientMemory: memory }, async ({ cache, client }) => {
    const value = Buffer.alloc(MIB, 'x')
    cache.hold()
    let count = 0
    const responses = concurrently(() =>
      client.call<Partial<Failure>>('Set', { key: Buffer.from(`k${count++}`), value }),
    )
    await until(() => cache.waiting >= 7)
    await steady(() => memory.inputBytes)
    assert.is(cache.waiting, 7)
    cache.release()
    for (const { details } of await responses) assert.is(details, undefined)
    assert.is(memory.evictedTotal, 0)
    await until(() => memory.inputBytes === 0)
  })
})

test('100 large responses at once are slowed down, whether the client reads them or not', () => {
  const memory = clientMemory({ totalBytes: 9 * MIB })
  return withServer({ clientMemory: memory }, async ({ cache, port }) => {
    cache.put('k', Buffer.alloc(MIB, 'x'))
    cache.later = true
    cache.hold()
    const session = await open(port)
    const calls = Array.from({ length: CALLS }, () => begin(session, `/${CACHE}/Get`).end(GET_K))
    await until(() => cache.waiting === CALLS)
    cache.release()
    await steady(() => memory.outputBytes)
    assert.is(memory.evictedTotal, 0)
    assert.ok(memory.outputBytes < 10 * MIB)
    const sizes = await Promise.all(calls.map(async (call) => (await buffer(call)).length))
    for (const size of sizes) assert.is(Math.floor(size / MIB), 1)
    await until(() => memory.inputBytes + memory.outputBytes === 0)
    session.destroy()
  })
})

test('100 unread pages of searches wait for room', () => {
  const memory = clientMemory({ totalBytes: 9 * MIB })
  return withServer({ clientMemory: memory }, async ({ cache, port }) => {
    cache.put('k', Buffer.alloc(MIB, 'x'))
    const session = await open(port)
    // values: true
    for (let i = 0; i < CALLS; i++) begin(session, `/${CACHE}/Search`).end(message(Buffer.from([0x28, 1])))
    await until(() => memory.rooms.length > CALLS / 2)
    assert.ok((await steady(() => memory.outputBytes)) < 12 * MIB)
    session.destroy()
  })
})

test('100 incomplete large requests count with their buffered frames, and delay no small call', () => {
  const memory = clientMemory({ connectionBytes: 32 * MIB, totalBytes: 32 * MIB })
  return withServer({ clientMemory: memory }, async ({ cache, port }) => {
    const incomplete = message(Buffer.alloc(MIB)).subarray(0, -1)
    const flood = async (): Promise<ClientHttp2Session> => {
      const session = await open(port)
      for (let i = 1; i < CALLS; i++) begin(session, `/${CACHE}/Set`).write(incomplete)
      return session
    }
    const first = await flood()
    // Eight requests are read. The others have filled at least their windows.
    await until(() => memory.inputBytes > 13 * MIB)
    begin(first, `/${CACHE}/Get`).end(GET_K)
    await until(() => cache.executed === 1)
    await steady(() => memory.inputBytes)
    assert.is(memory.evictedTotal, 0)
    const others = [await flood(), await flood()]
    await until(() => memory.evictedTotal > 0)
    for (const session of [first, ...others]) session.destroy()
    await until(() => memory.inputBytes === 0)
  })
})

test('a large request is discarded if its call has already ended', () =>
  withServer({}, async ({ port }) => {
    const session = await open(port)
    const set = begin(session, `/${CACHE}/Set`, { 'grpc-timeout': '1m' })
    await new Promise((resolve) => set.once('response', resolve))
    set.end(message(Buffer.alloc(MIB))).resume()
    await until(() => set.closed)
    session.destroy()
  }))

test('compressed requests count with their decompressed size', () => {
  const memory = clientMemory({ connectionBytes: 8 * MIB })
  return withServer({ clientMemory: memory }, async ({ cache, connect: connectClient }) => {
    const gzip = connectClient(CACHE, 'cache.proto', { 'grpc.default_compression_algorithm': 2 })
    const value = Buffer.alloc(MIB, 'x')
    await gzip.call('Set', { key, value })
    assert.ok(cache.held.get('k')?.value.equals(value))
    cache.hold()
    const responses = concurrently(() => gzip.call('Set', { key, value }))
    await until(() => memory.evictedTotal > 0)
    assert.ok(cache.waiting <= 8 * memory.evictedTotal)
    cache.release()
    await responses
  })
})

test('a message in frames of one byte counts with its real memory', () => {
  const memory = clientMemory()
  return withServer({ clientMemory: memory }, async ({ port }) => {
    const session = await open(port)
    const set = begin(session, `/${CACHE}/Set`)
    set.write(Buffer.from([0, 0, 1, 0, 0]))
    for (let i = 0; i < 500; i++) await new Promise((resolve) => set.write(Buffer.alloc(1), resolve))
    await until(() => memory.inputBytes > 100 * 500)
    session.destroy()
    await until(() => memory.inputBytes === 0)
  })
})

test('a stream of requests is read no faster than its responses', () =>
  withServer({}, async ({ port }) => {
    const session = await open(port)
    const stream = begin(session, '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo')
    // list_services: ""
    const request = message(Buffer.from([0x3a, 0]))
    // Three times the window of HTTP/2.
    const requests = 30_000
    stream.write(Buffer.concat(Array.from({ length: requests }, () => request)))
    // Each round trip gives the server a chance to read more.
    for (let trip = 0; trip < 200; trip++) await new Promise((resolve) => session.ping(resolve))
    assert.ok(stream.writableLength > 0, 'the server has read everything')
    session.destroy()
  }))

test('the stream of an ended call keeps neither the frames nor the message of its request', () =>
  withServer({}, async ({ client }) => {
    const heap = processHeap(() => 0)
    const liveBytes = (): number => {
      heap.collect('major')
      return heap.measure().bufferBytes
    }
    const streams: unknown[] = []
    const keep = (created: unknown): void => void streams.push(created)
    const value = Buffer.alloc(MIB)
    const before = liveBytes()
    subscribe('http2.server.stream.created', keep)
    for (let i = 0; i < 40; i++) await client.call('Set', { key, value })
    unsubscribe('http2.server.stream.created', keep)
    const keptBytes = liveBytes() - before
    assert.is(streams.length, 40)
    assert.ok(keptBytes < 20 * MIB, `${keptBytes} bytes`)
  }))

test.run()
