/** The calls of proto/jackdaw/cache/v1/cache.proto with a generated client over real sockets. */

import { status } from '@grpc/grpc-js'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode } from '../../../src/cache/operation.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { ValueKind } from '../../../src/model/entry.ts'
import { CacheError, ERRORS, type ErrorCode, publicCode } from '../../../src/model/errors.ts'
import { GrpcServer } from '../../../src/protocols/grpc/index.ts'
import type { SetResponse } from '../../../src/protocols/grpc/messages.ts'
import { accessWith } from '../../support/access.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { FAKE_MS, FAKE_WRITER } from '../../support/fake-cache.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { localCache } from '../../support/local-cache.ts'
import { HOUR_MS, until } from '../../support/until.ts'
import { type Failure, GrpcClient } from './grpc-client.ts'
import type { GetLeaseResponse, GetResponse, SearchResponse } from './responses.ts'
import { CACHE, failuresOf, withServer } from './running.ts'

const test = suite('grpc cache service')

const key = Buffer.from([0x6b, 0xff, 0x00])
const value = Buffer.from([0x76, 0x00, 0xfe])
const version = (counter: number): object => ({ ms: FAKE_MS, counter, writer: FAKE_WRITER })

function keysOf(messages: readonly SearchResponse[]): string[] {
  return messages.flatMap(({ entries }) => entries.map((entry) => entry.key.toString()))
}

test('Get returns the bytes, the type and the version that Set has stored', () =>
  withServer({}, async ({ client, observed, server }) => {
    assert.equal(await client.call<SetResponse>('Set', { key, value }), { existed: false, version: version(1) })
    const found = await client.call<GetResponse>('Get', { key })
    assert.equal(found, { value, kind: 'KIND_STRING', version: version(1), expires_at_ms: 0 })
    assert.equal(await client.call('Set', { key, value: Buffer.from('2'), kind: 'KIND_JSON' }), {
      existed: true,
      version: version(2),
    })
    assert.is((await client.call<GetResponse>('Get', { key })).kind, 'KIND_JSON')
    await until(() => observed.length === 4)
    assert.equal(observed, ['set', 'get', 'set', 'get'])
    const { get, set, other } = server.stats().callsTotal
    assert.equal({ get, set, other }, { get: 2, set: 2, other: 0 })
    assert.equal(failuresOf(server.stats()), {})
  }))

test('a missing key is NOT_FOUND with the stable error code', () =>
  withServer({}, async ({ client, server }) => {
    const { code, name } = await client.call<Failure>('Get', { key })
    assert.equal({ code, name }, { code: status.NOT_FOUND, name: 'key_not_found' })
    assert.equal(failuresOf(server.stats()), { NOT_FOUND: 1 })
  }))

test('Delete returns whether the key existed', () =>
  withServer({}, async ({ client, cache }) => {
    cache.put('k', 'v')
    assert.equal(await client.call('Delete', { key: Buffer.from('k') }), { existed: true })
    assert.equal(await client.call('Delete', { key: Buffer.from('k') }), { existed: false })
    assert.is(cache.held.size, 0)
  }))

test('a condition that is not met is FAILED_PRECONDITION without a write, and false is no condition', () =>
  withServer({}, async ({ client, cache }) => {
    const k = Buffer.from('k')
    const refused = async (method: string, request: object): Promise<void> => {
      const { code, name } = await client.call<Failure>(method, { key: k, value, ...request })
      assert.equal({ code, name }, { code: status.FAILED_PRECONDITION, name: 'precondition_failed' })
    }
    await refused('Set', { if_present: true })
    await refused('Set', { if_version: version(1) })
    await refused('Delete', { if_version: version(1) })
    assert.is(cache.held.size, 0)
    assert.equal(await client.call('Set', { key: k, value, if_absent: true }), { existed: false, version: version(1) })
    await refused('Set', { if_absent: true })
    await refused('Set', { if_version: version(2) })
    await refused('Delete', { if_version: version(2) })
    assert.equal(await client.call('Set', { key: k, value, if_absent: false }), { existed: true, version: version(2) })
    assert.equal(await client.call('Set', { key: k, value, if_version: version(2) }), {
      existed: true,
      version: version(3),
    })
    assert.equal(await client.call('Set', { key: k, value, if_present: true }), { existed: true, version: version(4) })
    assert.equal(await client.call('Delete', { key: k, if_version: version(4) }), { existed: true })
  }))

