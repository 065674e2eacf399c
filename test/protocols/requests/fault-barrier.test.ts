/**
 * Each kind of request on each protocol gets results from the cache that throw when they are read,
 * at once or in a later turn.
 */
import { AssertionError } from 'node:assert'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { AtomicRequest, Cache } from '../../../src/cache/cache.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { accessWith } from '../../support/access.ts'
import { localCache } from '../../support/local-cache.ts'
import { until } from '../../support/until.ts'
import { type Request, startAllServers } from '../all-servers.ts'

const test = suite('fault barrier')

const key = Buffer.from('k')
/** Those whose results are read in a callback. */
const WITH_CALLBACKS: readonly Request[] = [
  ...[
    'GET k',
    'INCR n',
    'MGET k j',
    'MSETNX x 1 y 2',
    'MULTI\nGET k\nEXEC',
    'WATCH k',
    'KEYS *',
    'SCAN 0',
    'SEARCH',
    'EXPORT 0',
    'EXPLAIN k',
    'FLUSHDB',
    'INVALIDATE PREFIX p',
    'BGETLEASE k 100 100',
    `EVAL "return redis.call('get', 'k')" 0`,
  ].map((lines) => ['resp', lines] as const),
  ...['GET k', 'DELETE k', 'KEYS', 'FLUSH'].map((lines) => ['text', lines] as const),
  ...['GET /get/k', 'GET /v1/k', 'GET /search', 'GET /'].map((line) => ['http', line] as const),
  ['http', 'PUT /v1/k', 'v'],
  ['http', 'POST /set', '{"k":1,"j":2}'],
  ['http', 'GET /v1/k', '', { 'cache-lease': '1s' }],
  ['grpc', 'Get', { key }],
  ['grpc', 'Set', { key, value: key }],
  ['grpc', 'GetMany', { keys: [key] }],
  ['grpc', 'SetMany', { pairs: [{ key, value: key }] }],
  ['grpc', 'GetLease', { key, lease_ms: 100 }],
  ['grpc', 'Search', {}],
]
const OTHERS: readonly Request[] = [
  ['resp', 'BLPOP list 0'],
  ['resp', 'SORT list'],
  ['resp', `EVAL "return redis.call('get', KEYS[1])" 1 k`],
  ['http', 'GET /console/keys'],
  ['http', 'POST /flush'],
  ['grpc', 'Delete', { key }],
]
const HEALTHY: readonly (readonly [Request, string])[] = [
  [['resp', 'PING'], 'PONG'],
  [['text', 'PING'], 'PONG'],
  [['http', 'GET /v1/ping'], '200'],
  [['grpc', 'Invalidate', {}], 'query_invalid'],
]

/** `escaped` gets the exceptions that callbacks throw into the cache. */
function faultyCache(fault: Error, isLate: boolean, escaped: unknown[]): Cache {
  const poison = new Proxy(
    {},
    {
      get: (_, name) => {
        // Promises and the loops over several operations read these, and cannot fail otherwise.
        if (name !== 'then' && name !== 'written') throw fault
      },
    },
  )
  const spoil =
    (callback: (...results: unknown[]) => void) =>
    (...results: unknown[]): void => {
      const call = (): void => {
        try {
          callback(...results.map((result, i) => (i === 1 && typeof result === 'object' ? poison : result)))
        } catch (error) {
          escaped.push(error)
        }
      }
      if (isLate) setImmediate(call)
      else call()
    }
  const spoiled = <T extends object>(real: T): T =>
    new Proxy(real, {
      get: (_, name, self) => {
        const member = Reflect.get(real, name)
        if (typeof member !== 'function') return member
        if (name === 'select') return () => self
        if (name === 'executeBatch') return () => 0
        if (name === 'scan') return (query: object) => spoiled(member.call(real, query))
        if (name === 'atomically')
          return (request: AtomicRequest) =>
            member.call(real, { ...request, run: () => request.run(() => poison as never) })
        return (...args: unknown[]) =>
          member.apply(
            real,
            args.map((arg) => (typeof arg === 'function' ? spoil(arg as never) : arg)),
          )
      },
    })
  return spoiled<Cache>(localCache().cache)
}

for (const isLate of [false, true]) {
  test(`an exception ${isLate ? 'in a later turn' : 'at once'} ends its request, is logged, and does not reach the cache`, async () => {
    const fault = new TypeError('a fault')
    const escaped: unknown[] = []
    const logged: unknown[] = []
    const logger = { ...SILENT, error: (fields: object) => logged.push(Reflect.get(fields, 'err')) }
    const servers = await startAllServers(
      faultyCache(fault, isLate, escaped),
      accessWith('user a on >pw ~* +@all'),
      logger,
    )
    try {
      for (const request of [...WITH_CALLBACKS, ...OTHERS]) {
        const name = request.slice(0, 2).join(' ')
        const response = await servers.ask(request, 'a')
        assert.equal(escaped, [], name)
        assert.ok(logged.splice(0).includes(fault), `${name}: ${response}`)
      }
      for (const [request, expected] of HEALTHY) assert.match(await servers.ask(request, 'a'), expected)
    } finally {
      await servers.close()
    }
  })
}

test('a failed assertion passes the barrier', async () => {
  const fault = new AssertionError({ message: 'a broken invariant' })
  const escaped: unknown[] = []
  const servers = await startAllServers(faultyCache(fault, true, escaped), accessWith('user a on >pw ~* +@all'))
  const responses: Promise<unknown>[] = []
  try {
    for (const request of WITH_CALLBACKS) {
      responses.push(servers.ask(request, 'a'))
      await until(() => escaped.length > 0, request.slice(0, 2).join(' '))
      assert.is(escaped.splice(0)[0], fault)
    }
  } finally {
    await servers.close()
    await Promise.all(responses)
  }
})

test.run()
