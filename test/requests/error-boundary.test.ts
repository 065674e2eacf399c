/**
 * Each kind of request on each protocol gets results from the cache that throw when they are read,
 * at once or in a later turn.
 */
import { AssertionError } from 'node:assert'
import type { Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { User } from '../../src/access/index.ts'
import { FINAL_ATTEMPT } from '../../src/cache/attempt.ts'
import type { AtomicHandler, AtomicRequest, Cache } from '../../src/cache/cache.ts'
import { COMMANDS_REQUEST } from '../../src/commands/execute/atomic-commands.ts'
import { ReplyWriter } from '../../src/commands/reply-writer.ts'
import { ClientLogin } from '../../src/connections/client-login.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { ErrorBoundary } from '../../src/requests/error-boundary.ts'
import { KeyWatches } from '../../src/requests/key-watches.ts'
import { type Request, startAllServers } from '../protocols/all-servers.ts'
import { startServer } from '../protocols/resp/harness.ts'
import { accessWith } from '../support/access.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { localCache } from '../support/local-cache.ts'
import { until } from '../support/until.ts'

const test = suite('error boundary')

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
    `EVAL "return redis.call('scan', 0)" 0`,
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
  ['resp', `EVAL "return redis.call('get', 'k')" 0`],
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
        if (name !== 'then' && name !== 'written' && name !== 'length') throw fault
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
            member.call(real, { ...request, run: () => request.run(() => poison as never, FINAL_ATTEMPT) })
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

const FAULT = new TypeError('a fault')

function fail(): never {
  throw FAULT
}

/** A boundary, and the exceptions that it has caught. */
function recording(): [ErrorBoundary, unknown[]] {
  const caught: unknown[] = []
  return [new ErrorBoundary((error) => caught.push(error)), caught]
}

test('an exception in the late response to a failed login does not reach the clock', () => {
  const [[boundary, caught], clock] = [recording(), new FakeClock()]
  const parts = { access: accessWith('user a on >pw', clock), cache: localCache().cache, clock }
  const login = new ClientLogin(parts, 'text', { remoteAddress: '10.0.0.9' } as Socket, boundary)
  for (let i = 0; i < 100; i++) login.login('a', key, () => {})
  login.login('a', key, fail)
  clock.advance(60_000)
  assert.equal(caught, [FAULT])
})

test('an exception in the output of a watch stops it, and reaches neither the clock nor other watches', () => {
  const [[boundary, caught], clock] = [recording(), new FakeClock()]
  const access = accessWith()
  const watches = new KeyWatches({ access, cache: localCache({ clock }).cache, clock })
  const user = access.user('default') as User
  const ended: string[] = []
  watches.start(key, user, { boundary, write: fail, end: () => ended.push('stopped before') })
  watches.start(key, user, { boundary, write: () => {}, end: fail })
  watches.start(key, user, { boundary, write: () => {}, end: () => ended.push('healthy') })
  clock.advance(10)
  watches.close()
  assert.equal([caught, ended], [[FAULT, FAULT], ['healthy']])
})

test('an exception in a message for one subscriber ends its connection, and the others get the message', async () => {
  const server = await startServer()
  const [first, second] = [await server.client(), await server.client()]
  try {
    for (const client of [first, second]) await client.ask('SUBSCRIBE k', '*3\r\n$9\r\nsubscribe\r\n$1\r\nk\r\n:1\r\n')
    const { push } = ReplyWriter.prototype
    ReplyWriter.prototype.push = () => {
      ReplyWriter.prototype.push = push
      fail()
    }
    server.cache.cluster.publish(key, key, () => {})
    await first.closed()
    await second.readTo('message')
  } finally {
    await server.close()
  }
})

test('an exception in the check of a watched key, or in a request of another member, does not reach the cache', async () => {
  const { cache } = localCache()
  let handler: AtomicHandler = fail
  const escaped: unknown[] = []
  cache.handleAtomic = (given) => (handler = given)
  cache.select(0).atomically = ({ run, done }) =>
    setImmediate(() => {
      try {
        run(fail, FINAL_ATTEMPT)
      } catch (error) {
        escaped.push(error)
      }
      done(null)
    })
  const server = await startServer({ cache })
  try {
    const client = await server.client()
    await client.ask('WATCH k\nMULTI\nSMOVE a b m\nEXEC', '+OK\r\n+OK\r\n+QUEUED\r\n-INTERNAL')
    assert.equal(escaped, [])
    for (const type of [0, COMMANDS_REQUEST]) handler(Buffer.of(type), [key], fail, 0, FINAL_ATTEMPT)
    assert.is(server.errors.length, 3)
  } finally {
    await server.close()
  }
})

test('a failed assertion passes the boundary', async () => {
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
