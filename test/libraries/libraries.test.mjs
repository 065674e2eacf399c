/** Libraries for Node.js, with REDIS_PORT on this machine. */
import 'reflect-metadata'
import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import KeyvRedis from '@keyv/redis'
import { CACHE_MANAGER, CacheModule } from '@nestjs/cache-manager'
import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { Redis } from 'ioredis'
import Keyv from 'keyv'
import { RateLimiterRedis } from 'rate-limiter-flexible'
import { createClient } from 'redis'
import Redlock from 'redlock'

const PORT = Number(process.env.REDIS_PORT)
const URL = `redis://127.0.0.1:${PORT}`
const NAMES = Array.from({ length: 50 }, (_, i) => `user:${i}`)

const ioredis = new Redis(PORT)
const nodeRedis = await createClient({ url: URL }).connect()
await ioredis.flushall()

test('ioredis: pipeline and transaction of several keys', async () => {
  const pipeline = ioredis.pipeline()
  for (const name of NAMES) pipeline.set(name, 1, 'EX', 60)
  deepEqual(
    await pipeline.exec(),
    NAMES.map(() => [null, 'OK']),
  )
  const transaction = ioredis.multi()
  for (const name of NAMES) transaction.incr(name)
  deepEqual(
    await transaction.exec(),
    NAMES.map(() => [null, 2]),
  )
})

test('ioredis: defineCommand', async () => {
  ioredis.defineCommand('take', { numberOfKeys: 1, lua: "return redis.call('DECRBY', KEYS[1], ARGV[1])" })
  deepEqual([await ioredis.take('tokens', 2), await ioredis.take('tokens', 3)], [-2, -5])
})

test('ioredis: databases are separate', async () => {
  const other = new Redis({ port: PORT, db: 1 })
  await ioredis.set('where', 'zero')
  await other.set('where', 'one')
  deepEqual([await ioredis.get('where'), await other.get('where')], ['zero', 'one'])
})

test('node-redis: WATCH refuses a transaction after a change', async () => {
  const watching = await createClient({ url: URL }).connect()
  await watching.watch(['left', 'right'])
  await nodeRedis.set('right', 'changed')
  await watching
    .multi()
    .set('left', 'lost')
    .exec()
    .then(
      () => Promise.reject(new Error('the transaction was executed')),
      (error) => equal(error.constructor.name, 'WatchError'),
    )
  equal(await nodeRedis.get('left'), null)
})

test('node-redis: transaction of several keys, and a scan', async () => {
  const transaction = nodeRedis.multi()
  for (const name of NAMES) transaction.set(`scanned:${name}`, name)
  await transaction.exec()
  const found = []
  for await (const keys of nodeRedis.scanIterator({ MATCH: 'scanned:*' })) found.push(...keys)
  deepEqual(found.sort(), NAMES.map((name) => `scanned:${name}`).sort())
})

test('node-redis: the client-side cache drops values that others change', async () => {
  const near = await createClient({ url: URL, RESP: 3, clientSideCache: { ttl: 0, maxEntries: 100 } }).connect()
  for (const name of NAMES) await nodeRedis.set(name, 'old')
  for (let round = 0; round < 2; round++) for (const name of NAMES) equal(await near.get(name), 'old')
  // The server empties the cache when it may have missed changes, for example after a pause.
  equal(near.clientSideCache.stats().hitCount > 0, true)
  for (const name of NAMES) await nodeRedis.set(name, 'new')
  for (const name of NAMES) while ((await near.get(name)) !== 'new') await setTimeout(10)
  near.destroy()
})

test('rate-limiter-flexible with node-redis: concurrent requests do not exceed the limit', async () => {
  const limiter = new RateLimiterRedis({
    points: 10,
    duration: 600,
    keyPrefix: 'limit',
    storeClient: nodeRedis,
    useRedisPackage: true,
  })
  const results = await Promise.allSettled(NAMES.map(() => limiter.consume('client')))
  equal(results.filter(({ status }) => status === 'fulfilled').length, 10)
  equal((await limiter.get('client')).consumedPoints, NAMES.length)
})

test('redlock: a lock on two resources excludes others and can be extended', async () => {
  const redlock = new Redlock([ioredis], { retryCount: -1, retryDelay: 10 })
  await ioredis.set('stock', 0)
  const increment = async () => await ioredis.set('stock', Number(await ioredis.get('stock')) + 1)
  await Promise.all(NAMES.slice(0, 10).map(() => redlock.using(['lock:a', 'lock:b'], 60_000, increment)))
  equal(await ioredis.get('stock'), '10')
  const lock = await (await redlock.acquire(['lock:a'], 60_000)).extend(120_000)
  equal((await ioredis.pttl('lock:a')) > 60_000, true)
  await lock.release()
  equal(await ioredis.exists('lock:a', 'lock:b'), 0)
})

test('Keyv: several keys, expiry, and clear of one namespace', async () => {
  const [cache, other] = ['shop', 'other'].map(
    (namespace) => new Keyv(new KeyvRedis(URL), { namespace, throwOnErrors: true }),
  )
  await other.set('kept', 1)
  await cache.setMany(NAMES.map((key) => ({ key, value: { key } })))
  deepEqual(
    await cache.getMany(NAMES),
    NAMES.map((key) => ({ key })),
  )
  await cache.deleteMany(NAMES.slice(1))
  await cache.set('short', 1, 100)
  while (await cache.has('short')) await setTimeout(20)
  deepEqual(await cache.getMany([...NAMES.slice(0, 2), 'short']), [{ key: NAMES[0] }, undefined, undefined])
  await cache.clear()
  deepEqual([await cache.get(NAMES[0]), await other.get('kept')], [undefined, 1])
})

test('NestJS: the injected cache', async () => {
  class AppModule {}
  Module({ imports: [CacheModule.register({ stores: [new KeyvRedis(URL)], ttl: 60_000 })] })(AppModule)
  const cache = (await NestFactory.createApplicationContext(AppModule, { logger: false })).get(CACHE_MANAGER)
  await cache.mset(NAMES.map((key) => ({ key, value: { key } })))
  deepEqual(await cache.get(NAMES[1]), { key: NAMES[1] })
  deepEqual([await cache.wrap('report', () => 'first'), await cache.wrap('report', () => 'second')], ['first', 'first'])
  await cache.del('report')
  equal(await cache.get('report'), undefined)
})
