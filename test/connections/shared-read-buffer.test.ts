/** The contract with the private handle of a socket in Node.js. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { EVENT_READER, SharedReadBuffer, sentBytes } from '../../src/connections/shared-read-buffer.ts'
import { until } from '../support/until.ts'

const test = suite('shared read buffer')

interface Pair {
  readonly client: Socket
  readonly adopted: Socket
  readonly reads: { readonly shared: Buffer; readonly text: string }[]
}

type Open = (...readSizes: number[]) => Promise<Pair>

async function withServer(body: (open: Open, server: Server) => Promise<void>): Promise<void> {
  const reader = new SharedReadBuffer()
  const server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const sockets: Socket[] = []
  const open: Open = async (...readSizes) => {
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
    const [accepted] = await once(server, 'connection')
    const reads: Pair['reads'] = []
    const received = (shared: Buffer, length: number): void => {
      reads.push({ shared, text: shared.toString('latin1', 0, length) })
    }
    const adopted = reader.adopt(accepted, received, () => readSizes.shift() ?? Number.POSITIVE_INFINITY)
    for (const socket of [client, adopted]) sockets.push(socket.on('error', () => {}))
    return { client, adopted, reads }
  }
  try {
    await body(open, server)
  } finally {
    for (const socket of sockets) socket.destroy()
    server.close()
  }
}

test('two connections read into the same buffer, and can respond after the end of their input', () =>
  withServer(async (open) => {
    const [first, second] = [await open(), await open()]
    first.client.end('first')
    second.client.write('second')
    await until(() => first.adopted.readableEnded && second.reads.length > 0, 'the input of both clients')
    assert.equal([first.reads[0]?.text, second.reads[0]?.text], ['first', 'second'])
    assert.is(first.reads[0]?.shared, second.reads[0]?.shared)
    first.adopted.write('response')
    assert.is(String((await once(first.client, 'data'))[0]), 'response')
  }))

test('a read has at most the size that was asked for, as a power of two of at least 1 KiB', () =>
  withServer(async (open) => {
    const { client, adopted, reads } = await open(0.5, 4096, 4095)
    client.end(Buffer.alloc(10_000))
    await until(() => adopted.readableEnded, 'the input')
    assert.equal(
      reads.map(({ text }) => text.length),
      [1024, 4096, 2048, 2832],
    )
  }))

test('a paused socket with `data` events leaves its input in the kernel', () =>
  withServer(async (open, server) => {
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
    const [accepted]: Socket[] = await once(server, 'connection')
    assert.ok(accepted)
    let bytes = 0
    const received = (_: Buffer, length: number): void => {
      EVENT_READER.setPaused(accepted, bytes === 0)
      bytes += length
    }
    EVENT_READER.adopt(accepted, received, () => 0).resume()
    client.write('a')
    await until(() => bytes === 1, 'the first read')
    await once(client.end('b'), 'finish')
    const other = await open()
    other.client.write('later')
    await until(() => other.reads.length > 0, 'later input of another client')
    assert.is(accepted.bytesRead, 1)
    EVENT_READER.setPaused(accepted, false)
    await once(client, 'close')
    assert.is(bytes, 2)
  }))

test('an adopted socket can be paused and resumed', () =>
  withServer(async (open) => {
    const { adopted } = await open()
    for (const isPaused of [true, false]) {
      new SharedReadBuffer().setPaused(adopted, isPaused)
      assert.is(adopted.isPaused(), isPaused)
    }
  }))

test('the server counts a connection until the adopted socket closes', () =>
  withServer(async (open, server) => {
    const count = promisify(server.getConnections.bind(server))
    const { adopted } = await open()
    assert.is(await count(), 1)
    await once(adopted.destroy(), 'close')
    assert.is(await count(), 0)
  }))

test('the sent bytes include the part of an unfinished write that the kernel has accepted', () =>
  withServer(async (open) => {
    const { client, adopted } = await open()
    const moreThanFits = 64 * 1024 * 1024
    adopted.write(Buffer.alloc(moreThanFits))
    assert.ok(sentBytes(adopted) > 0 && sentBytes(adopted) < moreThanFits, `${sentBytes(adopted)} bytes`)
    client.resume()
    await until(() => adopted.writableLength === 0, 'the end of the write')
    assert.is(sentBytes(adopted), moreThanFits)
  }))

test.run()
