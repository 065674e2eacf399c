/** Searches through each interface of real servers: how many entries they read, and where. */
import '../support/few-slots.ts'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { mock } from 'node:test'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { KeyList } from '../../src/requests/key-facts.ts'
import { KeySearch } from '../../src/store/indexes/key-search.ts'
import { GrpcClient } from '../protocols/grpc/grpc-client.ts'
import { call } from '../support/http-client.ts'
import { type Member, Servers } from './harness.ts'

const test = suite('server: searches')

const PAIRS = Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`key:${1000 + i}`, i]))
const USERS = 'user default on nopass ~* &* +@all\nuser tenth on >secret ~key:*0 +@all\n'
const AS_TENTH = { authorization: `Basic ${btoa('tenth:secret')}` }

/** Starts two members with a copy of each key, and watches the searches in their stores. */
async function start(servers: Servers, ...flags: string[]) {
  const users = join(servers.folder, 'users.acl')
  writeFileSync(users, USERS)
  const [member] = await servers.cluster(2, [`--acl-file=${users}`, ...flags])
  await servers.finish(call(member.ports.http, '/set', { body: JSON.stringify(PAIRS) }))
  const seen = { entries: 0, stores: new Set<KeySearch>() }
  const { search } = KeySearch.prototype
  const watched: KeySearch['search'] = function (this: KeySearch, query, nowMs, steps, visit) {
    seen.stores.add(this)
    return search.call(this, query, nowMs, steps, (entry) => ++seen.entries > 0 && visit(entry))
  }
  mock.method(KeySearch.prototype, 'search', watched)
  const cost = async (request: Promise<unknown>): Promise<{ entries: number; members: number }> => {
    Object.assign(seen, { entries: 0, stores: new Set() })
    assert.match(JSON.stringify(await request), 'key:1')
    return { entries: seen.entries, members: seen.stores.size }
  }
  // The first searches build the indexes, and ask for heartbeats.
  await member.json('/search?suffix=7')
  await servers.pass(2000)
  await member.json('/search?suffix=7')
  await servers.pass(100)
  return { member, cost }
}

async function overGrpc({ ports }: Member, request: object): Promise<string[]> {
  const client = new GrpcClient(ports.grpc, 'jackdaw.cache.v1.Cache', 'cache.proto')
  const { messages } = await client.collect<{ entries: { key: Buffer }[] }>('Search', request)
  client.close()
  return messages.flatMap(({ entries }) => entries.map(({ key }) => String(key)))
}

test('a page of ten reads a few dozen of 1,000 entries, through every interface', async () => {
  await using servers = new Servers()
  const { member, cost } = await start(servers)
  for (const request of [
    () => member.json('/search?limit=10'),
    () => member.json('/search?limit=10&values=true'),
    () => member.json('/search?limit=10&suffix=7'),
    () => member.ask('SEARCH LIMIT 10 VALUES'),
    () => overGrpc(member, { limit: 10 }),
  ]) {
    const { entries } = await cost(request())
    assert.ok(entries > 10 && entries < 80, `${entries} for ${request}`)
  }
  const some = call(member.ports.http, '/search?limit=10', { headers: AS_TENTH })
  assert.ok((await cost(some)).entries < 400)
  assert.is(JSON.parse((await some).text).length, 10)
  assert.is((await member.json<{ count: number }>('/console/keys?limit=10')).count, 1000)
})

test('with read-heavy, HTTP and gRPC search the copies, but Redis commands and the console do not', async () => {
  await using servers = new Servers()
  const { member, cost } = await start(servers, '--profile=read-heavy')
  for (const [members, request] of [
    [1, () => member.json('/')],
    [1, () => member.json('/search')],
    [1, () => overGrpc(member, {})],
    [2, () => member.json('/?max-stale=0')],
    [2, () => member.json('/search?max-stale=0')],
    [2, () => overGrpc(member, { max_stale_ms: 0 })],
    [2, () => member.ask('SEARCH')],
    [2, () => member.ask('KEYS *')],
    [2, () => member.json('/console/keys')],
  ] as const)
    assert.is((await cost(request())).members, members, String(request))
  assert.match(String((await call(member.ports.http, '/search?limit=1&max-stale=0')).headers['link']), 'max-stale=0')
})

test('SEARCH, /search and the console continue after a page that ends with the empty key', async () => {
  await using servers = new Servers()
  const { member } = await start(servers)
  const client = await member.connect()
  await client.ask('SET', '', 'value').finally(() => client.close())
  assert.is(await member.ask('SEARCH LIMIT 1'), '*2 $1 - *1 $0')
  assert.match(await member.ask('SEARCH LIMIT 1 CURSOR -'), /key:1000$/)
  const first = await call(member.ports.http, '/search?limit=1')
  assert.equal(JSON.parse(first.text), [''])
  assert.equal(await member.json(`/${/<(.+)>/.exec(String(first.headers['link']))?.[1]}`), ['key:1000'])
  const { cursor } = await member.json<KeyList>('/console/keys?limit=1')
  assert.is((await member.json<KeyList>(`/console/keys?limit=1&cursor=${cursor}`)).keys[0]?.key, 'key:1000')
})

test.run()
