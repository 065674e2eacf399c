/** Exchanges over real sockets on loopback. */
import { once } from 'node:events'
import { createConnection, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseAddress } from '../../src/lib/address.ts'
import { SystemClock } from '../../src/lib/clock.ts'
import { TcpExchanges, type TcpOptions } from '../../src/transport/tcp.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { freePorts } from '../support/free-ports.ts'
import { PATIENCE_MS, until } from '../support/until.ts'

const test = suite('tcp')

const MIB = 1024 * 1024

async function open(options: Partial<TcpOptions> = {}): Promise<TcpExchanges> {
  const exchanges = new TcpExchanges({
    host: '127.0.0.1',
    port: 0,
    clock: new SystemClock(),
    inboundTimeoutMs: PATIENCE_MS,
    ...options,
  })
  await exchanges.listen()
  return exchanges
}

interface Outcome {
  readonly error: Error | null
  readonly response: Buffer | null
}

function ask(from: TcpExchanges, to: string, message: Buffer): Promise<Outcome> {
  // Timers of the clock do not keep the process running, so the test needs its own.
  const hold = setTimeout(() => {}, 2 * PATIENCE_MS)
  return new Promise((resolve) => {
    from.exchange(to, message, PATIENCE_MS, (error, response) => {
      clearTimeout(hold)
      resolve({ error, response })
    })
  })
}

async function raw(to: TcpExchanges): Promise<Socket> {
  const { host, port } = parseAddress(to.address()) as { host: string; port: number }
  const socket = createConnection({ host, port })
  socket.on('error', () => {})
  await once(socket, 'connect')
  return socket
}

/** `once` would reject when the connection is reset before it closes. */
async function closed(socket: Socket): Promise<void> {
  if (!socket.closed) await new Promise<void>((resolve) => socket.once('close', () => resolve()))
}

/** Runs `body` with a client and a server that returns each message, and closes both. */
async function between(
  body: (a: TcpExchanges, b: TcpExchanges) => Promise<void>,
  options: Partial<TcpOptions> = {},
): Promise<void> {
  const [a, b] = [await open(), await open(options)]
  b.onExchange((message, _from, respond) => respond(Buffer.concat([Buffer.from('re: '), message])))
  try {
    await body(a, b)
  } finally {
    await Promise.all([a.close(), b.close()])
  }
}

test('a request gets a response', () =>
  between(async (a, b) => {
    assert.equal(await ask(a, b.address(), Buffer.from('hello')), { error: null, response: Buffer.from('re: hello') })
    assert.equal(await ask(a, b.address(), Buffer.alloc(0)), { error: null, response: Buffer.from('re: ') })
  }))

test('large messages are exchanged in parallel', () =>
  between(async (a, b) => {
    const sizes = Array.from({ length: 20 }, (_, i) => i * 100_000)
    const outcomes = await Promise.all(sizes.map((size) => ask(a, b.address(), Buffer.alloc(size, 1))))
    assert.equal(
      outcomes.map(({ response }) => response?.length),
      sizes.map((size) => size + 4),
    )
  }))

test('a message may arrive byte by byte', () =>
  between(async (_a, b) => {
    const socket = await raw(b)
    for (const byte of [0, 0, 0, 3, 97, 98, 99]) {
      socket.write(Buffer.from([byte]))
      await new Promise((resolve) => setTimeout(resolve, 2))
    }
    const chunks: Buffer[] = []
    socket.on('data', (chunk: Buffer) => chunks.push(chunk))
    await closed(socket)
    assert.equal(Buffer.concat(chunks), Buffer.from('\0\0\0\x07re: abc'))
  }))

test('a length over 4 MiB closes the connection before memory is allocated', () =>
  between(async (a, b) => {
    const socket = await raw(b)
    socket.write(Buffer.from([0x00, 0x40, 0x00, 0x01]))
    socket.resume()
    await closed(socket)
    const { error } = await ask(a, b.address(), Buffer.alloc(4 * MIB + 1))
    assert.instance(error, RangeError)
  }))

