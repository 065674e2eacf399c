import { once } from 'node:events'
import { type ClientHttp2Session, connect } from 'node:http2'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CALL_BYTES } from '../../../src/protocols/grpc/call-memory.ts'
import { clientMemory, withTimersOf } from '../../support/client-memory.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { CACHE, withServer } from './running.ts'

const test = suite('gRPC call limit')

/** Begins calls whose requests never arrive. */
function begin(session: ClientHttp2Session, method: string, count: number) {
  const headers = { ':method': 'POST', ':path': `/${CACHE}/${method}`, 'content-type': 'application/grpc' }
  return Array.from({ length: count }, () => session.request(headers).on('error', () => {}))
}

/** Returns the limit of a connection, once the server has handled its earlier frames. */
async function limitOf(session: ClientHttp2Session): Promise<number | undefined> {
  for (let i = 0; i < 2; i++) await new Promise((resolve) => session.ping(resolve))
  return session.remoteSettings.maxConcurrentStreams
}

test('above the limit, a connection gets its share and its streams, until the load has ended', () => {
  const clock = new FakeClock()
  const options = { clock: withTimersOf(clock), clientMemory: clientMemory({ executionBytes: 18 * CALL_BYTES }) }
  return withServer(options, async ({ port }) => {
    const [first, second] = [connect(`http://127.0.0.1:${port}`), connect(`http://127.0.0.1:${port}`)]
    try {
      await Promise.all([once(first, 'remoteSettings'), once(second, 'remoteSettings')])
      const calls = begin(first, 'Get', 8)
      assert.is(await limitOf(first), 100)
      begin(second, 'Watch', 1)
      assert.is(await limitOf(second), 100)
      let changes = 0
      second.on('remoteSettings', () => changes++)
      const burst = begin(second, 'Get', 50)
      // Half of 9 calls, rounded up so that no share is 0, and the stream.
      assert.is(await limitOf(second), 6)
      clock.advance(10_000)
      assert.is(await limitOf(second), 6)
      assert.equal([burst.filter(({ closed }) => !closed).length, changes], [5, 1])
      for (const call of [...calls, ...burst]) call.destroy()
      await Promise.all([limitOf(first), limitOf(second)])
      clock.advance(4000)
      assert.is(await limitOf(second), 100)
      // A limit can begin again, and a short peak in each period is enough to keep it.
      for (const count of [20, 5, 5]) {
        const peak = begin(second, 'Get', count)
        await limitOf(second)
        for (const call of peak) call.destroy()
        await limitOf(second)
        begin(first, 'Get', 1)
        await limitOf(first)
        clock.advance(2000)
        assert.is(await limitOf(second), 6)
      }
    } finally {
      first.destroy()
      second.destroy()
    }
  })
})

test('a share with many streams is not above the usual limit of a connection', () => {
  const memory = clientMemory({ executionBytes: 120 * CALL_BYTES })
  return withServer({ clock: withTimersOf(new FakeClock()), clientMemory: memory }, async ({ port }) => {
    const session = connect(`http://127.0.0.1:${port}`)
    await once(session, 'remoteSettings')
    begin(session, 'Watch', 61)
    assert.is(await limitOf(session).finally(() => session.destroy()), 100)
  })
})

test.run()
