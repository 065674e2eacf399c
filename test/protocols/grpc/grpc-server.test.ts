/** The gRPC server apart from its calls: health, reflection, limits, drain and close. */

import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { createRequire } from 'node:module'
import { connect as connectTcp } from 'node:net'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { status } from '@grpc/grpc-js'
import { loadFileDescriptorSetFromBuffer } from '@grpc/proto-loader'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { GrpcServer } from '../../../src/protocols/grpc/index.ts'
import { accessWith } from '../../support/access.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { FakeCache } from '../../support/fake-cache.ts'
import { FakeClock, SteppedClock } from '../../support/fake-clock.ts'
import { HOUR_MS, steady, until } from '../../support/until.ts'
import type { Failure, GrpcClient } from './grpc-client.ts'
import type { SearchResponse } from './responses.ts'
import { CACHE, failuresOf, type Running, withServer } from './running.ts'

const test = suite('grpc server')

const HEALTH = 'grpc.health.v1.Health'
const CLUSTER = 'jackdaw.cluster.v1.Cluster'
const REFLECTION_FOLDER = join(dirname(createRequire(import.meta.url).resolve('@grpc/reflection')), '../proto')
const key = Buffer.from('k')
/** Texts that the description of a service must contain. */
const DESCRIBED: Readonly<Record<string, readonly string[]>> = {
  [CACHE]: ['SearchRequest', 'ttl_ms', 'KIND_JSON', 'if_version'],
  [CLUSTER]: ['DescribeResponse', 'MEMBER_STATE_ALIVE', 'addresses'],
  [HEALTH]: ['HealthCheckResponse'],
}

/**
 * MessageOptions with `map_entry`. The library writes invalid type names for maps, and other
 * clients such as grpcurl reject the whole file.
 */
const MAP_ENTRY = Buffer.from([0x3a, 2, 0x38, 1])

/** The message `FileDescriptorSet` of descriptor.proto, whose field 1 has the files. */
function descriptorSet(files: readonly Buffer[]): Buffer {
  return Buffer.concat(
    files.flatMap((file) => [Buffer.from([0x0a, (file.length & 0x7f) | 0x80, file.length >> 7]), file]),
  )
}

function health({ connect }: Running): GrpcClient {
  return connect(HEALTH, fileURLToPath(new URL('../../support/fixtures/health.proto', import.meta.url)))
}

test('a health check returns the current readiness for the server and each service', () => {
  let ready = false
  return withServer({ ready: () => ready }, async (running) => {
    const client = health(running)
    assert.equal(await client.call('Check'), { status: 'NOT_SERVING' })
    ready = true
    assert.equal(await client.call('Check'), { status: 'SERVING' })
    assert.equal(await client.call('Check', { service: CACHE }), { status: 'SERVING' })
    assert.is((await client.call<Failure>('Check', { service: 'other' })).code, status.NOT_FOUND)
    running.server.drain()
    assert.equal(await client.call('Check'), { status: 'NOT_SERVING' })
  })
})

test('a watch reports every change, including the drain, and ends when the server closes', () => {
  let ready = false
  return withServer({ ready: () => ready }, async (running) => {
    const told: string[] = []
    let ended = false
    const watch = health(running).stream('Watch', { service: CACHE }, { deadline: Number.POSITIVE_INFINITY })
    watch.on('data', (message: { status: string }) => told.push(message.status))
    watch.on('error', () => {})
    watch.on('end', () => {
      ended = true
    })
    await until(() => told.length === 1)
    ready = true
    await until(() => told.length === 2)
    running.server.drain()
    await until(() => told.length === 3)
    assert.equal(told, ['NOT_SERVING', 'SERVING', 'NOT_SERVING'])
    await running.server.close(HOUR_MS)
    await until(() => ended)
  })
})

test('a watch of an unknown service reports SERVICE_UNKNOWN', () =>
  withServer({}, async (running) => {
    const watch = health(running).stream('Watch', { service: 'other' })
    watch.on('error', () => {})
    const first = await new Promise((resolve) => watch.on('data', resolve))
    assert.equal(first, { status: 'SERVICE_UNKNOWN' })
    watch.cancel()
  }))

