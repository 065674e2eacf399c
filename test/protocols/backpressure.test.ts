/** Large responses for slow readers, with a budget that holds only a few of them. */
import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClientMemory } from '../../src/connections/client-memory.ts'
import { type Clock, SystemClock } from '../../src/lib/clock.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { GrpcServer } from '../../src/protocols/grpc/index.ts'
import { TextServer } from '../../src/protocols/text/index.ts'
import { accessWith } from '../support/access.ts'
import { clientMemory, NO_FLOW } from '../support/client-memory.ts'
import { localCache } from '../support/local-cache.ts'
import { setOf } from '../support/operations.ts'
import { encodeCommand } from '../support/raw-resp.ts'
import { respClient } from '../support/resp-server.ts'
import { SimulatedResp } from '../support/simulated-resp.ts'
import { until } from '../support/until.ts'
import { httpServer } from './http/harness.ts'

const test = suite('backpressure')

const MIB = 1024 * 1024

/** Its timers never fire, so no reader is closed however slow the machine is. */
function patientMemory(totalBytes: number): ClientMemory {
  const clock: Clock = Object.assign(new SystemClock(), { after: () => ({ cancel: () => {} }) })
  return clientMemory({ connectionBytes: totalBytes, totalBytes }, clock)
}

const WORKERS = 8
const ITEMS = 120
const ITEM_BYTES = 50_000
const POP = "return redis.call('LPOP', KEYS[1], ARGV[1])"

/** The ways to pop, each as commands. */
const POPS: readonly ((key: string, count: string) => string[][])[] = [
  (key, count) => [['LPOP', key, count]],
  (key, count) => [['RPOP', key, count]],
  (key, count) => [['BLMPOP', '0.001', '1', key, 'LEFT', 'COUNT', count]],
  (key, count) => [['EVAL', POP, '1', key, count]],
  (key, count) => [['EVAL', "return redis.call('RPOP', ARGV[1], ARGV[2])", '0', key, count]],
  (key, count) => [['MULTI'], ['RPOP', key, count], ['LPOP', key], ['EXEC']],
  (key, count) => [['MULTI'], ['EVAL', POP, '1', key, count], ['LPOP', key], ['EXEC']],
]

/** Sends all commands, waits for `start`, and then reads one piece in each turn. */
async function readSlowly(port: number, commands: readonly string[][], start: Promise<void>): Promise<string> {
  const socket = connect(port, '127.0.0.1').setEncoding('latin1')
  socket.write(Buffer.concat([...commands, ['QUIT']].map(encodeCommand)))
  await start
  let received = ''
  for await (const piece of socket) {
    received += piece
    await setImmediate()
  }
  return received
}

for (const nodes of [1, 3]) {
  test(`random large pops of slow readers return every item exactly once, members: ${nodes}`, async () => {
    const random = new SeededRandom(nodes)
    const memory = patientMemory(2 * MIB)
    const members = new SimulatedResp({ nodes, seed: 1, replicas: 0 }, { clientMemory: memory })
    try {
      const name = members.names[0] as string
      const say = await members.connect(name)
      const keys = Array.from({ length: WORKERS }, (_, i) => `queue${i}`)
      const pushed = keys.flatMap((key) => Array.from({ length: ITEMS }, (_, i) => `<${key}:${i}>`))
      for (let at = 0; at < pushed.length; at += 10) {
        const items = pushed.slice(at, at + 10).map((item) => item.padEnd(ITEM_BYTES, '.'))
        await say(`RPUSH ${keys[Math.floor(at / ITEMS)]}`, ...items)
      }
      const pop = (): string[][] => {
        const way = POPS[randomBelow(random, POPS.length)] as (typeof POPS)[number]
        return way(keys[randomBelow(random, keys.length)] as string, String(1 + randomBelow(random, ITEMS)))
      }
      const port = await members.portOf(name)
      const start = until(() => memory.rooms.length > 0, 'a request that waits for room')
      const workers = keys.map(() => readSlowly(port, Array.from({ length: 6 }, pop).flat(), start))
      const replies = await members.during(Promise.all(workers))
      for (const key of keys) replies.push(await say(`LRANGE ${key} 0 -1`))
      assert.equal(
        replies.flatMap((text) => text.match(/^-.*/gm) ?? []),
        [],
      )
      assert.equal(replies.flatMap((text) => text.match(/<.*?>/g) ?? []).sort(), pushed.sort())
      assert.equal([memory.evictedTotal, memory.rooms.reservedBytes], [0, 0])
    } finally {
      await members.close()
    }
  })
}

