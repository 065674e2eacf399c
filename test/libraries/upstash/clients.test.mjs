/**
 * `@upstash/redis`, `@upstash/ratelimit` and `@vercel/kv`, with UPSTASH_REDIS_REST_URL. Each run has
 * keys of its own. Retries are off, so that they hide no failed request.
 */
import { deepEqual, equal, rejects } from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, test } from 'node:test'
import { Ratelimit } from '@upstash/ratelimit'
import { Redis } from '@upstash/redis'
import { createClient } from '@vercel/kv'

const OPTIONS = { url: process.env.UPSTASH_REDIS_REST_URL, token: process.env.UPSTASH_REDIS_REST_TOKEN, retry: false }
const RUN = randomUUID()
const USER = { name: 'Ada "€😀"\n', tags: ['a', 1] }
const LONG = 'é'.repeat(Number(process.env.LONG_VALUE_LENGTH ?? 100_000))
const NUMBERS = Array.from({ length: 50 }, (_, i) => i)

const redis = new Redis(OPTIONS)

after(async () => redis.del(...(await redis.keys(`${RUN}:*`))))

const MODES = {
  defaults: {},
  base64: { responseEncoding: 'base64' },
  'without auto-pipelining': { enableAutoPipelining: false },
}

for (const [mode, options] of Object.entries(MODES)) {
  const client = new Redis({ ...OPTIONS, ...options })
  const key = (name) => `${RUN}:${mode}:${name}`

  test(`@upstash/redis, ${mode}: values of all types`, async () => {
    equal(await client.set(key('user'), USER, { ex: 600 }), 'OK')
    equal(await client.set(key('user'), 1, { nx: true }), null)
    await client.mset({ [key('ok')]: 'OK', [key('long')]: LONG })
    deepEqual(await client.mget(...['user', 'none', 'long', 'ok'].map(key)), [USER, null, LONG, 'OK'])
    equal(await client.hset(key('hash'), { user: USER, visits: 1, admin: true }), 3)
    deepEqual(await client.hgetall(key('hash')), { user: USER, visits: 1, admin: true })
    await client.rpush(key('list'), 'a', 2)
    deepEqual(await client.lrange(key('list'), 0, -1), ['a', 2])
    await client.zadd(key('scores'), { score: 1.5, member: 'a' })
    deepEqual(await client.zrange(key('scores'), 0, -1, { withScores: true }), ['a', 1.5])
    const id = await client.xadd(key('stream'), '*', { event: 'login' })
    deepEqual(await client.xrange(key('stream'), '-', '+'), { [id]: { event: 'login' } })
    equal(await client.type(key('stream')), 'stream')
  })

  test(`@upstash/redis, ${mode}: concurrent commands fail separately`, async () => {
    const sums = NUMBERS.map((i) => client.incrby(key(`sum${i}`), i))
    await rejects(client.lpush(key('user'), 1), /WRONGTYPE/)
    deepEqual(await Promise.all(sums), NUMBERS)
  })

  test(`@upstash/redis, ${mode}: pipeline, transaction and script`, async () => {
    for (const [round, batch] of [client.pipeline(), client.multi()].entries()) {
      for (const i of NUMBERS) batch.incr(key(`count${i}`))
      deepEqual(await batch.get(key('user')).exec(), [...NUMBERS.map(() => round + 1), USER])
    }
    await rejects(client.multi().incr(key('count0')).del().exec(), /wrong number of arguments/)
    const script = client.createScript("return {redis.call('INCRBY', KEYS[1], ARGV[1]), 'done'}")
    deepEqual(await script.exec([key('count0')], ['5']), [7, 'done'])
  })
}

/** The windows are so long that no test sees their end. */
const LIMITERS = {
  fixedWindow: Ratelimit.fixedWindow(3, '3650 d'),
  slidingWindow: Ratelimit.slidingWindow(3, '3650 d'),
  tokenBucket: Ratelimit.tokenBucket(3, '3650 d', 3),
}

for (const [name, limiter] of Object.entries(LIMITERS)) {
  test(`@upstash/ratelimit: ${name}`, async () => {
    const limit = new Ratelimit({ redis, limiter, prefix: `${RUN}:${name}`, ephemeralCache: false, timeout: 0 })
    const results = await Promise.all(NUMBERS.slice(0, 10).map(() => limit.limit('ada')))
    equal(results.filter(({ success }) => success).length, 3)
    equal((await limit.getRemaining('ada')).remaining, 0)
    equal((await limit.limit('bob')).remaining, 2)
    await limit.resetUsedTokens('ada')
    equal((await limit.limit('ada')).success, true)
  })
}

test('@upstash/ratelimit: dynamic limits and analytics', async () => {
  const options = { prefix: `${RUN}:dynamic`, dynamicLimits: true, analytics: true, ephemeralCache: false, timeout: 0 }
  const limit = new Ratelimit({ redis, limiter: LIMITERS.fixedWindow, ...options })
  await limit.setDynamicLimit({ limit: 1 })
  for (const expected of [true, false]) {
    const { success, pending } = await limit.limit('ada')
    await pending
    equal(success, expected)
  }
  equal((await redis.keys(`${RUN}:dynamic:events:*`)).length > 0, true)
})

test('@vercel/kv: values and iterators', async () => {
  const kv = createClient(OPTIONS)
  const keys = NUMBERS.map((i) => `${RUN}:kv:${i}`)
  await Promise.all(keys.map((key) => kv.set(key, USER, { ex: 600 })))
  deepEqual(await kv.get(keys[7]), USER)
  deepEqual(new Set(await Array.fromAsync(kv.scanIterator({ match: `${RUN}:kv:*`, count: 1000 }))), new Set(keys))
  await kv.sadd(`${RUN}:members`, ...NUMBERS)
  deepEqual(new Set(await Array.fromAsync(kv.sscanIterator(`${RUN}:members`))), new Set(NUMBERS))
})
