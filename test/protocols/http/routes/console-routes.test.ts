/** The routes of the console, and `/explain/{key}`. */
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { HttpServer } from '../../../../src/protocols/http/index.ts'
import type { KeyExplanation, KeyList } from '../../../../src/requests/key-facts.ts'
import { accessWith } from '../../../support/access.ts'
import { call } from '../../../support/http-client.ts'
import { localCache } from '../../../support/local-cache.ts'
import { httpServer } from '../harness.ts'

const test = suite<{ server: HttpServer; port: number }>('console routes')

test.before.each(async (context) => {
  const access = accessWith(
    'user default on nopass ~* +@all\nuser reader on >pass %R~a* +search +explain +top +set\nuser writer on >pass ~mine:* +search +set',
  )
  context.server = httpServer({ cache: localCache().cache, access })
  context.port = await context.server.listen('127.0.0.1', 0)
  await call(context.port, '/set?ttl=1h', { body: '{"a1":{"x":1},"a2":"text","b1":3}' })
})

test.after.each(({ server }) => server.close(0))

const LOGIN = { headers: { authorization: `Basic ${Buffer.from('reader:pass').toString('base64')}` } }
const WRITER = { authorization: `Basic ${Buffer.from('writer:pass').toString('base64')}` }

test('a list has a part of the keys, and the number of all', async ({ port }) => {
  const get = async (query: string): Promise<KeyList> => JSON.parse((await call(port, `/console/keys?${query}`)).text)
  const first = await get('limit=2')
  assert.equal(
    first.keys.map(({ key, type }) => [key, type]),
    [
      ['a1', 'json'],
      ['a2', 'string'],
    ],
  )
  assert.ok((first.keys[0]?.expiresInMs ?? 0) > 3_590_000)
  assert.equal([first.count, first.isComplete, first.mayWrite], [3, true, true])
  const rest = await get(`limit=2&cursor=${first.cursor}`)
  assert.equal([rest.keys.map(({ key }) => key), rest.count, rest.cursor], [['b1'], 1, null])
})

test('explain says where a key is and what is stored under it, without counting as an access', async ({ port }) => {
  const { slot, primary, replicas, value } = JSON.parse((await call(port, '/explain/a1')).text) as KeyExplanation
  assert.equal([slot, primary, replicas], [7785, 'local', []])
  assert.equal([value?.type, value?.bytes, value?.writer], ['json', 7, 'local'])
  assert.is(`"${value?.version}"`, (await call(port, '/v1/a1')).headers['etag'])
  assert.is((JSON.parse((await call(port, '/explain/none')).text) as KeyExplanation).value, null)
})

test('a request reaches the database that it names, if its user may select one', async ({ port }) => {
  const list = async (query: string, options = {}): Promise<KeyList> =>
    JSON.parse((await call(port, `/console/keys?${query}`, options)).text)
  await call(port, '/v1/a1?database=2', { method: 'PUT', body: 'two' })
  assert.is((await call(port, '/v1/a1?database=2')).text, 'two')
  assert.is((await call(port, '/v1/a1')).text, '{"x":1}')
  const { keys, databases } = await list('database=2')
  assert.equal([keys.map(({ key }) => key), databases.slice(0, 3)], [['a1'], [3, 0, 1]])
  assert.is((await call(port, '/v1/a1?database=16')).status, 400)
  assert.is((await call(port, '/console/keys?database=2', LOGIN)).status, 403)
  assert.equal((await list('database=0', LOGIN)).databases, [])
  assert.is((await call(port, '/delete?database=2', { body: '["a1","a2"]' })).text, '{"deleted":1}')
  assert.is(JSON.parse((await call(port, '/explain/a1?database=2')).text).value, null)
  assert.is((await list('')).count, 3)
})

test('the database of a request does not apply to the next one on its connection', async ({ port }) => {
  const socket = connect(port, '127.0.0.1')
  socket.write('GET /v1/a2?database=2 HTTP/1.1\r\nHost: localhost\r\n\r\n')
  socket.write('GET /v1/a2 HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n')
  assert.equal((await text(socket)).match(/HTTP\/1.1 \d+/g), ['HTTP/1.1 404', 'HTTP/1.1 200'])
})

test('users see only the keys that they may read', async ({ port }) => {
  const list = JSON.parse((await call(port, '/console/keys', LOGIN)).text) as KeyList
  assert.equal([list.keys.map(({ key }) => key), list.count, list.mayWrite], [['a1', 'a2'], 2, false])
  assert.is((await call(port, '/explain/a1', LOGIN)).status, 200)
  assert.is((await call(port, '/explain/b1', LOGIN)).status, 403)
  assert.equal([(await call(port, '/top')).status, (await call(port, '/top', LOGIN)).status], [200, 403])
  assert.is((await call(port, '/console/overview', LOGIN)).status, 403)
})

test('a user who may write some keys may create one, also if no key matches', async ({ port }) => {
  const mayCreate = async (options: object): Promise<boolean> =>
    (JSON.parse((await call(port, '/console/keys', options)).text) as KeyList).mayCreate
  assert.equal([await mayCreate({ headers: WRITER }), await mayCreate(LOGIN)], [true, false])
})

test('a key in the query has the limits and permissions of a key in the path', async ({ port }) => {
  assert.is((await call(port, '/console/value?key=..', { method: 'PUT', body: 'dots' })).status, 200)
  assert.is((await call(port, '/get', { body: '[".."]' })).text, '{"..":"dots"}')
  for (const query of ['', '?key=', `?key=${'x'.repeat(8193)}`])
    assert.match((await call(port, `/console/value${query}`, { method: 'DELETE' })).text, 'key_invalid')
  const status = async (path: string): Promise<number> => (await call(port, `/console/${path}`, LOGIN)).status
  assert.equal(await Promise.all(['explain?key=a1', 'explain?key=b1', 'value?key=a1'].map(status)), [200, 403, 403])
})

test('a repeated write of the console succeeds only for the same value, and for a user who may read it', async ({
  port,
}) => {
  const create = async (body: string, headers: object = {}): Promise<number> => {
    const options = { method: 'PUT', body, headers: { 'if-none-match': '*', ...headers } }
    return (await call(port, '/console/value?key=mine:1', options)).status
  }
  assert.equal([await create('1', WRITER), await create('1'), await create('2')], [200, 200, 412])
  assert.equal([await create('1', { 'content-type': 'application/json' }), await create('1', WRITER)], [412, 412])
})

test.run()