const VALUE_BYTES = 6 * MIB
const READERS = 6

/** Counts what a stream delivers, once it is resumed. */
function counted(stream: NodeJS.ReadableStream): { bytes: number; resume(): void } {
  const reader = { bytes: 0, resume: () => void stream.resume() }
  stream.pause()
  stream.on('data', (piece: Buffer) => {
    reader.bytes += piece.length
  })
  return reader
}

test('a list of a few small pairs is served while large responses wait for memory', async () => {
  const memory = patientMemory(4 * MIB)
  const { cache } = localCache()
  await new Promise((resolve) => cache.execute(setOf('k', 'v'), (error, _) => resolve(error)))
  const server = httpServer({ cache, clientMemory: memory })
  const account = memory.open({ description: '', evict: () => {}, measureOutput: () => 0 }, NO_FLOW)
  assert.ok(account.newRoom().take(5 * MIB) && account.newRoom().take(4 * MIB - 1))
  try {
    const socket = connect(await server.listen('127.0.0.1', 0), '127.0.0.1')
    let received = ''
    socket.on('error', () => {})
    socket.on('data', (piece) => {
      received += piece
    })
    socket.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n')
    await until(() => received.endsWith('}') || memory.rooms.length > 0, 'the request is served or waits')
    assert.match(received, '{"k":"v"}')
  } finally {
    await server.close(0)
  }
})

test('many readers of one large value all get it, over all protocols, within the budget', async () => {
  const memory = patientMemory(16 * MIB)
  const { cache } = localCache({ limits: { maxKeyBytes: 1024, maxValueBytes: VALUE_BYTES } })
  await new Promise((resolve) => cache.execute(setOf('k', 'v'.repeat(VALUE_BYTES)), (error, _) => resolve(error)))
  const shared = { cache, clientMemory: memory }
  const common = { ...shared, access: accessWith(), clock: new SystemClock(), logger: SILENT, observe: () => {} }
  const limits = { maxClients: 100, idleTimeoutMs: 0 }
  const grpc = new GrpcServer({ ...common, ...limits, ready: () => true })
  const plain = [
    [respClient(shared), ['GET k\r\n', 'MGET k k\r\n', 'SEARCH VALUES\r\n']],
    [new TextServer({ ...common, ...limits }), ['GET k\n']],
    [httpServer(shared), ['/v1/k', '/search?values=true'].map((path) => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`)],
  ] as const
  const open: Pick<Socket, 'destroy'>[] = []
  const readers: ReturnType<typeof counted>[] = []
  try {
    for (const [server, requests] of plain) {
      const port = await server.listen('127.0.0.1', 0)
      for (let i = 0; i < READERS; i++) {
        const socket = connect(port, '127.0.0.1')
        open.push(socket)
        readers.push(counted(socket))
        socket.write(requests[i % requests.length] as string)
      }
    }
    const session = connectHttp2(`http://127.0.0.1:${await grpc.listen('127.0.0.1', 0)}`)
    open.push(session as unknown as Socket)
    await once(session, 'connect')
    for (let i = 0; i < READERS; i++) {
      const headers = { ':path': '/jackdaw.cache.v1.Cache/Get', 'content-type': 'application/grpc', te: 'trailers' }
      const stream = session.request({ ':method': 'POST', ...headers })
      readers.push(counted(stream))
      stream.end(Buffer.from('\0\0\0\0\x03\x0a\x01k', 'latin1'))
    }
    await until(() => memory.rooms.length >= 2 * READERS, 'most requests wait')
    for (const reader of readers) reader.resume()
    let mostBytes = 0
    await until(() => {
      mostBytes = Math.max(mostBytes, memory.outputBytes)
      return readers.every(({ bytes }) => bytes >= VALUE_BYTES)
    }, 'all have the value')
    assert.is(memory.evictedTotal, 0)
    assert.ok(mostBytes <= 16 * MIB + 3 * VALUE_BYTES, `${mostBytes} bytes of output`)
    await until(() => memory.rooms.reservedBytes === 0, 'all room is given back')
  } finally {
    for (const one of open) one.destroy()
    for (const server of [grpc, ...plain.map(([one]) => one)]) await server.close(0)
  }
})

test.run()
