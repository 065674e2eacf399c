/** Calls the routes with openapi-fetch and the types that openapi-typescript generated. */
import assert from 'node:assert/strict'
import createClient from 'openapi-fetch'

/** @type {import('openapi-fetch').Client<import('./api.js').paths>} */
const client = createClient({ baseUrl: process.env['URL'] ?? '' })
const key = 'k/1'
const path = { key }

const { data: stored } = await client.POST('/set', { body: { a: 1, b: [2] }, params: { query: { ttl: '1h' } } })
assert.equal(stored?.set, 2)
assert.deepEqual((await client.GET('/get/{key}', { params: { path: { key: 'b' } } })).data, [2])
assert.deepEqual((await client.POST('/get', { body: ['a', 'none'] })).data, { a: 1 })
assert.equal((await client.POST('/incr/{key}', { params: { path: { key: 'a' }, query: { by: 4 } } })).data, 5)
assert.deepEqual((await client.GET('/search', { params: { query: { prefix: 'a' } } })).data, ['a'])
assert.equal((await client.POST('/delete', { body: ['a', 'b'] })).data?.deleted, 2)

// An optimistic update: the second writer has an old version.
await client.PUT('/v1/{key}', { params: { path }, body: { price: 5 }, parseAs: 'text' })
const etag = (await client.GET('/v1/{key}', { params: { path }, parseAs: 'json' })).response.headers.get('etag') ?? ''
const update = { params: { path, header: { 'If-Match': etag } }, body: { price: 6 }, parseAs: /** @type {const} */ ('text') }
assert.equal((await client.PUT('/v1/{key}', update)).response.status, 200)
const refused = await client.PUT('/v1/{key}', update)
assert.equal(refused.error?.error.code, 'precondition_failed')
assert.deepEqual((await client.GET('/get/{key}', { params: { path } })).data, { price: 6 })
assert.equal((await client.PATCH('/v1/{key}', { params: { path, query: { ttl: '5m' } } })).response.status, 204)
assert.equal((await client.DELETE('/v1/{key}', { params: { path } })).response.status, 204)

const { data: report } = await client.GET('/cluster')
assert.equal(report?.members[0]?.figures?.ready, true)
