/**
 * Writes that wait in the kernel while the member stalls. The clients share the event loop of the
 * server, and the test blocks that loop once the kernel has their requests.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../src/cache/cache.ts'
import { Op, Operation } from '../../src/cache/operation.ts'
import { HALF_CLOSE_MS } from '../../src/cache/options.ts'
import { type Clock, SystemClock } from '../../src/lib/clock.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { TextServer } from '../../src/protocols/text/index.ts'
import { accessWith } from '../support/access.ts'
import { clientMemory } from '../support/client-memory.ts'
import { localCache } from '../support/local-cache.ts'
import { setOf } from '../support/operations.ts'
import { respClient } from '../support/resp-server.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'
import { GrpcClient } from './grpc/grpc-client.ts'
import { CACHE, withServer as withGrpc } from './grpc/running.ts'
import { httpServer } from './http/harness.ts'
import { startServer } from './resp/harness.ts'

const test = skipIf(NOT_LINUX, suite('stalled member'))

type Protocol = 'RESP' | 'HTTP' | 'text'
/** What happens between the request and its execution. */
type Event = 'stall and close' | 'stall' | 'close'

function stall(): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.25 * HALF_CLOSE_MS)
}

function cacheWithKey(): Cache {
  const { cache } = localCache()
  cache.execute(setOf('k', 'newer'), () => {})
  return cache
}

function valueIn(cache: Cache): string | null {
  let value: string | null = null
  cache.execute(new Operation().reset(Op.Get).setKey(Buffer.from('k')), (_, outcome) => {
    value = outcome?.entry?.valueBytes().toString() ?? null
  })
  return value
}

async function serve(protocol: Protocol, cache: Cache, clock: Clock, runsLateDeletions: boolean) {
  const memory = clientMemory({ runsLateDeletions })
  const parts = { cache, clock, clientMemory: memory }
  if (protocol === 'RESP') return { ...(await startServer(parts)), memory }
  const rest = { access: accessWith(), logger: SILENT, observe: () => {}, maxClients: 10, idleTimeoutMs: 0 }
  const server =
    protocol === 'HTTP'
      ? httpServer({ ...parts, commands: respClient({ cache }).commands })
      : new TextServer({ ...parts, ...rest })
  return { port: await server.listen('127.0.0.1', 0), close: () => server.close(0), memory }
}

/** Returns the value of the key `k`, which was `newer`, after the member has read the request. */
async function valueAfter(protocol: Protocol, request: string, event: Event, isCache: boolean = true) {
  const cache = cacheWithKey()
  // Without a stall, time stands still, so that a busy machine does not add one.
  const clock = event === 'close' ? Object.assign(new SystemClock(), { now: () => 0 }) : new SystemClock()
  const { port, close, memory } = await serve(protocol, cache, clock, isCache)
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  try {
    socket.write(protocol === 'HTTP' ? http('GET /v1/other') : 'PING\r\n')
    await once(socket, 'data')
    socket.write(request)
    if (event !== 'stall') socket.destroy()
    if (event !== 'close') stall()
    if (event === 'stall') await once(socket, 'data')
    else await new Promise((resolve) => (memory.onClose = resolve))
    return valueIn(cache)
  } finally {
    socket.destroy()
    await close()
  }
}

function http(line: string, body: string = ''): string {
  const type = body === '' ? '' : 'content-type: application/json\r\n'
  return `${line} HTTP/1.1\r\nhost: localhost\r\n${type}content-length: ${body.length}\r\n\r\n${body}`
}

const WRITES: readonly [Protocol, string][] = [
  ['RESP', '*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\n1\r\n'],
  ['RESP', 'MSET k 1 other 1\r\n'],
  ['RESP', 'MULTI\r\nDEL k\r\nSET k 1\r\nEXEC\r\n'],
  ['RESP', `EVAL "redis.call('SET', KEYS[1], 1)" 1 k\r\n`],
  ['HTTP', http('PUT /v1/k', '1')],
  ['HTTP', http('POST /set', '{"k":1,"other":1}')],
  ['HTTP', http('POST /', '["SET","k","1"]')],
  ['text', 'SET k 1\n'],
]

