/** Every protocol server tells the cache when a client no longer waits for its response. */
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { SetRequest } from '../../src/cache/cache.ts'
import type { Operation, Outcome, Requester } from '../../src/cache/operation.ts'
import { CacheError, type Done } from '../../src/model/errors.ts'
import { FakeCache } from '../support/fake-cache.ts'
import { localCache } from '../support/local-cache.ts'
import { until } from '../support/until.ts'
import { withServer as withGrpc } from './grpc/running.ts'
import { httpServer } from './http/harness.ts'
import { startServer } from './resp/harness.ts'
import { withServer as withText } from './text/running.ts'

const test = suite('abandoned requests')

/** A cache that does not answer until the end, and records the requesters. */
class DeafCache extends FakeCache {
  readonly requesters: (Requester | null)[] = []
  readonly #dones: Done<never>[] = []

  override execute({ requester }: Operation, done: Done<Outcome>): void {
    this.requesters.push(requester)
    this.#dones.push(done)
  }

  end(): void {
    for (const done of this.#dones) done(new CacheError('TRY_AGAIN', 'the end of the test'), null)
  }

  override setMany(requests: readonly SetRequest[], done: Parameters<FakeCache['setMany']>[1]): void {
    this.requesters.push(requests[0]?.requester ?? null)
    this.#dones.push(done)
  }
}

/** Sends a request and closes its connection as soon as the cache has received the operation. */
async function askAndLeave(port: number, request: string, { requesters }: DeafCache): Promise<void> {
  const before = requesters.length
  const socket = connect(port, '127.0.0.1', () => socket.write(request))
  await until(() => requesters.length > before)
  const requester = requesters.at(-1)
  assert.equal([requester?.gone, requester?.hasGivenUp()], [false, false], request)
  socket.destroy()
  await until(() => requester?.gone === true)
  assert.ok(requester?.hasGivenUp(), request)
}

test('HTTP: the client closes the connection during a write', async () => {
  const cache = new DeafCache()
  const server = httpServer({ cache })
  try {
    const port = await server.listen('127.0.0.1', 0)
    const head = 'HTTP/1.1\r\nhost: a\r\n'
    const json = (body: string): string =>
      `${head}content-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`
    for (const request of [
      `PUT /v1/k ${head}content-length: 1\r\n\r\nv`,
      `DELETE /v1/k ${head}\r\n`,
      `POST /set ${json('{"k":1}')}`,
      `POST /keys ${json('{"key":"k","value":1}')}`,
      `DELETE /keys/k ${head}\r\n`,
    ])
      await askAndLeave(port, request, cache)
  } finally {
    // The connection of a waiting request is not read, and does not keep the process running.
    cache.end()
    await server.close(0)
  }
})

test('RESP: the client closes the connection during several commands', async () => {
  const { cache } = localCache()
  const deaf = new DeafCache()
  cache.select = () => cache
  cache.executeBatch = () => 0
  cache.execute = (operation, done) => deaf.execute(operation, done)
  const running = await startServer({ cache })
  try {
    await askAndLeave(running.port, 'SET k v\r\nSET other v\r\n', deaf)
    assert.equal(
      deaf.requesters.map((requester) => requester?.gone),
      [true, true],
    )
  } finally {
    deaf.end()
    await running.close()
  }
})

for (const mode of ['OFF', 'SKIP'])
  test(`RESP: a client that closes after CLIENT REPLY ${mode} has not given up`, async () => {
    const { cache } = localCache()
    const deaf = new DeafCache()
    cache.select = () => cache
    cache.execute = (operation, done) => deaf.execute(operation, done)
    const running = await startServer({ cache })
    try {
      connect(running.port, '127.0.0.1').end(`CLIENT REPLY ${mode}\r\nSET k v\r\n`)
      await until(() => deaf.requesters[0]?.gone === true)
      assert.not.ok(deaf.requesters[0]?.hasGivenUp())
    } finally {
      deaf.end()
      await running.close()
    }
  })

test('text: the client closes the connection', () => {
  const cache = new DeafCache()
  return withText(async ({ port }) => {
    await askAndLeave(port, 'SET k v\n', cache)
    cache.end()
  }, cache)
})

test('gRPC: the client cancels the call, or its deadline passes', () => {
  const cache = new DeafCache()
  return withGrpc({ cache }, async ({ client }) => {
    for (const [method, request] of [
      ['Set', { key: Buffer.from('k'), value: Buffer.from('v') }],
      ['Delete', { key: Buffer.from('other') }],
    ] as const) {
      // A deadline may pass before the call is sent, so it grows until the call has arrived.
      for (let ms = 50; cache.requesters.length === 0; ms *= 2)
        await client.call(method, request, { deadline: Date.now() + ms })
      const requester = cache.requesters.splice(0).at(-1)
      assert.ok(requester !== undefined && requester !== null)
      await until(() => requester.gone && requester.hasGivenUp())
    }
  })
})

test.run()
