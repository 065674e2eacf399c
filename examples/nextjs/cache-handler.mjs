// A cache handler for 'use cache' of Next.js 16. Each tag has a key with the time of its last
// invalidation, and older entries are misses. The clocks of the application's machines must agree.
import { Redis } from 'ioredis'

const cache = new Redis(process.env.CACHE_URL ?? 'redis://127.0.0.1:6379', {
  lazyConnect: true,
  commandTimeout: 5000,
  socketTimeout: 5000,
  // Reconnects before a member stops.
  maintEndpointType: 'none',
})
// Tags must live as long as entries.
const MAX_TTL_SECONDS = 86_400
// Next.js expects that a read waits for an unfinished write of the same key.
const writes = new Map()

async function invalidatedAt(tags) {
  const times = await Promise.all(tags.map((tag) => cache.get(`next:tag:${tag}`)))
  return Math.max(0, ...times.map(Number))
}

async function read(key, softTags) {
  await writes.get(key)
  const entry = JSON.parse(await cache.get(`next:entry:${key}`))
  if (entry === null || entry.timestamp <= (await invalidatedAt([...entry.tags, ...softTags]))) return undefined
  return { ...entry, value: new Response(Buffer.from(entry.value, 'base64')).body }
}

async function write(key, pendingEntry) {
  const entry = await pendingEntry
  const value = Buffer.from(await new Response(entry.value).arrayBuffer()).toString('base64')
  const ttl = Math.ceil(Math.min(entry.expire, MAX_TTL_SECONDS))
  if (ttl > 0) await cache.set(`next:entry:${key}`, JSON.stringify({ ...entry, value }), 'EX', ttl)
}

export default {
  // If the cache cannot be reached, Next.js computes the value.
  get: (key, softTags) => read(key, softTags).catch(console.error),
  async set(key, pendingEntry) {
    writes.set(key, write(key, pendingEntry).catch(console.error))
    await writes.get(key)
    writes.delete(key)
  },
  async updateTags(tags) {
    await Promise.all(tags.map((tag) => cache.set(`next:tag:${tag}`, Date.now(), 'EX', MAX_TTL_SECONDS)))
  },
  // `get` checks all tags, so there is no local state to ask or to refresh.
  getExpiration: async () => Number.POSITIVE_INFINITY,
  async refreshTags() {},
}
