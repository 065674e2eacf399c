import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CacheError } from '../../../../src/model/errors.ts'
import { FakeCache } from '../../../support/fake-cache.ts'
import { call } from '../../../support/http-client.ts'
import { httpServer } from '../harness.ts'

const test = suite('invalidation routes')

test('POST /invalidate deletes the keys with a prefix, or counts them', async () => {
  const cache = new FakeCache()
  const server = httpServer({ cache })
  try {
    const port = await server.listen('127.0.0.1', 0)
    const ask = async (query: string): Promise<string> => {
      const { status, text } = await call(port, `/invalidate${query}`, { method: 'POST' })
      return `${status} ${status < 400 ? text : JSON.parse(text).error.code}`
    }
    for (const key of ['user:1', 'user:2', 'cart:1']) cache.put(key, 'v')
    assert.is(await ask('?prefix=user%3A&dryrun=true'), '200 {"keys":2}')
    assert.match(await ask('?prefix=user:*'), /^200 .*"hint":"a prefix is not a pattern/)
    assert.is(cache.held.size, 3)
    assert.is(await ask('?prefix=user:'), '204 ')
    assert.equal([...cache.held.keys()], ['cart:1'])
    cache.unreached = ['b']
    assert.is(await ask('?prefix=user:'), '200 {"unreached":["b"]}')
    assert.is(await ask(''), '400 query_invalid')
    assert.is(await ask('?prefix=a&dryrun=1'), '400 query_invalid')
    cache.failure = new CacheError('TRY_AGAIN', 'nobody')
    assert.is(await ask('?prefix=user:'), '503 try_again')
  } finally {
    await server.close(0)
  }
})

test.run()
