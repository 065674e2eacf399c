/**
 * Clients that write without reading, disconnect or stall, with RESP and the text protocol over
 * real sockets.
 */
import { connect, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClientMemory } from '../../src/connections/client-memory.ts'
import { SystemClock } from '../../src/lib/clock.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { TextServer } from '../../src/protocols/text/index.ts'
import { accessWith } from '../support/access.ts'
import { clientMemory } from '../support/client-memory.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'
import { until } from '../support/until.ts'

const test = suite('slow clients')

const MIB = 1024 * 1024

interface Running {
  readonly memory: ClientMemory
  readonly connect: () => RawClient
  /** Number of executed operations. */
  readonly executed: () => number
}

interface Protocol {
  readonly name: string
  readonly start: (
    memory: ClientMemory,
  ) => Promise<{ port: number; executed: () => number; close: () => Promise<void> }>
  readonly set: (key: string, value: string) => string
  readonly get: (key: string) => string
  readonly ok: string
  readonly value: (value: string) => string
}

const RESP: Protocol = {
  name: 'RESP',
  start: async (memory) => {
    const server = respClient({ cache: localCache({ maxMemoryBytes: 256 * MIB }).cache, clientMemory: memory })
    const port = await server.listen('127.0.0.1', 0)
    const executed = (): number => server.stats().commandsTotal['get'] ?? 0
    return { port, executed, close: () => server.close(0) }
  },
  set: (key, value) => `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${value.length}\r\n${value}\r\n`,
  get: (key) => `*2\r\n$3\r\nGET\r\n$${key.length}\r\n${key}\r\n`,
  ok: '+OK\r\n',
  value: (value) => `$${value.length}\r\n${value}\r\n`,
}

const TEXT: Protocol = {
  name: 'text',
  start: async (memory) => {
    const options = { clock: new SystemClock(), logger: SILENT, observe: () => {}, maxClients: 1000 }
    const { cache } = localCache({ maxMemoryBytes: 256 * MIB })
    const server = new TextServer({ access: accessWith(), ...options, cache, idleTimeoutMs: 0, clientMemory: memory })
    const port = await server.listen('127.0.0.1', 0)
    return { port, executed: () => server.stats().commandsTotal.get, close: () => server.close(0) }
  },
  set: (key, value) => `SET ${key} ${value}\n`,
  get: (key) => `GET ${key}\n`,
  ok: 'OK\n',
  value: (value) => `${value}\n`,
}

/** Reads only on demand. */
class RawClient {
  readonly socket: Socket
  /** The last received bytes. */
  tail = ''
  receivedBytes = 0
  closed = false

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1')
    this.socket.pause()
    this.socket.on('data', (piece: Buffer) => {
      this.receivedBytes += piece.length
      this.tail = (this.tail + piece.toString('latin1', Math.max(0, piece.length - 100))).slice(-100)
    })
    this.socket.on('error', () => {})
    this.socket.on('close', () => {
      this.closed = true
    })
  }

  /** Resolves when the kernel has accepted all bytes. */
  write(text: string): Promise<boolean> {
    return new Promise((resolve) => this.socket.write(text, 'latin1', (error) => resolve(error == null)))
  }

  async read(bytes: number): Promise<void> {
    this.socket.resume()
    await until(() => this.receivedBytes >= bytes || this.closed, `${bytes} bytes`)
    assert.is(this.receivedBytes, bytes)
  }
}

async function withServer(
  protocol: Protocol,
  memory: ClientMemory,
  use: (running: Running) => Promise<void>,
): Promise<void> {
  const { port, executed, close } = await protocol.start(memory)
  const clients: RawClient[] = []
  const open = (): RawClient => {
    const client = new RawClient(port)
    clients.push(client)
    return client
  }
  try {
    await use({ memory, connect: open, executed })
  } finally {
    for (const { socket } of clients) socket.destroy()
    await close()
  }
}