/** With a real cache of one member on a clock of its own. */
function withLocalServer(use: (running: { client: GrpcClient; clock: FakeClock }) => Promise<void>): Promise<void> {
  const clock = new FakeClock()
  return withServer({ cache: localCache({ clock }).cache }, ({ client }) => use({ client, clock }))
}

test('a counter has all digits of a 64-bit integer, and keeps its first TTL', () =>
  withLocalServer(async ({ client, clock }) => {
    const k = Buffer.from('visits')
    assert.equal(await client.call('Increment', { key: k, ttl_ms: 5000 }), { value: 1 })
    clock.advance(3000)
    await client.call('Increment', { key: k, by: '9007199254740993', ttl_ms: 5000 })
    assert.equal(await client.call('Increment', { key: k, by: '-9007199254740992' }), { value: 2 })
    assert.is((await client.call<Failure>('Increment', { key: k, by: '9223372036854775807' })).name, 'overflow')
    clock.advance(3000)
    assert.equal(await client.call('Increment', { key: k, by: -5 }), { value: -5 })
  }))

test('Expire sets and removes the time to live', () =>
  withLocalServer(async ({ client }) => {
    const k = Buffer.from('k')
    const expiresAtMs = async (): Promise<number> =>
      Number((await client.call<GetResponse>('Get', { key: k })).expires_at_ms)
    assert.is((await client.call<Failure>('Expire', { key: k, ttl_ms: 5 })).name, 'key_not_found')
    await client.call('Set', { key: k, value })
    assert.equal(await client.call('Expire', { key: k, ttl_ms: 5000 }), {})
    assert.ok((await expiresAtMs()) > 0)
    for (const _ of ['removes it', 'has no effect']) assert.equal(await client.call('Expire', { key: k }), {})
    assert.is(await expiresAtMs(), 0)
    assert.is((await client.call<Failure>('Expire', { key: k, ttl_ms: 0 })).name, 'ttl_invalid')
  }))

test('Set can keep the TTL and the tags of the old value', () =>
  withServer({ cache: localCache().cache }, async ({ client }) => {
    const tags = [Buffer.from('t')]
    for (const keep_ttl of [true, false]) {
      for (const keep_tags of [true, false]) {
        await client.call('Set', { key, value, ttl_ms: HOUR_MS, tags })
        await client.call('Set', { key, value, keep_ttl, keep_tags })
        assert.is((await client.call<GetResponse>('Get', { key })).expires_at_ms > 0, keep_ttl)
        assert.is((await client.call<{ keys: number }>('Invalidate', { tags, dry_run: true })).keys, Number(keep_tags))
      }
    }
    assert.is((await client.call<Failure>('Set', { key, value, tags, keep_tags: true })).name, 'body_invalid')
  }))

test('the wait for a lease is no latency', () => {
  const clock = new FakeClock()
  const { cache, stats } = localCache({ clock })
  const seconds: number[] = []
  return withServer({ cache, clock, observe: (_method, each) => seconds.push(each) }, async ({ client }) => {
    const lease = () => client.call('GetLease', { key, lease_ms: 60_000, wait_ms: 2000 })
    await lease()
    const waiting = lease()
    await until(() => stats().getsTotal === 2)
    clock.advance(2000)
    await waiting
    assert.equal(seconds, [0, 0])
  })
})

