/** HTTP connections end at their age, and no request fails by it. */
import { once } from 'node:events'
import { Agent } from 'node:http'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomAgeMs } from '../../src/connections/connection-age.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { httpServer } from '../protocols/http/harness.ts'
import { FakeCache } from '../support/fake-cache.ts'
import { SteppedClock } from '../support/fake-clock.ts'
import { call, raw } from '../support/http-client.ts'
import { until } from '../support/until.ts'

const test = suite('connection age')

const AGE_MS = 1000
const GET = 'GET /get/k HTTP/1.1\r\nhost: a\r\n\r\n'
const LAST_GET = 'GET /get/k HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n'

async function withHttp(ageMs: number, use: (port: number, clock: SteppedClock) => Promise<void>): Promise<void> {
  const [cache, clock] = [new FakeCache(), new SteppedClock()]
  cache.put('k', 'v')
  const server = httpServer({ cache, clock, connectionAgeMs: () => ageMs })
  try {
    await use(await server.listen('127.0.0.1', 0), clock)
  } finally {
    await server.close(100)
  }
}

const statusesOf = (responses: string): string => responses.match(/(?<=HTTP\/1.1 )\d+/g)?.join() ?? ''

test('ages are spread between 30 and 60 s', () => {
  const random = new SeededRandom(1)
  const tens = new Set(Array.from({ length: 100 }, () => Math.floor(randomAgeMs(random) / 10_000)))
  assert.equal([...tens].sort(), [3, 4, 5])
})

test('the first response after the age ends the connection, and says so', () =>
  withHttp(AGE_MS, async (port, clock) => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    const answers: string[] = []
    for (const ms of [0, AGE_MS - 1, 5 * AGE_MS, 0]) {
      clock.advance(ms)
      const { status, headers } = await call(port, '/get/k', { agent })
      answers.push(`${status} ${headers.connection}`)
    }
    agent.destroy()
    assert.equal(answers, ['200 keep-alive', '200 keep-alive', '200 close', '200 keep-alive'])
  }))

test('a client that has pipelined keeps its connection', () =>
  withHttp(0, async (port) => {
    const socket = connect(port, '127.0.0.1')
    let responses = ''
    socket.on('data', (part) => (responses += part)).write(GET + GET)
    await until(() => statusesOf(responses) === '200,200')
    socket.destroy()
    assert.not.match(responses, 'connection: close')
  }))

test('a response that precedes the body of its request drops no pipelined request', () =>
  withHttp(0, async (port) => {
    const refused = 'POST /none HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\n{}'
    assert.is(statusesOf(await raw(port, refused + LAST_GET)), '404,200')
    const socket = connect(port, '127.0.0.1')
    socket.write(refused.slice(0, -2))
    await once(socket, 'readable')
    socket.write(`{}${LAST_GET}`)
    assert.is(statusesOf(await text(socket)), '404,200')
  }))

test('a request whose body arrives after the age is answered', () =>
  withHttp(AGE_MS, async (port, clock) => {
    const socket = connect(port, '127.0.0.1')
    socket.write('POST /set HTTP/1.1\r\nhost: a\r\nexpect: 100-continue\r\ncontent-length: 7\r\n\r\n')
    await once(socket, 'readable')
    clock.advance(AGE_MS)
    socket.write('{"a":1}')
    assert.is(statusesOf(await text(socket)), '100,200')
  }))

test.run()