for (const [protocol, request] of WRITES)
  test(`${protocol}: ${JSON.stringify(request)} is dropped only after both a stall and a close`, async () => {
    const values: (string | null)[] = []
    for (const event of ['stall and close', 'stall', 'close'] as const)
      values.push(await valueAfter(protocol, request, event))
    assert.equal(values, ['newer', '1', '1'])
  })

const DELETIONS: readonly [Protocol, string][] = [
  ['RESP', 'SET other 1\r\nDEL k\r\nSET k 1\r\n'],
  ['RESP', 'MULTI\r\nUNLINK k\r\nEXEC\r\n'],
  ['RESP', 'INVALIDATE PREFIX k\r\n'],
  ['HTTP', http('DELETE /v1/k')],
  ['text', 'DELETE k\n'],
  ['text', 'FLUSH\n'],
]

for (const [protocol, request] of DELETIONS)
  test(`${protocol}: ${JSON.stringify(request)} still deletes in a cache, but not in a store`, async () => {
    assert.is(await valueAfter(protocol, request, 'stall and close'), null)
    assert.is(await valueAfter(protocol, request, 'stall and close', false), 'newer')
  })

for (const mode of ['OFF', 'SKIP'])
  test(`RESP: a write after CLIENT REPLY ${mode} still runs`, async () => {
    assert.is(await valueAfter('RESP', `CLIENT REPLY ${mode}\r\nSET k 1\r\n`, 'stall and close'), '1')
  })

/** Like `valueAfter`. A proxy collects what the client sends, and passes it on before the stall. */
async function valueAfterCall(method: string, end: 'cancel' | 'close' | 'wait', isCache: boolean = true) {
  const cache = cacheWithKey()
  await withGrpc({ cache, clientMemory: clientMemory({ runsLateDeletions: isCache }) }, async ({ port, observed }) => {
    const upstream = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {})
    const accepted: Socket[] = []
    let held: Buffer[] | null = null
    const proxy = createServer((socket: Socket) => {
      accepted.push(socket)
      upstream.pipe(socket.on('error', () => {}))
      socket.on('data', (bytes: Buffer) => (held === null ? upstream.write(bytes) : held.push(bytes)))
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    const client = new GrpcClient((proxy.address() as AddressInfo).port, CACHE, 'cache.proto', {})
    try {
      await client.call('Get', { key: Buffer.from('k') })
      const chunks: Buffer[] = []
      held = chunks
      const call = client.call(method, { key: Buffer.from('k'), value: Buffer.from('1') })
      await until(() => Buffer.concat(chunks).includes(END_OF_SECOND_CALL))
      upstream.write(Buffer.concat(end === 'cancel' ? [...chunks, CANCEL_SECOND_CALL] : chunks))
      held = null
      if (end === 'close') upstream.destroy()
      stall()
      await (end === 'wait' ? call : until(() => observed.length === 2))
    } finally {
      client.close()
      for (const socket of [upstream, ...accepted]) socket.destroy()
      proxy.close()
    }
  })
  return valueIn(cache)
}

/** HTTP/2 frames of stream 3: the end of a DATA header with END_STREAM, and RST_STREAM. */
const END_OF_SECOND_CALL = Buffer.from('000100000003', 'hex')
const CANCEL_SECOND_CALL = Buffer.from('00000403000000000300000008', 'hex')

test('gRPC: a write is dropped if its client has cancelled it or closed the connection', async () => {
  const values: (string | null)[] = []
  for (const end of ['cancel', 'close', 'wait'] as const) values.push(await valueAfterCall('Set', end))
  assert.equal(values, ['newer', 'newer', '1'])
})

test('gRPC: a cancelled deletion still runs in a cache, but not in a store', async () => {
  assert.equal(
    [await valueAfterCall('Delete', 'cancel'), await valueAfterCall('Delete', 'cancel', false)],
    [null, 'newer'],
  )
})

test.run()
