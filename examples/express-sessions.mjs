// Sessions that all processes of an Express application share.
//
//   npm install express express-session connect-redis redis
//   SESSION_SECRET=change-me node express-sessions.mjs
//   curl -b cookies -c cookies localhost:3000/visits
import { setTimeout as sleep } from 'node:timers/promises'
import { RedisStore } from 'connect-redis'
import express from 'express'
import session from 'express-session'
import { createClient } from 'redis'

function connect() {
  const client = createClient({ url: process.env.CACHE_URL ?? 'redis://127.0.0.1:6379' })
  // Without a listener for errors, the process would end when a member closes the connection.
  client.on('error', console.error).connect().catch(console.error)
  return client
}

const store = new RedisStore({ client: connect() })
const app = express()
app.use(
  session({
    store,
    secret: process.env.SESSION_SECRET,
    resave: false,
    saveUninitialized: false,
    cookie: { maxAge: 3_600_000, sameSite: 'lax' },
  }),
)
app.get('/visits', ({ session }, response) => {
  session.visits = (session.visits ?? 0) + 1
  response.json(session.visits)
})
app.post('/logout', ({ session }, response, next) =>
  session.destroy((error) => (error ? next(error) : response.sendStatus(204))),
)
app.listen(process.env.PORT ?? 3000)

// Replace a client that does not answer within 5 s. node-redis 6.4 has no reply timeout,
// so it would keep waiting for a pod on a failed node.
while (true) {
  await sleep(1000)
  if (await Promise.race([store.client.ping().catch(console.error), sleep(5000)])) continue
  store.client.destroy()
  store.client = connect()
}
