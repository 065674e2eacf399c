/**
 * Differential fuzzing: this server and `node:http` get the same bytes, split at random. Both must
 * see the same requests, or this server refuses. `JACKDAW_SEED` selects other inputs.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { NO_BYTES } from '../../../src/lib/bytes.ts'
import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { type Random, randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { HttpListener } from '../../../src/protocols/http/listener.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { rounds } from '../../support/rounds.ts'

const test = suite('http: differential')

const FIRST_SEED = Number(process.env['JACKDAW_SEED'] ?? 1)
const INPUTS = rounds(400, 10_000)
const MAX_HEAD_BYTES = 16 * 1024

const HEADERS = [
  'Accept: */*',
  'X-Empty:',
  'x-space: \t a b \t',
  'X-High: \xe9\xff',
  'Connection: keep-alive',
  'Connection: upgrade\r\nUpgrade: h2c',
  Array.from({ length: 40 }, (_, i) => `h${i}: ${i}`).join('\r\n'),
]
/** Pieces that change where a request ends, or try to. */
const HOSTILE = [
  ...['\r', '\n', '\r\n', '\r\n\r\n', '\n\r\n', ' ', '\t', '\0', ':', ';', ',', '0', '1', 'f', '-', '\x85', '\x7f'],
  ...['Content-Length: 3\r\n', 'Content-Length: 0\r\n', 'Transfer-Encoding: chunked\r\n', 'Connection: close\r\n'],
  ...['Transfer-Encoding: identity\r\n', 'Transfer-Encoding:\r\n', '0\r\n\r\n', 'GET /hidden HTTP/1.1\r\n\r\n'],
]
const CONTENT = ['a', '{"k":1}', '\r\n', '\r\n\r\n', '0\r\n\r\n', 'GET /inside HTTP/1.1\r\nHost: x\r\n\r\n', '\xff\0']

const pick = <T>(random: Random, items: readonly T[]): T => items[randomBelow(random, items.length)] as T
const some = <T>(random: Random, limit: number, make: () => T): T[] =>
  Array.from({ length: randomBelow(random, limit) }, make)

function validRequest(random: Random): string {
  const method = pick(random, ['GET', 'HEAD', 'POST', 'PUT', 'DELETE'])
  const target = pick(random, ['/', '/get/a%2Fb?ttl=1', 'http://x/set'])
  const headers = some(random, 3, () => `${pick(random, HEADERS)}\r\n`).join('')
  const head = `${pick(random, ['', '', '\r\n'])}${method} ${target} HTTP/1.1\r\nHost: x\r\n${headers}`
  const parts = some(random, 4, () => pick(random, CONTENT))
  const chunks = parts.map((part) => `${part.length.toString(16)}${pick(random, ['', ';a=b'])}\r\n${part}\r\n`)
  return pick(random, [
    `${head}\r\n`,
    `${head}Content-Length: ${parts.join('').length}\r\n\r\n${parts.join('')}`,
    `${head}Transfer-Encoding: chunked\r\n\r\n${chunks.join('')}0\r\n${pick(random, ['', 'X-Sum: 1\r\n'])}\r\n`,
  ])
}

/** Changes are likely at the start of a line, where they are likely to be accepted. */
function damaged(random: Random, input: string): string {
  const anywhere = randomBelow(random, input.length)
  const at = pick(random, [anywhere, input.indexOf('\n', anywhere) + 1])
  return input.slice(0, at) + pick(random, ['', ...HOSTILE]) + input.slice(at + pick(random, [0, 0, 1, 2]))
}

/**
 * Sends the input in random parts. Returns the output when the server has closed the connection.
 */
async function send(port: number, input: string, random: Random): Promise<string> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  let output = ''
  socket.on('data', (chunk: Buffer) => (output += chunk.toString('latin1'))).on('error', () => {})
  const closed = new Promise((resolve) => socket.on('close', resolve))
  await once(socket, 'connect')
  const cuts = some(random, 8, () => randomBelow(random, input.length)).sort((a, b) => a - b)
  for (const [i, end] of [...cuts, input.length].entries()) {
    socket.write(input.slice(cuts[i - 1] ?? 0, end), 'latin1')
    await setImmediate()
    await setImmediate()
  }
  socket.end()
  await closed
  return output
}

const describe = (method: string, target: string, version: string, fields: readonly string[], body: Buffer): string =>
  JSON.stringify([method, target, version, fields, body.toString('latin1')])

test('this server sees the same requests as node:http, or refuses', async () => {
  let ours: string[] = []
  let theirs: (() => string | null)[] = []
  const listener = new HttpListener({
    clock: new SystemClock(),
    logger: SILENT,
    clientMemory: clientMemory(),
    maxClients: 100,
    maxHeadBytes: MAX_HEAD_BYTES,
    idleTimeoutMs: 100_000,
    handlerOf: (connection) => () =>
      connection.readBody(Number.MAX_SAFE_INTEGER, (_error, body) => {
        const { method, target, version, fields } = connection.request
        ours.push(describe(method, target, version, fields, body ?? NO_BYTES))
        connection.respond(204, null, NO_BYTES)
      }),
  })
  const server = createServer({ requireHostHeader: false, maxHeaderSize: MAX_HEAD_BYTES }, (request, response) => {
    const parts: Buffer[] = []
    // Node destroys the requests of a broken connection. Their bodies are recorded as they are
    // parsed.
    const push = request.push.bind(request)
    request.push = (part: Buffer | null) => (part === null ? push(null) : parts.push(part) > 0)
    const { method = '', url = '', httpVersion, rawHeaders } = request
    theirs.push(() => (request.complete ? describe(method, url, httpVersion, rawHeaders, Buffer.concat(parts)) : null))
    // Without a length, Node would close the connection after a request older than HTTP/1.1.
    request.on('end', () => response.writeHead(204, { 'content-length': 0 }).end()).resume()
  })
  const ourPort = await listener.listen('127.0.0.1', 0)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const counts = { equal: 0, refused: 0 }
  try {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + INPUTS; seed++) {
      const random = new SeededRandom(seed)
      const requests = [validRequest(random), ...some(random, 3, () => validRequest(random))]
      const damages = randomBelow(random, 3)
      let input = requests.join('')
      for (let i = 0; i < damages; i++) input = damaged(random, input)
      ours = []
      theirs = []
      const output = await send(ourPort, input, random)
      await send((server.address() as AddressInfo).port, input, random)

      const wanted = theirs.map((seen) => seen()).filter((seen) => seen !== null)
      const statuses = [...output.matchAll(/HTTP\/1\.1 (\d+) /g)].map(([, status]) => status).join(' ')
      const what = `seed ${seed}: ${JSON.stringify(input)}`
      const isRefused = statuses.endsWith('400')
      // Node ignores the rest of a read after a request for another protocol.
      const compared = /upgrade/i.test(input) ? ours.findIndex((seen) => /upgrade/i.test(seen)) + 1 : Infinity
      assert.equal(
        ours.slice(0, compared),
        wanted.slice(0, Math.min(compared, isRefused ? ours.length : Infinity)),
        what,
      )
      assert.is(statuses, [...ours.map(() => 204), ...(isRefused ? [400] : [])].join(' '), what)
      if (damages === 0) assert.is(ours.length, requests.length, what)
      counts[isRefused ? 'refused' : 'equal']++
    }
  } finally {
    await listener.close(0)
    server.close()
  }
  assert.ok(counts.equal > INPUTS / 4 && counts.refused > INPUTS / 4, JSON.stringify(counts))
})

test.run()
