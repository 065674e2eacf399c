/**
 * Scans as HTTP responses: small ones in one write, large ones streamed, limited ones with links.
 */
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ValueKind } from '../../../../src/model/entry.ts'
import type { HttpServer } from '../../../../src/protocols/http/index.ts'
import { FakeCache } from '../../../support/fake-cache.ts'
import { call, type HttpResponse, raw } from '../../../support/http-client.ts'
import { steady, until } from '../../../support/until.ts'
import { httpServer } from '../harness.ts'

interface Context {
  cache: FakeCache
  server: HttpServer
  port: number
}

const test = suite<Context>('scan response')

test.before.each(async (context) => {
  context.cache = new FakeCache()
  context.server = httpServer({ cache: context.cache })
  context.port = await context.server.listen('127.0.0.1', 0)
})

test.after.each(async ({ server }) => {
  await server.close(0)
})

function fill(cache: FakeCache, count: number, value: string): Record<string, string> {
  const all: Record<string, string> = {}
  for (let i = 0; i < count; i++) {
    const key = `key-${String(i).padStart(6, '0')}`
    cache.put(key, value)
    all[key] = value
  }
  return all
}

/** Returns the URL of the next page. */
function nextOf(answer: HttpResponse): string | undefined {
  const { link } = answer.headers
  const relative = /^<(.+)>; rel="next"$/.exec(String(link))?.[1]
  return relative && `/${relative}`
}

test('a search returns the keys by prefix and suffix in byte order', async ({ port, cache }) => {
  for (const key of ['xyz-1', 'abc-2', 'abc-1', 'xyz-2', 'é-1', 'a b', '"q"']) cache.put(key, '1', ValueKind.Json)
  const cases: [query: string, keys: string[]][] = [
    ['', ['"q"', 'a b', 'abc-1', 'abc-2', 'xyz-1', 'xyz-2', 'é-1']],
    ['?prefix=abc', ['abc-1', 'abc-2']],
    ['?suffix=-1', ['abc-1', 'xyz-1', 'é-1']],
    ['?prefix=x&suffix=-1', ['xyz-1']],
    ['?prefix=%C3%A9', ['é-1']],
    ['?prefix=a+b', ['a b']],
    ['?prefix=&suffix=', ['"q"', 'a b', 'abc-1', 'abc-2', 'xyz-1', 'xyz-2', 'é-1']],
    ['?prefix=none', []],
  ]
  for (const [query, keys] of cases) {
    const answer = await call(port, `/search${query}`)
    assert.is(answer.status, 200)
    assert.is(answer.text, JSON.stringify(keys), query)
    assert.is(answer.headers['content-length'], String(answer.body.length))
  }
})

test('/ and values=true return pairs as JSON', async ({ port, cache }) => {
  cache.put('n', '1.0', ValueKind.Json)
  cache.put('s', 'three')
  cache.put('b', Buffer.from([0xff]))
  assert.is((await call(port, '/')).text, '{"b":{"$base64":"/w=="},"n":1.0,"s":"three"}')
  assert.is((await call(port, '/search?values=true&prefix=n')).text, '{"n":1.0}')
  assert.is((await call(port, '/search?values=false&prefix=n')).text, '["n"]')
})

test('keys that are not UTF-8 are omitted, and counted in a header', async ({ port, cache }) => {
  cache.put('b', '1')
  assert.is((await call(port, '/')).headers['x-jackdaw-skipped-keys'], undefined)
  cache.put(Buffer.from([0x61, 0xff]), '1')
  cache.put(Buffer.from([0xff]), '1')
  for (const [path, text] of [
    ['/search', '["b"]'],
    ['/', '{"b":"1"}'],
    ['/search?limit=1&prefix=b', '["b"]'],
  ] as const) {
    const answer = await call(port, path)
    assert.is(answer.text, text)
    assert.is(answer.headers['x-jackdaw-skipped-keys'], path.includes('prefix') ? undefined : '2')
  }
  assert.is((await call(port, '/', { method: 'HEAD' })).headers['x-jackdaw-skipped-keys'], '2')
})

