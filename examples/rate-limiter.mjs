// Ten requests a minute for each client address, counted over all processes of an application.
//
//   npm install express ioredis rate-limiter-flexible
//   node rate-limiter.mjs
//   curl 'localhost:3000/?[1-11]'
import express from 'express'
import { Redis } from 'ioredis'
import { RateLimiterRedis } from 'rate-limiter-flexible'

const storeClient = new Redis(process.env.CACHE_URL ?? 'redis://127.0.0.1:6379', {
  commandTimeout: 5000,
  socketTimeout: 5000,
  // Reconnects before a member stops.
  maintEndpointType: 'none',
})
const limiter = new RateLimiterRedis({ storeClient, points: 10, duration: 60 })

async function limit(request, response, next) {
  try {
    // Behind a proxy, `request.ip` needs the setting `trust proxy` of Express.
    await limiter.consume(request.ip)
    next()
  } catch (refusal) {
    if (refusal instanceof Error) throw refusal
    response.set('retry-after', Math.ceil(refusal.msBeforeNext / 1000)).sendStatus(429)
  }
}

const app = express()
app.get('/', limit, (_request, response) => response.send('Hello\n'))
app.listen(process.env.PORT ?? 3000)
