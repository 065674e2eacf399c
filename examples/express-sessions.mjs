// Sessions that all processes of an Express application share.
//
//   npm install express express-session connect-redis redis
//   SESSION_SECRET=change-me node express-sessions.mjs
//   curl -b cookies -c cookies localhost:3000/visits
import { RedisStore } from 'connect-redis'
import express from 'express'
import session from 'express-session'
import { createClient } from 'redis'

// Without a listener for errors, the process would end when a member closes the connection.
const client = await createClient({ url: process.env.CACHE_URL ?? 'redis://127.0.0.1:6379' })
  .on('error', console.error)
  .connect()

const app = express()
app.use(
  session({
    store: new RedisStore({ client }),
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
