/** The limits of client memory, alone and in each protocol server with many incomplete requests. */
import { connect as connectHttp2 } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type ClientAccount, ClientMemory, type MemoryClient } from '../../src/connections/client-memory.ts'
import { READ_BYTES } from '../../src/connections/shared-read-buffer.ts'
import { SystemClock } from '../../src/lib/clock.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { GrpcServer } from '../../src/protocols/grpc/index.ts'
import { TextServer } from '../../src/protocols/text/index.ts'
import { httpServer } from '../protocols/http/harness.ts'
import { accessWith } from '../support/access.ts'
import { clientMemory, NO_FLOW, withTimersOf } from '../support/client-memory.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'
import { until } from '../support/until.ts'

const test = suite('client memory')

/** The clock of the tests in which clients stall. */
const stepped = new FakeClock()

/** Closed after each test. */
const open: { close(graceMs: number): Promise<void> }[] = []

test.after.each(async () => {
  for (const server of open.splice(0)) await server.close(0)
})

class FakeClient implements MemoryClient {
  readonly description: string
  readonly account: ClientAccount
  readonly socket = { bytesRead: 0, remotePort: 0 }
  isExecuting = false
  hasManyKeys = false
  held = false
  readonly #log: string[]

  constructor(description: string, memory: ClientMemory, log: string[]) {
    this.description = description
    this.account = memory.open(this, this)
    this.#log = log
  }

  send(bytes: number): void {
    this.socket.bytesRead += bytes
    this.account.update(this.account.inputBytes + bytes, 0)
  }

  evict(): void {
    this.#log.push(this.description)
  }

  measureOutput(): number {
    return 0
  }

  holdInput(held: boolean): void {
    this.held = held
  }
}

test('input and output count together, and the largest connections are closed, the earliest one first', () => {
  const memory = clientMemory({ totalBytes: 100 })
  const evicted: string[] = []
  const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((name) => new FakeClient(name, memory, evicted).account) as [
    ClientAccount,
    ClientAccount,
    ClientAccount,
    ClientAccount,
  ]
  a.update(10, 20)
  b.update(30, 0)
  c.update(0, 40)
  assert.equal([evicted, memory.inputBytes, memory.outputBytes], [[], 40, 60])
  d.update(1, 0)
  assert.equal([evicted, memory.inputBytes, memory.outputBytes], [['c'], 41, 20])
  d.update(30, 0)
  d.update(30, 70)
  assert.equal([evicted, memory.inputBytes, memory.outputBytes], [['c', 'd'], 40, 20])
  c.update(41, 0)
  assert.equal([evicted, memory.evictedTotal], [['c', 'd', 'c'], 3])
  a.update(0, 0)
  b.update(0, 0)
  assert.equal([memory.inputBytes, memory.outputBytes], [0, 0])
})

test('a connection over its own limit is closed, even if the total is below its limit', () => {
  const lines: string[] = []
  const logger = {
    ...SILENT,
    warn: (fields: object, message: string) => lines.push(`${JSON.stringify(fields)} ${message}`),
  }
  const memory = new ClientMemory({ connectionBytes: 50, totalBytes: 100 }, new SystemClock(), logger)
  const evicted: string[] = []
  const { account } = new FakeClient('resp 10.0.0.7:1', memory, evicted)
  account.update(20, 30)
  assert.equal(evicted, [])
  account.update(21, 30)
  assert.equal([evicted, memory.evictedTotal, memory.inputBytes], [['resp 10.0.0.7:1'], 1, 0])
  assert.equal(lines, [
    '{"client":"resp 10.0.0.7:1","inputBytes":21,"outputBytes":30,"stateBytes":0} closing a client: this connection uses more than 50 bytes',
  ])
})

const MIB = 1024 * 1024

/**
 * Clients with more than a quarter of the budget. `b` has the permit, and `c` and `d` are paused.
 */