test('the time that a watch stays open is no latency', () => {
  const clock = new FakeClock()
  const { cache } = localCache({ clock })
  const seconds: number[] = []
  return withServer({ cache, clock, observe: (_method, each) => seconds.push(each) }, async ({ client }) => {
    const watch = client.stream('Watch', {}).on('error', () => {})
    // Calls arrive in order, so the watch has begun when this one returns.
    await client.call('Set', { key, value })
    clock.advance(2000)
    watch.cancel()
    await until(() => seconds.length === 2)
    assert.equal(seconds, [0, 0])
  })
})

test('one client gets the lease, and waiting ones get its value or the end of the server', () => {
  const { cache, stats } = localCache({ clock: new FakeClock() })
  return withServer({ cache }, async ({ client, server }) => {
    const lease = (request = {}) =>
      client.call<GetLeaseResponse & Failure>('GetLease', { key, lease_ms: 1000, ...request })
    const { token: released } = await lease()
    assert.equal(await lease(), { entry: null, token: null })
    for (const ended of [true, false])
      assert.equal(await client.call('DeleteLease', { key, token: released }), { ended })
    assert.is((await client.call<Failure>('Set', { key, value, if_lease: released })).name, 'precondition_failed')
    const { token } = await lease()
    const waiting = lease({ wait_ms: 60_000 })
    await until(() => stats().getsTotal === 4)
    await client.call('Set', { key, value, ttl_ms: 5000, if_lease: token })
    assert.equal([(await waiting).entry?.value, (await waiting).token], [value, null])
    const early = await lease({ refresh_ms: 6000 })
    assert.ok(early.entry !== null && early.token !== null)
    for (const wrong of [{ lease_ms: 0 }, { lease_ms: 300_001 }, { wait_ms: 300_001 }])
      assert.is((await lease(wrong)).name, 'body_invalid')
    assert.is((await client.call<Failure>('DeleteLease', { key })).name, 'body_invalid')
    assert.is((await client.call<Failure>('Set', { key, if_lease: { writer: 'a'.repeat(256) } })).name, 'body_invalid')
    const other = { key: value, wait_ms: 60_000 }
    await lease(other)
    const gets = stats().getsTotal
    const last = lease(other)
    await until(() => stats().getsTotal > gets)
    await server.close(HOUR_MS)
    assert.is((await last).name, 'try_again')
  })
})

test('several keys are set, read and deleted in one call', () =>
  withLocalServer(async ({ client }) => {
    const [a, b, none] = ['a', 'b', 'none'].map((name) => Buffer.from(name))
    const pairs = [
      { key: b, value: Buffer.from('[1]'), kind: 'KIND_JSON' },
      { key: a, value },
    ]
    assert.equal(await client.call('SetMany', { pairs, ttl_ms: 5000 }), {})
    const { entries } = await client.call<SearchResponse>('GetMany', { keys: [a, none, b] })
    assert.equal(
      entries.map((entry) => [entry.key, entry.value, entry.kind, Number(entry.expires_at_ms) > 0]),
      [
        [a, value, 'KIND_STRING', true],
        [b, Buffer.from('[1]'), 'KIND_JSON', true],
      ],
    )
    assert.equal(await client.call('DeleteMany', { keys: [a, none, b] }), { deleted: 2 })
    assert.is(
      (await client.call<Failure>('SetMany', { pairs: [pairs[1], { ...pairs[0], value: Buffer.from('x') }] })).name,
      'body_invalid',
    )
    assert.equal(await client.call('GetMany', { keys: [a, b] }), { entries: [] })
    const large = { key: a, value: Buffer.alloc(1024 * 1024) }
    await client.call('Set', large)
    await client.call('Set', { ...large, key: b })
    assert.is((await client.call<Failure>('GetMany', { keys: [a, b] })).name, 'message_too_large')
    assert.is(
      (await client.call<Failure>('DeleteMany', { keys: Array.from({ length: 10_001 }, () => a) })).name,
      'body_too_large',
    )
  }))

