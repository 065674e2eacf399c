import { Redis } from '@upstash/redis'

const cache = new Redis({ url: 'http://localhost:8080', token: 'the-password' })

await cache.set('user:7', 'Ada', { ex: 60 })
console.log(await cache.get('user:7')) // Ada
console.log(await cache.incr('visits')) // 1
for (const key of await cache.keys('user:*')) console.log(key) // user:7
