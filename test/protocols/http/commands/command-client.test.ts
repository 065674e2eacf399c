/** Redis commands over HTTP: the formats, the limits, and what a request leaves behind. */
import { request } from 'node:http'
import { connect } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode } from '../../../../src/cache/operation.ts'
import { CommandTable } from '../../../../src/commands/table/command-table.ts'
import { type Clock, SystemClock } from '../../../../src/lib/clock.ts'
import { CacheError, type ErrorCode } from '../../../../src/model/errors.ts'
import { COMMANDS } from '../../../../src/protocols/resp/index.ts'
import { clientMemory, NO_FLOW } from '../../../support/client-memory.ts'
import { FakeClock } from '../../../support/fake-clock.ts'
import { localCache } from '../../../support/local-cache.ts'
import { SimulatedResp } from '../../../support/simulated-resp.ts'
import { until } from '../../../support/until.ts'
import { HeldCache, withMethod } from '../../resp/harness.ts'
import { httpServer } from '../harness.ts'
import { Member } from './both-protocols.ts'

const test = suite('commands over HTTP')

const MIB = 1024 * 1024
const BASE64 = { 'upstash-encoding': 'base64' }
const list = (...lines: string[]): string[][] => lines.map((line) => line.split(' '))

test('replies have the form of Upstash', () =>
  Member.during({}, async (member) => {
    const wrongType = '{"error":"WRONGTYPE Operation against a key holding the wrong kind of value"}'
    assert.is(await member.post('/', ['HSET', 'h', 'name', 'Ada']), '200 {"result":1}')
    assert.is(await member.post('/', ['HGETALL', 'h']), '200 {"result":["name","Ada"]}')
    assert.is(await member.post('/', ['GET', 'h']), `400 ${wrongType}`)
    for (const path of ['/pipeline', '/multi-exec']) {
      assert.is(
        await member.post(path, list('GET h', 'GET none', 'SMEMBERS none', 'SET k v')),
        `200 [${wrongType},{"result":null},{"result":[]},{"result":"OK"}]`,
      )
      assert.is(await member.post(path, ' [ ] '), '200 []')
    }
  }))

test('with base64, only the status OK stays readable, and without it, bytes are marked', () =>
  Member.during({}, async (member) => {
    assert.is(
      await member.post('/pipeline', list('SET k OK', 'GET k', 'PING', "EVAL return{1,{ok='OK'}} 0"), BASE64),
      '200 [{"result":"OK"},{"result":"T0s="},{"result":"UE9ORw=="},{"result":[1,"T0s="]}]',
    )
    assert.is(await member.post('/', ['EVAL', "return '\\255'", 0]), '200 {"result":{"$base64":"/w=="}}')
    assert.match(await member.post('/', ['PING'], { 'upstash-encoding': 'hex' }), /^400 .*must be base64/)
    assert.match(await member.post('/', ['PING'], { 'upstash-response-format': 'resp2' }), /^400 /)
  }))

test('numbers keep their digits, and a bad argument fails only its command', () =>
  Member.during({ cache: localCache({ limits: { maxKeyBytes: 30, maxValueBytes: 30 } }).cache }, async (member) => {
    const echoed = [
      '9007199254740993',
      '1.0',
      'true',
      '"\\u00e9\\n"',
      'null',
      '{"a":[]},1',
      '"\\ud800"',
      '1'.repeat(31),
    ]
    const replies = await member.post('/pipeline', `[${echoed.map((text) => `[ "ECHO" , ${text} ]`)},[]]`)
    assert.equal(JSON.parse(replies.slice(4)), [
      ...['9007199254740993', '1.0', 'true', 'é\n'].map((result) => ({ result })),
      { error: 'ERR an argument must be a string, a number or a boolean' },
      { error: 'ERR an argument must be a string, a number or a boolean' },
      { error: 'ERR an argument has an incomplete surrogate pair' },
      { error: 'OVERLIMIT an argument has 31 bytes, over the limit of 30 (maxValueBytes)' },
      { error: 'ERR the command is empty' },
    ])
  }))

