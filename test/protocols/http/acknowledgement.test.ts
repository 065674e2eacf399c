/** The parameter `ack` on all routes that write keys. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode } from '../../../src/cache/operation.ts'
import { CacheError } from '../../../src/model/errors.ts'
import type { HttpServer } from '../../../src/protocols/http/index.ts'
import { FakeCache } from '../../support/fake-cache.ts'
import { call, type HttpResponse } from '../../support/http-client.ts'
import { httpServer } from './harness.ts'

interface Context {
  cache: FakeCache
  server: HttpServer
  port: number
}

const test = suite<Context>('http acknowledgement')

const WRITES: readonly (readonly [method: string, path: string, body: string])[] = [
  ['POST', '/incr/a', ''],
  ['PATCH', '/v1/a?ttl=1', ''],
  ['POST', '/delete', '["b"]'],
  ['POST', '/set', '{"a":1,"b":2}'],
  ['PUT', '/v1/a', 'v'],
  ['POST', '/v1/a', 'v'],
  ['DELETE', '/v1/a', ''],
  ['POST', '/keys', '{"key":"a","value":1}'],
  ['DELETE', '/keys/a', ''],
  ['POST', '/v1/keys/a', '{"value":"dg=="}'],
  ['DELETE', '/v1/keys/a', ''],
]

test.before.each(async (context) => {
  context.cache = new FakeCache()
  context.server = httpServer({ cache: context.cache })
  context.port = await context.server.listen('127.0.0.1', 0)
})

test.after.each(async ({ server }) => {
  await server.close(0)
})

function send(port: number, method: string, path: string, ack: string, body: string): Promise<HttpResponse> {
  const url = ack === '' ? path : `${path}${path.includes('?') ? '&' : '?'}${ack}`
  return call(port, url, body === '' ? { method } : { method, body })
}

function code(answer: HttpResponse): string {
  return `${answer.status} ${JSON.parse(answer.text).error.code}`
}

test('the mode is passed with each write, and the default is local', async ({ port, cache }) => {
  for (const [method, path, body] of WRITES) {
    for (const [query, ack] of [
      ['', AckMode.Local],
      ['ack=local', AckMode.Local],
      ['ack=replica', AckMode.Replica],
      ['ack=all', AckMode.All],
    ] as const) {
      cache.acks.length = 0
      assert.ok((await send(port, method, path, query, body)).status < 300, `${method} ${path}`)
      assert.equal([...new Set(cache.acks)], [ack], `${method} ${path} ${query}`)
    }
  }
})

test('a conditional write also uses the mode', async ({ port, cache }) => {
  const headers = { 'if-none-match': '*' }
  assert.is((await call(port, '/v1/k?ack=all', { method: 'PUT', body: 'v', headers })).status, 200)
  assert.is((await call(port, '/v1/k?ack=replica', { method: 'DELETE', headers: { 'if-match': '*' } })).status, 204)
  assert.equal(cache.acks, [AckMode.All, AckMode.Replica])
})

test('an invalid mode is rejected without a write', async ({ port, cache }) => {
  for (const [method, path, body] of WRITES) {
    for (const ack of ['', 'ALL', 'one', '1']) {
      assert.is(
        code(await send(port, method, path, `ack=${ack}`, body)),
        '400 query_invalid',
        `${method} ${path}?ack=${ack}`,
      )
    }
  }
  assert.is(cache.executed + cache.held.size, 0)
})

test('missing replicas are 503, and a missing acknowledgement is 504', async ({ port, cache }) => {
  for (const [method, path, body] of WRITES) {
    cache.failure = new CacheError('NO_REPLICAS', 'nobody is there')
    assert.is(code(await send(port, method, path, 'ack=replica', body)), '503 no_replicas')
    cache.failure = new CacheError('NOT_CONFIRMED', 'nobody answers')
    assert.is(code(await send(port, method, path, 'ack=replica', body)), '504 not_confirmed')
  }
})

test('pairs that were written but not acknowledged are listed separately', async ({ port, cache }) => {
  cache.unconfirmed.add('b"').add('d')
  const answer = await call(port, '/set?ack=replica', { body: '{"a":1,"b\\"":2,"c":3,"d":4}' })
  assert.is(code(answer), '504 not_confirmed')
  const { set, failed, unconfirmed } = JSON.parse(answer.text)
  assert.equal({ set, failed, unconfirmed }, { set: 2, failed: ['b"', 'd'], unconfirmed: ['b"', 'd'] })
  cache.broken.add('a')
  const mixed = await call(port, '/set?ack=replica', { body: '{"a":1,"b\\"":2,"c":3}' })
  assert.equal(JSON.parse(mixed.text).failed, ['a', 'b"'])
  assert.equal(JSON.parse(mixed.text).unconfirmed, ['b"'])
})

const COMMAND_PATHS = ['/', '/pipeline', '/multi-exec']

test('the OpenAPI document has the parameter on exactly these routes', async ({ port }) => {
  const { paths } = JSON.parse((await call(port, '/openapi.json')).text)
  const told: string[] = []
  for (const [path, methods] of Object.entries<
    Record<string, { parameters?: { name: string; schema: unknown }[]; responses: object }>
  >(paths)) {
    for (const [method, { parameters = [], responses }] of Object.entries(methods)) {
      const ack = parameters.find(({ name }) => name === 'ack')
      if (ack === undefined) continue
      // Commands report errors in the form of Redis, and have tests of their own.
      if (COMMAND_PATHS.includes(path)) continue
      told.push(`${method.toUpperCase()} ${path}`)
      assert.equal(ack.schema, { type: 'string', enum: ['local', 'replica', 'all'] })
      assert.match(JSON.stringify(responses), /no_replicas.*not_confirmed/s)
    }
  }
  assert.equal(told.sort(), WRITES.map(([method, path]) => `${method} ${path.replace(/a(\?.*)?$/, '{key}')}`).sort())
})

test.run()
