/**
 * All HTTP routes over real sockets with a cache in memory. Rejected requests must change nothing.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ValueKind } from '../../../src/model/entry.ts'
import { CacheError } from '../../../src/model/errors.ts'
import type { HttpServer } from '../../../src/protocols/http/index.ts'
import { FakeCache } from '../../support/fake-cache.ts'
import { call, type HttpResponse, raw } from '../../support/http-client.ts'
import { httpServer } from './harness.ts'

interface Context {
  cache: FakeCache
  server: HttpServer
  port: number
  observed: [route: string, status: number, seconds: number][]
}

const MAX_BODY_BYTES = 16 * 1024
const test = suite<Context>('http server')

test.before.each(async (context) => {
  context.cache = new FakeCache()
  context.observed = []
  context.server = httpServer({
    cache: context.cache,
    observe: (route, status, seconds) => context.observed.push([route, status, seconds]),
    maxBodyBytes: MAX_BODY_BYTES,
  })
  context.port = await context.server.listen('127.0.0.1', 0)
})

test.after.each(async ({ server }) => {
  await server.close(0)
})

function errorOf(answer: HttpResponse): string {
  assert.is(answer.headers['content-type'], 'application/json; charset=utf-8')
  const { error } = JSON.parse(answer.text)
  assert.type(error.message, 'string')
  return `${answer.status} ${error.code}`
}

test('GET /get returns JSON exactly as it was set', async ({ port, cache }) => {
  const values = [
    '1',
    '1.0',
    '1e400',
    '12345678901234567890',
    '"three"',
    '{"a" : [1,2]}',
    'null',
    '"q\\"\\\\\\n\\u0001é"',
    '{"$base64":"/wD+"}',
  ]
  const body = `{${values.map((value, i) => `"k-${i}":${value}`).join()}}`
  for (const later of [false, true]) {
    cache.later = later
    const set = await call(port, '/set', { body, headers: { 'content-type': 'application/json' } })
    assert.is(set.status, 200)
    assert.is(set.text, `{"set":${values.length}}`)
    for (const [i, value] of values.entries()) {
      const got = await call(port, `/get/k-${i}`)
      assert.is(got.status, 200)
      assert.is(got.text, value)
      assert.is(got.headers['content-type'], 'application/json; charset=utf-8')
      assert.is(got.headers['content-length'], String(Buffer.byteLength(value)))
    }
  }
})

test('the key is the rest of the path, decoded once, with slashes', async ({ port, cache }) => {
  const keys = [
    'a',
    'a/b/c',
    '/',
    '//x/',
    'a b',
    'ü',
    '%41',
    'a+b',
    'a?b=c#d',
    '../x',
    '\0',
    '\u{1f600}',
    'x'.repeat(64),
    '%'.repeat(64),
  ]
  for (const key of keys) {
    cache.put(key, `value of ${key}`)
    const got = await call(port, `/get/${encodeURIComponent(key)}`, { headers: { accept: 'text/plain' } })
    assert.is(`${got.status} ${got.text}`, `200 value of ${key}`)
  }
  assert.is((await call(port, '/get/a/b/c?max-stale=1')).text, '"value of a/b/c"')
  assert.match((await call(port, '/get/a/b/c?x=1')).text, /there is no parameter \\"x\\": this path has database/)
  assert.is((await call(port, '/get//')).text, '"value of /"')
  assert.is((await call(port, '/get/a+b')).text, '"value of a+b"')
  assert.match(
    await raw(port, `GET http://any.host/get/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n`),
    /"value of a"$/,
  )
})

test('a condition, a lease, tags or a body that a route would ignore are rejected', async ({ port, cache }) => {
  cache.put('k', '1')
  const body = '{"k":2}'
  for (const [path, options, error] of [
    ['/set', { body, headers: { 'if-none-match': '*' } }, 'request_invalid'],
    ['/set', { body, headers: { 'cache-lease-token': '1-0-a' } }, 'request_invalid'],
    ['/keys/k', { method: 'DELETE', headers: { 'if-match': '"1-0-a"' } }, 'request_invalid'],
    ['/incr/k', { method: 'POST', headers: { 'cache-tag': 't' } }, 'request_invalid'],
    ['/get/k', { headers: { 'cache-lease': '10s' } }, 'request_invalid'],
    ['/get/k', { headers: { 'if-match': '"1-0-a"' } }, 'request_invalid'],
    ['/incr/k', { body: '5' }, 'body_invalid'],
    ['/flush', { body: '{"prefix":"other"}' }, 'body_invalid'],
  ] as const) {
    assert.is(errorOf(await call(port, path, options)), `400 ${error}`, path)
  }
  assert.is((await call(port, '/get/k', { headers: { 'if-none-match': '"1-0-a"' } })).text, '"1"')
})

test('invalid keys are rejected', async ({ port }) => {
  for (const path of [
    '/get/',
    '/get/%',
    '/get/%zz',
    '/get/%ff',
    '/get/%c0%80',
    '/get/%ed%a0%80',
    `/get/${'x'.repeat(65)}`,
  ]) {
    assert.is(errorOf(await call(port, path)), '400 key_invalid', path)
  }
  assert.is(errorOf(await call(port, `/get/${'%C3%BC'.repeat(33)}`)), '400 key_invalid')
  assert.is(errorOf(await call(port, `/get/${'x'.repeat(10_000)}`)), '400 key_invalid')
  assert.is(errorOf(await call(port, '/ge%74/x')), '404 route_not_found')
})

test('a missing key is 404, and each error has its status', async ({ port, cache }) => {
  assert.is(errorOf(await call(port, '/get/none')), '404 key_not_found')
  cache.failure = new CacheError('TRY_AGAIN', 'nobody there')
  assert.is(errorOf(await call(port, '/get/none')), '503 try_again')
  assert.is(errorOf(await call(port, '/set', { body: '{"a":1}' })), '503 try_again')
  assert.is(errorOf(await call(port, '/search')), '503 try_again')
  assert.is(errorOf(await call(port, '/')), '503 try_again')
  cache.failure = new CacheError('OUT_OF_MEMORY', 'full')
  assert.is(errorOf(await call(port, '/set', { body: '{"a":1}' })), '507 out_of_memory')
})

test('the raw bytes are available through the Accept header', async ({ port, cache }) => {
  cache.put('s', Buffer.from([0xff, 0, 0x22]))
  cache.put('j', '{"a":1}', ValueKind.Json)
  const octets = await call(port, '/get/s', { headers: { accept: 'application/octet-stream' } })
  assert.equal(octets.body, Buffer.from([0xff, 0, 0x22]))
  assert.is(octets.headers['content-type'], 'application/octet-stream')
  const text = await call(port, '/get/j', { headers: { accept: 'text/plain' } })
  assert.is(text.text, '{"a":1}')
  assert.is(text.headers['content-type'], 'text/plain; charset=utf-8')
  assert.is((await call(port, '/get/s')).text, '{"$base64":"/wAi"}')
  assert.is((await call(port, '/get/j', { headers: { accept: 'image/png' } })).text, '{"a":1}')
})

test('a large value is sent completely, although the cache reuses its buffer', async ({ port, cache }) => {
  const value = Buffer.alloc(16 * 1024 * 1024, 'v')
  cache.put('large', value)
  const got = await call(port, '/get/large', { headers: { accept: 'application/octet-stream' } })
  assert.ok(got.body.equals(value))
})

test('HEAD returns the headers of GET without a body', async ({ port, cache }) => {
  cache.put('k', 'three')
  for (const [path, length] of [
    ['/get/k', '7'],
    ['/search', '5'],
    ['/', '13'],
  ] as const) {
    const head = await call(port, path, { method: 'HEAD' })
    assert.is(head.status, 200)
    assert.is(head.headers['content-length'], length)
    assert.is(head.text, '')
  }
  assert.is((await call(port, '/get/none', { method: 'HEAD' })).status, 404)
})

test('JSON bodies are accepted with any content type', async ({ port, cache }) => {
  const types = [
    undefined,
    'application/json',
    'application/json; charset=utf-8',
    'Application/JSON',
    'application/x-www-form-urlencoded',
    'text/plain',
    'application/octet-stream',
    'nonsense',
  ]
  for (const type of types) {
    cache.held.clear()
    const set = await call(port, '/set', {
      body: '{"a":1}',
      headers: type === undefined ? {} : { 'content-type': type },
    })
    assert.is(`${set.status} ${set.text}`, '200 {"set":1}', type)
    assert.is(cache.held.size, 1)
  }
})

test('a byte order mark is ignored in JSON and kept in plain text', async ({ port, cache }) => {
  for (const [path, body, status] of [
    ['/set', '{"a":1}', 200],
    ['/keys', '{"key":"b","value":2}', 201],
    ['/v1/keys/c', '{"value":"dGhyZWU="}', 200],
    ['/register', '{"address":"10.0.0.8:7946"}', 202],
  ] as const) {
    assert.is((await call(port, path, { body: `\ufeff${body}` })).status, status, path)
  }
  assert.equal([...cache.held.keys()], ['a', 'b', 'c'])
  assert.is(errorOf(await call(port, '/set', { body: '\ufeff\ufeff{"a":1}' })), '400 body_invalid')
  await call(port, '/v1/t', { method: 'PUT', body: '\ufefftext' })
  assert.is(cache.held.get('t')?.value.toString(), '\ufefftext')
})

test('ttl is converted to milliseconds, and an invalid one is rejected', async ({ port, cache }) => {
  for (const [ttl, ms] of [
    ['30', 30_000],
    ['0.5', 500],
    ['1d', 86_400_000],
  ] as const) {
    await call(port, `/set?ttl=${ttl}`, { body: '{"a":1}' })
    assert.is(cache.held.get('a')?.ttlMs, ms)
  }
  await call(port, '/set', { body: '{"a":1}' })
  assert.is(cache.held.get('a')?.ttlMs, null)
  cache.held.clear()
  for (const ttl of ['', '0', '-1', 'x', '3651d', '5%20s']) {
    assert.is(errorOf(await call(port, `/set?ttl=${ttl}`, { body: '{"a":1}' })), '400 ttl_invalid', ttl)
  }
  assert.is(errorOf(await call(port, '/set?ttl=1&ttl=2', { body: '{"a":1}' })), '400 query_invalid')
  assert.is(errorOf(await call(port, '/set?ttl=%zz', { body: '{"a":1}' })), '400 query_invalid')
  assert.is(cache.held.size, 0)
})

test('a rejected body has set no key, wherever its error is', async ({ port, cache }) => {
  const refused: [body: string, answer: string][] = [
    ['', '400 body_invalid'],
    ['[1]', '400 body_invalid'],
    ['{"a":1,"b":tru}', '400 body_invalid'],
    ['{"a":1} {"b":2}', '400 body_invalid'],
    ['{"a":1,"":2}', '400 key_invalid'],
    [`{"a":1,"${'k'.repeat(65)}":2}`, '400 key_invalid'],
    [`{"a":1,"b":"${'v'.repeat(4097)}"}`, '413 value_too_large'],
  ]
  for (const [body, answer] of refused)
    assert.is(errorOf(await call(port, '/set', { body })), answer, body.slice(0, 40))
  assert.is(cache.held.size, 0)
  assert.is((await call(port, '/set', { body: '{}' })).text, '{"set":0}')
})

test('pairs that could not be written are listed with the number of others', async ({ port, cache }) => {
  cache.broken.add('b"').add('c')
  const answer = await call(port, '/set', { body: '{"a":1,"b\\"":2,"c":3}' })
  assert.is(errorOf(answer), '503 try_again')
  const { set, failed } = JSON.parse(answer.text)
  assert.equal({ set, failed }, { set: 1, failed: ['b"', 'c'] })
})

test('a body over the limit is rejected while it arrives, and the connection stays open', async ({ port, cache }) => {
  const body = `{"a":"${'x'.repeat(MAX_BODY_BYTES)}"}`
  const next = 'GET /get/none HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'
  const sized = await raw(port, `POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}${next}`)
  assert.match(sized, /^HTTP\/1.1 413 .*"code":"body_too_large".*HTTP\/1.1 404 /s)
  const chunks = `${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`
  const chunked = await raw(port, `POST /set HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}${next}`)
  assert.match(chunked, /^HTTP\/1.1 413 .*"code":"body_too_large".*HTTP\/1.1 404 /s)
  assert.is(cache.held.size, 0)
})

test('a client that waits for 100 Continue receives it, unless its body is too large', async ({ port, cache }) => {
  const head = (length: number): string =>
    `POST /set HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nConnection: close\r\nContent-Length: ${length}\r\n\r\n`
  assert.match(await raw(port, `${head(7)}{"a":1}`), /^HTTP\/1.1 100 Continue\r\n\r\nHTTP\/1.1 200 /)
  assert.match(await raw(port, head(MAX_BODY_BYTES + 1)), /^HTTP\/1.1 413 /)
  assert.is(cache.held.size, 1)
})

test('unknown paths are 404, and known ones list their methods', async ({ port }) => {
  for (const path of ['/gets', '/sets', '/set/', '/search/x', '/favicon.ico', '/%ff']) {
    const answer = errorOf(await call(port, path))
    assert.is(answer, '404 route_not_found', path)
  }
  const cases: [method: string, path: string, allow: string][] = [
    ['GET', '/set', 'POST, OPTIONS'],
    ['HEAD', '/set', 'POST, OPTIONS'],
    ['PUT', '/set?ttl=1', 'POST, OPTIONS'],
    ['PUT', '/', 'GET, HEAD, POST, OPTIONS'],
    ['DELETE', '/get/a', 'GET, HEAD, OPTIONS'],
    ['POST', '/search?prefix=a', 'GET, HEAD, OPTIONS'],
    ['PATCH', '/get/a/b', 'GET, HEAD, OPTIONS'],
    ['PROPFIND', '/search', 'GET, HEAD, OPTIONS'],
    ['GET', '/flush', 'DELETE, POST, OPTIONS'],
    ['PUT', '/v1/ping', 'GET, HEAD, OPTIONS'],
    ['DELETE', '/v1/readiness', 'GET, HEAD, OPTIONS'],
    ['PUT', '/v1/keys/a', 'POST, GET, HEAD, DELETE, OPTIONS'],
    ['TRACE', '/v1/a/b', 'GET, HEAD, PUT, POST, PATCH, DELETE, OPTIONS'],
    ['PUT', '/keys', 'POST, OPTIONS'],
  ]
  for (const [method, path, allow] of cases) {
    const answer = await call(port, path, { method })
    assert.is(answer.status, 405, `${method} ${path}`)
    assert.is(answer.headers.allow, allow)
    if (method !== 'HEAD') assert.is(errorOf(answer), '405 method_not_allowed')
  }
})

test('invalid HTTP is answered with JSON, and the connection is closed', async ({ port, server }) => {
  for (const input of [
    'hello\r\n\r\n',
    'GET /get/ü HTTP/1.1\r\n\r\n',
    `GET /get/a HTTP/1.1\r\nX: ${'x'.repeat(20_000)}\r\n\r\n`,
  ]) {
    const answer = await raw(port, Buffer.from(input))
    assert.match(
      answer,
      /^HTTP\/1.1 400 Bad Request\r\n.*Connection: close\r\n.*{"error":{"code":"request_invalid","message":"[^"]+"}}$/s,
    )
  }
  assert.is(server.stats().malformedTotal, 3)
})

test('the paths of the admin port say where they are', async ({ port }) => {
  for (const path of ['/metrics', '/healthz']) assert.match((await call(port, path)).text, 'admin port (9123)')
  assert.not.match((await call(port, '/metric')).text, 'admin port')
  assert.match((await call(port, '/health')).text, '/live and /ready')
})

test('a wrong attempt to delete a key is told the right route', async ({ port }) => {
  for (const path of ['/get/a', '/delete/a'])
    assert.match((await call(port, path, { method: 'DELETE' })).text, 'DELETE /v1/{key}')
})

test('a key without double quotes is reported as such', async ({ port }) => {
  for (const body of ['{a:1}', '{"a":1,}'])
    assert.match((await call(port, '/set', { method: 'POST', body })).text, 'expected a key in double quotes')
})

test('/ redirects browsers to the console and returns the pairs to other clients', async ({ port }) => {
  const page = await call(port, '/', {
    headers: { accept: 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8' },
  })
  assert.equal([page.status, page.headers.location, page.headers.vary], [302, 'console', 'accept'])
  for (const accept of ['*/*', 'application/json', 'application/json, text/plain, */*']) {
    assert.is((await call(port, '/', { headers: { accept } })).text, '{}')
  }
})

test('responses are counted by route and status, with their latency', async ({ port, cache, server, observed }) => {
  const startedMs = performance.now()
  cache.put('k', 'v')
  await call(port, '/get/k')
  await call(port, '/get/none')
  await call(port, '/set', { body: '{"a":1}' })
  await call(port, '/set', { body: 'x', headers: { 'content-encoding': 'gzip' } })
  await call(port, '/nowhere')
  await call(port, '/')
  const { requestsTotal } = server.stats()
  assert.equal(requestsTotal['/get/{key}'], { '2xx': 1, '3xx': 0, '4xx': 1, '5xx': 0 })
  assert.equal(requestsTotal['/set'], { '2xx': 1, '3xx': 0, '4xx': 1, '5xx': 0 })
  assert.is(requestsTotal.other['4xx'], 1)
  assert.is(requestsTotal['/']['2xx'], 1)
  assert.equal(
    observed.map(([route, status]) => `${route} ${status}`),
    ['/get/{key} 200', '/get/{key} 404', '/set 200', '/set 415', 'other 404', '/ 200'],
  )
  for (const [, , seconds] of observed) assert.ok(seconds >= 0 && seconds <= (performance.now() - startedMs) / 1000)
})

test('an internal error is 500 without details', async ({ port, cache }) => {
  cache.execute = () => {
    throw new TypeError('secret detail')
  }
  const answer = await call(port, '/get/k')
  assert.is(errorOf(answer), '500 internal')
  assert.not.match(answer.text, 'secret')
})

test('a proxy may reuse no response without validation, except the files of /docs', async ({ port, cache }) => {
  cache.put('k', 'v')
  const paths = ['/get/k', '/get/none', '/docs/start.js', '/v1/k', '/keys/k', '/search', '/', '/ready', '/console']
  const requests = [...paths, '/nowhere'].map((path) => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`)
  const responses = await raw(port, requests.join(''), 'route_not_found')
  assert.equal(
    responses.match(/(?<=^cache-control: ).*/gm),
    requests.map((request) => (request.includes('/docs/') ? 'public, max-age=3600' : 'no-cache')),
  )
})