test('the acknowledgement mode is passed with each write', () =>
  withServer({}, async ({ client, cache }) => {
    for (const request of [{}, { ack: 'ACK_LOCAL' }, { ack: 'ACK_REPLICA' }, { ack: 'ACK_ALL' }]) {
      await client.call('Set', { key, value, ...request })
      await client.call('Delete', { key, ...request })
    }
    const asked = [AckMode.Local, AckMode.Local, AckMode.Replica, AckMode.All]
    assert.equal(
      cache.acks,
      asked.flatMap((ack) => [ack, ack]),
    )
    for (const method of ['Set', 'Delete']) {
      const { code, name, details } = await client.call<Failure>(method, { key, value, ack: 9 })
      assert.match(details, 'ACK_LOCAL, ACK_REPLICA and ACK_ALL')
      assert.equal({ code, name }, { code: status.INVALID_ARGUMENT, name: 'body_invalid' })
    }
    assert.is(cache.acks.length, 8)
  }))

test('missing replicas and missing acknowledgements have their own status', () =>
  withServer({}, async ({ client, cache }) => {
    for (const [cause, expected] of [
      ['NO_REPLICAS', { code: status.UNAVAILABLE, name: 'no_replicas' }],
      ['NOT_CONFIRMED', { code: status.DEADLINE_EXCEEDED, name: 'not_confirmed' }],
    ] as const) {
      cache.failure = new CacheError(cause, 'of replicas')
      for (const method of ['Set', 'Delete']) {
        const { code, name } = await client.call<Failure>(method, { key, value, ack: 'ACK_REPLICA' })
        assert.equal({ code, name }, expected)
      }
    }
  }))

test('an invalid version is rejected', () =>
  withServer({}, async ({ client, cache }) => {
    for (const wrong of [
      { ms: 2 ** 48, counter: 1, writer: 'a' },
      { ms: 1, counter: 2 ** 16, writer: 'a' },
    ]) {
      const { code, name } = await client.call<Failure>('Set', { key, value, if_version: wrong })
      assert.equal({ code, name }, { code: status.INVALID_ARGUMENT, name: 'body_invalid' })
    }
    assert.is(cache.executed, 0)
  }))

test('a TTL is stored, and one of 0 or above ten years is rejected', () =>
  withServer({}, async ({ client, cache }) => {
    await client.call('Set', { key: Buffer.from('a'), value, ttl_ms: 1500 })
    await client.call('Set', { key: Buffer.from('b'), value })
    assert.is(cache.held.get('a')?.ttlMs, 1500)
    assert.is(cache.held.get('b')?.ttlMs, null)
    for (const ttl_ms of [0, 10 * 365 * 86_400_000 + 1, 2 ** 53]) {
      const { code, name } = await client.call<Failure>('Set', { key: Buffer.from('c'), value, ttl_ms })
      assert.equal({ code, name }, { code: status.INVALID_ARGUMENT, name: 'ttl_invalid' })
    }
    assert.is(cache.held.size, 2)
  }))

test('JSON is validated and stored unchanged', () =>
  withServer({}, async ({ client, cache }) => {
    const text = ' {"n": 12345678901234567890, "x": 1.0}\n'
    await client.call('Set', { key: Buffer.from('k'), value: Buffer.from(text), kind: 'KIND_JSON' })
    assert.is(cache.held.get('k')?.value.toString(), text)
    assert.is(cache.held.get('k')?.kind, ValueKind.Json)
    for (const wrong of [Buffer.from('{'), Buffer.from(''), Buffer.from('1 2'), Buffer.from([0x22, 0xff, 0x22])]) {
      const { code, name } = await client.call<Failure>('Set', {
        key: Buffer.from('k'),
        value: wrong,
        kind: 'KIND_JSON',
      })
      assert.equal({ code, name }, { code: status.INVALID_ARGUMENT, name: 'body_invalid' })
    }
    const { name } = await client.call<Failure>('Set', { key: Buffer.from('k'), value, kind: 7 })
    assert.is(name, 'body_invalid')
    assert.is(cache.held.get('k')?.value.toString(), text)
  }))

