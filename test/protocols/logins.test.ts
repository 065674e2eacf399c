/**
 * Logins and permissions over HTTP, gRPC and the text protocol. The first tests go through all
 * routes, methods and commands, so that a new one without a permission is noticed.
 */
import { once } from 'node:events'
import { connect } from 'node:http2'
import { fileURLToPath } from 'node:url'
import {
  type Client,
  credentials,
  type GrpcObject,
  loadPackageDefinition,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import { loadSync } from '@grpc/proto-loader'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALL_ROUTES } from '../../scripts/all-routes.ts'
import type { AccessControl } from '../../src/access/index.ts'
import { parseUsers } from '../../src/access/index.ts'
import type { HttpServer } from '../../src/protocols/http/index.ts'
import { accessWith, INDEX } from '../support/access.ts'
import { FakeCache } from '../support/fake-cache.ts'
import { PATIENCE_MS } from '../support/until.ts'
import type { Failure } from './grpc/grpc-client.ts'
import { withServer as withGrpc } from './grpc/running.ts'
import { httpServer } from './http/harness.ts'
import { withServer as withText } from './text/running.ts'

const test = suite('logins')

const USERS = `
user default off
user web on >web-password ~session:* %R~shared:* +@read +@write -@dangerous
user names on >names-password ~* +search
user ops on >ops-password ~* &* +@all
`

interface Http {
  readonly access: AccessControl
  readonly cache: FakeCache
  readonly port: number
  /** Returns the status and the text. `login` is `user:password`. */
  readonly ask: (path: string, login?: string, options?: RequestInit) => Promise<string>
}

async function withHttp(use: (http: Http) => Promise<void>): Promise<void> {
  const access = accessWith(USERS)
  const cache = new FakeCache()
  const server: HttpServer = httpServer({ cache, access })
  const port = await server.listen('127.0.0.1', 0)
  const ask = async (path: string, login?: string, options: RequestInit = {}): Promise<string> => {
    const headers = {
      connection: 'close',
      ...(login === undefined ? {} : { authorization: basic(login) }),
      ...options.headers,
    }
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { ...options, headers })
    return `${response.status} ${await response.text()}`
  }
  try {
    await use({ access, cache, port, ask })
  } finally {
    await server.close(100)
  }
}

function basic(login: string): string {
  return `Basic ${Buffer.from(login).toString('base64')}`
}