test('links, redirects and the files of pages stay under the path prefix of a proxy', async ({ port, cache }) => {
  cache.put('a', 'v')
  cache.put('b', 'v')
  for (const [path, options] of [
    ['/', { headers: { accept: 'text/html' } }],
    ['/search?limit=1', {}],
    ['/keys', { body: '{"key":"k","value":1}' }],
    ['/console', {}],
    ['/docs', {}],
    ['/docs/', {}],
  ] as const) {
    const { headers, text } = await call(port, path, options)
    const target = headers.location ?? /<(.*)>/.exec(String(headers['link']))?.[1]
    const links = target === undefined ? text.match(/(?<=href="|src=")[^"]+/g) : [target]
    assert.ok(links, path)
    for (const link of links) {
      const [, route] = new URL(link, `http://proxy/cache${path}`).href.split('http://proxy/cache')
      assert.is(route && (await call(port, route)).status, 200, `${path} leads to ${link}`)
    }
  }
})

test('the redirect to the console follows X-Forwarded-Prefix, but not to another host', async ({ port }) => {
  const locationOf = async (prefix: string) =>
    (await call(port, '/', { headers: { accept: 'text/html', 'x-forwarded-prefix': prefix } })).headers.location
  assert.is(await locationOf('/shop/cache'), '/shop/cache/console')
  for (const prefix of ['//example.com', '/\\example.com', 'https://example.com'])
    assert.is(await locationOf(prefix), 'console')
})

test('an empty pair in a query is skipped', async ({ port, cache }) => {
  cache.put('abc', 'v')
  for (const query of ['', 'prefix=a&', '&prefix=a&&suffix=c'])
    assert.is((await call(port, `/search?${query}`)).text, '["abc"]')
})

test('a search for a prefix that ends in * has a hint', async ({ port }) => {
  assert.match(String((await call(port, '/search?prefix=a*')).headers['x-jackdaw-hint']), 'not a pattern')
  assert.is((await call(port, '/search?prefix=a')).headers['x-jackdaw-hint'], undefined)
})

test.run()