test('a malformed body and a transaction with a refused command execute nothing', () =>
  Member.during({}, async (member) => {
    const incr = '["INCR","n"]'
    for (const body of [
      '',
      '{}',
      incr,
      `[${incr}`,
      `[${incr},]`,
      `[${incr},"GET"]`,
      `[${incr}]x`,
      `[${incr},["\xff"]]`,
    ])
      assert.match(await member.post('/pipeline', Buffer.from(body, 'latin1')), /^400 {"error":"ERR the body is/, body)
    assert.match(await member.post('/', `${incr},${incr}`), /^400 {"error":"ERR the body is/)
    for (const refused of ['["GET"]', '["NOSUCH"]', '["EXEC"]', '["GET",null]'])
      assert.match(await member.post('/multi-exec', `[${incr},${refused},${incr}]`), /^400 {"error":"ERR /, refused)
    assert.is(await member.post('/', incr), '200 {"result":1}')
  }))

test('commands that need a connection say so', () =>
  Member.during({}, async (member) => {
    const refused = [
      ...list('SUBSCRIBE c', 'PSUBSCRIBE c', 'SSUBSCRIBE c', 'UNSUBSCRIBE', 'MONITOR', 'WATCH k', 'MULTI', 'SELECT 1'),
      ...list('AUTH pw', 'HELLO 3', 'RESET', 'QUIT', 'CLIENT REPLY OFF', 'READONLY', 'WAIT 1 0', 'BLPOP k 0'),
      ...list('BGETLEASE k 1 1', 'XREAD BLOCK 0 STREAMS k $'),
    ]
    for (const command of refused) {
      const error = `400 {"error":"ERR '${command[0]?.toLowerCase()}' needs a connection and is not available over HTTP`
      assert.ok((await member.post('/', command)).startsWith(error), command.join(' '))
    }
    assert.is(await member.post('/', ['XREAD', 'STREAMS', 'k', 0]), '200 {"result":null}')
  }))

test('every command of the table gets a response', () =>
  Member.during({}, async (member) => {
    await member.post('/', ['SET', 'k', 'v'])
    assert.is(await member.post('/', ['KEYS', '*']), '200 {"result":["k"]}')
    for (const { name, arity } of new CommandTable(COMMANDS).all) {
      const words = name.split('|')
      const command = [...words, ...new Array(Math.abs(arity) - words.length).fill('1')]
      assert.match(await member.post('/', command), /^(200|400) {/, name)
    }
  }))

test('database, ack and max-stale apply to their request only', async () => {
  const real = localCache().cache
  const heard: (readonly number[])[] = []
  const cache = withMethod(real, 'execute', (operation, done) => {
    heard.push([operation.ack, operation.maxStaleMs])
    real.execute(operation, done)
  })
  await Member.during({ cache }, async (member) => {
    for (const query of ['?ack=all&max-stale=2s', '']) await member.post(`/pipeline${query}`, list('SET k v', 'GET k'))
    assert.equal(heard.flat(), [AckMode.All, 0, AckMode.Local, 2000, AckMode.Local, 0, AckMode.Local, 0])
  })
  await Member.during({}, async (member) => {
    await member.post('/?database=3', ['SET', 'k', 'v'])
    assert.is(await member.post('/', ['GET', 'k']), '200 {"result":null}')
    assert.equal(await member.overResp(list('SELECT 3', 'GET k')), ['OK', 'v'])
  })
})

test('scripts, statistics, the slow log, the refusal log and traces include these commands', () =>
  Member.during({}, async (member) => {
    const { requests } = member
    const [sha] = await member.overResp([['SCRIPT', 'LOAD', '#!lua flags=allow-key-locking\nreturn 7']])
    assert.is(await member.post('/', ['EVALSHA', sha, 0]), '200 {"result":7}')
    const spans: string[] = []
    requests.traceTo({ record: ({ command, headers }) => void spans.push(`${command} ${headers?.['traceparent']}`) })
    requests.slowLog.clear()
    requests.slowerThanUs = 0
    await member.post('/pipeline', list('SET k v', 'LPOP k', 'WATCH k'), { traceparent: 'parent' })
    requests.slowerThanUs = -1
    assert.equal(
      requests.slowLog.newest(9).map(({ protocol, args }) => `${protocol} ${args.join(' ')}`),
      ['http LPOP k', 'http SET k v'],
    )
    assert.ok(spans.includes('set undefined') && spans.includes('POST /pipeline parent'), String(spans))
    assert.equal(member.resp.stats().commandsTotal, { set: 1, lpop: 1, evalsha: 1, 'script|load': 1 })
    assert.is(member.http.stats().requestsTotal['/pipeline']['2xx'], 1)
    assert.match(JSON.stringify(requests.refusals.totals), /http.*lpop.*http.*watch/)
  }))

test('a fault of the server has a 5xx status, and 503 only if the request can be repeated', () => {
  let code: ErrorCode = 'TRY_AGAIN'
  const failing = withMethod(localCache().cache, 'execute', (_, done) => done(new CacheError(code, 'failed'), null))
  const cache = withMethod(failing, 'transact', (_, __, done) => done(new CacheError(code, 'failed')))
  const statuses = {
    TRY_AGAIN: 503,
    PARTITIONED: 503,
    NO_REPLICAS: 503,
    OUTCOME_UNKNOWN: 504,
    NOT_CONFIRMED: 504,
    WRONG_TYPE: 400,
  }
  return Member.during({ cache }, async (member) => {
    const statusOf = async (path: string, body: unknown): Promise<number> =>
      Number.parseInt(await member.post(path, body), 10)
    for (const [name, status] of Object.entries(statuses)) {
      code = name as ErrorCode
      assert.is(await statusOf('/', ['EVAL', "return {err = 'TRYAGAIN later'}", 0]), 400)
      assert.is(await statusOf('/', ['INCR', 'n']), status, name)
      assert.is(await statusOf('/multi-exec', list('INCR n')), status, name)
      assert.is(await statusOf('/pipeline', list('INCR n')), 200, name)
    }
    code = 'OUT_OF_MEMORY'
    assert.is(await statusOf('/', ['INCR', 'n']), 507)
    assert.is(await statusOf('/multi-exec', list('INCR n')), 507)
  })
})

test('a command waits for the end of CLIENT PAUSE', () =>
  Member.during({}, async (member) => {
    await member.overResp(list('CLIENT PAUSE 600000 WRITE'))
    const response = member.post('/multi-exec', list('INCR n'))
    await until(() => member.resp.commands.paused.size === 1)
    assert.equal(await member.overResp(list('GET n', 'CLIENT UNPAUSE')), [null, 'OK'])
    assert.is(await response, '200 [{"result":1}]')
  }))

test('replies keep their order if other members answer in another', () => {
  const held = new HeldCache(localCache().cache, (key) => key.startsWith('far'))
  return Member.during({ cache: held.cache }, async (member) => {
    const response = member.post('/pipeline', list('INCRBY far1 1', 'INCRBY near 2', 'INCRBY far2 3', 'PING'))
    await until(() => held.held.length === 2)
    held.release('far2')
    held.release('far1')
    assert.is(await response, '200 [{"result":1},{"result":2},{"result":3},{"result":"PONG"}]')
  })
})

test('a pipeline stops while its client does not read, and ends when the client leaves', () => {
  const memory = clientMemory()
  return Member.during({ clientMemory: memory }, async (member) => {
    await member.post('/', ['SET', 'k', 'v'.repeat(500_000)])
    const body = JSON.stringify(new Array(1000).fill(['GET', 'k']))
    const socket = connect(member.httpPort, '127.0.0.1').pause()
    socket.write(`POST /pipeline HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`)
    const executed = (): number => member.resp.stats().commandsTotal['get'] ?? 0
    await until(() => member.http.outputBytes > 0)
    for (let turn = 0; turn < 2000; turn++) await setImmediate()
    assert.ok(executed() < 100 && memory.outputBytes < 2 * MIB, `${executed()} replies, ${memory.outputBytes} bytes`)
    socket.destroy()
    await until(() => memory.usedBytes === 0 && memory.rooms.reservedBytes === 0)
    assert.ok(executed() < 100)
  })
})

test('a long string is encoded only as far as its client reads', () => {
  const memory = clientMemory()
  return Member.during({ clientMemory: memory }, async (member) => {
    // A zero byte takes six bytes in JSON.
    const body = JSON.stringify(['EVAL', "return string.rep('\\0', ARGV[1])", 0, 4 * MIB])
    const socket = connect(member.httpPort, '127.0.0.1').pause()
    socket.write(`POST / HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`)
    await until(() => member.http.outputBytes > 0)
    const unsentBytes = member.http.outputBytes
    socket.destroy()
    assert.ok(unsentBytes < MIB, `${unsentBytes} bytes`)
    await until(() => memory.usedBytes === 0 && memory.rooms.reservedBytes === 0)
  })
})

test('long strings arrive unchanged in every form, and a long error is cut', () =>
  Member.during({}, async (member) => {
    const commands = [49_151, 49_152, 49_153, 98_304, 200_000].flatMap((length) =>
      ['"a"', '"\\0"', '"€"', '"\\255"'].map((unit) => [
        'EVAL',
        `local s = string.rep(${unit}, ${length}) return {s, {ok = s}, 1}`,
        '0',
      ]),
    )
    const wanted = await member.overResp(commands)
    for (const isBase64 of [false, true])
      assert.ok(isDeepStrictEqual(await member.overHttp('/pipeline', commands, undefined, isBase64), wanted))
    const response = await member.post('/', ['EVAL', "return {err = string.rep('E', 100000)}", 0])
    assert.ok(response === `400 {"error":"${'E'.repeat(49_152)}"}`)
  }))

test('a pipeline that waits for memory is not closed with the clients that do not read', () => {
  const clock = new FakeClock()
  const memory = clientMemory({ totalBytes: MIB }, Object.assign(new SystemClock(), { after: clock.after.bind(clock) }))
  return Member.during({ clientMemory: memory }, async (member) => {
    await member.post('/', ['SET', 'k', 'v'.repeat(500_000)])
    const other = memory.open({ description: 'resp other:1', evict: () => {}, measureOutput: () => 0 }, NO_FLOW)
    other.update(0, 900_000, 0, 900_000)
    const response = member.post('/pipeline', list('INCR n', 'GET k'))
    await until(() => memory.rooms.length === 1)
    other.newRoom().wait(500_000, () => {})
    clock.advance(10_000)
    other.close()
    assert.is(memory.evictedTotal, 1)
    assert.match(await response, /^200 \[{"result":1},{"result":"v+"}\]$/)
  })
})

const WORKERS = 6
const ITEMS = 60
const POP = "return redis.call('LPOP', KEYS[1], 20)"

/** Waits for `start`, and then reads one piece in each turn. */
function postAndReadSlowly(port: number, path: string, body: unknown, start: Promise<void>): Promise<string> {
  return new Promise((resolve, reject) => {
    const read = async (response: AsyncIterable<Buffer>): Promise<string> => {
      await start
      let text = ''
      for await (const piece of response) {
        text += piece
        await setImmediate()
      }
      return text
    }
    request({ port, path, method: 'POST', agent: false }, (response) => resolve(read(response)))
      .on('error', reject)
      .end(JSON.stringify(body))
  })
}

for (const nodes of [1, 3]) {
  test(`large pops of slow readers wait for room and return every item once, members: ${nodes}`, async () => {
    // Its timers never fire, so no reader is closed however slow the machine is.
    const clock: Clock = Object.assign(new SystemClock(), { after: () => ({ cancel: () => {} }) })
    const memory = clientMemory({ connectionBytes: 2 * MIB, totalBytes: 2 * MIB }, clock)
    const members = new SimulatedResp({ nodes, seed: 1, replicas: 0 }, { clientMemory: memory })
    const name = members.names[0] as string
    const commands = members.commandsOf(name)
    const http = httpServer({ cache: commands.cache, commands, clientMemory: memory })
    try {
      const port = await http.listen('127.0.0.1', 0)
      const say = await members.connect(name)
      const keys = Array.from({ length: WORKERS }, (_, i) => `queue${i}`)
      const pushed = keys.flatMap((key) => Array.from({ length: ITEMS }, (_, i) => `<${key}:${i}>`))
      // A quote takes two bytes in JSON.
      for (const [i, item] of pushed.entries()) await say(`RPUSH ${keys[i % WORKERS]}`, item.padEnd(50_000, '"'))
      const start = until(() => memory.rooms.length > 0, 'a request that waits for room')
      const workers = keys.map((key, i) => {
        const pops = [...list(`LPOP ${key} 20`, `RPOP ${key} 20`), ['EVAL', POP, 1, key]]
        if (i % 3 === 0) return postAndReadSlowly(port, '/', ['LPOP', key, ITEMS], start)
        return postAndReadSlowly(port, i % 3 === 1 ? '/pipeline' : '/multi-exec', pops, start)
      })
      const responses = await members.during(Promise.all(workers))
      const items = responses.flatMap((text) => [JSON.parse(text)].flat().flatMap(({ result }) => result))
      assert.equal(items.map((item) => item.replaceAll('"', '')).sort(), pushed.sort())
      assert.equal([memory.evictedTotal, memory.rooms.reservedBytes], [0, 0])
    } finally {
      await http.close(0)
      await members.close()
    }
  })
}

test.run()
