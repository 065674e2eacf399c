/**
 * Clients that write without reading, disconnect during a response, or stall, on all ports of one
 * real member. They receive their responses, other clients are served meanwhile, and memory is
 * limited.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { kill, type LoneMember, startLoneMember } from '../support/lone-member.ts'
import { until } from '../support/until.ts'

interface Context {
  member: LoneMember
}

const test = suite<Context>('integration: hostile clients')

const KEY = 'k'.repeat(1000)
const VALUE = 'v'.repeat(3000)
/** More input and output than the kernel buffers for a connection. */
const REQUESTS = 15_000
/** The member runs at least as many turns of its event loop meanwhile. */
const ROUND_TRIPS = 20
const MAX_GROWTH_MIB = 200

/** A small request for each protocol server and for the admin port. */
const PROTOCOLS: Readonly<Record<string, { readonly port: keyof LoneMember['ports']; readonly request: string }>> = {
  RESP: { port: 'resp', request: `*2\r\n$3\r\nGET\r\n$1000\r\n${KEY}\r\n` },
  'RESP of a cluster': { port: 'cluster', request: `*2\r\n$3\r\nGET\r\n$1000\r\n${KEY}\r\n` },
  text: { port: 'text', request: `GET ${KEY}\n` },
  HTTP: { port: 'http', request: `GET /get/${KEY} HTTP/1.1\r\nHost: x\r\n\r\n` },
  admin: { port: 'admin', request: `GET /livez HTTP/1.1\r\nHost: x\r\nX-Padding: ${KEY}\r\n\r\n` },
}

/** Reads only on demand. */
class Client {
  readonly socket: Socket
  receivedBytes = 0

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1')
    this.socket.pause()
    this.socket.on('data', (piece) => {
      this.receivedBytes += piece.length
    })
    this.socket.on('error', () => {})
  }

  /** Resolves when the kernel has accepted all bytes. */
  async write(text: string): Promise<void> {
    let isWritten = false
    this.socket.write(text, 'latin1', (error) => {
      isWritten = error == null
    })
    await until(() => isWritten || this.socket.destroyed, 'the member takes what a client sends')
  }

  async read(bytes: number): Promise<void> {
    this.socket.resume()
    await until(
      () => this.receivedBytes >= bytes || this.socket.destroyed,
      `${bytes} bytes, of which ${this.receivedBytes} came`,
    )
    assert.is(this.receivedBytes, bytes)
  }
}

/** Resolves when other clients have received `ROUND_TRIPS` responses, one after the other. */
async function othersAreServed({ ports }: LoneMember): Promise<void> {
  const ask = async (port: number, request: string): Promise<void> => {
    const client = new Client(port)
    client.socket.resume()
    for (let trip = 0; trip < ROUND_TRIPS; trip++) {
      const before = client.receivedBytes
      await client.write(request)
      await until(() => client.receivedBytes > before, 'an answer to another client')
    }
    client.socket.destroy()
  }
  await Promise.all([ask(ports.resp, 'PING\r\n'), ask(ports.http, 'GET /live HTTP/1.1\r\nHost: x\r\n\r\n')])
}

function peakMemoryMib({ child }: LoneMember): number {
  return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1]) / 1024
}

test.before(async (context) => {
  context.member = await startLoneMember({ options: { 'max-memory-bytes': '256MiB', 'log-level': 'error' } })
  const client = new Client(context.member.ports.resp)
  await client.write(`*3\r\n$3\r\nSET\r\n$1000\r\n${KEY}\r\n$3000\r\n${VALUE}\r\n`)
  await client.read('+OK\r\n'.length)
  client.socket.destroy()
})

test.after(({ member }) => kill(member))

for (const [name, { port, request }] of Object.entries(PROTOCOLS)) {
  test(`${name}: a client that writes everything before it reads receives all responses`, async ({ member }) => {
    const client = new Client(member.ports[port])
    await client.write(request)
    client.socket.resume()
    await until(() => client.receivedBytes > 0, 'the first answer')
    const answerBytes = client.receivedBytes
    client.socket.pause()
    await client.write(request.repeat(REQUESTS))
    await othersAreServed(member)
    await client.read(answerBytes * (1 + REQUESTS))
    client.socket.destroy()
  })

  test(`${name}: clients that disconnect without reading use no memory afterwards`, async ({ member }) => {
    const clients = Array.from({ length: 5 }, () => new Client(member.ports[port]))
    for (const { socket } of clients) socket.write(request.repeat(REQUESTS), 'latin1')
    await othersAreServed(member)
    for (const { socket } of clients) socket.destroy()
    await othersAreServed(member)
  })

  test(`${name}: a client that stalls within a request is served when it continues`, async ({ member }) => {
    const client = new Client(member.ports[port])
    await client.write(request.slice(0, 500))
    await othersAreServed(member)
    await client.write(request.slice(500))
    client.socket.resume()
    await until(() => client.receivedBytes > 0, 'the answer')
    client.socket.destroy()
  })
}

test('gRPC: a client that makes all calls before it reads receives all responses, and one that disconnects uses no memory', async ({
  member,
}) => {
  const key = Buffer.concat([Buffer.from([0x0a, 0xe8, 0x07]), Buffer.from(KEY)])
  const message = Buffer.concat([Buffer.alloc(5), key])
  message.writeUInt32BE(key.length, 1)
  for (const reads of [true, false]) {
    const session = connectHttp2(`http://127.0.0.1:${member.ports.grpc}`)
    session.on('error', () => {})
    // From then on, it has the maximum number of concurrent calls.
    await once(session, 'remoteSettings')
    let ended = 0
    const streams = Array.from({ length: 500 }, () => {
      const headers = {
        ':method': 'POST',
        ':path': '/jackdaw.cache.v1.Cache/Get',
        'content-type': 'application/grpc',
        te: 'trailers',
      }
      const stream = session.request(headers)
      stream.on('error', () => {}).on('end', () => ended++)
      stream.end(message)
      return stream
    })
    await othersAreServed(member)
    if (reads) {
      for (const stream of streams) stream.resume()
      await until(() => ended === streams.length, 'all answers')
    }
    session.destroy()
  }
})

test('memory stayed within its limits', ({ member }) => {
  const peakMib = peakMemoryMib(member)
  assert.ok(peakMib < 150 + MAX_GROWTH_MIB, `${Math.round(peakMib)} MiB`)
})

test.run()
