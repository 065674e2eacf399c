// Callers with node-redis and ioredis, each with its own connection. See roll.ts.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createClient } from 'redis'

const url = process.env.CACHE_URL
const options = process.env.ENDPOINT_TYPE === 'none' ? { maintEndpointType: 'none' } : {}

async function call(library, client) {
  while (!process.stdin.readableEnded) {
    console.log(library, await client.incr(library).then(() => 'ok', String))
    await sleep(40)
  }
}

process.stdin.resume()
for (let i = 0; i < 4; i++) {
  const nodeRedis = createClient({ url, ...options }).on('error', () => {})
  void call('node-redis', await nodeRedis.connect()).then(() => nodeRedis.destroy())
  const ioredis = new Redis(url, options)
  void call('ioredis', ioredis).then(() => ioredis.disconnect())
}
