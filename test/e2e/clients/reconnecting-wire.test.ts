/**
 * A checked client handles the same cases as a client library: a close between two requests, and a
 * close that crosses a request.
 */
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ReconnectingWire } from './reconnecting-wire.ts'

const test = suite('reconnecting wire')

interface Served {
  readonly wire: ReconnectingWire
  /** Connections of the server. */
  readonly sockets: readonly Socket[]
}

/** Each line is a request or a response. `answer` receives the number of the connection, from 0. */
async function serving(
  answer: (socket: Socket, connection: number) => void,
  event: (served: Served) => Promise<void>,
): Promise<void> {
  const sockets: Socket[] = []
  const server = createServer((socket) => {
    const connection = sockets.push(socket) - 1
    socket.on('data', () => answer(socket, connection)).on('error', () => undefined)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const wire = new ReconnectingWire({ host: '127.0.0.1', port, complete: (bytes) => bytes.at(-1) === 0x0a })
  try {
    await event({ wire, sockets })
  } finally {
    wire.close()
    server.close()
    await once(server, 'close')
  }
}

async function rejection(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    () => 'it resolved',
    (error: Error) => error.message,
  )
}

test('a connection that was closed while idle is replaced for the next request', async () => {
  await serving(
    (socket) => socket.write('one\n'),
    async ({ wire, sockets }) => {
      assert.is((await wire.ask(Buffer.from('?\n'))).toString(), 'one\n')
      const first = sockets[0] as Socket
      first.end()
      await once(first, 'close')
      assert.is((await wire.ask(Buffer.from('?\n'))).toString(), 'one\n')
      assert.is(wire.connections, 2)
      assert.is(wire.repeats, 0)
    },
  )
})

test('a request that crosses a close is repeated once, and counted', async () => {
  await serving(
    (socket, connection) => (connection === 0 ? socket.end() : socket.write('second\n')),
    async ({ wire }) => {
      assert.is((await wire.ask(Buffer.from('?\n'))).toString(), 'second\n')
      assert.is(wire.repeats, 1)
    },
  )
})

test('a request without a response on the second connection fails', async () => {
  await serving(
    (socket) => socket.end(),
    async ({ wire }) => {
      assert.match(await rejection(wire.ask(Buffer.from('?\n'))), 'closed before an answer')
      assert.is(wire.connections, 2)
    },
  )
})

test('a truncated response is a failure and is not retried', async () => {
  await serving(
    (socket, connection) => (connection === 0 ? socket.end('hal') : socket.write('whole\n')),
    async ({ wire }) => {
      assert.match(await rejection(wire.ask(Buffer.from('?\n'))), 'in the middle')
      assert.is(wire.connections, 1)
      assert.is((await wire.ask(Buffer.from('?\n'))).toString(), 'whole\n')
    },
  )
})

test.run()