for (const protocol of [RESP, TEXT]) {
  test(`${protocol.name}: a client that writes 250,000 reads before it reads receives all responses`, () =>
    withServer(protocol, clientMemory({ connectionBytes: 32 * MIB }), async ({ connect, memory }) => {
      const count = 250_000
      const key = `user:session:${'0'.repeat(27)}`
      const value = 'x'.repeat(100)
      const client = connect()
      await client.write(protocol.set(key, value))
      let written = false
      void client.write(protocol.get(key).repeat(count)).then(() => {
        written = true
      })
      await until(() => written, 'the server reads all requests')
      assert.ok(memory.inputBytes <= count * protocol.get(key).length + 2 * MIB, `${memory.inputBytes} bytes of input`)
      await client.read(protocol.ok.length + count * protocol.value(value).length)
      await until(() => memory.inputBytes + memory.outputBytes === 0, 'nothing is held')
    }))

  for (const reads of [false, true]) {
    const how = reads ? 'reads some of its large replies and leaves' : 'leaves without reading its large replies'
    test(`${protocol.name}: a client that ${how} uses no memory afterwards`, () =>
      withServer(protocol, clientMemory(), async ({ connect, memory, executed }) => {
        const client = connect()
        await client.write(protocol.set('big', 'x'.repeat(MIB)))
        await client.write(protocol.get('big').repeat(1_800))
        await until(() => memory.outputBytes > 0, 'the client is behind')
        if (reads) {
          client.socket.resume()
          await until(() => client.receivedBytes > 20 * MIB, 'the client has read some')
        }
        const before = executed()
        await new Promise<void>((resolve) => client.socket.end(resolve))
        client.socket.destroy()
        await until(() => memory.inputBytes + memory.outputBytes === 0, 'nothing is held')
        const other = connect()
        await other.write(protocol.set('a', 'b'))
        await other.read(protocol.ok.length)
        assert.ok(executed() - before < 20, `${executed() - before} reads were executed for a client that has left`)
      }))
  }

  test(`${protocol.name}: of 20 clients that stall, the largest are closed, and the others are served`, () =>
    withServer(
      protocol,
      clientMemory({ connectionBytes: 4 * MIB, totalBytes: 16 * MIB }),
      async ({ connect, memory }) => {
        let most = 0
        const key = 'k'.repeat(1000)
        const writer = connect()
        await writer.write(protocol.set(key, 'x'.repeat(100_000)))
        await writer.read(protocol.ok.length)
        const hanging = Array.from({ length: 20 }, () => connect())
        for (const client of hanging) void client.write(protocol.get(key).repeat(3_000))
        await until(() => {
          most = Math.max(most, memory.inputBytes + memory.outputBytes)
          return memory.evictedTotal >= 1
        }, 'some are closed')
        const other = connect()
        await other.write(protocol.set('a', 'b'))
        await other.read(protocol.ok.length)
        assert.ok(most <= 2 * 16 * MIB, 'input, and responses that have had room before it came')
        assert.is(other.closed, false)
      },
    ))

  test(`${protocol.name}: 200 clients that write 500 kB each at the same time are slowed down, and none is rejected`, () => {
    // The default for `maxMemoryBytes` of 300 MiB.
    const totalBytes = (300 * MIB) / 8
    // The clock does not end pauses, so the oldest requests must release the others.
    return withServer(protocol, clientMemory({ totalBytes }, new FakeClock()), async ({ connect, memory }) => {
      const value = 'x'.repeat(500_000)
      const workers = Array.from({ length: 200 }, (_, i) => ({
        client: connect(),
        request: protocol.set(`page${i}`, value),
      }))
      // All requests have almost arrived before the first one ends: 90 MB.
      await Promise.all(workers.map(({ client, request }) => client.write(request.slice(0, 450_000))))
      let most = 0
      for (let unchanged = 0; unchanged < 5; unchanged++) {
        await new Promise((resolve) => setTimeout(resolve, 20))
        if (memory.inputBytes > most) unchanged = 0
        most = Math.max(most, memory.inputBytes)
      }
      for (const { client, request } of workers) void client.write(request.slice(450_000))
      for (const { client } of workers) await client.read(protocol.ok.length)
      assert.is(memory.evictedTotal, 0)
      assert.ok(most <= totalBytes)
    })
  })
}

test.run()