test('a streamed response has this count in a trailer, except with HTTP/1.0', async ({ port, cache }) => {
  fill(cache, 300, 'x'.repeat(1000))
  cache.pageSize = 100
  assert.match(await raw(port, 'GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'), /\r\n0\r\n\r\n$/)
  cache.put(Buffer.from([0xff]), '1')
  const streamed = await raw(port, 'GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n')
  assert.not.match(streamed, /^trailer:/im, 'a proxy in Node.js cannot forward this header to HTTP/1.0')
  assert.match(streamed, /\r\n0\r\nx-jackdaw-skipped-keys: 1\r\n\r\n$/)
  const old = await raw(port, 'GET / HTTP/1.0\r\nHost: x\r\n\r\n')
  assert.match(old, /^HTTP\/1.1 200 OK\r\n(?!.*skipped-keys).*"\}$/s)
})

test('a large response is streamed completely', async ({ port, cache, server }) => {
  const all = fill(cache, 2000, 'x'.repeat(200))
  cache.pageSize = 37
  for (const later of [false, true]) {
    cache.later = later
    const answer = await call(port, '/')
    assert.is(answer.headers['content-length'], undefined)
    assert.is(answer.headers.vary, 'accept')
    assert.equal(JSON.parse(answer.text), all)
  }
  assert.is(server.stats().requestsTotal['/']['2xx'], 2)
})

test('pages without entries do not end the scan', async ({ port, cache }) => {
  for (let i = 0; i < 500; i++) cache.put(Buffer.from([0xff, i >> 8, i & 255]), '1')
  cache.put('a', '1')
  cache.pageSize = 1
  assert.is((await call(port, '/search')).text, '["a"]')
})

test('a scan that fails before the first byte returns an error', async ({ port, cache }) => {
  fill(cache, 20, 'x')
  cache.pageSize = 10
  cache.failingPage = 1
  const answer = await call(port, '/')
  assert.is(answer.status, 503)
  assert.is(JSON.parse(answer.text).error.code, 'try_again')
})

test('a scan that fails later resets the connection', async ({ port, cache, server }) => {
  fill(cache, 1000, 'x'.repeat(400))
  cache.pageSize = 250
  cache.failingPage = 3
  for (const later of [false, true]) {
    cache.later = later
    let broken: unknown
    try {
      await call(port, '/')
    } catch (error) {
      broken = error
    }
    assert.is((broken as { code?: string } | undefined)?.code, 'ECONNRESET')
  }
  assert.is(server.stats().brokenStreamsTotal, 2)
  assert.is(cache.openScans, 0)
})

test('a client that does not read pauses the scan, and one that disconnects ends it', async ({ port, cache }) => {
  fill(cache, 20_000, 'x'.repeat(1000))
  cache.pageSize = 100
  const socket = connect(port, '127.0.0.1', () => socket.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n'))
  socket.pause()
  await until(() => cache.pagesServed > 1)
  const before = await steady(() => cache.pagesServed)
  assert.ok(before < 200)
  assert.is(cache.openScans, 1)
  socket.destroy()
  await until(() => cache.openScans === 0)
  assert.is(cache.pagesServed, before)
})

test('HEAD of a large response ends the scan after the headers', async ({ port, cache }) => {
  fill(cache, 2000, 'x'.repeat(1000))
  cache.pageSize = 100
  const head = await call(port, '/', { method: 'HEAD' })
  assert.is(head.status, 200)
  assert.is(head.text, '')
  assert.is(cache.pagesServed, 1)
  assert.is(cache.openScans, 0)
})

test('the links of a limited search return every key once', async ({ port, cache }) => {
  const all = Object.keys(fill(cache, 50, '1'))
  for (const pageSize of [1, 7, 10, 1000]) {
    cache.pageSize = pageSize
    for (const limit of [1, 7, 10, 49, 50, 51]) {
      const met: string[] = []
      let path: string | undefined = `/search?prefix=key-&limit=${limit}`
      let requests = 0
      while (path !== undefined) {
        const answer = await call(port, path)
        const keys = JSON.parse(answer.text)
        assert.ok(keys.length <= limit)
        met.push(...keys)
        requests++
        path = nextOf(answer)
      }
      assert.equal(met, all)
      assert.is(requests, Math.ceil(50 / limit))
    }
  }
})

test('a link has the same parameters', async ({ port, cache }) => {
  for (const key of ['a&b 1-x', 'a&b 2-x', 'a&b 3-y', 'b']) cache.put(key, key)
  const first = await call(port, '/search?prefix=a%26b+&suffix=-x&values=true&limit=1')
  assert.is(first.text, '{"a&b 1-x":"a&b 1-x"}')
  const link = nextOf(first) ?? ''
  const second = await call(port, link)
  assert.is(second.text, '{"a&b 2-x":"a&b 2-x"}')
  assert.is(nextOf(second), undefined)
})

test('a limited response with large values ends early and links to the rest', async ({ port, cache }) => {
  fill(cache, 60, 'x'.repeat(100_000))
  const first = await call(port, '/search?values=true&limit=100')
  const count = Object.keys(JSON.parse(first.text)).length
  assert.ok(count > 1 && count < 60)
  assert.match(nextOf(first) ?? '', 'cursor=')
  assert.is(cache.openScans, 0)
})

test('invalid parameters are rejected', async ({ port, cache }) => {
  cache.put('a', '1')
  const wrong = [
    'limit=0',
    'limit=10001',
    'limit=-1',
    'limit=x',
    'limit=1.5',
    'limit=',
    'values=1',
    'cursor=',
    'cursor=!',
    'cursor=YQ==',
    'prefix=%ff',
    'prefix=a&prefix=b',
  ]
  for (const query of [...wrong, `cursor=${Buffer.from('x'.repeat(65)).toString('base64url')}`]) {
    const answer = await call(port, `/search?${query}`)
    assert.is(answer.status, 400, query)
    assert.is(JSON.parse(answer.text).error.code, 'query_invalid', query)
  }
  assert.is(cache.scans.length, 0)
})

test('a search that finds nothing stops when its client has left, but not after a half-close', async (context) => {
  let [isClosed, isAtEnd] = [false, false]
  context.cache.scan = () => ({
    next: (done) => void setTimeout(() => done(null, { entries: [], bytes: 0, done: isAtEnd }), 1),
    close: () => (isClosed = true),
  })
  const request = 'GET /search HTTP/1.0\r\n\r\n'
  const leaving = connect(context.port, '127.0.0.1').end(request, () => leaving.destroy())
  await until(() => isClosed)
  let response = ''
  for await (const chunk of connect(context.port, '127.0.0.1').end(request)) {
    response += chunk
    isAtEnd = true
  }
  assert.match(response, /\r\n\r\n\[ *\]$/)
})

test.run()
