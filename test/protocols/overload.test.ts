/** The work limit in all protocols, while other requests take up all of it. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setImmediate } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALL_ROUTES } from '../../scripts/all-routes.ts'
import { HALF_CLOSE_MS } from '../../src/cache/options.ts'
import type { MemoryClient } from '../../src/connections/client-memory.ts'
import { KEY_BYTES } from '../../src/requests/work-limit.ts'
import { accessWith } from '../support/access.ts'
import { clientMemory, NO_FLOW, withTimersOf } from '../support/client-memory.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { localCache } from '../support/local-cache.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'
import { type Request, startAllServers } from './all-servers.ts'
import { GrpcClient } from './grpc/grpc-client.ts'
import { CACHE } from './grpc/running.ts'
import { HeldCache } from './resp/harness.ts'

const test = suite('overload')

/** By default, the other requests also take the reserves of the smaller classes. */
async function saturated(heldKeys: number = 24_000) {
  const stepped = new FakeClock()
  const clock = withTimersOf(stepped)
  const memory = clientMemory({ executionBytes: 20_000 * KEY_BYTES }, clock)
  const { cache, stats } = localCache()
  const held = new HeldCache(cache, (key) => key === 'stalled')
  const access = accessWith('user default on nopass ~* +@all\nuser app on >pw ~* &* +@all')
  const servers = await startAllServers(held.cache, access, undefined, memory, clock)
  const others = [memory.work.newTicket(), memory.work.newTicket()]
  for (const ticket of others) ticket.begin(heldKeys / 2)
  return {
    stepped,
    servers: {
      ...servers,
      close: () => Promise.all([servers.close(), setImmediate().then(() => stepped.advance(1000))]),
    },
    memory,
    held,
    work: memory.work,
    ask: (request: Request) => servers.ask(request, 'app'),
    waiting: (count: number) => until(() => memory.work.length === count, `${count} waiting requests`),
    executed: () => stats().getsTotal + stats().setsTotal + stats().deletesTotal,
    release: () => others.map((ticket) => ticket.finish()),
  }
}

/** Every kind of request whose work grows with its input. */
function requestsFor(count: number): Request[] {
  const names = Array.from({ length: count }, (_, i) => `k${i}`)
  const keys = names.map((name) => Buffer.from(name))
  const words = names.join(' ')
  const sets = names.map((name) => `SET ${name} v`).join('\n')
  const commands = JSON.stringify(names.map((name) => ['SET', name, 'v']))
  return [
    ['http', 'POST /set', JSON.stringify(Object.fromEntries(names.map((name) => [name, 1])))],
    ['http', 'POST /get', JSON.stringify(names)],
    ['http', 'POST /delete', JSON.stringify(names)],
    ['http', 'POST /pipeline', commands],
    ['http', 'POST /multi-exec', commands],
    ['http', 'POST /', JSON.stringify(['MGET', ...names])],
    ['grpc', 'GetMany', { keys }],
    ['grpc', 'SetMany', { pairs: keys.map((key) => ({ key, value: key })) }],
    ['grpc', 'DeleteMany', { keys }],
    ['resp', `MGET ${words}`],
    ['resp', `MSET ${words}`],
    ['resp', `DEL ${words}`],
    ['resp', `EVAL "return redis.call('GET', KEYS[1])" ${count} ${words}`],
    ['resp', `MULTI\n${sets}\nEXEC`],
    ['resp', sets],
    ['text', sets],
  ]
}

const FAN_OUTS: readonly Request[] = [
  ['http', 'GET /search?prefix=k'],
  ['http', 'GET /'],
  ['http', 'GET /console/keys'],
  ['http', 'POST /invalidate?prefix=k'],
  ['http', 'POST /flush'],
  ['http', 'DELETE /flush'],
  ['grpc', 'Search', {}],
  ['grpc', 'Invalidate', { prefix: Buffer.from('k') }],
  ['resp', 'KEYS *'],
  ['resp', 'INVALIDATE PREFIX k'],
]

const FAILED = /^[45]\d\d |^-|^ERR|"error"|"code"|closed/m

for (const count of [10, 100, 500, 5000])
  test(`no request for ${count} keys begins before it is admitted`, async () => {
    const { servers, ask, waiting, executed, release } = await saturated()
    try {
      const requests = [...requestsFor(count), ...FAN_OUTS]
      const responses = requests.map(ask)
      await waiting(requests.length)
      assert.is(executed(), 0)
      release()
      for (const response of await Promise.all(responses)) assert.not.match(response, FAILED)
    } finally {
      await servers.close()
    }
  })

