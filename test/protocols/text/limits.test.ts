/** Limits of the text server. Other clients must not be affected. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { TextServer, type TextServerOptions } from '../../../src/protocols/text/index.ts'
import { accessWith } from '../../support/access.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { FakeCache } from '../../support/fake-cache.ts'
import { FakeClock, SteppedClock } from '../../support/fake-clock.ts'
import { HOUR_MS, steady, until } from '../../support/until.ts'
import { LineClient } from './line-client.ts'

const test = suite('text server limits')

interface Running {
  readonly cache: FakeCache
  readonly server: TextServer
  readonly client: () => LineClient
}

async function withServer(
  options: Partial<TextServerOptions>,
  use: (running: Running) => Promise<void>,
): Promise<void> {
  const cache = new FakeCache({ maxKeyBytes: 64, maxValueBytes: 4 * 1024 * 1024 })
  const defaults = { maxClients: 10, clientMemory: clientMemory(), idleTimeoutMs: 0 }
  const server = new TextServer({
    access: accessWith(),
    cache,
    clock: new SystemClock(),
    logger: SILENT,
    observe: () => {},
    ...defaults,
    ...options,
  })
  const port = await server.listen('127.0.0.1', 0)
  const clients: LineClient[] = []
  const client = (): LineClient => {
    const made = new LineClient(port)
    clients.push(made)
    return made
  }
  try {
    await use({ cache, server, client })
  } finally {
    for (const made of clients) made.close()
    await server.close(100)
  }
}

test('clients over maxClients receive an error, and a free place can be used again', () =>
  withServer({ maxClients: 2 }, async ({ client, server }) => {
    const first = client()
    const second = client()
    assert.equal(await first.send('PING\n').lines(1), ['PONG'])
    assert.equal(await second.send('PING\n').lines(1), ['PONG'])
    const third = client().send('PING\nPING\n')
    assert.is(await third.rest(), 'ERROR: too many clients\n')
    assert.is(third.ended, 'closed')
    assert.equal(await first.send('PING\n').lines(1), ['PONG'])
    first.close()
    await until(() => server.stats().connections === 1)
    assert.equal(await client().send('PING\n').lines(1), ['PONG'])
    const { rejectedTotal, connectionsTotal } = server.stats()
    assert.equal({ rejectedTotal, connectionsTotal }, { rejectedTotal: 1, connectionsTotal: 3 })
  }))

test('an HTTP client is disconnected after its first line', () =>
  withServer({}, async ({ client }) => {
    for (const line of ['POST / HTTP/1.1', 'GET / HTTP/1.0', 'hOST: example.org']) {
      assert.is(await client().send(`${line}\r\nSET a 1\r\n`).rest(), 'ERROR: This is not an HTTP server\n')
    }
    const plain = client()
    assert.equal(await plain.send('GET a\nSET a is HTTP/1.1\nGET a\n').lines(3), [
      'ERROR: Key not found',
      'OK',
      'is HTTP/1.1',
    ])
  }))

test('a line over the limit is rejected once, and the next one is served', () =>
  withServer({}, async ({ client, cache, server }) => {
    const one = client()
    one.send('SET k ')
    const piece = Buffer.alloc(1024 * 1024, 'x')
    for (let i = 0; i < 20; i++) one.send(piece)
    one.send('\nPING\n')
    const [refusal, pong] = await one.lines(2)
    assert.match(refusal ?? '', /^ERROR: The line is longer than \d+ bytes$/)
    assert.is(pong, 'PONG')
    assert.is(cache.held.size, 0)
    assert.is(server.stats().commandsTotal.other, 1)
  }))

test('a line of the maximum length is served, with all of its key and value escaped', () =>
  withServer({}, async ({ client, cache }) => {
    const { maxKeyBytes, maxValueBytes } = cache.limits
    const one = client().send(`SET ${'\\n'.repeat(maxKeyBytes)} ${'\\n'.repeat(maxValueBytes)}\r\n`)
    assert.equal(await one.lines(1), ['OK'])
    assert.is(cache.held.get('\n'.repeat(maxKeyBytes))?.value.length, maxValueBytes)
  }))

test('commands of a client that does not read wait, and other clients are served', () =>
  withServer({}, async ({ client, cache, server }) => {
    cache.put('big', Buffer.alloc(100_000, 'x'))
    const slow = client()
    assert.equal(await slow.send('PING\n').lines(1), ['PONG'])
    slow.socket.pause()
    slow.send('GET big\n'.repeat(300))
    await until(() => cache.executed > 0)
    await steady(() => cache.executed)
    assert.ok(cache.executed < 300, `${cache.executed} executed for a client that reads nothing`)
    assert.ok(server.outputBytes >= 100_000)
    assert.equal(await client().send('PING\n').lines(1), ['PONG'])
    slow.socket.resume()
    await slow.until(() => slow.receivedBytes === 'PONG\n'.length + 300 * 100_001)
    assert.is(cache.executed, 300)
    await until(() => server.outputBytes === 0)
  }))

test('KEYS pauses while its client does not read, and ends with the connection', () =>
  withServer({}, async ({ client, cache }) => {
    for (let i = 0; i < 60_000; i++) cache.put(`${i}`.padStart(64, 'k'), '')
    cache.pageSize = 100
    const slow = client()
    slow.socket.pause()
    slow.send('KEYS\n')
    await until(() => cache.pagesServed > 0)
    await steady(() => cache.pagesServed)
    const stoodAt = cache.pagesServed
    if (stoodAt < 600) assert.is(cache.openScans, 1)
    slow.socket.destroy()
    await until(() => cache.openScans === 0)
  }))

test('KEYS requests one page at a time, also if its client catches up while a page is on its way', () =>
  withServer({}, async ({ client, cache, server }) => {
    cache.put('big', Buffer.alloc(50_000, 'x'))
    const slow = client()
    slow.socket.pause()
    const held: (() => void)[] = []
    const scan = cache.scan.bind(cache)
    cache.scan = (query) => {
      const { next, close } = scan(query)
      const nextUnlessBehind: typeof next = (done) =>
        setImmediate(() =>
          held.length > 0 || server.outputBytes >= 256 * 1024 ? held.push(() => next(done)) : next(done),
        )
      return { next: nextUnlessBehind, close }
    }
    slow.send('GET big\nKEYS\n'.repeat(1000))
    await until(() => held.length > 0)
    slow.socket.resume()
    await until(() => server.outputBytes === 0)
    const requested = await steady(() => held.length)
    slow.socket.destroy()
    for (const answer of held.splice(0)) answer()
    assert.is(requested, 1)
  }))

test('a client that sends more than its limit and reads nothing is disconnected and counted', () => {
  const memory = clientMemory({ connectionBytes: 512 * 1024 })
  return withServer({ clientMemory: memory }, async ({ client, cache, server }) => {
    cache.put('big', Buffer.alloc(4_000_000, 'x'))
    const slow = client()
    slow.socket.pause()
    slow.send('GET big\n'.repeat(100_000))
    await until(() => memory.evictedTotal === 1)
    slow.socket.resume()
    await until(() => slow.ended !== null)
    assert.is(slow.ended, 'reset')
    assert.equal(await client().send('PING\n').lines(1), ['PONG'])
    await until(() => server.stats().connections === 1)
  })
})

test('an incomplete line fails even without an idle timeout, unless it continues to arrive', async () => {
  const clock = new FakeClock()
  await withServer({ clock }, async ({ client, server }) => {
    const half = client().send('SET a x')
    const large = client().send('SET b ')
    const resting = client().send('PING\n')
    assert.equal(await resting.lines(1), ['PONG'])
    let sent = 18
    for (let at = 0; at < 10; at++) {
      if (at < 6) half.send('x')
      large.send('y'.repeat(100_000))
      sent += 100_000 + (at < 6 ? 1 : 0)
      await until(() => server.stats().readBytesTotal === sent)
      clock.advance(5_000)
    }
    clock.advance(2_000)
    assert.is(await half.rest(), 'ERROR: Timed out waiting for the end of the line\n')
    assert.equal(await large.send('\n').lines(1), ['OK'])
    assert.equal(await resting.send('PING\n').lines(1), ['PONG'])
    assert.is(server.stats().timeoutsTotal, 1)
  })
})

test('idle connections are closed, and used ones are not', async () => {
  const clock = new SteppedClock()
  await withServer({ clock, idleTimeoutMs: 200 }, async ({ client, server }) => {
    const idle = client()
    const lively = client()
    await until(() => server.stats().connections === 2)
    for (let i = 0; i < 8; i++) {
      assert.equal(await lively.send('PING\n').lines(1), ['PONG'])
      clock.advance(60)
    }
    assert.is(await idle.rest(), '')
    assert.is(idle.ended, 'closed')
    assert.is(lively.ended, null)
    assert.is(server.stats().timeoutsTotal, 1)
  })
})

test('an incomplete line fails, even if single bytes arrive', async () => {
  const clock = new SteppedClock()
  await withServer({ clock, idleTimeoutMs: 200 }, async ({ client, server }) => {
    const dripping = client()
    for (let sent = 1; sent <= 10; sent++) {
      dripping.send('x')
      await until(() => server.stats().readBytesTotal === sent)
      clock.advance(20)
    }
    assert.is(await dripping.rest(), 'ERROR: Timed out waiting for the end of the line\n')
  })
})

test('a client that waits for the cache is not idle', async () => {
  const clock = new SteppedClock()
  await withServer({ clock, idleTimeoutMs: 100 }, async ({ client, cache, server }) => {
    cache.put('k', 'v')
    cache.hold()
    const waiting = client().send('GET k\n')
    await until(() => cache.waiting === 1)
    clock.advance(300)
    cache.release()
    assert.equal(await waiting.send('PING\n').lines(2), ['v', 'PONG'])
    assert.is(server.stats().timeoutsTotal, 0)
  })
})

test('a client that does not read its response is disconnected after the idle timeout', async () => {
  const clock = new SteppedClock()
  await withServer({ clock, idleTimeoutMs: 200 }, async ({ client, cache, server }) => {
    cache.put('big', Buffer.alloc(4_000_000, 'x'))
    const slow = client()
    slow.socket.pause()
    slow.send('GET big\n'.repeat(5))
    await until(() => server.outputBytes > 0)
    await until(() => {
      clock.advance(200)
      return server.stats().timeoutsTotal === 1
    })
    await until(() => server.stats().connections === 0)
  })
})

test('EXIT ends a pipeline, and later commands are not executed', () =>
  withServer({}, async ({ client, cache }) => {
    const one = client().send('SET a 1\nEXIT\nSET b 2\n')
    one.send('SET c 3\n'.repeat(1000))
    assert.is(await one.rest(), 'OK\nGoodbye!\n')
    assert.is(one.ended, 'closed')
    assert.equal([...cache.held.keys()], ['a'])
  }))

test('a client that closes its side still receives its responses', () =>
  withServer({}, async ({ client, cache }) => {
    cache.later = true
    cache.put('k', 'v')
    const one = client()
    one.socket.end('GET k\nKEYS\nPING\n')
    assert.is(await one.rest(), 'v\nk\nPONG\n')
  }))

test('during the drain, busy connections are served, idle ones are closed, and new ones are accepted', () =>
  withServer({}, async ({ client, server, cache }) => {
    cache.put('k', 'v')
    const resting = client()
    assert.equal(await resting.send('PING\n').lines(1), ['PONG'])
    cache.hold()
    const busy = client().send('GET k\n')
    await until(() => cache.waiting === 1)
    server.drain()
    assert.is(await resting.rest(), '')
    assert.is(resting.ended, 'closed')
    assert.equal(await client().send('PING\n').lines(1), ['PONG'])
    cache.release()
    assert.equal(await busy.lines(1), ['v'])
  }))

test('close finishes current commands, closes idle connections, and aborts the rest after the grace period', () =>
  withServer({}, async ({ client, server, cache }) => {
    cache.put('k', 'v')
    const idle = client()
    assert.equal(await idle.send('PING\n').lines(1), ['PONG'])
    cache.hold()
    const busy = client().send('GET k\nGET k\n')
    await until(() => cache.waiting === 1)
    const closing = server.close(HOUR_MS)
    assert.is(await idle.rest(), '')
    cache.release()
    assert.is(await busy.rest(), 'v\n')
    await closing
  }))

test('close aborts commands after the grace period', () =>
  withServer({}, async ({ client, server, cache }) => {
    cache.hold()
    const stuck = client().send('KEYS\n')
    await until(() => cache.waiting === 1)
    await server.close(50)
    await until(() => stuck.ended !== null)
    assert.is(stuck.ended, 'reset')
    assert.is(cache.openScans, 0)
  }))

test('close works before listen, and a port in use is an error', async () => {
  await withServer({}, async ({ server }) => {
    assert.is(server.stats().connections, 0)
    const options = {
      clock: new SystemClock(),
      logger: SILENT,
      observe: () => {},
      clientMemory: clientMemory(),
      maxClients: 1,
      idleTimeoutMs: 0,
    }
    const first = new TextServer({ access: accessWith(), cache: new FakeCache(), ...options })
    const second = new TextServer({ access: accessWith(), cache: new FakeCache(), ...options })
    const port = await first.listen('127.0.0.1', 0)
    let code: unknown
    await second.listen('127.0.0.1', port).catch((error: { code?: string }) => {
      code = error.code
    })
    assert.is(code, 'EADDRINUSE')
    await second.close(10)
    await first.close(10)
  })
})

test.run()
