/** Memory limits of the gRPC server, over HTTP/2 connections whose clients read only on demand. */
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { clientMemory } from '../../support/client-memory.ts'
import { steady, until } from '../../support/until.ts'
import { CACHE, type Running, withServer } from './running.ts'

const test = suite('grpc limits')

const MIB = 1024 * 1024
const key = Buffer.from('k')

function message(payload: Buffer): Buffer {
  const head = Buffer.alloc(5)
  head.writeUInt32BE(payload.length, 1)
  return Buffer.concat([head, payload])
}

const GET_K = message(Buffer.from([0x0a, 1, 0x6b]))

function begin(session: ClientHttp2Session, path: string): ClientHttp2Stream {
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
  })
  stream.on('error', () => {})
  return stream.pause()
}

async function open(port: number): Promise<ClientHttp2Session> {
  const session = connect(`http://127.0.0.1:${port}`)
  session.on('error', () => {})
  await new Promise((resolve) => session.once('remoteSettings', resolve))
  return session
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

test('if all clients together leave too much unread, the largest connection is closed', () => {
  const memory = clientMemory({ totalBytes: 5 * MIB })
  return withServer({ clientMemory: memory }, async ({ cache, client, port }) => {
    cache.put('k', Buffer.alloc(MIB, 'x'))
    const sessions: ClientHttp2Session[] = []
    for (let i = 0; i < 9; i++) {
      const session = await open(port)
      sessions.push(session)
      begin(session, `/${CACHE}/Get`).end(GET_K)
    }
    await until(
      () => memory.evictedTotal >= 4 && sessions.filter(({ destroyed }) => destroyed).length === memory.evictedTotal,
    )
    assert.ok(memory.outputBytes <= 5 * MIB)
    assert.is((await client.call<{ value: Buffer }>('Get', { key })).value.length, MIB)
    for (const session of sessions) session.destroy()
  })
})

test('the number of concurrent calls depends on the memory limit of a connection', async () => {
  for (const [connectionBytes, calls] of [
    [10 * MIB, 9],
    [1000 * MIB, 100],
  ] as const) {
    await withServer({ clientMemory: clientMemory({ connectionBytes }) }, async ({ port }) => {
      const session = await open(port)
      assert.is(session.remoteSettings.maxConcurrentStreams, calls)
      session.destroy()
    })
  }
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

test.run()
