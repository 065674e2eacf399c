/** Requests that are rejected on every route (see request-guard.ts). */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AccessControl } from '../../../../src/access/index.ts'
import { SILENT } from '../../../../src/lib/logger.ts'
import type { HttpServer } from '../../../../src/protocols/http/index.ts'
import { INDEX, userWith } from '../../../support/access.ts'
import { FakeCache } from '../../../support/fake-cache.ts'
import { FakeClock } from '../../../support/fake-clock.ts'
import { call, type HttpResponse, raw } from '../../../support/http-client.ts'
import { httpServer } from '../harness.ts'

interface Context {
  cache: FakeCache
  server: HttpServer
  port: number
}

const test = suite<Context>('request guard')

test.before.each(async (context) => {
  context.cache = new FakeCache()
  const access = new AccessControl({ commands: INDEX, clock: new FakeClock(), logger: SILENT, allowedHosts: ['*'] })
  context.server = httpServer({ cache: context.cache, access })
  context.port = await context.server.listen('127.0.0.1', 0)
})

test.after.each(async ({ server }) => {
  await server.close(0)
})

function verdictOf({ status, text }: HttpResponse): string {
  return status === 403 ? JSON.parse(text).error.code : String(status)
}

test('a web page of another origin cannot write, on any route', async ({ port, cache }) => {
  cache.put('k', 'v')
  const here = `127.0.0.1:${port}`
  const foreign = [
    { 'sec-fetch-site': 'cross-site' },
    { 'sec-fetch-site': 'cross-site', origin: `http://${here}` },
    { 'sec-fetch-site': 'same-site', host: 'localhost', origin: 'http://localhost' },
    { 'sec-fetch-site': 'none', origin: 'https://example.com' },
    { origin: 'https://example.com' },
    { origin: 'null' },
    { origin: 'nonsense' },
    { origin: 'file://' },
    { origin: 'http://127.0.0.1:1' },
    { origin: `http://x.${here}` },
  ]
  const changes: readonly [method: string, path: string, body: string][] = [
    ['POST', '/set', '{"k":1}'],
    ['PUT', '/v1/k', 'x'],
    ['POST', '/v1/k', 'x'],
    ['DELETE', '/v1/k', ''],
    ['POST', '/keys', '{"key":"k","value":"x"}'],
    ['POST', '/flush', ''],
    ['POST', '/register', '{}'],
  ]
  for (const headers of foreign) {
    for (const [method, path, body] of changes) {
      const answer = await call(port, path, { method, headers: { ...headers, 'content-type': 'text/plain' }, body })
      assert.is(verdictOf(answer), 'forbidden', `${method} ${path} ${JSON.stringify(headers)}`)
    }
  }
  assert.is((await call(port, '/get/k')).text, '"v"')
})

test('a web page of the same origin, and other clients, can write, with or without the default port', async ({
  port,
}) => {
  const here = `127.0.0.1:${port}`
  const own = [
    {},
    { 'sec-fetch-site': 'none' },
    { 'sec-fetch-site': 'same-origin', origin: `http://${here}` },
    { origin: `https://${here}` },
    { host: 'Cache.example.com:443', origin: 'https://cache.example.com' },
    { host: 'cache.example.com', origin: 'https://cache.example.com' },
  ]
  for (const headers of own) {
    const answer = await call(port, '/set', {
      headers: { ...headers, 'content-type': 'application/json' },
      body: '{"k":1}',
    })
    assert.is(verdictOf(answer), '200', JSON.stringify(headers))
  }
})

test('behind a proxy that changes Host, the verdict of the browser decides, or the error names Host', async ({
  port,
}) => {
  for (const host of ['localhost', 'upstream:8080']) {
    const headers = { host, origin: 'http://localhost:8081' }
    const refused = await call(port, '/v1/k', { headers, body: 'v' })
    assert.is(verdictOf(refused), 'forbidden')
    assert.match(refused.text, 'forward the Host header with its port')
    const accepted = await call(port, '/v1/k', { headers: { ...headers, 'sec-fetch-site': 'same-origin' }, body: 'v' })
    assert.is(accepted.status, 200)
  }
})

