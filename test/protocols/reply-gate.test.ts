/** Each protocol holds the reply to a write at the reply gate, and answers reads meanwhile. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Condition, Op } from '../../src/cache/operation.ts'
import { Outlet } from '../../src/model/reply-gate.ts'
import { SLAB_BYTES } from '../../src/protocols/resp/reply-buffer-pool.ts'
import { UserCache } from '../../src/requests/user-cache.ts'
import { accessWith, userWith } from '../support/access.ts'
import type { FakeCache } from '../support/fake-cache.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { call } from '../support/http-client.ts'
import { localCache } from '../support/local-cache.ts'
import { ask, deleteOf, getOf, operationOf, setOf } from '../support/operations.ts'
import { until } from '../support/until.ts'
import { withServer as withGrpc } from './grpc/running.ts'
import { httpServer } from './http/harness.ts'
import { bulks, type Client, type Running, startServer } from './resp/harness.ts'
import { withServer as withText } from './text/running.ts'

const test = suite('reply gate in the protocols')

/** A cache whose stream is behind until the test lets it pass. Its clock stands still. */
class Held {
  readonly #clock = new FakeClock()
  readonly #stream = new Outlet(0, () => {})
  readonly cache = localCache({ clock: this.#clock, stream: this.#stream }).cache
  resp!: Running
  reader!: Client
  httpPort = 0

  /** `write` must create the key `k`. Its reply must not arrive before the stream has passed. */
  async expectHeld(write: () => Promise<unknown>): Promise<void> {
    let isAnswered = false
    this.#stream.written++
    const reply = write().then(() => (isAnswered = true))
    await until(async () => (await this.#http('/v1/k')) === 200, 'a read to see the write')
    await this.reader.ask('EXISTS k\nGET missing', ':1\r\n$-1\r\n')
    await this.#http('/v1/k')
    assert.not.ok(isAnswered, 'the reply has not waited')
    this.#clock.advance(0)
    this.#stream.passed(this.#stream.written, true)
    await reply
    await this.reader.ask('DEL k', ':1\r\n')
  }

  async #http(path: string): Promise<number> {
    return (await call(this.httpPort, path)).status
  }
}

async function withHeld(use: (held: Held) => Promise<void>): Promise<void> {
  const held = new Held()
  held.resp = await startServer({ cache: held.cache })
  const http = httpServer({ cache: held.cache, commands: held.resp.resp.commands })
  try {
    held.reader = await held.resp.client()
    held.httpPort = await http.listen('127.0.0.1', 0)
    await use(held)
  } finally {
    await http.close(100)
    await held.resp.close()
  }
}

test('RESP: commands, transactions and scripts', () =>
  withHeld(async (held) => {
    const client = await held.resp.client()
    await held.expectHeld(() => client.ask('SET k v', '+OK\r\n'))
    await held.expectHeld(() => client.ask('INCR k\nPING', ':1\r\n+PONG\r\n'))
    await held.expectHeld(() => client.ask('MSET k v l w', '+OK\r\n'))
    await held.expectHeld(() => client.ask('MULTI\nSET k v\nEXEC', '+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n'))
    await held.expectHeld(() => client.ask(`EVAL "return redis.call('INCR',KEYS[1])" 1 k`, ':1\r\n'))
    await held.expectHeld(() => client.ask('SET k v\nQUIT', '+OK\r\n+OK\r\n'))
  }))

test('RESP: a blocked command that another client wakes', () =>
  withHeld(async (held) => {
    const [blocked, pusher] = [await held.resp.client(), await held.resp.client()]
    const moved = blocked.ask('BLMOVE jobs k LEFT LEFT 0', '$1\r\na\r\n')
    await held.reader.ask('PING', '+PONG\r\n')
    await held.expectHeld(() => {
      pusher.socket.write(bulks('RPUSH', 'jobs', 'a'))
      return moved
    })
  }))

test('RESP: long replies behind a write keep their order', () =>
  withHeld(async (held) => {
    const client = await held.resp.client()
    const value = 'v'.repeat(2 * SLAB_BYTES)
    await client.ask(`SET long ${value.slice(SLAB_BYTES * 1.5)}`, '+OK\r\n')
    await client.ask(`SETRANGE long ${value.length - 1} v`, `:${value.length}\r\n`)
    const long = `$${value.length}\r\n${value.slice(SLAB_BYTES * 1.5).padEnd(value.length - 1, '\0')}v\r\n`
    await held.expectHeld(() => client.ask('SET k v\nGET long\nGET long\nINCR after', `+OK\r\n${long}${long}:1\r\n`))
  }))

test('HTTP: routes and commands', () =>
  withHeld(async (held) => {
    const port = held.httpPort
    await held.expectHeld(() => call(port, '/v1/k', { method: 'PUT', body: 'v' }))
    await held.expectHeld(() => call(port, '/set', { body: '{"k":1,"l":2}' }))
    await held.expectHeld(() => call(port, '/', { body: '["SET","k","v"]' }))
    await held.expectHeld(() => call(port, '/pipeline', { body: '[["SET","k","v"],["GET","k"]]' }))
  }))

test('gRPC', () =>
  withHeld((held) =>
    withGrpc({ cache: held.cache }, ({ client }) =>
      held.expectHeld(() => client.call('Set', { key: Buffer.from('k'), value: Buffer.from('v') })),
    ),
  ))

test('text', () =>
  withHeld((held) =>
    withText(
      ({ client }) =>
        held.expectHeld(() => {
          client.send('SET k v\n')
          return client.lines(1)
        }),
      held.cache as unknown as FakeCache,
    ),
  ))

test('HTTP, gRPC and text: a held reply has the outcome of its own write, whatever is executed meanwhile', () => {
  const outcomesOf = (isHeld: boolean): unknown[] => {
    const clock = new FakeClock()
    const stream = new Outlet(0, () => {})
    const cache = new UserCache(localCache({ clock, stream }).cache, accessWith(), userWith('allkeys +@all'), () => {})
    if (isHeld) stream.written++
    const writes = [
      setOf('k', '5'),
      operationOf(Op.Increment, 'k', '1'),
      operationOf(Op.Increment, 'k', '10'),
      setOf('k', 'refused', { condition: Condition.IfAbsent }),
      setOf('k', 'text'),
      operationOf(Op.Increment, 'k', '1'),
      deleteOf('k'),
      deleteOf('k'),
    ].map((operation) => ask(cache, operation))
    assert.is(ask(cache, getOf('missing')).state, 'done')
    clock.advance(0)
    for (const { times } of writes) assert.is(times, isHeld ? 0 : 1)
    stream.passed(stream.written, true)
    return writes.map(({ state, told }) => [state, told])
  }
  assert.equal(outcomesOf(true), outcomesOf(false))
})

test.run()