for (const version of ['v1', 'v1alpha']) {
  test(`reflection ${version} lists the services, and a client can be built from their descriptions`, () =>
    withServer({}, async ({ connect }) => {
      const file = join(REFLECTION_FOLDER, `grpc/reflection/${version}/reflection.proto`)
      const stream = connect(`grpc.reflection.${version}.ServerReflection`, file).stream('ServerReflectionInfo')
      // The stream ends with an error, which is checked below.
      stream.on('error', () => {})
      const answers: Record<string, { service: { name: string }[]; file_descriptor_proto: Buffer[] }>[] = []
      stream.on('data', (answer: (typeof answers)[number]) => answers.push(answer))
      stream.write({ list_services: '' })
      await until(() => answers.length === 1)
      const names = answers[0]?.['list_services_response']?.service.map(({ name }) => name) ?? []
      assert.equal(names.sort(), [HEALTH, CACHE, CLUSTER])
      for (const name of names) stream.write({ file_containing_symbol: name })
      await until(() => answers.length === 1 + names.length)
      names.forEach((name, at) => {
        const files = answers[1 + at]?.['file_descriptor_response']?.file_descriptor_proto ?? []
        const built = loadFileDescriptorSetFromBuffer(descriptorSet(files))
        assert.ok(name in built, name)
        assert.not.ok(Buffer.concat(files).includes(MAP_ENTRY), `${name} has a map`)
        const described = Buffer.concat(files).toString('latin1')
        for (const word of DESCRIBED[name] ?? []) assert.ok(described.includes(word), word)
      })
      stream.end()
      await new Promise((resolve) => stream.on('end', resolve))
    }))
}

test('a message over the limit is rejected, and the connection continues', () =>
  withServer({}, async ({ client, cache }) => {
    const value = Buffer.alloc(1024 * 1024)
    assert.is(
      (await client.call<Failure>('Set', { key, value: Buffer.alloc(value.length + 4096) })).code,
      status.RESOURCE_EXHAUSTED,
    )
    assert.is(cache.executed, 0)
    assert.is((await client.call<{ existed: boolean }>('Set', { key, value })).existed, false)
  }))

test('connections over maxClients receive GOAWAY, and the others are served', () =>
  withServer({ maxClients: 1 }, async ({ client, cache, server, connect, port }) => {
    cache.put('k', 'v')
    await client.call('Get', { key })
    const refused = await connect(CACHE, 'cache.proto').call<Failure>('Get', { key })
    assert.is(refused.code, status.UNAVAILABLE)
    const session = connectHttp2(`http://127.0.0.1:${port}`)
    session.on('error', () => {})
    const [code, , word] = await new Promise<[number, number, Buffer]>((resolve) =>
      session.on('goaway', (...all) => resolve(all as never)),
    )
    assert.is(code, 0xb)
    assert.is(Buffer.from(word).toString(), 'too many clients')
    session.destroy()
    assert.is((await client.call<{ kind: string }>('Get', { key })).kind, 'KIND_STRING')
    assert.ok(server.stats().rejectedTotal >= 2)
    assert.is(server.stats().connections, 1)
  }))

test('an incomplete request fails after the timeout, and others on the connection are served', () => {
  const clock = new SteppedClock()
  return withServer({ clock, idleTimeoutMs: HOUR_MS }, async ({ server, port }) => {
    const session = connectHttp2(`http://127.0.0.1:${port}`)
    const path = `/${CACHE}/Get`
    const head = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' }
    const half = session.request(head)
    half.write(Buffer.from([0, 0, 0, 0, 100, 1, 2]))
    // One timer of the connection, one of the request.
    await until(() => clock.pending === 2)
    clock.advance(HOUR_MS)
    const [headers] = await once(half, 'response')
    assert.is(Number(headers['grpc-status']), status.INVALID_ARGUMENT)
    assert.is(headers['jackdaw-code'], 'request_timeout')
    assert.is(server.stats().timeoutsTotal, 1)
    const whole = session.request(head)
    whole.end(Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x6b]))
    const answer = await new Promise<Record<string, string>>((resolve) =>
      whole.on('response', (got) => resolve(got as never)),
    )
    assert.is(Number(answer['grpc-status']), status.NOT_FOUND)
    session.destroy()
  })
})

