/** `POST /get`, `POST /delete` and `POST /incr/{key}`, on a real cache. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { HttpServer } from '../../../../src/protocols/http/index.ts'
import { FakeClock } from '../../../support/fake-clock.ts'
import { call, type HttpResponse } from '../../../support/http-client.ts'
import { localCache } from '../../../support/local-cache.ts'
import { httpServer } from '../harness.ts'

interface Context {
  clock: FakeClock
  server: HttpServer
  port: number
}

const test = suite<Context>('batch routes')

test.before.each(async (context) => {
  context.clock = new FakeClock()
  context.server = httpServer({ cache: localCache({ clock: context.clock }).cache, outputBufferLimitBytes: 1000 })
  context.port = await context.server.listen('127.0.0.1', 0)
})

test.after.each(async ({ server }) => {
  await server.close(0)
})

function code(answer: HttpResponse): string {
  return `${answer.status} ${JSON.parse(answer.text).error.code}`
}

test('several keys are read and deleted in one request', async ({ port }) => {
  await call(port, '/set', { body: '{"a":1,"b":"two","c":{"d":3}}' })
  const read = await call(port, '/get', { body: '["a","b","none","b"]' })
  assert.is(`${read.status} ${read.text}`, '200 {"a":1,"b":"two"}')
  const deleted = await call(port, '/delete', { body: '["a","b","none","b"]' })
  assert.is(`${deleted.status} ${deleted.text}`, '200 {"deleted":2}')
  assert.is((await call(port, '/get', { body: '["a","b","c"]' })).text, '{"c":{"d":3}}')
  assert.is((await call(port, '/get', { body: '[]' })).text, '{}')
})

test('invalid lists of keys are rejected, and nothing is deleted', async ({ port }) => {
  await call(port, '/set', { body: '{"a":1}' })
  for (const path of ['/get', '/delete']) {
    for (const body of ['', '{"a":1}', '["a",1]', '["a"', '["a"] 1', '"a"'])
      assert.is(code(await call(port, path, { body })), '400 body_invalid', body)
    assert.is(code(await call(port, path, { body: '["a",""]' })), '400 key_invalid')
  }
  assert.is((await call(port, '/get/a')).text, '1')
})

test('the values of a request fit into the output limit', async ({ port }) => {
  for (const key of ['a', 'b']) await call(port, `/v1/${key}`, { method: 'PUT', body: 'x'.repeat(600) })
  assert.is(code(await call(port, '/get', { body: '["a","b"]' })), '413 message_too_large')
  assert.is((await call(port, '/get', { body: '["a"]' })).status, 200)
})

test('a counter is incremented, with a TTL from its first request on', async ({ port, clock }) => {
  const increment = async (query: string = ''): Promise<string> => {
    const answer = await call(port, `/incr/visits${query}`, { method: 'POST' })
    return answer.status === 200 ? answer.text : code(answer)
  }
  assert.is(await increment('?ttl=10'), '1')
  clock.advance(6000)
  assert.is(await increment('?ttl=10&by=9007199254740993'), '9007199254740994')
  clock.advance(6000)
  assert.is(await increment('?by=-5&ttl=10'), '-5')
  for (const by of ['', 'x', '1.5', '12345678901234567890'])
    assert.is(await increment(`?by=${by}`), '400 query_invalid', by)
  assert.is(await increment('?by=9999999999999999999'), '409 not_an_integer')
  await call(port, '/set', { body: '{"visits":"x"}' })
  assert.is(await increment(), '409 not_an_integer')
})

test.run()