test('each error of the cache has its status and its code', () =>
  withServer({}, async ({ client, cache }) => {
    for (const code of Object.keys(ERRORS) as ErrorCode[]) {
      cache.failure = new CacheError(code, 'a sentence')
      const expected: Failure = { code: ERRORS[code].grpc, details: 'a sentence', name: publicCode(code) }
      assert.equal(await client.call('Get', { key }), expected)
      assert.equal(await client.call('Set', { key, value }), expected)
      assert.equal(await client.call('Delete', { key }), expected)
      assert.equal(await client.call('Flush'), expected)
      assert.equal(await client.collect('Search', {}), { messages: [], failure: expected })
    }
  }))

test('Flush deletes all keys and returns the members that did not respond', () =>
  withServer({}, async ({ client, cache }) => {
    cache.put('k', 'v')
    assert.equal(await client.call('Flush'), { unreached: [] })
    assert.is(cache.held.size, 0)
    cache.unreached = ['b', 'c']
    assert.equal(await client.call('Flush'), { unreached: ['b', 'c'] })
  }))

test('Search returns the keys by prefix and suffix in order, with or without values', () =>
  withServer({}, async ({ client, cache }) => {
    for (const name of ['b:2:x', 'a:1:x', 'a:2:y', 'a:0:x']) cache.put(name, `value of ${name}`)
    const all = await client.collect<SearchResponse>('Search', {})
    assert.equal(keysOf(all.messages), ['a:0:x', 'a:1:x', 'a:2:y', 'b:2:x'])
    assert.is(all.failure, null)
    const request = { prefix: Buffer.from('a:'), suffix: Buffer.from(':x') }
    const some = await client.collect<SearchResponse>('Search', { ...request, values: true })
    assert.equal(keysOf(some.messages), ['a:0:x', 'a:1:x'])
    const first = some.messages[0]?.entries[0]
    assert.is(first?.value.toString(), 'value of a:0:x')
    assert.equal(first?.version, version(4))
    const bare = await client.collect<SearchResponse>('Search', request)
    assert.is(bare.messages[0]?.entries[0]?.value.length, 0)
    const none = await client.collect<SearchResponse>('Search', { prefix: Buffer.from('none') })
    assert.equal(none, { messages: [{ entries: [], cursor: Buffer.alloc(0) }], failure: null })
  }))

test('Search with a limit returns a cursor if there are more keys', () =>
  withServer({}, async ({ client, cache }) => {
    const names = Array.from({ length: 10 }, (_, i) => `key${i}`)
    for (const name of names) cache.put(name, '')
    cache.pageSize = 3
    const found: string[] = []
    let cursor = Buffer.alloc(0)
    let searches = 0
    do {
      const { messages } = await client.collect<SearchResponse>('Search', { limit: 5, cursor })
      found.push(...keysOf(messages))
      cursor = messages.at(-1)?.cursor as Buffer<ArrayBuffer>
      searches++
    } while (cursor.length > 0)
    assert.equal(found, names)
    assert.is(searches, 2)
    assert.is(cache.openScans, 0)
    const { failure } = await client.collect('Search', { cursor: Buffer.alloc(65) })
    assert.is(failure?.name, 'query_invalid')
  }))

test('a large search has small messages, each with a cursor except the last one', () =>
  withServer({}, async ({ client, cache }) => {
    for (let i = 0; i < 300; i++) cache.put(`key${String(i).padStart(3, '0')}`, Buffer.alloc(2000, 'x'))
    cache.put('large', Buffer.alloc(1024 * 1024, 'y'))
    const { messages, failure } = await client.collect<SearchResponse>('Search', { values: true })
    assert.is(failure, null)
    assert.is(keysOf(messages).length, 301)
    assert.ok(messages.length >= 10)
    for (const message of messages.slice(0, -1)) assert.ok(message.cursor.equals(message.entries.at(-1)?.key as Buffer))
    assert.is(messages.at(-1)?.cursor.length, 0)
    assert.is(messages.at(-1)?.entries.at(-1)?.value.length, 1024 * 1024)
  }))

