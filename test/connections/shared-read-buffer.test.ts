/** The contract with the private handle of a socket in Node.js. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SharedReadBuffer, sentBytes } from '../../src/connections/shared-read-buffer.ts'
import { until } from '../support/until.ts'

const test = suite('shared read buffer')

interface Pair {
  readonly client: Socket
  readonly adopted: Socket
  readonly reads: { readonly shared: Buffer; readonly text: string }[]
}

async function withServer(body: (open: () => Promise<Pair>, server: Server) => Promise<void>): Promise<void> {
  const reader = new SharedReadBuffer()
  const server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const sockets: Socket[] = []
  const open = async (): Promise<Pair> => {
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
    const [accepted] = await once(server, 'connection')
    const reads: Pair['reads'] = []
    const adopted = reader.adopt(accepted, (shared, length) => {
      reads.push({ shared, text: shared.toString('latin1', 0, length) })
    })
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
