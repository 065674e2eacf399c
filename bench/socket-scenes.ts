/** Valid clients that fill the kernel's socket buffers of a member, in each protocol. */
import { connect as connectHttp2 } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { setOption } from '../src/lib/socket-options.ts'
import { command, LARGE, request, type Target, times } from './hostile-clients.ts'
import { HOST } from './machine.ts'

/** `set` and `get` move a value of 1 MB, and `import` writes 300 values of 1 kB. */
type Kind = 'set' | 'get' | 'import'
/** Sends `count` requests at once. Resolves at the first response, or when the connection ends. */
type Ask = (kind: Kind, count: number) => Promise<unknown>

interface Protocol {
  readonly name: string
  readonly port: 'resp' | 'http' | 'grpc'
  readonly hasTls: boolean
}

interface Scene {
  readonly name: string
  readonly connections: number
  /** Each connection first sends this while the member is idle, so that its buffers grow. */
  readonly earlier?: Kind
  readonly repeats: readonly [Kind, count: number]
  readonly stopsReading?: boolean
}

export const SCENES: readonly Scene[] = [
  { name: '300 connections set 1 MB, then pipeline 4 MB', connections: 300, earlier: 'set', repeats: ['import', 13] },
  { name: '3,000 connections pipeline 4 MB', connections: 3000, repeats: ['import', 13] },
  { name: '2,000 connections repeat an import of 300 kB', connections: 2000, repeats: ['import', 1] },
  {
    name: '400 connections get 1 MB, then ask for 8 MB and stop reading',
    connections: 400,
    earlier: 'get',
    repeats: ['get', 8],
    stopsReading: true,
  },
]

export const PROTOCOLS: readonly Protocol[] = [false, true].flatMap((hasTls) =>
  (['resp', 'http', 'grpc'] as const).map((port) => ({ name: hasTls ? `${port}, TLS` : port, port, hasTls })),
)

const CHUNK_BYTES = 32 * 1024
const LARGEST_WINDOW = 2 ** 31 - 1
const PAIRS = times(300, (i) => [`key:${i}`, 'v'.repeat(1000)] as const)
const GRPC_METHODS = { set: 'Set', get: 'Get', import: 'SetMany' } as const
const MESSAGES: Readonly<Record<Protocol['port'], Record<Kind, Buffer>>> = {
  resp: {
    set: command('SET', 'large', LARGE),
    get: command('GET', 'large'),
    import: Buffer.concat(PAIRS.map((pair) => command('SET', ...pair))),
  },
  http: {
    set: request('PUT /v1/large', `"${LARGE}"`),
    get: request('GET /v1/large'),
    import: request('POST /set', JSON.stringify(Object.fromEntries(PAIRS))),
  },
  grpc: {
    set: framed(fields('large', LARGE)),
    get: framed(fields('large')),
    import: framed(Buffer.concat(PAIRS.map((pair) => fields(fields(...pair))))),
  },
}

/** Opens the connections of a scene, and lets them repeat their requests for `ms`. */
export async function play(scene: Scene, protocol: Protocol, target: Target, ms: number): Promise<void> {
  const clients: { socket: Socket; ask: Ask }[] = []
  for (let i = 0; i < scene.connections; i++) {
    const socket = await open(target[protocol.port], protocol)
    const ask = protocol.port === 'grpc' ? grpcClient(socket) : rawClient(socket, MESSAGES[protocol.port])
    clients.push({ socket, ask })
    if (i === 0) await ask('set', 1)
    if (scene.earlier !== undefined) await ask(scene.earlier, 1)
  }
  const running = clients.map(async ({ socket, ask }) => {
    if (scene.stopsReading) socket.pause()
    while (socket.writable) await ask(...scene.repeats)
  })
  await pause(ms)
  for (const { socket } of clients) socket.destroy()
  await Promise.all(running)
}

async function open(port: number, { hasTls }: Protocol): Promise<Socket> {
  const tcp = connect({ host: HOST, port, noDelay: true })
  // The buffers of real clients are on other nodes, and do not count against this kernel's total.
  setOption(tcp, 'TCP_NOTSENT_LOWAT', CHUNK_BYTES)
  setOption(tcp, 'SO_RCVBUF', 4 * CHUNK_BYTES)
  const socket = hasTls
    ? connectTls({ socket: tcp, rejectUnauthorized: false, ALPNProtocols: ['h2', 'http/1.1'] })
    : tcp
  await new Promise((resolve) => socket.on(hasTls ? 'secureConnect' : 'connect', resolve).on('error', resolve))
  return socket
}

function rawClient(socket: Socket, messages: Record<Kind, Buffer>): Ask {
  let missingBytes = 0
  let answered = (): void => {}
  socket.on('close', () => answered())
  socket.on('data', ({ length }) => {
    missingBytes -= length
    if (missingBytes <= 0) answered()
  })
  return async (kind, count) => {
    missingBytes = kind === 'get' ? LARGE.length : 1
    const response = new Promise<void>((resolve) => (answered = resolve))
    // TLS copies all that is written, so the next chunk waits for the last one.
    for (const chunk of times(count, () => chunksOf(messages[kind])).flat())
      if (socket.writable) await new Promise((written) => socket.write(chunk, written))
    if (!socket.destroyed) await response
  }
}

function grpcClient(socket: Socket): Ask {
  // With the socket itself, HTTP/2 would go on reading while the socket is paused.
  const stream = new Duplex({ read() {}, write: (chunk, _, done) => void socket.write(chunk, done) })
  const settings = { initialWindowSize: LARGEST_WINDOW }
  const session = connectHttp2(`http://${HOST}`, { createConnection: () => stream, settings })
  session.on('connect', () => session.destroyed || session.setLocalWindowSize(LARGEST_WINDOW))
  session.on('error', () => {}).on('goaway', () => socket.destroy())
  socket.on('data', (chunk) => stream.push(chunk)).on('close', () => session.destroy())
  const call = (kind: Kind): Promise<unknown> => {
    const path = `/jackdaw.cache.v1.Cache/${GRPC_METHODS[kind]}`
    const call = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' })
    call.on('error', () => {}).resume()
    call.end(MESSAGES.grpc[kind])
    return new Promise((resolve) => call.on('close', resolve))
  }
  return async (kind, count) => (session.destroyed ? socket.destroy() : Promise.all(times(count, () => call(kind))))
}

function chunksOf(message: Buffer): Buffer[] {
  return times(Math.ceil(message.length / CHUNK_BYTES), (i) => message.subarray(i * CHUNK_BYTES, (i + 1) * CHUNK_BYTES))
}

/** Encodes a protobuf message with these bytes as its fields 1, 2 and so on. */
function fields(...values: readonly (string | Buffer)[]): Buffer {
  const writer = new BinaryWriter()
  for (const [i, value] of values.entries()) writer.tag(i + 1, WireType.LengthDelimited).bytes(Buffer.from(value))
  return Buffer.from(writer.finish())
}

/** Adds the prefix of a gRPC message. */
function framed(message: Buffer): Buffer {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(message.length, 1)
  return Buffer.concat([prefix, message])
}
