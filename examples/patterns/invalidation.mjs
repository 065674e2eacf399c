import { JackdawClient } from 'jackdaw-client'

const cache = new JackdawClient({ addresses: ['localhost:6379'] })
await cache.set('page:home', 'Tea and cups', { tags: ['product:881', 'product:882'] })
await cache.getOrSet('page:cups', () => 'Cups', { tags: ['product:882'] })

await cache.invalidateTags(['product:881'])
console.log(await cache.getText('page:home'), await cache.getText('page:cups')) // null Cups

await cache.invalidatePrefix('page:')
console.log(await cache.getText('page:cups')) // null
await cache.close()
