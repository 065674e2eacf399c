// A page cache, sessions and BullMQ on one store. Only the pages, in database 1, are evicted.
//
//   jackdaw dev --profile store --evictable-databases 1
//   npm install express express-session connect-redis redis bullmq ioredis
//   SESSION_SECRET=change-me node one-release.mjs
//   curl localhost:3000/products/7
//   curl -b cookies -c cookies -X POST localhost:3000/orders
//   curl -b cookies localhost:3000/orders
//
// With Helm: --set profile=store --set options.evictableDatabases=1
import { Queue, Worker } from 'bullmq'
import { RedisStore } from 'connect-redis'
import express from 'express'
import session from 'express-session'
import Redis from 'ioredis'
import { createClient } from 'redis'

const url = process.env.CACHE_URL ?? 'redis://127.0.0.1:6379'
const pages = new Redis(url, { db: 1 }).on('error', console.error)
const connection = new Redis(url, { maxRetriesPerRequest: null }).on('error', console.error)
const sessions = await createClient({ url }).on('error', console.error).connect()

// Finished jobs are never evicted either, so let BullMQ remove them.
const defaultJobOptions = { removeOnComplete: 1000, removeOnFail: 1000 }
const orders = new Queue('orders', { connection, defaultJobOptions }).on('error', console.error)
new Worker('orders', async (job) => `order ${job.id} is shipped`, { connection }).on('error', console.error)

const app = express()
app.get('/products/:id', async ({ params, path }, response) => {
  let page = await pages.get(path)
  if (page === null) {
    page = `Product ${params.id}, rendered at ${Date.now()}`.padEnd(20_000)
    await pages.set(path, page, 'EX', 3600)
  }
  response.type('text').send(page)
})
app.use(
  session({
    store: new RedisStore({ client: sessions }),
    secret: process.env.SESSION_SECRET,
    resave: false,
    saveUninitialized: false,
    cookie: { maxAge: 3_600_000, sameSite: 'lax' },
  }),
)
app.post('/orders', async ({ session }, response) => {
  const job = await orders.add('ship', {})
  session.orders = [...(session.orders ?? []), job.id]
  response.json(job.id)
})
app.get('/orders', async ({ session }, response) => {
  response.json(await Promise.all((session.orders ?? []).map((id) => orders.getJobState(id))))
})
app.listen(process.env.PORT ?? 3000)
