/**
 * `node load.mjs WORKLOAD SECONDS PORT[:HTTP_PORT]...` runs one workload with the libraries that
 * applications use, and prints its calls per second. `index.ts` installs the libraries.
 */
import { strict as assert } from 'node:assert'
import { once } from 'node:events'
import { request } from 'node:http'
import { Queue, Worker } from 'bullmq'
import Redis from 'ioredis'
import { RateLimiterRedis } from 'rate-limiter-flexible'

const [name, seconds, ...ports] = process.argv.slice(2)
const VALUE = 'x'.repeat(300)
const random = (below) => Math.floor(Math.random() * below)
const times = (length, make) => Array.from({ length }, (_, i) => make(i))
const portsOf = (i) => ports[i % ports.length].split(':').map(Number)
const connect = (i) => new Redis({ port: portsOf(i)[0], maxRetriesPerRequest: null })

async function exec(commands) {
  for (const [error] of await commands.exec()) assert.ifError(error)
}

/** Each workload returns its callers: functions that are called again as soon as they finish. */
const WORKLOADS = {
  import(redis) {
    let next = 0
    return [() => exec(redis.pipeline(times(1000, () => ['set', `key:${next++ % 50_000}`, VALUE, 'EX', 3600])))]
  },
  mget() {
    const keys = () => times(50, () => `key:${random(1000)}`)
    return times(6, connect).map((redis) => async () => assert.equal((await redis.mget(keys()))[49], VALUE))
  },
  contended() {
    const key = () => `hot:${random(100)}`
    return times(24, connect).map((redis, i) => () => (i % 2 ? redis.set(key(), VALUE) : redis.mget(times(10, key))))
  },
  pushes() {
    const job = () => [
      ['set', `job:${random(50_000)}`, VALUE],
      ['lpush', `queue:${random(1000)}`, 'id'],
    ]
    return times(12, connect).map((redis) => () => exec(redis.pipeline(times(10, job).flat())))
  },
  pairs() {
    const pairs = () => Object.fromEntries(times(2, () => [`pair:${random(50_000)}`, VALUE]))
    const post = async (port) => {
      const sent = request({ host: '127.0.0.1', port, path: '/set', method: 'POST' }).end(JSON.stringify(pairs()))
      const [response] = await once(sent, 'response')
      assert.ok(response.statusCode < 300)
      await once(response.resume(), 'end')
    }
    return times(48, connect).map((redis, i) => () => (portsOf(i)[1] ? post(portsOf(i)[1]) : redis.mset(pairs())))
  },
  sessions(redis) {
    return times(50, () => async () => {
      const key = `session:${random(5000)}`
      await redis.hgetall(key)
      await exec(redis.multi().hset(key, 'seen', Date.now(), 'cart', VALUE).expire(key, 1800))
    })
  },
  limits(redis) {
    const limiter = new RateLimiterRedis({ storeClient: redis, points: 1e9, duration: 60 })
    return times(50, () => () => limiter.consume(random(5000)))
  },
  jobs(redis) {
    const queue = new Queue(`queue-${process.pid}`, { connection: redis })
    const worker = new Worker(queue.name, async () => {}, { connection: connect(0), concurrency: 20 })
    const jobs = times(50, () => ({ name: 'job', data: { VALUE }, opts: { removeOnComplete: true } }))
    const runJobs = (resolve, reject) => {
      let left = jobs.length
      worker.removeAllListeners('completed').on('completed', () => --left === 0 && resolve())
      queue.addBulk(jobs).catch(reject)
    }
    return [() => new Promise(runJobs)]
  },
}

const shared = connect(0)
await shared.ping()
const beganMs = performance.now()
const elapsed = () => (performance.now() - beganMs) / 1000
let calls = 0
await Promise.all(
  WORKLOADS[name](shared).map(async (call) => {
    for (; elapsed() < Number(seconds); calls++) await call()
  }),
)
console.log(calls / elapsed())
process.exit(0)