test('every route needs a login, except probes and documentation', () =>
  withHttp(async ({ port }) => {
    const open: string[] = []
    for (const { path, methods } of ALL_ROUTES) {
      for (const method of methods.keys()) {
        const address = path.replace('{key}', 'k').replace('{address}', 'a:1').replace('{file}', 'start.js')
        const response = await fetch(`http://127.0.0.1:${port}${address}`, { method })
        const text = await response.text()
        if (response.status !== 401) open.push(`${method} ${path}`)
        else
          assert.match(
            `${response.headers.get('www-authenticate')} ${text}`,
            /^Basic realm="Jackdaw".*("code":"unauthenticated"|"error":"NOAUTH )/,
          )
      }
    }
    assert.equal(open.sort(), [
      'GET /console',
      'GET /console/{file}',
      'GET /docs',
      'GET /docs/{file}',
      'GET /live',
      'GET /openapi.json',
      'GET /ready',
      'GET /v1/ping',
      'GET /v1/readiness',
    ])
  }))

test('every gRPC method needs a login, except health and reflection', () =>
  withGrpc({ access: accessWith(USERS) }, async ({ port }) => {
    const root = fileURLToPath(new URL('../../', import.meta.url))
    const own = ['cache', 'cluster'].map((name) => `${root}proto/jackdaw/${name}/v1/${name}.proto`)
    const files = [...own, `${root}test/support/fixtures/health.proto`]
    const packages = loadPackageDefinition(loadSync(files))
    const open: string[] = []
    for (const name of ['jackdaw.cache.v1.Cache', 'jackdaw.cluster.v1.Cluster', 'grpc.health.v1.Health']) {
      let found: unknown = packages
      for (const part of name.split('.')) found = (found as GrpcObject)[part]
      const Service = found as new (address: string, credentials: object) => Client
      const client = new Service(`127.0.0.1:${port}`, credentials.createInsecure())
      const { service } = found as {
        service: Record<string, { path: string; requestSerialize: (o: object) => Buffer }>
      }
      for (const { path, requestSerialize } of Object.values(service)) {
        const code = await new Promise<number>((resolve) => {
          const call = client.makeServerStreamRequest(path, requestSerialize, (bytes) => bytes, {}, new Metadata(), {
            deadline: Date.now() + PATIENCE_MS,
          })
          call.on('data', () => {
            resolve(status.OK)
            call.cancel()
          })
          call.on('error', (error: ServiceError) => resolve(error.code))
        })
        if (code !== status.UNAUTHENTICATED) open.push(path)
      }
      client.close()
    }
    assert.equal(open, ['/grpc.health.v1.Health/Check', '/grpc.health.v1.Health/Watch'])
  }))

test('a gRPC client that may not send a request gets its status before the request is complete', () =>
  withGrpc({ access: accessWith(USERS) }, async ({ port }) => {
    const session = connect(`http://127.0.0.1:${port}`)
    const path = '/jackdaw.cache.v1.Cache/Set'
    const stream = session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    // The beginning of a message of 1 MiB.
    stream.write(Buffer.from([0, 0, 16, 0, 0, 1, 2, 3]))
    const [headers] = await once(stream, 'response')
    assert.is(Number(headers['grpc-status']), status.UNAUTHENTICATED)
    session.destroy()
  }))

test('every text command needs a login, except AUTH and EXIT', () =>
  withText(
    async ({ client }) => {
      client.send('GET k\nSET k v\nDELETE k\nKEYS\nFLUSH\nPING\nAUTH wrong\nAUTH web-password\nEXIT\n')
      const required = 'ERROR: A login is required'
      const wrong = 'ERROR: Invalid username or password'
      assert.equal(await client.lines(9), [...Array.from({ length: 6 }, () => required), wrong, wrong, 'Goodbye!'])
    },
    new FakeCache(),
    accessWith(USERS),
  ))

test('HTTP accepts Basic and Bearer, and refuses wrong passwords, missing permissions and other keys', () =>
  withHttp(async ({ cache, ask }) => {
    cache.put('session:1', 'mine')
    cache.put('shared:1', 'ours')
    cache.put('other', 'theirs')
    const web = 'web:web-password'
    assert.is(await ask('/get/session:1', web), '200 "mine"')
    assert.is(
      await ask('/get/session:1', undefined, { headers: { authorization: 'Bearer web-password' } }),
      '200 "mine"',
    )
    for (const authorization of [
      basic('web:wrong'),
      basic('nobody:web-password'),
      basic(':'),
      'Bearer wrong',
      'Digest x',
      'x',
    ]) {
      assert.match(
        await ask('/get/session:1', undefined, { headers: { authorization } }),
        /^401 .*"unauthenticated"/,
        authorization,
      )
    }
    assert.match(await ask('/get/other', web), /^403 .*"permission_denied"/)
    assert.match(await ask('/v1/shared:1', web, { method: 'PUT', body: 'x' }), /^403/)
    assert.match(await ask('/set', web, { method: 'POST', body: '{"session:2":2,"other":3}' }), /^403/)
    assert.match(await ask('/keys', web, { method: 'POST', body: '{"key":"other","value":3}' }), /^403/)
    assert.match(await ask('/flush', web, { method: 'POST' }), /^403/)
    assert.match(await ask('/register/m2', web, { method: 'DELETE' }), /^403/)
    assert.is(cache.held.size, 3)
    assert.is(await ask('/set', web, { method: 'POST', body: '{"session:2":2}' }), '200 {"set":1}')
    assert.match(await ask('/register/m2', 'ops:ops-password', { method: 'DELETE' }), /^202/)
  }))

test('searches show only keys that the user may read, and values only with the permission for get', () =>
  withHttp(async ({ cache, ask }) => {
    for (const key of ['a', 'session:1', 'shared:1', 'z']) cache.put(key, 'v')
    cache.pageSize = 1
    assert.is(await ask('/search', 'web:web-password'), '200 ["session:1","shared:1"]')
    assert.is(await ask('/', 'web:web-password'), '200 {"session:1":"v","shared:1":"v"}')
    assert.is(await ask('/search', 'names:names-password'), '200 ["a","session:1","shared:1","z"]')
    assert.match(await ask('/search?values=true', 'names:names-password'), /^403/)
    assert.match(await ask('/', 'names:names-password'), /^403/)
  }))

test('a change of the users applies to open connections', () =>
  withHttp(async ({ access, cache, port }) => {
    cache.put('session:1', 'v')
    const get = async (): Promise<number> => {
      const response = await fetch(`http://127.0.0.1:${port}/get/session:1`, {
        headers: { authorization: basic('web:web-password') },
      })
      await response.text()
      return response.status
    }
    assert.is(await get(), 200)
    assert.is(await get(), 200)
    access.replace(parseUsers('user web on >other-password ~* +@all', INDEX))
    assert.is(await get(), 401)
  }))

test('gRPC accepts both forms in the metadata, and has its own status codes', () =>
  withGrpc({ access: accessWith(USERS) }, async ({ cache, client }) => {
    cache.put('session:1', 'mine')
    cache.put('other', 'theirs')
    const get = (key: string): Promise<{ value: Buffer } & Failure> => client.call('Get', { key: Buffer.from(key) })
    for (const header of [basic('web:web-password'), 'Bearer web-password']) {
      client.metadata.set('authorization', header)
      assert.is(String((await get('session:1')).value), 'mine')
      const { code, name } = await get('other')
      assert.equal([code, name], [status.PERMISSION_DENIED, 'permission_denied'])
      assert.is((await client.call<Failure>('Flush')).code, status.PERMISSION_DENIED)
      for (const method of ['GetLease', 'DeleteLease']) {
        const lease = { key: Buffer.from('shared:1'), lease_ms: 1000, token: {} }
        assert.is((await client.call<Failure>(method, lease)).code, status.PERMISSION_DENIED, method)
      }
      assert.match(
        (await client.call<Failure>('Invalidate', { tags: [Buffer.from('session:1')] })).details,
        'may not write all keys',
      )
    }
    const { messages } = await client.collect<{ entries: { key: Buffer }[] }>('Search', {})
    assert.equal(
      messages.flatMap(({ entries }) => entries.map(({ key }) => String(key))),
      ['session:1'],
    )
    client.metadata.set('authorization', 'Bearer names-password')
    assert.is((await client.collect('Search', { values: true })).failure?.code, status.PERMISSION_DENIED)
    client.metadata.set('authorization', 'Bearer wrong')
    assert.is((await get('session:1')).code, status.UNAUTHENTICATED)
  }))

test('a text connection logs in with AUTH, and keeps its login after a failed attempt', () =>
  withText(
    async ({ cache, client }) => {
      cache.put('other', 'theirs')
      client.send(
        'AUTH web web-password\nSET session:1 v\nGET session:1\nGET other\nKEYS\nFLUSH\nAUTH ops wrong\nGET session:1\n',
      )
      assert.equal(await client.lines(8), [
        'OK',
        'OK',
        'v',
        "ERROR: The user 'web' may not use this key",
        'session:1',
        "ERROR: The user 'web' may not run 'flushall'",
        'ERROR: Invalid username or password',
        'v',
      ])
    },
    new FakeCache(),
    accessWith(USERS),
  ))

test('a text client that has not logged in may not send long lines', () =>
  withText(
    async ({ client }) => {
      client.send(`SET k ${'v'.repeat(20_000)}`)
      assert.is(await client.rest(), 'ERROR: The line is too long for a client that has not logged in\n')
    },
    new FakeCache({ maxKeyBytes: 64, maxValueBytes: 100_000 }),
    accessWith(USERS),
  ))

test.run()
