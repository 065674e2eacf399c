/** The buffers of a large gRPC message are freed when gRPC has used them, and never earlier. */
import { randomBytes } from 'node:crypto'
import { subscribe } from 'node:diagnostics_channel'
import { Duplex } from 'node:stream'
import { StreamDecoder } from '@grpc/grpc-js/build/src/stream-decoder.js'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../src/lib/clock.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { GrpcStreams } from '../../src/transport/grpc.ts'
import { discardUsedBuffers } from '../../src/transport/grpc-buffers.ts'
import { areFreed, freeDiscardedBuffers } from '../support/freed-buffers.ts'
import { until } from '../support/until.ts'

const test = suite('grpc buffers')
test.before(freeDiscardedBuffers)

function frameOf(bytes: number): Buffer {
  const frame = randomBytes(5 + bytes).fill(0, 0, 1)
  frame.writeUInt32BE(bytes, 1)
  return frame
}

test('frames arrive intact wherever the reads from the socket divide them', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new SeededRandom(seed)
    const frames = Array.from({ length: 12 }, () => frameOf([0, 10, 40_000, 200_000][randomBelow(random, 4)] as number))
    const bytes = Buffer.concat(frames)
    const ends = frames.map((_, i) => Buffer.concat(frames.slice(0, i + 1)).length + randomBelow(random, 8) - 2)
    for (let at = 0; at < bytes.length; at += randomBelow(random, 65_536)) ends.push(at)
    const [stream, decoder, received] = [new Duplex({ read: () => {} }), new StreamDecoder(-1), [] as Buffer[]]
    discardUsedBuffers(stream)
    stream.on('data', (chunk: Buffer) => received.push(...decoder.write(chunk)))
    let start = 0
    for (const end of [...ends.sort((a, b) => a - b), bytes.length]) {
      const read = Buffer.from(new Uint8Array(bytes.subarray(start, end)).buffer)
      for (const chunk of [read.subarray(0, 3), read.subarray(3)]) {
        stream.push(chunk)
        await new Promise(setImmediate)
      }
      start = end
    }
    assert.ok(Buffer.concat(received).equals(bytes), `seed ${seed}`)
  }
})

test('a sent frame of the size of a snapshot message is freed', async () => {
  const [stream, frame] = [new Duplex({ read: () => {}, write: (_frame, _, done) => done() }), frameOf(40_000)]
  discardUsedBuffers(stream)
  await new Promise((written) => stream.write(frame, written))
  assert.equal(await areFreed([frame]), [true])
})

test('both ends of a stream free what gRPC has sent and received of large messages', async () => {
  const seen: Buffer[] = []
  const observe = (message: unknown): void => {
    const { stream } = message as { readonly stream: Duplex }
    const [push, write] = [stream.push.bind(stream), stream._write.bind(stream)]
    stream.push = (chunk: Buffer | null) => (chunk === null || seen.push(chunk) > 0) && push(chunk)
    stream._write = (frame: Buffer, ...rest) => seen.push(frame) > 0 && write(frame, ...rest)
  }
  for (const side of ['client', 'server']) subscribe(`http2.${side}.stream.created`, observe)
  const [a, b] = [new GrpcStreams(new SystemClock()), new GrpcStreams(new SystemClock())]
  b.onStream((stream, _channel, introduced) => {
    introduced()
    return { message: (message) => stream.send(message), closed: () => {} }
  })
  try {
    const echoes: Buffer[] = []
    const address = `127.0.0.1:${await b.listen('127.0.0.1', 0)}`
    const stream = a.dial(address, 'request', { message: (message) => echoes.push(message), closed: () => {} })
    const messages = [10, 1_000_000, 10, 2_000_000, 1_000_000, 10].map((bytes) => randomBytes(bytes))
    for (const message of messages) stream.send(message)
    await until(() => echoes.length === messages.length, 'all echoes')
    assert.ok(messages.every((message, i) => message.equals(echoes[i] as Buffer)))
    const freed = await areFreed(seen)
    const keptBytes = seen.reduce((sum, { length }) => sum + length, 0)
    assert.ok(freed.includes(true) && keptBytes < 500_000, `${keptBytes} of 16 MB are left to the collector`)
  } finally {
    a.close()
    b.close()
  }
})

test.run()
