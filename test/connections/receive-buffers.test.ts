import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BufferPool, ReceiveBuffer } from '../../src/connections/receive-buffers.ts'
import { limitBuffers } from '../../src/connections/socket-buffers.ts'
import { SystemClock } from '../../src/lib/clock.ts'
import { kernelQueues } from '../support/kernel-queues.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(NOT_LINUX, suite('receive buffers'))
const KIB = 1024
const MIB = 1024 * KIB
const POOL_BYTES = 44 * MIB

/** A pool whose time is stepped, with connections that have no sockets. */
class Scene {
  nowMs = 0
  readonly pool = new BufferPool(POOL_BYTES, Object.assign(new SystemClock(), { cachedNow: () => this.nowMs }))
  readonly all: ReceiveBuffer[] = []

  open(count: number, ...requestsKib: number[]): ReceiveBuffer[] {
    const buffers = Array.from({ length: count }, () => new ReceiveBuffer(this.pool, { socket: { bytesRead: 0 } }))
    this.all.push(...buffers)
    for (const kib of requestsKib) this.send(buffers, kib)
    return buffers
  }

  /** Opens connections whose first request takes 50 ms. */
  openFar(count: number): ReceiveBuffer[] {
    const buffers = this.open(count)
    this.send(buffers, 10, true)
    this.nowMs += 50
    this.send(buffers, 1000)
    return buffers
  }

  send(buffers: readonly ReceiveBuffer[], kib: number, isIncomplete = false): void {
    for (const buffer of buffers) {
      ;(buffer.socket as { bytesRead: number }).bytesRead += kib * KIB
      buffer.fit(isIncomplete)
    }
  }
}

const sizesKib = (buffers: readonly ReceiveBuffer[]): number[] => buffers.map(({ bytes }) => bytes / KIB)

test('buffers grow with the largest request, within a pool that closed connections refill', () => {
  const scene = new Scene()
  assert.equal(sizesKib([...scene.open(1, 8, 8, 8), ...scene.open(1, 20, 1), ...scene.open(1, 9000)]), [16, 64, 512])
  const later = sizesKib(scene.open(1000, 9000))
  assert.equal([later[50], later[200], later[999]], [256, 64, 16])
  for (const buffer of [...scene.all, ...scene.all]) scene.pool.release(buffer)
  assert.is(scene.pool.freeBytes, POOL_BYTES)
})

for (const [others, requestKib, uploadKib] of [
  ['are idle', 0, 512],
  ['now send small requests', 1, 512],
  ['still send large requests', 100, 32],
] as const)
  test(`a slow upload gets ${uploadKib} KiB beside connections that ${others}, and no buffer shrinks for it`, () => {
    const scene = new Scene()
    const pooled = scene.open(400, 100)
    for (; scene.nowMs < 3000; scene.nowMs += 500) scene.send(pooled, requestKib)
    const before = sizesKib(pooled)
    assert.equal(sizesKib(scene.openFar(1)), [uploadKib])
    assert.equal(sizesKib(pooled), before)
  })

test('requests that arrive quickly never shrink a buffer, however far apart they are', () => {
  const scene = new Scene()
  const [first, later] = [scene.open(400, 1000), scene.open(400)]
  const before = sizesKib(first)
  for (; scene.nowMs < 10_000; scene.nowMs += 3000) scene.send(later, 1000)
  assert.equal(sizesKib(first), before)
})

test('an empty pool takes back the oldest spare buffers, and all buffers stay within the pool', () => {
  const scene = new Scene()
  for (let wave = 0; wave < 20; wave++, scene.nowMs += 3000) {
    assert.equal(sizesKib(scene.openFar(20)), Array(20).fill(512))
    const grownBytes = scene.all.reduce((sum, { bytes }) => sum + bytes - 16 * KIB, 0)
    assert.ok(scene.pool.freeBytes >= 0 && scene.pool.freeBytes === POOL_BYTES - grownBytes)
  }
  assert.equal(sizesKib(scene.all), [...Array(310).fill(16), ...Array(90).fill(512)])
})

test('a buffer shrinks only without unread input, then holds less, and loses nothing of a burst', async () => {
  const scene = new Scene()
  await using server = createServer()
  limitBuffers(server, assert.unreachable)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [socket] = (await once(server, 'connection')) as [Socket]
  const buffer = new ReceiveBuffer(scene.pool, { socket })
  const [sent, received]: [Buffer[], Buffer[]] = [[], []]
  const unreadBytes = (): number => kernelQueues(socket.localPort, socket.remotePort)?.input ?? 0
  const send = async (): Promise<void> => {
    sent.push(Buffer.alloc(2 * MIB, `burst ${sent.length}`))
    client.write(sent.at(-1) as Buffer)
    await until(() => socket.readableLength >= socket.readableHighWaterMark && unreadBytes() > 0, 'unread input')
  }
  const read = async (): Promise<void> => {
    socket.resume()
    await until(() => Buffer.concat(received).length === sent.length * 2 * MIB, 'the whole burst')
    socket.pause()
    buffer.fit(false)
  }
  const emptyThePool = (): void => {
    for (let wave = 0; wave < 3; wave++) {
      scene.nowMs += 3000
      scene.openFar(200)
    }
  }
  try {
    socket.pause().on('data', (chunk: Buffer) => {
      received.push(chunk)
      buffer.fit(true)
    })
    await send().then(read)
    await send()
    emptyThePool()
    assert.is(buffer.bytes, 512 * KIB)
    await read()
    emptyThePool()
    assert.is(buffer.bytes, 128 * KIB, 'two segments of the loopback')
    await send()
    assert.ok(unreadBytes() <= (128 + 64) * KIB, `${unreadBytes()} bytes`)
    await read()
    assert.ok(Buffer.concat(received).equals(Buffer.concat(sent)))
  } finally {
    for (const end of [client, socket]) end.destroy()
  }
})

test.run()