function crowd() {
  const clock = new FakeClock()
  const memory = clientMemory({ totalBytes: 40 * MIB }, clock)
  const clients = ['a', 'b', 'c', 'd', 'e'].map((name) => new FakeClient(name, memory, []))
  const [a, b, c, d, e] = clients as [FakeClient, FakeClient, FakeClient, FakeClient, FakeClient]
  a.send(10 * MIB)
  for (const client of [b, c, d]) client.send(MIB)
  const held = (ms = 0): string => {
    clock.advance(ms)
    return clients.map((client) => (client.held ? client.description : '')).join('')
  }
  return { a, b, c, e, held, clock }
}

test('above a quarter of the budget, large requests are read one at a time, and small ones do not wait', () => {
  const { a, b, e, held, clock } = crowd()
  e.send(1000)
  for (let i = 0; i < 30; i++) {
    b.send(100_000)
    assert.is(held(300), 'cd')
  }
  b.account.update(0, 0)
  assert.is(held(), 'd')
  a.account.update(0, 0)
  assert.is(held(), '')
  held(1000)
  assert.is(clock.pending, 0)
})

test('a request with many keys needs the read permit, however small it is', () => {
  const { e, held } = crowd()
  e.hasManyKeys = true
  e.send(1000)
  assert.is(held(), 'cde')
  e.account.update(0, 0)
  assert.is(held(), 'cd')
})

test('only as many connections are read again as there is memory for', () => {
  const { a, held } = crowd()
  a.account.update(8 * MIB - 1000, 0)
  assert.is(held(), 'd')
})

test('input is limited to a quarter of the memory that waiting requests and state leave', () => {
  const memory = clientMemory({ totalBytes: 40 * MIB }, new FakeClock())
  assert.equal([memory.work.limits.executionBytes, memory.work.limits.waitingBytes], [40 * MIB, 20 * MIB])
  const [a, b, c] = ['a', 'b', 'c'].map((name) => new FakeClient(name, memory, []))
  memory.work.newTicket({ hasGivenUp: () => false, requestBytes: 4 * MIB, delayMs: 0 }).wait(2, () => {})
  a?.account.update(4 * MIB, 0, 8 * MIB)
  b?.send(7 * MIB)
  assert.is(memory.readBytes(true), READ_BYTES)
  // `c` gets the permit, so its input does not count.
  c?.send(MIB)
  assert.is(memory.readBytes(true), READ_BYTES)
  b?.send(1)
  a?.account.update(4 * MIB, 1, 8 * MIB)
  assert.equal([a?.held, b?.held, c?.held, memory.readBytes(true)], [false, true, false, (5 * MIB) / 3])
})

test('the connection that has the permit is spared, unless it uses more than a quarter of the budget', () => {
  for (const [bytes, name] of [
    [25, 'other'],
    [26, 'holder'],
  ] as const) {
    const memory = clientMemory({ totalBytes: 100 }, new FakeClock())
    const evicted: string[] = []
    const [other, holder] = ['other', 'holder'].map((name) => new FakeClient(name, memory, evicted))
    other?.send(20)
    holder?.send(bytes)
    for (let i = 0; i < 3; i++) new FakeClient('later', memory, evicted).send(20)
    assert.equal(evicted, [name])
  }
})

test('a slow upload keeps its permit for at most ten seconds', () => {
  const { b, held } = crowd()
  for (let i = 0; i < 34; i++) {
    b.send(100_000)
    assert.is(held(300), i < 33 ? 'cd' : 'd')
  }
})

test('a client that stalls loses its permit, but much later if it waits for the member', () => {
  const { b, c, held } = crowd()
  c.isExecuting = true
  assert.is(held(400), 'd')
  b.send(1000)
  assert.is(held(9000), 'bd')
  assert.is(held(1000), 'b')
})

test('an endless pipeline does not keep the permit', () => {
  const { b, held } = crowd()
  b.socket.bytesRead += 3 * MIB
  assert.is(held(100), 'd')
})

/** The memory of eight clients with half a request each, in addition to the small ones. */
const LIMIT = 8 * MIB
const HALF = Buffer.alloc(MIB - 64 * 1024, 'x')
const CLIENTS = 40

