/** Export and import between Jackdaw and Redis, with values of all types. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Command, JackdawClient } from '../../../packages/client/src/index.ts'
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

test('a restored backup has all types, databases and expiries', async () => {
  const [from, to] = [await Peer.jackdaw(), await Peer.jackdaw()]
  try {
    for (const database of [0, 1, 15]) await from.client(database).pipeline(VALUES)
    await from.client().setJson('json', [1])
    await from.client(3).set('\0\u0001', 'bytes that begin the keys of another database')
    assert.equal(await to.load(await from.lines()), [20, []])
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
    const entries = lines.split('\n').slice(1, -2).join('\n')
    const [stored, losses] = await to.load(entries.replace('"key":"set"', `"key":"${'k'.repeat(2000)}"`))
    assert.is(stored, 3)
    assert.match(losses.join('\n'), /^k+: not stored: OVERLIMIT .*over the limit.*$/)
    assert.equal(await to.load(lines), [4, []])
    for (const read of [
      ['LRANGE', 'list', 0, -1],
      ['SMEMBERS', 'set'],
      ['HGETALL', 'hash'],
      ['ZRANGE', 'sorted', 0, -1, 'WITHSCORES'],
    ]) {
      const [before, after] = (await Promise.all([from, to].map((peer) => peer.client().command(read)))) as [
        Buffer[],
        Buffer[],
      ]
      if (read[0] === 'SMEMBERS' || read[0] === 'HGETALL')
        for (const items of [before, after]) items.sort(Buffer.compare)
      assert.ok(String(before) === String(after), String(read))
    }
    assert.ok(((await to.client().ttl('hash')) ?? 0) > 50_000)
  } finally {
    for (const peer of [from, to]) await peer.close()
  }
})

test('a set or hash that is stored in parts needs about as much memory as before', async () => {
  const [from, to] = [await Peer.jackdaw(), await Peer.jackdaw({ maxValueBytes: 16_384, connectionBytes: 300_000 })]
  try {
    for (let part = 0; part < 200; part++) {
      const items = Array.from({ length: 50 }, (_, i) => `${part} ${i} ${'x'.repeat(30)}`)
      await from.client().command(['SADD', 'set', ...items])
      await from.client().command(['HSET', 'hash', ...items])
    }
    assert.equal(await to.load(await from.lines()), [2, []])
    const [before, after] = [
      from.packedBytes('set') + from.packedBytes('hash'),
      to.packedBytes('set') + to.packedBytes('hash'),
    ]
    assert.ok(after < 1.1 * before, `${after} instead of ${before} bytes`)
  } finally {
    for (const peer of [from, to]) await peer.close()
  }
})

test('a restore leaves out the entries that have expired, and keeps newer values of their keys', async () => {
  const [from, to] = [await Peer.jackdaw(), await Peer.jackdaw()]
  try {
    const atMs = Date.now() + 1_000_000
    await from.client().pipeline([
      ['SET', 'token', 'old', 'PXAT', atMs],
      ['SADD', 'set', 'a'],
      ['PEXPIREAT', 'set', atMs],
      ['SET', 'later', 1, 'PXAT', atMs + 1],
    ])
    await to.client().set('token', 'new')
    assert.equal(await to.load(await from.lines(), atMs), [1, []])
    assert.equal(
      await to.client().pipeline([
        ['EXISTS', 'set'],
        ['PEXPIRETIME', 'later'],
        ['GET', 'token'],
      ]),
      [0, atMs + 1, Buffer.from('new')],
    )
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
    assert.equal(await redis.load(await first.lines()), [12, []])
    for (const database of [0, 2]) assert.is(await contentOf(redis.client(database)), content)
    assert.equal(await second.load(await redis.lines()), [12, []])
    for (const database of [0, 2]) assert.is(await contentOf(second.client(database)), content)
  } finally {
    for (const peer of [redis, first, second]) await peer.close()
  }
})

withRedis('streams of any size keep their entries, their last ID and their consumer groups', async () => {
  const [redis, first, second] = [await Peer.redis(), await Peer.jackdaw(), await Peer.jackdaw()]
  const keys = ['empty', 'grouped', 'long']
  const streamsOf = (peer: Peer): Promise<unknown> =>
    peer.client().pipeline(
      keys.flatMap((key) => [
        ['XADD', key, '40000-*', 'a', 'b'],
        ['XRANGE', key, '-', '+'],
        ['XINFO', 'GROUPS', key],
        ['XPENDING', key, 'group'],
        ['XAUTOCLAIM', key, 'group', 'third', 3_600_000, '-'],
        ['XREADGROUP', 'GROUP', 'group', 'first', 'STREAMS', key, 0],
      ]),
    )
  try {
    await redis.client().pipeline([
      ['XADD', 'empty', 'MAXLEN', 0, '40000-7', 'a', 'b'],
      ['XADD', 'grouped', '1-1', 'a', 'b'],
      ['XADD', 'grouped', '2-0', 'a', 'b'],
      ['XADD', 'grouped', '3-0', 'a', 'b'],
      ...Array.from({ length: 25_000 }, (_, i) => ['XADD', 'long', `${i + 1}-0`, 'number', i]),
      ['XADD', 'long', '40000-3', 'a', 'b'],
      ['XDEL', 'long', '40000-3'],
      ...keys.flatMap((key) => [
        ['XGROUP', 'CREATE', key, 'group', 0],
        ['XREADGROUP', 'GROUP', 'group', 'first', 'COUNT', 2000, 'STREAMS', key, '>'],
        ['XCLAIM', key, 'group', 'second', 0, '3-0', 'IDLE', 7_200_000],
        ['XDEL', key, '2-0'],
      ]),
    ])
    assert.equal(await first.load(await redis.lines()), [3, []])
    assert.equal(await second.load(await first.lines()), [3, []])
    assert.ok(JSON.stringify(await streamsOf(second)) === JSON.stringify(await streamsOf(redis)))
  } finally {
    for (const peer of [redis, first, second]) await peer.close()
  }
})

withRedis('a transfer names what the other server cannot have, and stores the rest', async () => {
  const [redis, jackdaw] = [await Peer.redis(), await Peer.jackdaw()]
  try {
    await jackdaw.client().pipeline([
      ['SET', 'tagged', 1, 'TAGS', 1, 'a'],
      ['SETJSON', 'json', '[1]', 'TAGS', 1, 'a'],
    ])
    const tagless = 'stored without its tags, because the server has none'
    assert.equal(await redis.load(await jackdaw.lines()), [2, [`json: ${tagless}`, `tagged: ${tagless}`]])
    await redis.client().pipeline([
      ['PFADD', 'visitors', 'a'],
      ['FUNCTION', 'LOAD', "#!lua name=f\nredis.register_function('f', function() return 1 end)"],
    ])
    const losses: string[] = []
    const lines = await redis.lines(losses)
    assert.equal(losses, ['the function library f is not exported'])
    assert.equal(await redis.load(lines), [3, []])
    const [stored, refused] = await jackdaw.load(`{"key":"far","value":"","database":16}\n${lines}`)
    assert.equal([stored, refused.length], [3, 1])
    assert.match(refused[0] as string, /^far: not stored: ERR DB index/)
    assert.is(await jackdaw.client().command(['PFCOUNT', 'visitors']), 1)
  } finally {
    for (const peer of [redis, jackdaw]) await peer.close()
  }
})

test.run()
