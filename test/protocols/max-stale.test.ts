/**
 * The maximum staleness of reads: each protocol passes it with reads only, and rejects invalid
 * values.
 */
import { status } from '@grpc/grpc-js'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Operation } from '../../src/cache/operation.ts'
import { FakeCache } from '../support/fake-cache.ts'
import { call } from '../support/http-client.ts'
import { localCache } from '../support/local-cache.ts'
import type { Failure } from './grpc/grpc-client.ts'
import { withServer as withGrpc } from './grpc/running.ts'
import { httpServer } from './http/harness.ts'
import { startServer } from './resp/harness.ts'
import { withServer as withText } from './text/running.ts'

const test = suite('maximum staleness')

test('HTTP: max-stale is a duration of at most a day, on every route that reads one key', async () => {
  const cache = new FakeCache()
  cache.put('k', 'v')
  cache.maxStaleMs = 700
  const heard: number[] = []
  cache.before = ({ maxStaleMs }) => heard.push(maxStaleMs)
  const server = httpServer({ cache })
  try {
    const port = await server.listen('127.0.0.1', 0)
    for (const path of ['/get/k', '/keys/k', '/v1/keys/k', '/v1/k']) {
      for (const [text, ms] of [
        ['', 700],
        ['?max-stale=0', 0],
        ['?max-stale=250ms', 250],
        ['?max-stale=2', 2000],
        ['?max-stale=1d', 86_400_000],
      ] as const) {
        assert.is((await call(port, `${path}${text}`)).status, 200, path + text)
        assert.is(heard.pop(), ms, path + text)
      }
      for (const text of ['', '-1', 'x', '25h', '1e9']) {
        const { status: answered, text: body } = await call(port, `${path}?max-stale=${text}`)
        assert.equal([answered, JSON.parse(body).error.code], [400, 'query_invalid'], path + text)
      }
    }
    assert.equal(heard, [])
  } finally {
    await server.close(100)
  }
})

test('gRPC: max_stale_ms of Get is at most a day', () =>
  withGrpc({}, async ({ client, cache }) => {
    const heard: number[] = []
    cache.put('k', 'v')
    cache.maxStaleMs = 700
    cache.before = ({ maxStaleMs }) => heard.push(maxStaleMs)
    const key = Buffer.from('k')
    await client.call('Get', { key })
    await client.call('Get', { key, max_stale_ms: 0 })
    await client.call('GetMany', { keys: [key] })
    await client.call('Get', { key, max_stale_ms: 250 })
    const { code } = await client.call<Failure>('Get', { key, max_stale_ms: 86_400_001 })
    assert.equal([heard, code], [[700, 0, 700, 250], status.INVALID_ARGUMENT])
  }))

test('text: GET has the limit of the member, unless it ends with PRIMARY', () =>
  withText(async ({ client, cache }) => {
    const heard: number[] = []
    cache.maxStaleMs = 700
    cache.before = ({ maxStaleMs }) => heard.push(maxStaleMs)
    client.send('SET k v\nGET k primary \nGET k\nGET k PRIMARY x\nDELETE k PRIMARY\n')
    const replies = (await client.lines(5)).map((line) => line.slice(0, 5))
    assert.equal(replies, ['OK', 'v', 'v', 'ERROR', 'ERROR'])
    assert.equal(heard, [0, 0, 700])
  }))

test('RESP: READONLY allows 1 s if the member has no limit', async () => {
  const running = await startServer()
  try {
    await (await running.client()).ask('CLIENT MAXSTALE\nREADONLY\nCLIENT MAXSTALE', ':0\r\n+OK\r\n:1000\r\n')
  } finally {
    await running.close()
  }
})

test("RESP: a connection has the member's limit or its own, except for reads that must be current", async () => {
  const cache = Object.assign(localCache().cache, { maxStaleMs: 700 })
  const batched: number[] = []
  const heard: string[] = []
  const told = ({ code, maxStaleMs }: Operation): void => {
    heard.push(`${code}:${maxStaleMs}`)
  }
  const { execute, transact } = cache
  cache.select = () => cache
  cache.executeBatch = ({ maxStaleMs }) => {
    batched.push(maxStaleMs)
    return 0
  }
  cache.execute = (operation, done) => {
    told(operation)
    execute.call(cache, operation, done)
  }
  cache.transact = (operations, each, done) => {
    for (const operation of operations) told(operation)
    transact.call(cache, operations, each, done)
  }
  const running = await startServer({ cache })
  try {
    const client = await running.client()
    const get = async (command: string, reply: string): Promise<void> =>
      client.ask(`${command}\nGET k`, `${reply}$-1\r\n`)
    await get('CLIENT MAXSTALE', ':700\r\n')
    await get('READWRITE', '+OK\r\n')
    await get('READONLY', '+OK\r\n')
    await get('CLIENT MAXSTALE', ':700\r\n')
    await get('CLIENT MAXSTALE 50', '+OK\r\n')
    await get('READWRITE', '+OK\r\n')
    await get('CLIENT MAXSTALE 86400000', '+OK\r\n')
    await get('RESET', '+RESET\r\n')
    assert.equal(heard.splice(0), ['1:700', '1:0', '1:700', '1:700', '1:50', '1:0', '1:86400000', '1:700'])
    // Only the format of client libraries is parsed in batches.
    client.send('*2\r\n$3\r\nGET\r\n$1\r\nk\r\n')
    await client.expect('$-1\r\n')
    assert.equal(heard.splice(0), ['1:700'])
    await client.ask(
      'READONLY\nSET k v\nGETDEL k\nMGET a b\nSTRLEN k',
      '+OK\r\n+OK\r\n$1\r\nv\r\n*2\r\n$-1\r\n$-1\r\n:0\r\n',
    )
    assert.equal(heard.splice(0), ['2:0', '3:0', '1:700', '1:700', '1:700'])
    assert.equal(batched, [700, 700])
    await client.ask('MULTI\nGET k\nGET l\nEXEC', '+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$-1\r\n$-1\r\n')
    assert.equal(heard.splice(0), ['1:700', '1:700'])
    await client.ask('MULTI\nGET k\nDEL l\nEXEC', '+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$-1\r\n:0\r\n')
    assert.equal(heard.splice(0), ['1:0', '3:0'])
    await get('WATCH k', '+OK\r\n')
    await get('UNWATCH', '+OK\r\n')
    await get('CLIENT TRACKING ON BCAST', '+OK\r\n')
    assert.equal(heard.splice(0), ['1:0', '1:0', '1:700', '1:0'])
    const refusal = '-ERR MAXSTALE must be a whole number of milliseconds from 0 to 86400000\r\n'
    await client.ask(
      'CLIENT MAXSTALE x\nCLIENT MAXSTALE -1\nCLIENT MAXSTALE 86400001\nCLIENT MAXSTALE 1 2',
      refusal.repeat(4),
    )
  } finally {
    await running.close()
  }
})

test.run()
