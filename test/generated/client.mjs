/** Calls every route with openapi-fetch and the types that openapi-typescript generated. */
import assert from 'node:assert/strict'
import createClient from 'openapi-fetch'

/** @type {import('openapi-fetch').Client<import('./api.js').paths>} */
const client = createClient({ baseUrl: process.env['URL'] ?? '' })
const called = new Set()
client.use({
  onResponse({ request, schemaPath, response }) {
    if (response.ok) called.add(`${request.method} ${schemaPath}`)
  },
})
const key = 'k/1'
const path = { key }

const { data: stored } = await client.POST('/set', { body: { a: 1, b: [2] }, params: { query: { ttl: '1h' } } })
assert.equal(stored?.set, 2)
assert.deepEqual((await client.GET('/get/{key}', { params: { path: { key: 'b' } } })).data, [2])
assert.deepEqual((await client.POST('/get', { body: ['a', 'none'] })).data, { a: 1 })
assert.equal((await client.POST('/incr/{key}', { params: { path: { key: 'a' }, query: { by: 4 } } })).data, 5)
assert.deepEqual((await client.GET('/search', { params: { query: { prefix: 'a' } } })).data, ['a'])
assert.deepEqual((await client.GET('/')).data, { a: 5, b: [2] })
assert.equal((await client.POST('/invalidate', { params: { query: { prefix: 'a', dryrun: true } } })).data?.keys, 1)
assert.equal((await client.POST('/delete', { body: ['a', 'b'] })).data?.deleted, 2)

// An optimistic update: the second writer has an old version.
await client.PUT('/v1/{key}', { params: { path }, body: { price: 5 }, parseAs: 'text' })
const etag = (await client.GET('/v1/{key}', { params: { path }, parseAs: 'json' })).response.headers.get('etag') ?? ''
const update = {
  params: { path, header: { 'If-Match': etag } },
  body: { price: 6 },
  parseAs: /** @type {const} */ ('text'),
}
assert.equal((await client.PUT('/v1/{key}', update)).response.status, 200)
const refused = await client.PUT('/v1/{key}', update)
assert.equal(refused.error?.error.code, 'precondition_failed')
assert.deepEqual((await client.GET('/get/{key}', { params: { path } })).data, { price: 6 })
assert.equal((await client.PATCH('/v1/{key}', { params: { path, query: { ttl: '5m' } } })).response.status, 204)
assert.equal((await client.DELETE('/v1/{key}', { params: { path } })).response.status, 204)

await client.POST('/v1/{key}', {
  params: { path },
  body: 'text',
  bodySerializer: String,
  headers: { 'content-type': 'application/octet-stream' },
  parseAs: 'text',
})
assert.equal((await client.GET('/v1/keys/{key}', { params: { path } })).data?.value, btoa('text'))
await client.POST('/v1/keys/{key}', { params: { path }, body: { value: '/wA=' } })
assert.equal((await client.DELETE('/v1/keys/{key}', { params: { path } })).data?.deleted, true)
await client.POST('/keys', { body: { key, value: 1 } })
assert.deepEqual((await client.GET('/keys/{key}', { params: { path } })).data, { key, value: 1 })
await client.GET('/explain/{key}', { params: { path } })
await client.DELETE('/keys/{key}', { params: { path } })
assert.equal((await client.POST('/', { body: ['HSET', 'h', 'n', 1] })).data?.result, 1)
for (const route of /** @type {const} */ (['/pipeline', '/multi-exec']))
  assert.deepEqual((await client.POST(route, { body: [['HGET', 'h', 'n']] })).data, [{ result: '1' }])
await client.POST('/flush')
await client.DELETE('/flush')

const { data: events } = await client.GET('/watch', { parseAs: 'stream' })
for await (const chunk of events ?? []) if (Buffer.from(chunk).includes('"cause":"reset"')) break

for (const page of /** @type {const} */ (['/live', '/ready', '/v1/ping', '/v1/readiness', '/console', '/docs']))
  await client.GET(page, { parseAs: 'text' })
for (const json of /** @type {const} */ (['/top', '/console/overview', '/console/keys'])) await client.GET(json)

// No member has this address. Removing a real one would end it.
const address = '127.0.0.1:1'
await client.POST('/register', { body: { address } })
assert.equal((await client.DELETE('/register/{address}', { params: { path: { address } } })).data?.member, null)
const { data: report } = await client.GET('/cluster')
assert.equal(report?.members[0]?.stats?.ready, true)

// HEAD is GET without a body.
const { paths } = JSON.parse((await client.GET('/openapi.json', { parseAs: 'text' })).data ?? '')
const routes = Object.keys(paths).flatMap((route) =>
  Object.keys(paths[route]).map((method) => `${method.toUpperCase()} ${route}`),
)
assert.deepEqual(
  routes.filter((route) => !called.has(route) && !route.startsWith('HEAD')),
  [],
)