class Client {
  readonly socket: Socket
  received = ''
  closed = false

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1')
    this.socket.setEncoding('latin1').on('data', (text: string) => {
      this.received += text
    })
    this.socket.on('error', () => {})
    this.socket.on('close', () => {
      this.closed = true
    })
  }
}

/**
 * Opens clients that send half a request each. Checks that the limit holds, that other clients are
 * served, and that all memory is released at the end.
 */
async function flood(
  port: number,
  memory: ClientMemory,
  half: readonly (string | Buffer)[],
  refused: (client: Client) => boolean,
  small: string,
  answered: RegExp,
): Promise<void> {
  const clients = Array.from({ length: CLIENTS }, () => new Client(port))
  try {
    let most = 0
    for (const { socket } of clients) for (const piece of half) socket.write(piece)
    await until(() => {
      stepped.advance(200)
      most = Math.max(most, memory.inputBytes)
      return (
        memory.evictedTotal >= CLIENTS - LIMIT / HALF.length - 1 &&
        clients.filter(refused).length === memory.evictedTotal
      )
    }, 'those over the budget are refused')
    assert.ok(most <= LIMIT, `${most} bytes held`)
    assert.ok(memory.inputBytes > LIMIT / 4, 'the others are still there')
    const other = new Client(port)
    clients.push(other)
    other.socket.write(small)
    await until(() => answered.test(other.received), 'a small request is served meanwhile')
    assert.is(refused(other), false)
  } finally {
    for (const { socket } of clients) socket.destroy()
  }
  await until(() => memory.inputBytes === 0, 'all is given back')
}

/** These two start a server, and return its port. */
function respServer(memory: ClientMemory): Promise<number> {
  const server = respClient({ cache: localCache().cache, clientMemory: memory })
  open.push(server)
  return server.listen('127.0.0.1', 0)
}

function textServer(memory: ClientMemory): Promise<number> {
  const server = new TextServer({
    access: accessWith(),
    clock: new SystemClock(),
    logger: SILENT,
    observe: () => {},
    maxClients: 100,
    cache: localCache().cache,
    idleTimeoutMs: 0,
    clientMemory: memory,
  })
  open.push(server)
  return server.listen('127.0.0.1', 0)
}

test('RESP: clients with half a value receive an error and are closed', async () => {
  const memory = clientMemory({ totalBytes: LIMIT }, withTimersOf(stepped))
  await flood(
    await respServer(memory),
    memory,
    ['*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048576\r\n', HALF],
    ({ received, closed }) => closed && /^-ERR all clients use more than 8388608 bytes/.test(received),
    'SET a b\r\n',
    /^\+OK\r\n$/,
  )
})

