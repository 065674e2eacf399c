import { JackdawClient } from 'jackdaw-client'

const cache = new JackdawClient({ addresses: ['localhost:6379'] })

await cache.set('user:7', 'Ada', { ttlMs: 60_000 })
console.log(await cache.getText('user:7')) // Ada
console.log(await cache.increment('visits')) // 1
for await (const key of cache.search({ prefix: 'user:' })) console.log(key) // user:7

await cache.close()
