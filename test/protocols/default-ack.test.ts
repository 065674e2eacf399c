/** The option `ack`: each protocol applies it to writes whose client names no other setting. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode } from '../../src/cache/operation.ts'
import { FakeCache } from '../support/fake-cache.ts'
import { call } from '../support/http-client.ts'
import { localCache } from '../support/local-cache.ts'
import { withServer as withGrpc } from './grpc/running.ts'
import { httpServer } from './http/harness.ts'
import { startServer } from './resp/harness.ts'
import { withServer as withText } from './text/running.ts'

const test = suite('default acknowledgement')

const { All, Local } = AckMode

/** Sets the default, and returns the list that gets the setting of each operation. */
function listen(cache: FakeCache): AckMode[] {
  const heard: AckMode[] = []
  cache.ack = All
  cache.before = ({ ack }) => heard.push(ack)
  return heard
}

test('HTTP', async () => {
  const cache = new FakeCache()
  const heard = listen(cache)
  const server = httpServer({ cache })
  try {
    const port = await server.listen('127.0.0.1', 0)
    await call(port, '/keys', { body: '{"key":"k","value":1}' })
    await call(port, '/v1/k', { method: 'PUT', body: 'v' })
    await call(port, '/v1/k', { method: 'DELETE' })
    await call(port, '/v1/k?ack=local', { method: 'PUT', body: 'v' })
    assert.equal(heard, [All, All, All, Local])
  } finally {
    await server.close(100)
  }
})

test('gRPC', () =>
  withGrpc({}, async ({ client, cache }) => {
    const heard = listen(cache)
    const key = Buffer.from('k')
    await client.call('Delete', { key })
    await client.call('Delete', { key, ack: 'ACK_LOCAL' })
    assert.equal(heard, [All, Local])
  }))

test('text', () =>
  withText(async ({ client, cache }) => {
    const heard = listen(cache)
    client.send('SET k v\nGET k\nDELETE k\n')
    await client.lines(3)
    assert.equal(heard, [All, Local, All])
  }))

test('RESP: RESET restores the default', async () => {
  const running = await startServer({ cache: Object.assign(localCache().cache.select(0), { ack: All }) })
  try {
    const client = await running.client()
    await client.ask('CLIENT ACK\nCLIENT ACK local\nRESET\nCLIENT ACK', '$3\r\nall\r\n+OK\r\n+RESET\r\n$3\r\nall\r\n')
  } finally {
    await running.close()
  }
})

test('RESP: commands and scripts that only read need no replica', async () => {
  const running = await startServer({ cache: Object.assign(localCache().cache.select(0), { ack: All }) })
  try {
    const client = await running.client()
    await client.ask('PFCOUNT a\nXREAD STREAMS a b 0 0\nEVAL_RO "return 1" 1 a', ':0\r\n*-1\r\n:1\r\n')
    await client.ask('PFADD a', '-NOREPLICAS Not enough good replicas to write.\r\n')
  } finally {
    await running.close()
  }
})

test.run()
