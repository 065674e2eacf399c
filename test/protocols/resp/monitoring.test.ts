import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SteppedClock } from '../../support/fake-clock.ts'
import { localCache } from '../../support/local-cache.ts'
import { until } from '../../support/until.ts'
import { type Client, HeldCache, type Running, serversOf } from './harness.ts'

const test = suite('protocols/resp/monitoring')

const start = serversOf(test)

/** A client in MONITOR mode. Its lines are returned without the time. */
async function monitorOf(server: Running): Promise<{ client: Client; lines: (count: number) => Promise<string[]> }> {
  const client = await server.client()
  await client.ask('MONITOR', '+OK\r\n')
  return {
    client,
    lines: async (count) => {
      const lines: string[] = []
      while (lines.length < count) {
        const line = await client.readTo('\r\n')
        assert.match(line, /^\+\d{10}\.\d{6} \[0 127\.0\.0\.1:\d+\] "/)
        lines.push(line.slice(line.indexOf('"'), -2))
      }
      return lines
    },
  }
}

test('MONITOR streams the commands of all clients before their execution, also pipelined and plain ones', async () => {
  const server = await start()
  const client = await server.client()
  const monitor = await monitorOf(server)
  await client.ask('SET a 1\nGET a\nINCR a\nMGET a b', '+OK\r\n$1\r\n1\r\n:2\r\n*2\r\n$1\r\n2\r\n$-1\r\n')
  client.send('*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$3\r\n\x00"\n\r\n')
  await client.expect('+OK\r\n')
  assert.equal(await monitor.lines(5), [
    '"SET" "a" "1"',
    '"GET" "a"',
    '"INCR" "a"',
    '"MGET" "a" "b"',
    '"SET" "b" "\\x00\\"\\n"',
  ])
})

test('MONITOR shows a transaction in the order of its execution', async () => {
  const server = await start()
  const client = await server.client()
  const monitor = await monitorOf(server)
  await client.ask('MULTI\nSET a 1\nEXEC\nMULTI\nnope\nEXEC', '+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n+OK\r\n-ERR')
  assert.equal(await monitor.lines(5), ['"MULTI"', '"SET" "a" "1"', '"EXEC"', '"MULTI"', '"EXEC"'])
})

test('MONITOR shows neither credentials nor administrative commands', async () => {
  const server = await start()
  const client = await server.client()
  const monitor = await monitorOf(server)
  client.send(
    'AUTH secret\r\nAUTH default secret\r\nHELLO 2 AUTH default secret SETNAME me\r\nCONFIG GET save\r\nPING\r\n',
  )
  await client.readTo('+PONG\r\n')
  assert.equal(await monitor.lines(4), [
    '"AUTH" "(redacted)"',
    '"AUTH" "(redacted)" "(redacted)"',
    '"HELLO" "2" "AUTH" "(redacted)" "(redacted)" "SETNAME" "me"',
    '"PING"',
  ])
})

test('MONITOR ends with RESET and with the connection', async () => {
  const server = await start()
  const [client, first, second] = [await server.client(), await monitorOf(server), await monitorOf(server)]
  first.client.send('RESET\r\n')
  await first.client.readTo('+RESET\r\n')
  second.client.destroy()
  await until(() => server.resp.stats().connections === 2, 'the monitor is closed')
  await client.ask('SET a 1', '+OK\r\n')
  await first.client.ask('PING', '+PONG\r\n')
})

test('SLOWLOG has the newest commands over the threshold, with at most 32 arguments of 128 bytes', async () => {
  const server = await start()
  const client = await server.client()
  await client.ask(
    'CLIENT SETNAME me\nCONFIG SET slowlog-log-slower-than 0 slowlog-max-len 3\nSLOWLOG RESET',
    '+OK\r\n+OK\r\n+OK\r\n',
  )
  const long = 'x'.repeat(130)
  await client.ask(
    `SET a ${long}\nGET b\nMGET ${'k '.repeat(40)}\nAUTH secret`,
    `+OK\r\n$-1\r\n*40\r\n${'$-1\r\n'.repeat(40)}-ERR`,
  )
  await client.readTo('\r\n')
  client.send('SLOWLOG GET 2\r\nPING\r\n')
  const text = await client.readTo('+PONG\r\n')
  assert.ok(text.startsWith('*2\r\n*6\r\n'))
  const entry = /\*6\r\n:\d+\r\n:\d{10}\r\n:\d+\r\n\*(\d+)\r\n/g
  assert.equal(
    [...text.matchAll(entry)].map(([, count]) => count),
    ['2', '32'],
  )
  assert.match(text, /AUTH\r\n\$10\r\n\(redacted\)\r\n\$\d+\r\n127\.0\.0\.1:\d+\r\n\$2\r\nme\r\n/)
  assert.match(text, /\r\n\.\.\. \(10 more arguments\)\r\n/)
  assert.not.match(text, /secret/)
  await client.ask('CONFIG SET slowlog-log-slower-than -1\nSLOWLOG RESET\nGET a', `+OK\r\n+OK\r\n$130\r\n${long}\r\n`)
  await client.ask('SLOWLOG LEN\nSLOWLOG GET -2', ':0\r\n-ERR count should be greater than or equal to -1\r\n')
})

test('SLOWLOG does not show a password of CONFIG SET', async () => {
  const client = await (await start()).client()
  client.send('CONFIG SET slowlog-log-slower-than 0\r\nCONFIG SET requirepass secret\r\nSLOWLOG GET\r\nPING\r\n')
  assert.match(await client.readTo('+PONG\r\n'), /requirepass\r\n\$10\r\n\(redacted\)/)
})

test('SLOWLOG and LATENCY include the time in which another member executes a command, but not WAIT', async () => {
  const clock = new SteppedClock()
  const local = localCache({ clock })
  const held = new HeldCache(local.cache, (key) => key === 'far')
  const server = await start({ cache: held.cache, clock })
  const client = await server.client()
  await client.ask('CONFIG SET latency-monitor-threshold 100\nPING', '+OK\r\n+PONG\r\n')
  client.send('GET far\r\n')
  await until(() => held.held.length === 1, 'the request is forwarded')
  clock.advance(150)
  held.release('far')
  await client.expect('$-1\r\n')
  client.send('SLOWLOG GET\r\nLATENCY LATEST\r\nPING\r\n')
  const text = await client.readTo('+PONG\r\n')
  assert.match(text, /^\*1\r\n\*6\r\n:0\r\n:\d+\r\n:150000\r\n\*2\r\n\$3\r\nget\r\n\$3\r\nfar\r\n/)
  assert.match(text, /\*1\r\n\*4\r\n\$12\r\nfast-command\r\n:\d+\r\n:150\r\n:150\r\n/)
  await client.ask('LATENCY RESET\nLATENCY RESET\nLATENCY HISTORY fast-command', ':1\r\n:0\r\n*0\r\n')
})

test('LATENCY HISTOGRAM counts calls by duration, cumulatively, since CONFIG RESETSTAT', async () => {
  const client = await (await start()).client()
  await client.ask('SET a 1\nSET a 2\nGET a', '+OK\r\n+OK\r\n$1\r\n2\r\n')
  client.send('LATENCY HISTOGRAM set nope\r\nPING\r\n')
  const text = await client.readTo('+PONG\r\n')
  assert.match(
    text,
    /^\*2\r\n\$3\r\nset\r\n\*4\r\n\$5\r\ncalls\r\n:2\r\n\$14\r\nhistogram_usec\r\n\*[24]\r\n(:\d+\r\n)+\+PONG/,
  )
  assert.match(text, /:2\r\n\+PONG\r\n$/)
  await client.ask('CONFIG RESETSTAT\nLATENCY HISTOGRAM set', '+OK\r\n*0\r\n')
})

test('INFO has the rates of the last second', async () => {
  const clock = new SteppedClock()
  const client = await (await start({ cache: localCache({ clock }).cache, clock })).client()
  clock.advance(1000)
  await client.ask('SET a 1\nGET a\nGET a\nGET a', '+OK\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n')
  clock.advance(1000)
  client.send('INFO stats\r\n')
  assert.match(
    await client.readTo('pubsub_patterns'),
    /instantaneous_ops_per_sec:4\r\n[\s\S]*instantaneous_input_kbps:0\.03\r\n/,
  )
})

test('MEMORY STATS and DOCTOR agree with INFO', async () => {
  const info = (used: number) => () => [
    {
      name: 'Memory',
      fields: [
        ['used_memory', used] as const,
        ['stored_keys', 4] as const,
        ['maxmemory', 1000] as const,
        ['maxmemory_policy', 'noeviction'] as const,
      ],
    },
  ]
  const server = await start({ info: info(400) })
  const client = await server.client()
  client.send('MEMORY STATS\r\nPING\r\n')
  const text = await client.readTo('+PONG\r\n')
  assert.match(text, /total\.allocated\r\n:400\r\n/)
  assert.match(text, /keys\.count\r\n:4\r\n\$18\r\nkeys\.bytes-per-key\r\n:100\r\n/)
  await server.close()
  const full = await (await start({ info: info(990) })).client()
  full.send('MEMORY DOCTOR\r\n')
  assert.match(await full.readTo('members.\n'), /The memory limit is reached: writes fail/)
})

test.run()
