/** Export and import between Jackdaw and Redis, with values of all types. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Command, JackdawClient } from '../../../src/client/index.ts'
import { missing, skipIf } from '../../support/skip.ts'
import { Peer } from './peer.ts'

const test = suite('cli: transfer between servers')

const VALUES: readonly Command[] = [
  ['SET', 'string', 'text'],
  ['SET', '', 'of an empty key'],
  ['RPUSH', 'list', 'a', 'b', 'a', '\u0000\uffff'],
  ['SADD', 'set', ...Array.from({ length: 1000 }, (_, i) => i), 'b'],
  ['HSET', 'hash', 'field', 'value'],
  ['EXPIRE', 'hash', 10_000],
  ['ZADD', 'sorted', 1.5, 'a', 'inf', 'b'],
]

async function contentOf(client: JackdawClient): Promise<string> {
  const replies = await client.pipeline([
    ['GET', 'string'],
    ['GET', ''],
    ['LRANGE', 'list', 0, -1],
    ['SISMEMBER', 'set', 'b'],
    ['SCARD', 'set'],
    ['HGETALL', 'hash'],
    ['ZRANGE', 'sorted', 0, -1, 'WITHSCORES'],
    ['DBSIZE'],
  ])
  const ttlMs = await client.ttl('hash')
  assert.ok(ttlMs !== null && ttlMs > 9_000_000 && ttlMs <= 10_000_000, `${ttlMs}`)
  assert.is(await client.ttl('list'), Infinity)
  return JSON.stringify(replies)
}

test('a restored backup has all types, databases and remaining TTLs', async () => {
  const [from, to] = [await Peer.jackdaw(), await Peer.jackdaw()]
  try {
    for (const database of [0, 1, 15]) await from.client(database).pipeline(VALUES)
    await from.client().setJson('json', [1])
    await from.client(3).set('\0\u0001', 'bytes that begin the keys of another database')
    assert.equal(await to.load(await from.lines()), [20, {}])
    for (const database of [0, 1, 15])
      assert.is(await contentOf(to.client(database)), await contentOf(from.client(database)))
    assert.equal(await to.client().getJson('json'), [1])
    assert.is((await to.client().getEntry('json'))?.json, true)
    assert.is(await to.client(3).getText('\0\u0001'), 'bytes that begin the keys of another database')
  } finally {
    for (const peer of [from, to]) await peer.close()
  }
})

test('a collection larger than an argument is stored in parts, and a key over the limit is skipped', async () => {
  const [from, to] = [await Peer.jackdaw(), await Peer.jackdaw()]
  try {
    for (let part = 0; part < 6; part++) {
      const items = Array.from({ length: 50 }, (_, i) => `${part}-${i} ${'x'.repeat(5000)}`)
      await from.client().command(['RPUSH', 'list', ...items])
      await from.client().command(['SADD', 'set', ...items])
      await from.client().command(['HSET', 'hash', ...items.flatMap((item) => [item, part])])
      await from.client().command(['ZADD', 'sorted', ...items.flatMap((item, i) => [i / 3, item])])
    }
    await from.client().expire('hash', 10_000_000)
    const lines = await from.lines()
    assert.equal(await to.load(lines.replace('"key":"set"', `"key":"${'k'.repeat(2000)}"`)), [
      3,
      { 'key or value over the limit': 1 },
    ])
    assert.equal(await to.load(lines), [4, {}])
    const withoutTime = (text: string): string => text.replace(/"ttlMs":\d+/, '')
    assert.is(withoutTime(await to.lines()) === withoutTime(lines), true)
    assert.ok(((await to.client().ttl('hash')) ?? 0) > 50_000)
  } finally {
    for (const peer of [from, to]) await peer.close()
  }
})

const withRedis = skipIf(missing('redis-server'), test)

withRedis('all types and databases are copied to Redis and back', async () => {
  const [redis, first, second] = [await Peer.redis(), await Peer.jackdaw(), await Peer.jackdaw()]
  try {
    for (const database of [0, 2]) await first.client(database).pipeline(VALUES)
    const content = await contentOf(first.client())
    assert.equal(await redis.load(await first.lines()), [12, {}])
    for (const database of [0, 2]) assert.is(await contentOf(redis.client(database)), content)
    await redis.client().command(['XADD', 'stream', '*', 'a', 'b'])
    assert.equal(await second.load(await redis.lines()), [12, { stream: 1 }])
    for (const database of [0, 2]) assert.is(await contentOf(second.client(database)), content)
  } finally {
    for (const peer of [redis, first, second]) await peer.close()
  }
})

test.run()