test('a search that fails later ends with the error', () =>
  withServer({}, async ({ client, cache }) => {
    for (let i = 0; i < 300; i++) cache.put(`key${i}`, Buffer.alloc(2000, 'x'))
    cache.pageSize = 100
    cache.failingPage = 2
    const { messages, failure } = await client.collect<SearchResponse>('Search', { values: true })
    assert.is(failure?.code, status.UNAVAILABLE)
    assert.is(failure?.name, 'try_again')
    for (const { cursor } of messages) assert.ok(cursor.length > 0)
    assert.is(cache.openScans, 0)
  }))

test('the service works with a real cache, including limits and expiry', async () => {
  const { cache, clock } = localCache({ limits: { maxKeyBytes: 8, maxValueBytes: 100 } })
  const options = {
    access: accessWith(),
    cache,
    clock,
    logger: SILENT,
    observe: () => {},
    ready: () => true,
    clientMemory: clientMemory(),
    maxClients: 10,
    idleTimeoutMs: 0,
  }
  const server = new GrpcServer(options)
  const client = new GrpcClient(await server.listen('127.0.0.1', 0), CACHE, 'cache.proto')
  const k = Buffer.from('12345678')
  const beforeMs = cache.nowMs
  assert.is((await client.call<SetResponse>('Set', { key: k, value, ttl_ms: 60_000 })).existed, false)
  const found = await client.call<GetResponse>('Get', { key: k })
  assert.ok(found.expires_at_ms >= beforeMs + 60_000 && found.expires_at_ms <= cache.nowMs + 60_000)
  assert.is((await client.call<Failure>('Set', { key: Buffer.alloc(9, 'x'), value })).name, 'key_invalid')
  assert.is((await client.call<Failure>('Set', { key: Buffer.alloc(0), value })).name, 'key_invalid')
  assert.is(
    (await client.call<Failure>('Set', { key: k, value: Buffer.alloc(101), kind: 'KIND_JSON' })).name,
    'value_too_large',
  )
  const stale = await client.call<Failure>('Set', {
    key: k,
    value,
    if_version: { ...found.version, counter: found.version.counter + 1 },
  })
  assert.is(stale.name, 'precondition_failed')
  assert.is((await client.call<SetResponse>('Set', { key: k, value, if_version: found.version })).existed, true)
  assert.equal(keysOf((await client.collect<SearchResponse>('Search', {})).messages), ['12345678'])
  await client.call('Set', { key: Buffer.from('a'), value, tags: [key] })
  await client.call('SetMany', { pairs: [{ key: Buffer.from('b'), value, tags: [k, key] }] })
  assert.equal(await client.call('Invalidate', { tags: [key], dry_run: true }), { unreached: [], keys: 2 })
  assert.equal(await client.call('Invalidate', { prefix: Buffer.from('a'), dry_run: true }), { unreached: [], keys: 1 })
  await client.call('Invalidate', { tags: [key] })
  assert.equal(keysOf((await client.collect<SearchResponse>('Search', {})).messages), ['12345678'])
  assert.is((await client.call<Failure>('Invalidate', {})).name, 'query_invalid')
  assert.is((await client.call<Failure>('Set', { key: k, value, tags: [Buffer.alloc(0)] })).name, 'tag_invalid')
  assert.equal(await client.call('Flush'), { unreached: [] })
  assert.is((await client.call<Failure>('Get', { key: k })).name, 'key_not_found')
  client.close()
  await server.close(100)
})

test.run()
