/** The client with a real RESP server that has users. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  AccessDeniedError,
  type ClientOptions,
  type Credentials,
  JackdawClient,
  type JackdawError,
} from '../../packages/client/src/index.ts'
import { accessWith } from '../support/access.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'
import { PATIENT_CLIENT } from '../support/until.ts'

const test = suite('client: permissions')

const USERS = `
user default off
user web on >web-password ~session:* +@read +@write -@dangerous
`

/** `use` gets a function that opens a client. */
async function scene(use: (open: (auth?: Credentials) => JackdawClient) => Promise<void>): Promise<void> {
  const server = respClient({ cache: localCache().cache, access: accessWith(USERS) })
  const addresses = [`127.0.0.1:${await server.listen('127.0.0.1', 0)}`]
  const clients: JackdawClient[] = []
  try {
    await use((auth) => {
      const options: ClientOptions = auth === undefined ? { addresses } : { addresses, auth }
      const client = new JackdawClient({ ...PATIENT_CLIENT, ...options })
      clients.push(client)
      return client
    })
  } finally {
    for (const client of clients) client.destroy()
    await server.close(0)
  }
}

/** Returns the class and the first word of the error. */
async function refusalOf(call: Promise<unknown>): Promise<string> {
  const error = await call.then(
    () => null,
    (cause: JackdawError) => cause,
  )
  return error instanceof AccessDeniedError ? error.replyCode : String(error)
}

test('a user needs no other permissions than those of its calls', () =>
  scene(async (open) => {
    const client = open({ username: 'web', password: 'web-password' })
    assert.is(await client.set('session:1', 'v', { ttlMs: 5000 }), true)
    assert.is(await client.getText('session:1'), 'v')
    assert.is(await client.increment('session:n'), 1)
    const keys: string[] = []
    for await (const key of client.search()) keys.push(key)
    assert.equal(keys, ['session:1', 'session:n'])
    assert.is(await refusalOf(client.get('other')), 'NOPERM')
    assert.is(await refusalOf(client.flush()), 'NOPERM')
    assert.is(client.counters().retries, 0)
  }))

test('a missing and a wrong login are refused', () =>
  scene(async (open) => {
    assert.is(await refusalOf(open().get('session:1')), 'NOAUTH')
    assert.is(await refusalOf(open({ password: 'web-password' }).get('session:1')), 'WRONGPASS')
    assert.is(await refusalOf(open({ username: 'web', password: 'wrong' }).get('session:1')), 'WRONGPASS')
  }))

test.run()
