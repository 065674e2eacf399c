/** Collections that a Redis client has written, as clients of HTTP and text see them. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { TextServer } from '../../src/protocols/text/index.ts'
import { httpServer } from '../protocols/http/harness.ts'
import { LineClient } from '../protocols/text/line-client.ts'
import { accessWith } from '../support/access.ts'
import { clientMemory } from '../support/client-memory.ts'
import { call } from '../support/http-client.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'

const test = suite('integration: collections')

/** A command that creates a collection, and its JSON form. */
const COLLECTIONS = [
  ['RPUSH list a b', '["a","b"]'],
  ['SADD set a', '["a"]'],
  ['HSET hash a 1', '{"a":"1"}'],
  ['ZADD sorted 2 b 1.5 a', '[{"member":"a","score":1.5},{"member":"b","score":2}]'],
  ['XADD stream 5-1 a 1 a 2', '[{"id":"5-1","fields":["a","1","a","2"]}]'],
] as const

const { cache, clock } = localCache()
const [http, resp] = [httpServer({ cache }), respClient({ cache })]
const text = new TextServer({
  access: accessWith(),
  cache,
  clock,
  logger: SILENT,
  observe: () => {},
  clientMemory: clientMemory(),
  maxClients: 10,
  idleTimeoutMs: 0,
})
const port = await http.listen('127.0.0.1', 0)
const addresses = [`127.0.0.1:${await resp.listen('127.0.0.1', 0)}`]
const redis = new JackdawClient({ addresses, connectTimeoutMs: 60_000, requestTimeoutMs: 60_000 })
const terminal = new LineClient(await text.listen('127.0.0.1', 0))

test.after(async () => {
  redis.destroy()
  terminal.close()
  await Promise.all([http.close(0), resp.close(0), text.close(0)])
})

for (const [command, json] of COLLECTIONS) {
  const words = command.split(' ')
  const key = words[1] as string
  test(`after ${command}, HTTP and text return JSON, and can only replace the whole value`, async () => {
    await redis.command(words)
    const refused = await call(port, `/incr/${key}`, { method: 'POST' })
    assert.is(`${refused.status} ${JSON.parse(refused.text).error.code}`, '409 wrong_type')
    assert.is((await call(port, `/v1/${key}?ttl=1h`, { method: 'PATCH' })).status, 204)
    for (const route of ['get', 'v1']) assert.is((await call(port, `/${route}/${key}`)).text.trim(), json)
    assert.equal(await terminal.send(`GET ${key}\nSET ${key} plain\nGET ${key}\n`).lines(3), [json, 'OK', 'plain'])
  })
}

test.run()