test('RESP: commands queued by MULTI count, and are released after the transaction', async () => {
  const memory = clientMemory({ totalBytes: LIMIT }, withTimersOf(stepped))
  const server = respClient({ cache: localCache().cache, clientMemory: memory })
  open.push(server)
  const port = await server.listen('127.0.0.1', 0)
  const value = Buffer.concat([
    Buffer.from(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${HALF.length}\r\n`),
    HALF,
    Buffer.from('\r\n'),
  ])
  await flood(
    port,
    memory,
    ['MULTI\r\n', value],
    ({ received, closed }) => closed && received.includes('-ERR all clients use more'),
    'MULTI\r\nSET a b\r\nEXEC\r\n',
    /\*1\r\n\+OK\r\n$/,
  )
})

for (const command of ['SUBSCRIBE', 'PSUBSCRIBE', 'WATCH']) {
  test(`RESP: the names of ${command} count for as long as they are held`, async () => {
    const memory = clientMemory({ totalBytes: LIMIT }, withTimersOf(stepped))
    const server = respClient({ cache: localCache().cache, clientMemory: memory })
    open.push(server)
    const port = await server.listen('127.0.0.1', 0)
    const request = `${command} ${Array.from({ length: 8000 }, (_, i) => `n${i}`).join(' ')}\r\n`
    const hold = async (end: string): Promise<Client> => {
      const client = new Client(port)
      client.socket.write(`${request}${end}PING last\r\n`)
      await until(() => client.closed || client.received.includes('last'), 'the responses')
      return client
    }
    const clients = [await hold('RESET\r\n'), await hold(''), await hold('')]
    assert.is(memory.evictedTotal, 0)
    clients.push(await hold(''))
    assert.is(memory.evictedTotal, 1)
    for (const { socket } of clients) socket.destroy()
  })
}

test('RESP: a WATCH counts while it waits for other members, and ends with its connection', async () => {
  const memory = clientMemory({ totalBytes: LIMIT, executionBytes: 64 * MIB }, withTimersOf(stepped))
  const { cache } = localCache()
  const waiting: (() => void)[] = []
  const execute = cache.execute.bind(cache)
  cache.execute = (operation, done) => void waiting.push(() => execute(operation, done))
  cache.select = () => cache
  const server = respClient({ cache, clientMemory: memory })
  open.push(server)
  const port = await server.listen('127.0.0.1', 0)
  const clients = Array.from({ length: 3 }, () => new Client(port))
  const names = Array.from({ length: 8000 }, (_, i) => `n${i}`)
  for (const { socket } of clients) socket.write(`WATCH ${names.join(' ')}\r\n`)
  await until(() => {
    stepped.advance(100)
    return clients.some(({ closed }) => closed)
  }, 'one connection to be closed')
  let reads = 0
  for (; waiting.length > 0; reads++) waiting.shift()?.()
  assert.is(Math.floor(reads / names.length), 2)
  for (const { socket } of clients) socket.destroy()
})

test('RESP: an evicted connection frees its subscriptions before the next connection is read', async () => {
  const memory = clientMemory({ totalBytes: LIMIT }, withTimersOf(stepped))
  const server = respClient({ cache: localCache().cache, clientMemory: memory })
  open.push(server)
  const { socket } = new Client(await server.listen('127.0.0.1', 0))
  const names = Array.from({ length: 8000 }, (_, i) => `n${i}`)
  // A connection that waits gets no error before it is closed.
  socket.write(`HELLO 3\r\nSUBSCRIBE ${names.join(' ')}\r\nBLPOP list 0\r\n`)
  await until(() => server.stats().commandsTotal['blpop'] === 1, 'the commands')
  for (let i = 0; memory.evictedTotal === 0; i++)
    memory.open({ description: `${i}`, evict() {}, measureOutput: () => 0 }, NO_FLOW).update(0, 100_000)
  await new Promise((resolve) => process.nextTick(resolve))
  assert.is(server.stats().subscribers, 0)
  socket.destroy()
})

test('HTTP: incomplete bodies are answered with 503, and nothing is written', async () => {
  const memory = clientMemory({ totalBytes: LIMIT }, withTimersOf(stepped))
  const { cache } = localCache()
  const server = httpServer({ cache, clientMemory: memory, maxBodyBytes: 2 * MIB })
  open.push(server)
  const port = await server.listen('127.0.0.1', 0)
  await flood(
    port,
    memory,
    ['PUT /v1/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1048576\r\n\r\n', HALF],
    ({ received }) => /^HTTP\/1.1 503 .*"too_much_input"/s.test(received),
    'PUT /v1/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nb',
    /^HTTP\/1.1 200 OK/,
  )
  cache.size((_error, keys) => assert.is(keys, 1))
})

test('HTTP: a client that received this error may reuse the connection after its body has arrived', async () => {
  const memory = clientMemory({ totalBytes: MIB })
  const { cache } = localCache()
  const server = httpServer({ cache, clientMemory: memory, maxBodyBytes: 4 * MIB })
  open.push(server)
  const port = await server.listen('127.0.0.1', 0)
  const client = new Client(port)
  const body = Buffer.alloc(2 * MIB, 'x')
  client.socket.write(`PUT /v1/k HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n`)
  client.socket.write(body)
  client.socket.write('GET /live HTTP/1.1\r\nHost: x\r\n\r\n')
  await until(() => /^HTTP\/1.1 503 .*HTTP\/1.1 200 OK.*OK$/s.test(client.received), 'both are answered')
  cache.size((_error, keys) => assert.is(keys, 0))
  client.socket.destroy()
})

test('text: clients with incomplete lines receive an error and are closed', async () => {
  const memory = clientMemory({ totalBytes: LIMIT }, withTimersOf(stepped))
  await flood(
    await textServer(memory),
    memory,
    ['SET k ', HALF],
    ({ received }) => /^ERROR: All clients use more than/.test(received),
    'SET a b\n',
    /^OK\n$/,
  )
})

const KEYS = Array.from({ length: 300 }, (_, i) => `${i}`.padEnd(100, 'k'))
const BULKS = KEYS.map((key) => `$100\r\n${key}\r\n`).join('')
const SETS = KEYS.map((key) => `SET ${key} v\r\n`).join('')

for (const [name, start, request] of [
  ['RESP: lists', respServer, `*301\r\n$4\r\nMSET\r\n${BULKS}`],
  ['RESP: pipelines', respServer, SETS],
  ['RESP: transactions', respServer, `MULTI\r\n${SETS}EXEC\r\n`],
  ['text: pipelines', textServer, SETS],
] as const)
  test(`${name} that exceed the budget together only wait`, async () => {
    const memory = clientMemory({ totalBytes: MIB, executionBytes: 8 * MIB })
    const port = await start(memory)
    const clients = Array.from({ length: 64 }, () => new Client(port))
    try {
      // The size of a read is chosen at the one before it, when all must be connected.
      for (const pongs of [1, 2]) {
        for (const { socket } of clients) socket.write('PING\r\n')
        await until(() => clients.every(({ received }) => received.split('PONG').length > pongs), 'the connections')
      }
      for (const { socket } of clients) socket.write(`${request}PING\r\n`)
      await until(
        () => clients.every(({ closed, received }) => closed || received.split('PONG').length > 3),
        'the responses',
      )
      assert.is(clients.filter(({ received }) => /OK\s+\+?PONG\s+$/.test(received)).length, clients.length)
    } finally {
      for (const { socket } of clients) socket.destroy()
    }
  })

test('gRPC: connections with incomplete messages are closed', async () => {
  const memory = clientMemory({ totalBytes: LIMIT }, withTimersOf(stepped))
  const options = { clock: new SystemClock(), logger: SILENT, observe: () => {}, maxClients: 100, ready: () => true }
  const server = new GrpcServer({
    access: accessWith(),
    ...options,
    cache: localCache().cache,
    idleTimeoutMs: 0,
    clientMemory: memory,
  })
  open.push(server)
  const port = await server.listen('127.0.0.1', 0)
  const sessions = Array.from({ length: CLIENTS }, () => connectHttp2(`http://127.0.0.1:${port}`))
  for (const session of sessions) {
    session.on('error', () => {})
    const stream = session.request({
      ':method': 'POST',
      ':path': '/jackdaw.cache.v1.Cache/Set',
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    stream.on('error', () => {})
    stream.write(Buffer.from([0, 0, 0x10, 0, 0]))
    stream.write(HALF)
  }
  await until(() => {
    stepped.advance(200)
    return sessions.filter(({ destroyed }) => destroyed).length >= CLIENTS - LIMIT / HALF.length - 1
  }, 'those over it are closed')
  await until(() => memory.inputBytes <= LIMIT, 'the budget holds')
  assert.ok(sessions.some(({ destroyed }) => !destroyed))
  for (const session of sessions) session.destroy()
  await until(() => memory.inputBytes === 0, 'all is given back')
})

/** The options of a server whose budget holds few large requests. No read permit expires. */
function smallServer() {
  const memory = clientMemory({ totalBytes: LIMIT }, withTimersOf(new FakeClock()))
  const options = { clock: new SystemClock(), logger: SILENT, observe: () => {}, maxClients: 100, idleTimeoutMs: 0 }
  return { ...options, access: accessWith(), cache: localCache().cache, clientMemory: memory }
}

const WRITERS = 20
const BULK = `*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${HALF.length}\r\n`
const PUT = `PUT /v1/k HTTP/1.1\r\nHost: x\r\nContent-Length: ${HALF.length + 1}\r\n\r\n`
type Options = ReturnType<typeof smallServer>

for (const [name, serverOf, head, tail, answer] of [
  ['RESP', respClient, BULK, '\r\n', '+OK'],
  ['MULTI', respClient, `MULTI\r\n${BULK}`, '\r\nEXEC\r\n', '*1\r\n+OK'],
  [
    'HTTP',
    (options: Options) => httpServer({ ...options, idleTimeoutMs: 60_000, maxBodyBytes: MIB }),
    PUT,
    'x',
    '200 OK',
  ],
  ['text', (options: Options) => new TextServer(options), 'SET k ', '\n', 'OK'],
] as const) {
  test(`${name}: half-read writes that exceed the budget together are all completed`, async () => {
    const options = smallServer()
    const server = serverOf(options)
    open.push(server)
    const port = await server.listen('127.0.0.1', 0)
    const clients = Array.from({ length: WRITERS }, () => new Client(port))
    for (const { socket } of clients) for (const piece of [head, HALF]) socket.write(piece)
    await until(
      () => server.stats().connections === WRITERS && options.clientMemory.inputBytes > LIMIT / 4,
      'the crowd',
    )
    for (const { socket } of clients) socket.write(tail)
    await until(() => clients.every(({ received }) => received.includes(answer)), 'all responses')
    for (const { socket } of clients) socket.destroy()
  })
}

test('gRPC: half-read writes that exceed the budget together are all completed', async () => {
  const options = smallServer()
  const server = new GrpcServer({ ...options, ready: () => true })
  open.push(server)
  const port = await server.listen('127.0.0.1', 0)
  // A request with the key `k`, up to the length of its value.
  const head = Buffer.from([0, 0, 0x0f, 0, 7, 0x0a, 1, 0x6b, 0x12, 0x80, 0x80, 0x3c])
  const statuses: unknown[] = []
  for (let i = 0; i < WRITERS; i++) {
    const session = connectHttp2(`http://127.0.0.1:${port}`).on('error', () => {})
    const headers = { ':method': 'POST', ':path': '/jackdaw.cache.v1.Cache/Set', 'content-type': 'application/grpc' }
    const stream = session.request(headers).on('error', () => {})
    stream.on('trailers', (trailers) => statuses.push(trailers['grpc-status'])).on('close', () => session.destroy())
    stream.resume().end(Buffer.concat([head, HALF]))
  }
  await until(() => statuses.length + options.clientMemory.evictedTotal >= WRITERS, 'all responses')
  assert.equal(statuses, new Array(WRITERS).fill('0'))
})

test('RESP: a queued command costs about its bytes, and a large EXEC waits for memory or is refused', async () => {
  const memory = clientMemory({ executionBytes: 2 * MIB })
  const server = respClient({ cache: localCache().cache, clientMemory: memory })
  open.push(server)
  const port = await server.listen('127.0.0.1', 0)
  const [large, small] = [new Client(port), new Client(port)]
  const other = memory.work.newTicket()
  other.begin(1000)
  const transaction = (count: number): string => `MULTI\r\n${'INCR n\r\n'.repeat(count)}EXEC\r\n`
  large.socket.write(transaction(1000))
  await until(() => large.received.split('QUEUED').length > 1000, 'the queue')
  assert.ok(memory.inputBytes < 50_000)
  small.socket.write('INCR n\r\n')
  await until(() => small.received.endsWith(':1\r\n'), 'the single command')
  other.finish()
  await until(() => large.received.endsWith(':1001\r\n'), 'the large transaction')
  small.socket.write(transaction(4000) + transaction(1000))
  await until(() => small.received.endsWith(':2001\r\n'), 'the memory of the large transaction')
  assert.match(small.received, /too many commands.*EXECABORT/s)
  for (const { socket } of [large, small]) socket.destroy()
})

test.run()