test('a response over 4 MiB is an error', () =>
  between(async (a, b) => {
    b.onExchange((_message, _from, respond) => respond(Buffer.alloc(4 * MIB + 1)))
    assert.ok((await ask(a, b.address(), Buffer.from('x'))).error)
  }))

test('a missing response is an error, and a late one is ignored', () =>
  between(async (a, b) => {
    let late: ((response: Buffer) => void) | undefined
    b.onExchange((_message, _from, respond) => {
      late = respond
    })
    let calls = 0
    await new Promise<void>((resolve) => {
      const hold = setTimeout(() => {}, PATIENCE_MS)
      a.exchange(b.address(), Buffer.from('x'), 50, (error, _) => {
        calls++
        clearTimeout(hold)
        assert.match(error?.message as string, /no response within 50 ms/)
        resolve()
      })
    })
    late?.(Buffer.from('too late'))
    await new Promise((resolve) => setTimeout(resolve, 30))
    assert.is(calls, 1)
  }))

test('a refused connection and an invalid address are asynchronous errors', async () => {
  const a = await open()
  const address = `127.0.0.1:${await freePorts(1)}`
  let synchronous = true
  const refused = ask(a, address, Buffer.from('x')).then((outcome) => {
    assert.not(synchronous)
    return outcome
  })
  const none = ask(a, 'nowhere', Buffer.from('x'))
  synchronous = false
  assert.match(String((await refused).error), /ECONNREFUSED/)
  assert.match(String((await none).error), /is not a valid address/)
  await a.close()
})

test('a connection that closes without a response is an immediate error', () =>
  between(async (a, b) => {
    b.onExchange(() => void b.close())
    const { error } = await ask(a, b.address(), Buffer.from('x'))
    assert.ok(error)
    assert.not.match(error.message, 'no response within')
  }))

test('a client that sends too slowly is disconnected', () => {
  const clock = new FakeClock()
  return between(
    async (_a, b) => {
      const socket = await raw(b)
      socket.write(Buffer.from([0, 0]))
      await until(() => clock.pending === 1, 'the connection to be accepted')
      clock.advance(80)
      socket.resume()
      await closed(socket)
    },
    { clock, inboundTimeoutMs: 80 },
  )
})

test('idle connections do not block others: the oldest one is closed', () =>
  between(async (a, b) => {
    const idle: Socket[] = []
    for (let i = 0; i < 150; i++) idle.push((await raw(b)).resume())
    assert.is((await ask(a, b.address(), Buffer.from('x'))).error, null)
    assert.ok(idle[0]?.closed)
    assert.not(idle.at(-1)?.closed)
    for (const socket of idle) socket.destroy()
  }))

test('incomplete messages use limited memory: the oldest one is dropped', () =>
  between(async (a, b) => {
    const half = Buffer.alloc(3 * MIB)
    half.writeUInt32BE(4 * MIB)
    const halves: Socket[] = []
    for (let i = 0; i < 8; i++) {
      const socket = (await raw(b)).resume()
      halves.push(socket)
      await new Promise((resolve) => socket.write(half, resolve))
    }
    await closed(halves[0] as Socket)
    assert.is((await ask(a, b.address(), Buffer.from('x'))).error, null)
    assert.not(halves.at(-1)?.closed)
    for (const socket of halves) socket.destroy()
  }))

test('there are no calls after close', async () => {
  const [a, b] = [await open(), await open()]
  b.onExchange(() => {})
  let calls = 0
  a.exchange(b.address(), Buffer.from('x'), 20, () => calls++)
  a.exchange('nowhere', Buffer.from('x'), 20, () => calls++)
  await a.close()
  a.exchange(b.address(), Buffer.from('x'), 20, () => calls++)
  await new Promise((resolve) => setTimeout(resolve, 60))
  assert.is(calls, 0)
  await Promise.all([a.close(), b.close()])
})

test.run()
