/** `/v1/{key}` and `/flush`: plain text, entity tags, and the other routes under `/v1`. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Flag } from '../../../../src/cache/operation.ts'
import { Entry, ValueKind } from '../../../../src/model/entry.ts'
import { CacheError } from '../../../../src/model/errors.ts'
import type { HttpServer } from '../../../../src/protocols/http/index.ts'
import { FAKE_MS, FAKE_WRITER, FakeCache } from '../../../support/fake-cache.ts'
import { FakeClock } from '../../../support/fake-clock.ts'
import { call, type HttpResponse } from '../../../support/http-client.ts'
import { localCache } from '../../../support/local-cache.ts'
import { respClient } from '../../../support/resp-server.ts'
import { httpServer } from '../harness.ts'

interface Context {
  cache: FakeCache
  server: HttpServer
  port: number
}

const test = suite<Context>('text routes')

test.before.each(async (context) => {
  context.cache = new FakeCache()
  context.server = httpServer({ cache: context.cache })
  context.port = await context.server.listen('127.0.0.1', 0)
})

test.after.each(async ({ server }) => {
  await server.close(0)
})

function code(answer: HttpResponse): string {
  return `${answer.status} ${JSON.parse(answer.text).error.code}`
}

const tagOf = (counter: number): string => `"${FAKE_MS}-${counter}-${FAKE_WRITER}"`

test('a value is set, read and deleted as text', async ({ port, cache }) => {
  for (const later of [false, true]) {
    cache.later = later
    for (const method of ['PUT', 'POST']) {
      const put = await call(port, '/v1/a/b', {
        method,
        body: `by ${method}`,
        headers: { 'content-type': 'text/plain' },
      })
      assert.is(`${put.status} ${put.text} ${put.headers['content-type']}`, '200 OK text/plain; charset=utf-8')
      const got = await call(port, '/v1/a%2Fb')
      assert.is(
        `${got.status} ${got.text} ${got.headers['content-type']}`,
        `200 by ${method} text/plain; charset=utf-8`,
      )
      assert.is(got.headers.etag, put.headers.etag)
      const head = await call(port, '/v1/a/b', { method: 'HEAD' })
      assert.is(`${head.status} ${head.text} ${head.headers['content-length']}`, `200  ${got.text.length}`)
      assert.is(head.headers.etag, put.headers.etag)
    }
    for (const _ of ['there', 'not there']) {
      const gone = await call(port, '/v1/a/b', { method: 'DELETE' })
      assert.is(`${gone.status}${gone.text}`, '204')
    }
    assert.is(code(await call(port, '/v1/a/b')), '404 key_not_found')
  }
})

test('any bytes are a value, and JSON is returned as its text', async ({ port, cache }) => {
  await call(port, '/v1/bytes', { method: 'PUT', body: Buffer.from([0xff, 0]) })
  const bytes = await call(port, '/v1/bytes')
  assert.equal(bytes.body, Buffer.from([0xff, 0]))
  assert.is(bytes.headers['content-type'], 'application/octet-stream')
  assert.is((await call(port, '/v1/empty', { method: 'PUT' })).status, 200)
  assert.is((await call(port, '/v1/empty')).text, '')
  assert.is((await call(port, '/get/empty')).text, '""')
  cache.put('j', '{"a" : 1.0}', ValueKind.Json)
  assert.is((await call(port, '/v1/j')).text, '{"a" : 1.0}')
})

test('a body of any media type is stored as bytes', async ({ port }) => {
  // A byte order mark is removed only before JSON.
  const body = Buffer.from([0xef, 0xbb, 0xbf, 0x89, 0x50, 0])
  const types = ['image/png', 'application/vnd.gradle.build-cache-artifact.v2', 'application/ld+json', 'nonsense']
  for (const [i, type] of types.entries()) {
    for (const method of ['PUT', 'POST']) {
      const path = `/v1/${method}${i}`
      assert.is((await call(port, path, { method, body, headers: { 'content-type': type } })).status, 200, type)
      assert.equal((await call(port, path)).body, body, type)
    }
  }
})

test('no response lets a browser run a value as a page or a script', async ({ port }) => {
  const body = '<!doctype html><script>alert(1)</script>'
  for (const type of ['text/html', 'image/svg+xml', 'application/xhtml+xml', 'text/javascript']) {
    assert.is((await call(port, '/v1/k', { method: 'PUT', body, headers: { 'content-type': type } })).status, 200)
    for (const path of ['/v1/k', '/get/k', '/keys/k', '/v1/keys/k', '/search?values=true']) {
      for (const accept of [type, `${type}, text/plain`, `${type}, application/octet-stream`]) {
        const { status, headers } = await call(port, path, { headers: { accept } })
        assert.is(status, 200, path)
        assert.match(headers['content-type'] ?? '', /^(text\/plain|application\/(json|octet-stream))(;|$)/, path)
        assert.is(headers['x-content-type-options'], 'nosniff', path)
      }
    }
  }
})

test('a part of a value is refused, and the value stays', async ({ port, cache }) => {
  cache.put('k', 'whole')
  for (const method of ['PUT', 'POST']) {
    const answer = await call(port, '/v1/k', { method, body: 'le', headers: { 'content-range': 'bytes 3-4/5' } })
    assert.is(code(answer), '400 request_invalid')
    assert.match(answer.text, 'Content-Range')
  }
  assert.is((await call(port, '/v1/k')).text, 'whole')
})

test('a large value is 413, an invalid key 400, and nothing is written', async ({ port, cache }) => {
  assert.is(code(await call(port, '/v1/k', { body: 'x'.repeat(4097) })), '413 value_too_large')
  assert.is(code(await call(port, '/v1/k', { body: 'x'.repeat(17_000) })), '413 body_too_large')
  for (const key of ['', '%ff', 'x'.repeat(65)]) {
    for (const method of ['GET', 'PUT', 'DELETE'])
      assert.is(code(await call(port, `/v1/${key}`, { method })), '400 key_invalid')
  }
  assert.is(cache.executed, 0)
  cache.failure = new CacheError('OUT_OF_MEMORY', 'full')
  assert.is(code(await call(port, '/v1/k', { body: '1' })), '507 out_of_memory')
})

test('ttl sets the TTL', async ({ port, cache }) => {
  for (const [query, ms] of [
    ['', null],
    ['?ttl=500ms', 500],
  ] as const) {
    assert.is((await call(port, `/v1/k${query}`, { method: 'PUT', body: 'v' })).status, 200)
    assert.is(cache.held.get('k')?.ttlMs, ms)
  }
  cache.held.clear()
  for (const ttl of ['0', 'x', '99999999999']) {
    const answer = await call(port, `/v1/k?ttl=${ttl}`, { method: 'PUT', body: 'v' })
    assert.is(code(answer), '400 ttl_invalid')
    assert.match(answer.text, /10 years|ms, s, m, h or d/)
  }
  assert.is(cache.held.size, 0)
})

test('every write ignores the max-age that fetch or a proxy has added', async () => {
  const { cache } = localCache()
  const server = httpServer({ cache, commands: respClient({ cache }).commands })
  const port = await server.listen('127.0.0.1', 0)
  try {
    // `fetch` sends the first with `cache: 'no-cache'`, and Squid adds the second.
    for (const maxAge of ['max-age=0', 'max-age=259200']) {
      for (const [key, path, body] of [
        ['a', '/set', '{"a":1}'],
        ['b', '/keys', '{"key":"b","value":1}'],
        ['c', '/v1/keys/c', '{"value":"eA=="}'],
        ['d', '/incr/d', ''],
        ['e', '/v1/e', 'v'],
        ['f', '/pipeline', '[["SET","f","1"]]'],
      ] as const) {
        const written = await call(port, path, { method: 'POST', body, headers: { 'cache-control': maxAge } })
        assert.ok(written.status < 300, `${path} with ${maxAge}: ${written.text}`)
        const { status, headers } = await call(port, `/v1/${key}`)
        assert.equal([status, headers['x-jackdaw-ttl-ms']], [200, undefined], path)
      }
    }
  } finally {
    await server.close(0)
  }
})

test('JSON is stored as JSON, and is updated under a condition', async ({ port, cache }) => {
  const json = { 'content-type': 'Application/JSON; charset=utf-8' }
  const put = (body: string, headers = {}): Promise<HttpResponse> =>
    call(port, '/v1/p', { method: 'PUT', body, headers: { ...json, ...headers } })
  assert.is((await put('\ufeff {"price":5} ')).status, 200)
  const read = await call(port, '/v1/p')
  assert.is(`${read.headers['content-type']} ${read.text}`, 'application/json; charset=utf-8 {"price":5}')
  const [first, second] = await Promise.all(
    ['{"price":6}', '{"price":7}'].map((body) => put(body, { 'if-match': read.headers.etag })),
  )
  assert.equal([first?.status, second?.status], [200, 412])
  assert.is((await call(port, '/get/p')).text, '{"price":6}')
  // As in POST /set, strings and bytes are no JSON for other protocols.
  await put('"three"')
  assert.is((await call(port, '/v1/p')).text, 'three')
  await put('{"$base64":"/wA="}')
  assert.equal((await call(port, '/v1/p')).body, Buffer.from([0xff, 0]))
  for (const body of ['', 'x', '{"a":1} 2', '{"a":}']) assert.is(code(await put(body)), '400 body_invalid', body)
  assert.is(code(await put(`"${'x'.repeat(4097)}"`)), '413 value_too_large')
  assert.equal(cache.held.get('p')?.value, Buffer.from([0xff, 0]))
})

test('the TTL of a value is returned, changed and removed', async () => {
  const clock = new FakeClock()
  const server = httpServer({ cache: localCache({ clock }).cache })
  const port = await server.listen('127.0.0.1', 0)
  const patch = (query: string, headers = {}): Promise<HttpResponse> =>
    call(port, `/v1/k${query}`, { method: 'PATCH', headers })
  const left = async (): Promise<unknown> => (await call(port, '/v1/k', { method: 'HEAD' })).headers['x-jackdaw-ttl-ms']
  assert.is(code(await patch('?ttl=5')), '404 key_not_found')
  assert.is(code(await patch('?ttl=5', { 'if-none-match': '"a"' })), '404 key_not_found')
  const { etag } = (await call(port, '/v1/k', { method: 'PUT', body: 'v' })).headers
  assert.is(await left(), undefined)
  const changed = await patch('?ttl=5', { 'if-match': etag })
  assert.is(changed.status, 204)
  assert.not.equal(changed.headers.etag, etag)
  clock.advance(1000)
  assert.is(await left(), '4000')
  assert.is((await patch('?ttl=5', { 'if-match': etag })).status, 412)
  for (const headers of [{}, { 'if-match': '*' }]) {
    for (const _ of ['removes it', 'has no effect']) assert.is((await patch('?ttl=none', headers)).status, 204)
    assert.is(await left(), undefined)
  }
  for (const query of ['', '?ttl=', '?ttl=0', '?ttl=x']) assert.is(code(await patch(query)), '400 ttl_invalid', query)
  await server.close(0)
})

test('a write can keep the TTL and the tags of the old value', async () => {
  const clock = new FakeClock()
  const server = httpServer({ cache: localCache({ clock }).cache })
  const port = await server.listen('127.0.0.1', 0)
  const put = (query: string, headers = {}): Promise<HttpResponse> =>
    call(port, `/v1/k?${query}`, { method: 'PUT', body: 'v', headers })
  for (const [query, ttlMs, keys] of [
    ['keep=ttl,tags', '4000', 1],
    ['keep=ttl', '4000', 0],
    ['keep=tags&ttl=9', '9000', 1],
    ['', undefined, 0],
  ] as const) {
    const { etag } = (await put('ttl=5', { 'cache-tag': 't' })).headers
    clock.advance(1000)
    assert.is((await put(query, { 'if-match': etag })).status, 200)
    assert.is((await call(port, '/v1/k')).headers['x-jackdaw-ttl-ms'], ttlMs, query)
    const turns = setInterval(() => clock.advance(0), 1)
    const { text } = await call(port, '/invalidate?tags=t&dryrun=true', { method: 'POST' })
    clearInterval(turns)
    assert.is(text, JSON.stringify({ keys }), query)
  }
  for (const query of ['keep=', 'keep=all', 'keep=ttl&ttl=5', 'keep=tags'])
    assert.is(code(await put(query, { 'cache-tag': 't' })), '400 query_invalid', query)
  await server.close(0)
})

test('conditional reads return 304 or 412', async ({ port, cache }) => {
  cache.put('k', 'v')
  const [mine, other] = [tagOf(1), '"1-1-other"']
  const cases: [headers: Record<string, string>, status: number][] = [
    [{ 'if-none-match': mine }, 304],
    [{ 'if-none-match': `W/${mine}` }, 304],
    [{ 'if-none-match': `${other}, ${mine}` }, 304],
    [{ 'if-none-match': `${other} ,W/${mine}` }, 304],
    [{ 'if-none-match': '*' }, 304],
    [{ 'if-none-match': other }, 200],
    [{ 'if-match': mine }, 200],
    [{ 'if-match': `${other},${mine}` }, 200],
    [{ 'if-match': '*' }, 200],
    [{ 'if-match': other }, 412],
    [{ 'if-match': `W/${mine}` }, 200],
    [{ 'if-match': other, 'if-none-match': mine }, 412],
    [{ 'if-match': mine, 'if-none-match': mine }, 304],
    [{ 'if-match': '""' }, 412],
  ]
  for (const [headers, status] of cases) {
    for (const method of ['GET', 'HEAD']) {
      const answer = await call(port, '/v1/k', { method, headers })
      assert.is(answer.status, status, JSON.stringify(headers))
      assert.is(answer.headers.etag, mine)
      if (status === 304) assert.is(answer.text, '')
    }
  }
  for (const wrong of ['x', '"a', 'a"', '"a" "b"', ',', '', 'W/*', '*, "a"', 'w/"a"']) {
    assert.is(code(await call(port, '/v1/k', { headers: { 'if-match': wrong } })), '400 request_invalid', wrong)
  }
  assert.is((await call(port, '/v1/none', { headers: { 'if-match': '*' } })).status, 404)
})

test('conditional writes check the version', async ({ port, cache }) => {
  const put = async (headers: Record<string, string>): Promise<number> =>
    (await call(port, '/v1/k', { method: 'PUT', body: 'new', headers })).status
  for (const later of [false, true]) {
    cache.later = later
    cache.held.clear()
    assert.is(await put({ 'if-match': '*' }), 412)
    assert.is(await put({ 'if-match': '"a"' }), 412)
    assert.is(cache.held.size, 0)
    assert.is(await put({ 'if-none-match': '*' }), 200)
    assert.is(await put({ 'if-none-match': '*' }), 412)
    const tag = (await call(port, '/v1/k')).headers.etag ?? ''
    assert.is(await put({ 'if-none-match': `"a", ${tag}` }), 412)
    assert.is((await call(port, '/v1/k')).headers.etag, tag)
    assert.is(await put({ 'if-match': `"a", ${tag}` }), 200)
    assert.is(await put({ 'if-match': tag }), 412)
    assert.is(await put({ 'if-none-match': tag }), 200)
    assert.is(await put({ 'if-match': '*' }), 200)
    assert.is((await call(port, '/v1/k', { method: 'DELETE', headers: { 'if-match': tag } })).status, 412)
    const now = (await call(port, '/v1/k')).headers.etag ?? ''
    assert.is((await call(port, '/v1/k', { method: 'DELETE', headers: { 'if-match': now } })).status, 204)
    assert.is((await call(port, '/v1/k', { method: 'DELETE', headers: { 'if-match': now } })).status, 412)
    assert.is((await call(port, '/v1/k', { method: 'DELETE', headers: { 'if-none-match': now } })).status, 204)
  }
})

test('a tag that a compressing proxy has changed matches its version, and no other', async ({ port, cache }) => {
  cache.put('k', 'v')
  const suffixed = ['gzip', 'br', 'zstd'].map((encoding) => (tag: string) => `${tag.slice(0, -1)}-${encoding}"`)
  for (const change of [(tag: string) => `W/${tag}`, ...suffixed]) {
    const tag = change((await call(port, '/v1/k')).headers.etag ?? '')
    assert.is((await call(port, '/v1/k', { headers: { 'if-none-match': tag } })).status, 304, tag)
    const put = { method: 'PUT', body: 'new', headers: { 'if-match': tag } }
    assert.is((await call(port, '/v1/k', put)).status, 200, tag)
    assert.is((await call(port, '/v1/k', put)).status, 412, tag)
  }
})

test('conditional writes check the version of a list', async () => {
  const { cache, store } = localCache()
  const server = httpServer({ cache })
  const port = await server.listen('127.0.0.1', 0)
  const list = new Entry().setKey(Buffer.from('k')).setVersion(1, 0, 'm')
  list.kind = ValueKind.List
  // The kind and the number of items.
  list.setValue(Buffer.of(ValueKind.List, 0, 0))
  store.apply(list, 1)
  for (const [method, query] of [
    ['PUT', ''],
    ['PATCH', '?ttl=5'],
    ['DELETE', ''],
  ] as const)
    assert.is((await call(port, `/v1/k${query}`, { method, headers: { 'if-match': '"a"' } })).status, 412, method)
  const { etag } = (await call(port, '/v1/k')).headers
  assert.is((await call(port, '/v1/k', { method: 'DELETE', headers: { 'if-match': etag } })).status, 204)
  await server.close(0)
})

test('the condition is checked again if another client writes in between', async ({ port, cache }) => {
  cache.put('k', 'old')
  const tag = tagOf(1)
  let others = 1
  cache.before = ({ flags }) => {
    if (flags !== 0 || others-- <= 0) return
    cache.put('k', 'by somebody else')
  }
  assert.is((await call(port, '/v1/k', { method: 'PUT', body: 'mine', headers: { 'if-match': tag } })).status, 412)
  assert.is(cache.held.get('k')?.value.toString(), 'by somebody else')
  others = 3
  assert.is((await call(port, '/v1/k', { method: 'PUT', body: 'mine', headers: { 'if-match': '*' } })).status, 200)
  assert.is(cache.held.get('k')?.value.toString(), 'mine')
  others = 1000
  cache.executed = 0
  assert.is(
    code(await call(port, '/v1/k', { method: 'PUT', body: 'mine', headers: { 'if-match': '*' } })),
    '503 try_again',
  )
  assert.is(cache.executed, 20)
})

test('the read before a conditional write returns no value and does not count as an access', async ({
  port,
  cache,
}) => {
  cache.put('k', 'old')
  const flags: number[] = []
  cache.before = (operation) => flags.push(operation.flags)
  await call(port, '/v1/k', { method: 'PUT', body: 'new', headers: { 'if-match': '*' } })
  assert.ok(((flags[0] as number) & Flag.NoValue) !== 0)
})

test('ping, readiness and keys/ under /v1 are not keys', async ({ port, cache }) => {
  for (const name of ['ping', 'readiness']) {
    cache.put(name, 'a value')
    assert.is((await call(port, `/v1/${name}`)).text, 'OK')
    for (const method of ['PUT', 'POST', 'DELETE']) assert.is((await call(port, `/v1/${name}`, { method })).status, 405)
    assert.is(cache.held.get(name)?.value.toString(), 'a value')
  }
  assert.is((await call(port, '/v1/keys/x', { method: 'PUT', body: 'text' })).status, 405)
  assert.is((await call(port, '/v1/keys', { method: 'PUT', body: 'a key as any' })).status, 200)
  assert.is((await call(port, '/v1/keys')).text, 'a key as any')
  assert.is((await call(port, '/v1/pings', { method: 'PUT', body: 'another' })).status, 200)
})

test('a flush deletes all keys, with both methods, and names unreachable members', async ({ port, cache }) => {
  for (const method of ['DELETE', 'POST']) {
    cache.put('k', 'v')
    const flushed = await call(port, '/flush', {
      method,
      body: method === 'POST' ? '{}' : '',
      headers: { 'content-type': 'application/json' },
    })
    assert.is(`${flushed.status}${flushed.text}`, '204')
    assert.is(cache.held.size, 0)
  }
  cache.unreached = ['b', 'c']
  const partial = await call(port, '/flush', { method: 'POST' })
  assert.is(`${partial.status} ${partial.text}`, '200 {"unreached":["b","c"]}')
  cache.failure = new CacheError('TRY_AGAIN', 'nobody')
  assert.is(code(await call(port, '/flush', { method: 'DELETE' })), '503 try_again')
})

test.run()