test('reads are allowed, because browsers hide their responses from other origins', async ({ port, cache }) => {
  cache.put('k', 'v')
  for (const path of ['/get/k', '/search', '/v1/k']) {
    const answer = await call(port, path, {
      headers: { 'sec-fetch-site': 'cross-site', origin: 'https://example.com' },
    })
    assert.is(answer.status, 200)
    assert.is(answer.headers['access-control-allow-origin'], undefined)
  }
})

test('HTTP/1.1 without a host and unknown expectations are rejected', async ({ port }) => {
  const refused = /^HTTP\/1.1 400 Bad Request\r\n.*\{"error":\{"code":"request_invalid","message":"[^"]+"\}\}$/s
  assert.match(await raw(port, 'GET /live HTTP/1.1\r\nConnection: close\r\n\r\n'), refused)
  assert.match(await raw(port, 'GET /live HTTP/1.1\r\nHost: x\r\nConnection: close\r\nExpect: foo\r\n\r\n'), refused)
  assert.match(
    await raw(port, 'POST /set HTTP/1.1\r\nHost: x\r\nConnection: close\r\nExpect: foo\r\nContent-Length: 2\r\n\r\n{}'),
    refused,
  )
  assert.match(await raw(port, 'GET /live HTTP/1.0\r\n\r\n'), /^HTTP\/1.1 200 OK/)
  assert.match(
    await raw(
      port,
      'POST /set HTTP/1.1\r\nHost: x\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n{}',
    ),
    /^HTTP\/1.1 100 Continue\r\n\r\nHTTP\/1.1 200 OK/,
  )
})

test('an ambiguous request is rejected, and nothing after it is read', async ({ port, cache }) => {
  cache.put('k', 'v')
  const behind = 'POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 11\r\n\r\n{"behind":1}'
  const chunked = '7\r\n{"a":1}\r\n0\r\n\r\n'
  const ambiguous = [
    'GET /get/k HTTP/1.1\r\nHost: x\r\nHost: y\r\n\r\n',
    'GET /get/k HTTP/1.1\r\nHost: x\r\nhOST: x\r\n\r\n',
    'GET /get/k HTTP/1.0\r\nHost: x\r\nHost: y\r\nConnection: keep-alive\r\n\r\n',
    'GET /get/k HTTP/1.1\r\n\r\n',
    'GET /get/k HTTP/1.1\r\nHost: x y\r\n\r\n',
    'GET /get/k HTTP/1.1\r\nHost: http://x\r\n\r\n',
    'GET /get/k HTTP/2.0\r\nHost: x\r\n\r\n',
    'GET /get/k HTTP/0.9\r\nHost: x\r\n\r\n',
    'POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 7\r\nContent-Length: 7\r\n\r\n{"a":1}',
    'POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 7, 7\r\n\r\n{"a":1}',
    `POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 7\r\nTransfer-Encoding: chunked\r\n\r\n${chunked}`,
    `POST /set HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: gzip, chunked\r\n\r\n${chunked}`,
    `POST /set HTTP/1.0\r\nHost: x\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n${chunked}`,
  ]
  const plain = 'GET /get/k HTTP/1.1\r\nHost: x\r\n\r\n'
  for (const request of ambiguous) {
    for (const before of ['', plain, `HEAD /live HTTP/1.1\r\nHost: x\r\n\r\n`]) {
      const answer = await raw(port, before + request + behind)
      assert.match(
        answer,
        /HTTP\/1.1 400 Bad Request\r\n(?!.*HTTP\/1.1 \d).*\{"error":\{"code":"request_invalid"/s,
        request,
      )
      assert.is(answer.match(/HTTP\/1.1 200 OK/g)?.length ?? 0, before === '' ? 0 : 1)
    }
  }
  assert.equal([...cache.held.keys()], ['k'])
})

test('the error for a malformed request says what is wrong', async ({ port }) => {
  for (const [request, reason] of [
    ['GET /search?prefix=café HTTP/1.1\r\nHost: x', 'percent-encode'],
    ['GET /get/café HTTP/1.1\r\nHost: x', 'percent-encode'],
    ['GET /live HTTP/1.1\r\nHost: x\r\nA b: c', 'Invalid header token'],
    ['POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: x', 'Content-Length"'],
  ] as const) {
    const answer = await raw(port, `${request}\r\n\r\n`)
    assert.match(answer, /^HTTP\/1.1 400 /)
    assert.match(answer, reason)
  }
})

test('a body with an unsupported encoding is rejected', async ({ port, cache }) => {
  for (const path of ['/set', '/v1/k', '/keys']) {
    const answer = await call(port, path, { body: '{"key":"k","value":"x"}', headers: { 'content-encoding': 'gzip' } })
    assert.is(answer.status, 415)
    assert.is(JSON.parse(answer.text).error.code, 'media_type_unsupported')
  }
  assert.is(cache.held.size, 0)
  assert.is((await call(port, '/v1/k', { body: 'x', headers: { 'content-encoding': 'Identity' } })).status, 200)
})

test('/docs/ redirects to /docs', async ({ port }) => {
  const answer = await call(port, '/docs/')
  assert.is(answer.status, 308)
  assert.is(answer.headers.location, '../docs')
})

test('in protected mode, a web page cannot reach the cache under its own name', async () => {
  const access = new AccessControl({ commands: INDEX, clock: new FakeClock(), logger: SILENT, protectedMode: true })
  const server = httpServer({ cache: new FakeCache(), access })
  const port = await server.listen('127.0.0.1', 0)
  const statusFor = async (host: string, path: string = '/'): Promise<number | undefined> =>
    (await call(port, path, { headers: { host } })).status
  for (const host of ['evil.example', 'evil.example:8080', '127.0.0.1.evil.example', 'localhost.evil.example'])
    assert.is(await statusFor(host), 403, host)
  for (const host of ['localhost:8080', '127.0.0.1', '[::1]:8080', 'jackdaw', 'app.localhost'])
    assert.is(await statusFor(host), 200, host)
  assert.is(await statusFor('evil.example', '/live'), 200)
  access.replace([userWith('on nopass ~* +@all')])
  assert.is(await statusFor('evil.example'), 401)
  await server.close(0)
})

test('without a login, browsers are served only under addresses and allowed names', async () => {
  const allowedHosts = ['cache.example', '*.corp.example']
  const access = new AccessControl({ commands: INDEX, clock: new FakeClock(), logger: SILENT, allowedHosts })
  const server = httpServer({ cache: new FakeCache(), access })
  const port = await server.listen('127.0.0.1', 0)
  const statusFor = async (host: string, more: object = { 'user-agent': 'Mozilla/5.0' }): Promise<number | undefined> =>
    (await call(port, '/', { headers: { host, ...more } })).status
  for (const host of ['evil.example:8080', 'jackdaw', 'evilcorp.example', 'cache.example.evil.example'])
    assert.is(await statusFor(host), 403, host)
  for (const host of ['localhost:8080', '10.0.0.7', '[::1]:8080', 'Cache.Example:80', 'a.corp.example'])
    assert.is(await statusFor(host), 200, host)
  assert.is(await statusFor('evil.example', { origin: 'http://evil.example' }), 403)
  assert.is(await statusFor('evil.example', { 'user-agent': 'curl/8' }), 200)
  access.replace([userWith('on nopass ~* +@all')])
  assert.is(await statusFor('evil.example'), 401)
  await server.close(0)
})

test.run()