test('incomplete requests and silent connections end even without an idle timeout', async () => {
  const clock = new FakeClock()
  await withServer({ clock }, async ({ server, port }) => {
    const silent = connectTcp(port, '127.0.0.1')
    const session = connectHttp2(`http://127.0.0.1:${port}`)
    const half = session.request({
      ':method': 'POST',
      ':path': `/${CACHE}/Get`,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    half.write(Buffer.from([0, 0, 0, 0, 100, 1, 2]))
    const answered = new Promise<Record<string, string>>((resolve) =>
      half.on('response', (got) => resolve(got as never)),
    )
    // One timer of each connection, one of the request.
    await until(() => clock.pending === 3)
    clock.advance(31_000)
    await until(() => server.stats().connections === 1)
    clock.advance(64_000)
    assert.is((await answered)['jackdaw-code'], 'request_timeout')
    session.destroy()
    silent.destroy()
  })
})

test('a connection without calls closes after the idle timeout', () =>
  withServer({ idleTimeoutMs: 200 }, async ({ server, port }) => {
    const session = connectHttp2(`http://127.0.0.1:${port}`)
    const silent = connectTcp(port, '127.0.0.1')
    silent.on('error', () => {}).resume()
    await until(() => silent.closed && (session.closed || session.destroyed))
    await until(() => server.stats().connections === 0)
    session.destroy()
    silent.destroy()
  }))

test('a search pauses while its client does not read, and fails after the idle timeout', () => {
  const clock = new SteppedClock()
  return withServer({ clock, idleTimeoutMs: HOUR_MS }, async ({ port, cache, server }) => {
    for (let i = 0; i < 300; i++) cache.put(`key${i}`, Buffer.alloc(50_000, 'x'))
    cache.pageSize = 1
    // The client of grpc-js buffers all messages, so the test uses plain HTTP/2.
    const session = connectHttp2(`http://127.0.0.1:${port}`)
    const stream = session.request({
      ':method': 'POST',
      ':path': `/${CACHE}/Search`,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    stream.end(Buffer.from([0, 0, 0, 0, 2, 0x28, 1]))
    await until(() => cache.pagesServed > 0)
    await steady(() => cache.pagesServed)
    assert.ok(cache.pagesServed < 10, `${cache.pagesServed} pages for a client that reads nothing`)
    assert.is(cache.openScans, 1)
    clock.advance(HOUR_MS)
    await until(() => cache.openScans === 0)
    assert.is(server.stats().timeoutsTotal, 1)
    let trailers: Record<string, unknown> = {}
    stream.on('trailers', (got) => {
      trailers = got
    })
    stream.resume()
    await until(() => trailers['jackdaw-code'] === 'request_timeout')
    session.destroy()
  })
})

test('a search whose client does not read ends at its deadline and reports it', () =>
  withServer({}, async ({ port, cache, client }) => {
    for (let i = 0; i < 300; i++) cache.put(`key${i}`, Buffer.alloc(50_000, 'x'))
    cache.pageSize = 1
    const session = connectHttp2(`http://127.0.0.1:${port}`)
    const head = { ':method': 'POST', ':path': `/${CACHE}/Search`, 'content-type': 'application/grpc', te: 'trailers' }
    const stream = session.request({ ...head, 'grpc-timeout': '200m' })
    stream.end(Buffer.from([0, 0, 0, 0, 2, 0x28, 1]))
    await until(() => cache.pagesServed > 0)
    await until(() => cache.openScans === 0)
    const trailers = new Promise<Record<string, unknown>>((resolve) => stream.on('trailers', resolve))
    stream.resume()
    assert.is(Number((await trailers)['grpc-status']), status.DEADLINE_EXCEEDED)
    assert.equal(await client.call('Flush'), { unreached: [] })
    session.destroy()
  }))

test('a search continues when its client reads again', () =>
  withServer({}, async ({ client, cache }) => {
    for (let i = 0; i < 300; i++) cache.put(`key${i}`, Buffer.alloc(50_000, 'x'))
    cache.pageSize = 7
    const stream = client.stream('Search', { values: true })
    await until(() => cache.pagesServed > 0)
    await steady(() => cache.pagesServed)
    let entries = 0
    stream.on('data', (message: SearchResponse) => {
      entries += message.entries.length
    })
    await new Promise((resolve) => stream.on('end', resolve))
    assert.is(entries, 300)
  }))

test('a search that is cancelled or reaches its deadline ends the scan', () =>
  withServer({}, async ({ port, client, cache, server }) => {
    for (let i = 0; i < 100; i++) cache.put(`key${i}`, '')
    cache.pageSize = 1
    cache.hold()
    const cancelled = client.stream('Search', {})
    cancelled.on('error', () => {})
    await until(() => cache.openScans === 1)
    cancelled.cancel()
    await until(() => cache.openScans === 0)
    // With plain HTTP/2, the deadline starts when the server receives the call.
    const session = connectHttp2(`http://127.0.0.1:${port}`)
    const head = { ':method': 'POST', ':path': `/${CACHE}/Search`, 'content-type': 'application/grpc', te: 'trailers' }
    const waiting = cache.waiting
    const late = session.request({ ...head, 'grpc-timeout': '100m' }).end(Buffer.alloc(5))
    const [headers] = await once(late, 'response')
    session.destroy()
    assert.is(Number(headers['grpc-status']), status.DEADLINE_EXCEEDED)
    assert.is(cache.waiting, waiting + 1)
    await until(() => cache.openScans === 0)
    await until(() => server.stats().callsTotal.search === 2)
    assert.equal(failuresOf(server.stats()), { CANCELLED: 2 })
  }))

test('an unknown call is UNIMPLEMENTED', () =>
  withServer({}, async ({ port }) => {
    const session = connectHttp2(`http://127.0.0.1:${port}`)
    const call = session.request({
      ':method': 'POST',
      ':path': `/${CACHE}/Nothing`,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    call.end()
    const headers = await new Promise<Record<string, string>>((resolve) =>
      call.on('response', (got) => resolve(got as never)),
    )
    assert.is(Number(headers['grpc-status']), status.UNIMPLEMENTED)
    session.destroy()
  }))

test('close finishes the current calls, accepts no new ones, and resolves after the last one', () =>
  withServer({}, async ({ client, cache, server, connect }) => {
    cache.put('k', 'v')
    cache.hold()
    const busy = client.call<{ kind: string }>('Get', { key })
    await until(() => cache.waiting === 1)
    const closing = server.close(HOUR_MS)
    const refused = await connect(CACHE, 'cache.proto').call<Failure>('Get', { key }, { deadline: Date.now() + 500 })
    assert.ok([status.UNAVAILABLE, status.DEADLINE_EXCEEDED].includes(refused.code))
    cache.release()
    assert.is((await busy).kind, 'KIND_STRING')
    await closing
    await until(() => server.stats().connections === 0)
  }))

test('close does not wait for an idle client that never closes its side', () =>
  withServer({}, async ({ server, port }) => {
    const idle = connectTcp({ port, host: '127.0.0.1', allowHalfOpen: true }).on('error', () => {})
    idle.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0')
    await once(idle, 'data')
    const closing = server.close(HOUR_MS)
    await until(() => server.stats().connections === 0, 'the connection to close')
    await closing
    idle.destroy()
  }))

test('close aborts calls after the grace period', () =>
  withServer({}, async ({ client, cache, server }) => {
    cache.hold()
    const stuck = client.call<Failure>('Get', { key })
    await until(() => cache.waiting === 1)
    await server.close(50)
    assert.is((await stuck).code, status.UNAVAILABLE)
  }))

test('close works before listen, and a port in use is an error', async () => {
  const make = (): GrpcServer => {
    const options = {
      clock: new SystemClock(),
      logger: SILENT,
      observe: () => {},
      ready: () => true,
      clientMemory: clientMemory(),
      maxClients: 1,
      idleTimeoutMs: 0,
    }
    return new GrpcServer({ access: accessWith(), cache: new FakeCache(), ...options })
  }
  await make().close(100)
  const first = make()
  const second = make()
  const port = await first.listen('127.0.0.1', 0)
  let code: unknown
  await second.listen('127.0.0.1', port).catch((error: { code?: string }) => {
    code = error.code
  })
  assert.is(code, 'EADDRINUSE')
  await second.close(10)
  await first.close(10)
})

test.run()
