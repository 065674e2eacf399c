import { JackdawClient } from 'jackdaw-client'

const cache = new JackdawClient({ addresses: ['localhost:6379'], near: ['product:'] })
await cache.setJson('product:1', { price: 5 })

// After the first reads, the value comes from the memory of this process.
while (cache.counters().nearHits < 1000) await cache.getJson('product:1')

await cache.setJson('product:1', { price: 6 })
console.log(await cache.getJson('product:1')) // { price: 6 }
await cache.close()