test('HTTP and gRPC refuse what has waited too long, and execute none of it', async () => {
  const { stepped, servers, ask, waiting, executed, release } = await saturated()
  try {
    const requests = [...requestsFor(10), ...FAN_OUTS].filter(([protocol]) => ['http', 'grpc'].includes(protocol))
    const responses = requests.map(ask)
    const withHeaders = fetch(`http://127.0.0.1:${servers.ports.http}/set`, { method: 'POST', body: '{"a":1,"b":2}' })
    await waiting(requests.length + 1)
    stepped.advance(3000)
    // Routes that use promises set the timer of their response a moment later.
    await setImmediate()
    stepped.advance(1)
    release()
    for (const response of await Promise.all(responses)) assert.match(response, /overloaded/)
    const { status, headers } = await withHeaders
    assert.equal([status, headers.get('retry-after'), executed()], [503, '1', 0])
  } finally {
    await servers.close()
  }
})

test('after a refused command, an HTTP connection executes its next command', async () => {
  const { stepped, servers, waiting, release } = await saturated()
  const http = connect(servers.ports.http, '127.0.0.1')
  const post = async (...command: string[]): Promise<string> => {
    const body = JSON.stringify(command)
    http.write(`POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
    return String(await once(http, 'data'))
  }
  try {
    const refused = post('MSET', 'a', '1', 'b', '2')
    await waiting(1)
    stepped.advance(3000)
    assert.match(await refused, /overloaded/)
    release()
    assert.match(await post('GET', 'a'), /\r\n\r\n\{"result":null\}$/)
  } finally {
    http.destroy()
    await servers.close()
  }
})

test('a request for one key does not wait', async () => {
  const { servers, ask } = await saturated()
  try {
    assert.is(await ask(['http', 'POST /set', '{"k":[1,2,3]}']), '200 {"set":1}')
    assert.is(await ask(['http', 'GET /get/k']), '200 [1,2,3]')
    assert.match(await ask(['http', 'POST /', '["GET","k"]']), '[1,2,3]')
    assert.match(await ask(['grpc', 'Get', { key: Buffer.from('k') }]), '[1,2,3]')
    for (const port of [servers.ports.resp, servers.ports.text]) {
      const socket = connect(port, '127.0.0.1')
      for (let i = 0; i < 3; i++) {
        socket.write('GET k\r\n')
        assert.match(String(await once(socket, 'data')), '[1,2,3]')
      }
      socket.destroy()
    }
  } finally {
    await servers.close()
  }
})

test('small requests pass large ones that wait', async () => {
  const { servers, ask, waiting, release } = await saturated(20_000)
  try {
    const large = requestsFor(5000).slice(0, 3).map(ask)
    await waiting(large.length)
    for (const request of [...requestsFor(4), ...FAN_OUTS]) assert.not.match(await ask(request), FAILED)
    await waiting(large.length)
    release()
    await Promise.all(large)
  } finally {
    await servers.close()
  }
})

for (const protocol of ['resp', 'text'] as const)
  test(`${protocol}: the first pipeline of a connection waits in the class of its size`, async () => {
    const { servers, work, waiting, release } = await saturated()
    try {
      const replies = [3, 10, 40, 150, 600, 2000].map((count) =>
        text(connect(servers.ports[protocol], '127.0.0.1').end('SET k v\r\n'.repeat(count))),
      )
      await waiting(replies.length)
      const queues = work.classes.map((sizeClass) => sizeClass.waiting.size)
      assert.equal(queues, [1, 1, 1, 1, 1, 1])
      release()
      await Promise.all(replies)
    } finally {
      await servers.close()
    }
  })

test('every route that declares work has been tried here', () => {
  const tried = [...requestsFor(2), ...FAN_OUTS].map(([, line]) => line.split('?')[0])
  const routes = ALL_ROUTES.flatMap(({ methods }) => [...methods.values()].filter(({ work }) => work !== 'constant'))
  assert.equal(
    routes.map(({ method, path }) => `${method} ${path}`).filter((line) => !tried.includes(line)),
    [],
  )
})

test('the slow log names the work limit, in all protocols', async () => {
  const { stepped, servers, ask, waiting, release } = await saturated()
  try {
    const requests = requestsFor(10)
    const responses = requests.map(ask)
    await waiting(requests.length)
    stepped.advance(100)
    release()
    await Promise.all(responses)
    const waits = servers.requests.slowLog.newest(1000).filter(({ phases }) => phases.queueMs === 100)
    assert.equal(
      waits.map(({ phases }) => phases.waitedFor),
      Array(requests.length).fill('work-limit'),
    )
  } finally {
    await servers.close()
  }
})

for (const waitMs of [HALF_CLOSE_MS - 1, HALF_CLOSE_MS])
  test(`after a half-close and a wait of ${waitMs} ms, the input is executed, or dropped with an error`, async () => {
    const { stepped, servers, work, waiting, executed, release } = await saturated()
    const put = (key: string): string => `PUT /v1/${key} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv`
    const inputs = [
      [servers.ports.resp, 'GET a\r\nMSET a 1 b 2\r\n'],
      [servers.ports.text, 'GET a\nSET a 1\nSET b 2\n'],
      [servers.ports.http, `GET /get/a HTTP/1.1\r\nHost: localhost\r\n\r\n${put('a')}${put('b')}${put('c')}`],
    ] as const
    try {
      const outputs = inputs.map(([port, input]) => text(connect(port, '127.0.0.1').end(input)))
      await waiting(inputs.length)
      // The half-closes have arrived before a later request is answered.
      await servers.ask(['http', 'GET /live'], 'app')
      const before = executed()
      stepped.advance(waitMs)
      release()
      const errors = (await Promise.all(outputs)).filter((output) => /or none were not executed/.test(output))
      const expected = waitMs < HALF_CLOSE_MS ? [0, 0, 6] : [3, 3, 0]
      assert.equal([errors.length, work.abandonedTotal, executed() - before], expected)
    } finally {
      await servers.close()
    }
  })

test('a client that has turned its replies off keeps its input, however long it waits after its close', async () => {
  const { stepped, servers, work, waiting, executed, release } = await saturated()
  const input = 'CLIENT REPLY OFF\r\nMSET a 1 b 2\r\nSET c 3\r\n'
  try {
    const output = text(connect(servers.ports.resp, '127.0.0.1').end(input))
    await waiting(1)
    await servers.ask(['http', 'GET /live'], 'app')
    const before = executed()
    stepped.advance(10 * HALF_CLOSE_MS)
    release()
    assert.equal([await output, work.abandonedTotal, executed() - before], ['', 0, 3])
  } finally {
    await servers.close()
  }
})

test('a Redis client that closes after a long wait loses its input at once, and an HTTP list its rest', async () => {
  const { stepped, servers, waiting, executed, release } = await saturated(20_000)
  const words = ['MSET', ...Array(4000).fill('k')]
  const body = JSON.stringify([['PING'], words, ['SET', 'a', '1']])
  const [resp, http] = [connect(servers.ports.resp, '127.0.0.1'), connect(servers.ports.http, '127.0.0.1')]
  try {
    resp.write(`${words.join(' ')}\r\n`)
    http.end(`POST /pipeline HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
    await waiting(2)
    await servers.ask(['http', 'GET /live'], 'app')
    stepped.advance(HALF_CLOSE_MS)
    resp.end().resume()
    await until(() => resp.closed, 'the end of the connection')
    release()
    assert.match(await text(http), /\[\{"result":"PONG"\}(,\{"error":"TRYAGAIN [^"]*"\}){2}\]/)
    assert.is(executed(), 0)
  } finally {
    await servers.close()
  }
})

test('an abandoned search, flush or import gets try_again, and the member is not overloaded', async () => {
  const { stepped, servers, work, waiting, executed, release } = await saturated()
  const inputs = [
    [servers.ports.text, 'KEYS\n'],
    [servers.ports.text, 'FLUSH\n'],
    [servers.ports.http, 'GET /search?prefix=k HTTP/1.1\r\nHost: localhost\r\n\r\n'],
    [servers.ports.http, 'POST /set HTTP/1.1\r\nHost: localhost\r\nContent-Length: 13\r\n\r\n{"a":1,"b":2}'],
  ] as const
  try {
    const outputs = inputs.map(([port, input]) => text(connect(port, '127.0.0.1').end(input)))
    await waiting(inputs.length)
    await servers.ask(['http', 'GET /live'], 'app')
    stepped.advance(HALF_CLOSE_MS)
    release()
    for (const output of await Promise.all(outputs)) assert.match(output, /or none were not executed/)
    assert.equal([work.abandonedTotal, work.isOverloaded, executed()], [inputs.length, false, 0])
  } finally {
    await servers.close()
  }
})

test('a wait behind a stalled command of the same client counts, although the client closed early', async () => {
  const { stepped, servers, held, executed, release } = await saturated()
  try {
    const output = text(connect(servers.ports.resp, '127.0.0.1').end('SET stalled 1\r\nSET a 1\r\n'))
    await until(() => held.keys().length === 1, 'the first command')
    await servers.ask(['http', 'GET /live'], 'app')
    stepped.advance(HALF_CLOSE_MS)
    release()
    held.release('stalled')
    assert.match(await output, /^\+OK\r\n-TRYAGAIN /)
    assert.is(executed(), 1)
  } finally {
    await servers.close()
  }
})

test('the waits of finished commands do not count against later ones, even without replies', async () => {
  const { stepped, servers, work, waiting, executed, release } = await saturated()
  const socket = connect(servers.ports.resp, '127.0.0.1')
  try {
    socket.write('CLIENT REPLY OFF\r\nMSET a 1 b 2\r\n')
    await waiting(1)
    stepped.advance(HALF_CLOSE_MS)
    release()
    await until(() => executed() === 2, 'the first command')
    await text(socket.end('SET c 3\r\n'))
    assert.equal([work.abandonedTotal, executed()], [0, 3])
  } finally {
    await servers.close()
  }
})

skipIf(NOT_LINUX, test)('a close is noticed while the connection waits to be read', async () => {
  const { stepped, servers, memory, executed } = await saturated(0)
  const socket = connect(servers.ports.resp, '127.0.0.1')
  try {
    const upload = memory.open({} as MemoryClient, NO_FLOW)
    const others = memory.open({} as MemoryClient, NO_FLOW)
    for (const account of [upload, others]) account.update(memory.limits.totalBytes / 3, 0)
    const command = `*41\r\n$4\r\nMSET\r\n${'$1\r\nk\r\n'.repeat(40)}`
    socket.write(command.slice(0, 20))
    await until(() => memory.inputBytes > 2 * upload.inputBytes, 'the first part')
    const output = text(socket.end(command.slice(20)))
    await once(socket, 'finish')
    stepped.advance(HALF_CLOSE_MS)
    for (const account of [upload, others]) account.close()
    assert.equal([(await output).split(' ')[0], executed()], ['-TRYAGAIN', 0])
  } finally {
    await servers.close()
  }
})

test('a connection that is never idle does not become a large request', async () => {
  const { servers } = await saturated(20_000)
  const socket = connect(servers.ports.resp, '127.0.0.1').setNoDelay()
  try {
    let replies = 0
    const head = '*2\r\n$3\r\nGET\r\n'
    socket.on('data', () => ++replies < 1500 && socket.write(`$1\r\nk\r\n${head}`)).write(`GET k\r\n${head}`)
    await until(() => replies === 1500, 'the replies')
  } finally {
    socket.destroy()
    await servers.close()
  }
})

test('a waiting request is dropped when its connection is reset', async () => {
  const { servers, ask, waiting, executed, release } = await saturated()
  try {
    const http = connect(servers.ports.http, '127.0.0.1')
    const resp = connect(servers.ports.resp, '127.0.0.1')
    http.write('POST /set HTTP/1.1\r\nHost: localhost\r\nContent-Length: 13\r\n\r\n{"a":1,"b":2}')
    resp.write('MSET a 1 b 2\r\n')
    await waiting(2)
    for (const socket of [http, resp]) socket.resetAndDestroy()
    await waiting(0)
    release()
    assert.is(await ask(['http', 'POST /get', '["a","b"]']), '200 {}')
    assert.is(executed(), 2)
  } finally {
    await servers.close()
  }
})

test('a request that has ended or blocks holds no work, although its connection stays open', async () => {
  const { servers, work, ask, waiting, release } = await saturated()
  const [text, resp] = [connect(servers.ports.text, '127.0.0.1'), connect(servers.ports.resp, '127.0.0.1')]
  try {
    text.write('FLUSH\r\n')
    resp.write('BLPOP a b 0\r\n')
    const failing = ask(['grpc', 'GetMany', { keys: [Buffer.alloc(2000), Buffer.from('k')] }])
    await waiting(3)
    release()
    await Promise.all([once(text, 'data'), failing, ...[...requestsFor(10), ...FAN_OUTS].map(ask)])
    await until(() => work.heldKeys === 0, 'all work to be released')
  } finally {
    for (const socket of [text, resp]) socket.destroy()
    await servers.close()
  }
})

test('a waiting gRPC call is dropped when it is cancelled', async () => {
  const { servers, waiting } = await saturated()
  const client = new GrpcClient(servers.ports.grpc, CACHE, 'cache.proto')
  try {
    const search = client.stream('Search', {}).on('error', () => {})
    await waiting(1)
    search.cancel()
    await waiting(0)
  } finally {
    client.close()
    await servers.close()
  }
})

test.run()
