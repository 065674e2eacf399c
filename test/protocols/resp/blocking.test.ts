/** Commands that wait for lists. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../../src/lib/clock.ts'
import { SteppedClock } from '../../support/fake-clock.ts'
import { localCache } from '../../support/local-cache.ts'
import { type Client, type Running, serversOf } from './harness.ts'

const test = suite('protocols/resp/blocking')

const start = serversOf(test)

const NOTHING = '*-1\r\n'

async function waiting(server: Running, command: string): Promise<Client> {
  const client = await server.client()
  client.send(`CLIENT ID\r\n${command}\r\n`)
  await client.readTo('\r\n')
  const watcher = await server.client()
  // Until the first attempt has failed.
  for (let isBlocked = false; !isBlocked; ) {
    watcher.send('INFO clients\r\nPING\r\n')
    isBlocked = (await watcher.readTo('+PONG\r\n')).includes('blocked_clients:1')
  }
  return client
}

test('BLPOP takes what is there, waits for what is not, and gives up after its time', async () => {
  const server = await start()
  const client = await server.client()
  await client.ask(
    'RPUSH b 1 2\nBLPOP a b 0\nBRPOP a b 0',
    ':2\r\n*2\r\n$1\r\nb\r\n$1\r\n1\r\n*2\r\n$1\r\nb\r\n$1\r\n2\r\n',
  )
  await client.ask('BLPOP a b 0.001', NOTHING)
  const worker = await waiting(server, 'BLPOP a b 0\r\nPING')
  await client.ask('RPUSH b 3 4', ':2\r\n')
  await worker.expect('*2\r\n$1\r\nb\r\n$1\r\n3\r\n+PONG\r\n')
})

test('commands behind a blocked one are no late writes, however long it has waited', async () => {
  const clock = new SystemClock()
  let skippedMs = 0
  clock.now = () => performance.now() + skippedMs
  clock.cachedNow = clock.now
  const server = await start({ clock, cache: localCache({ clock }).cache })
  const client = await server.client()
  const worker = await waiting(server, 'BLMOVE jobs running LEFT LEFT 0\r\nLPOP running\r\nDEL jobs')
  skippedMs = 5000
  await client.ask('RPUSH jobs a b', ':2\r\n')
  await worker.expect('$1\r\na\r\n$1\r\na\r\n:1\r\n')
})

test('in a cluster, BLPOP tries its first key alone if the others are in further slots', async () => {
  const { cache } = localCache()
  const asked: string[] = []
  const atomically = cache.atomically.bind(cache)
  cache.select = () => cache
  cache.atomically = (request) => {
    asked.push((request.storedKeys ?? []).join('+'))
    atomically(request)
  }
  Object.defineProperty(cache.cluster, 'alone', { value: false })
  const server = await start({ cache })
  const client = await server.client()
  await client.ask('RPUSH b 1\nRPUSH c 2\nBLPOP a b c 0', ':1\r\n:1\r\n*2\r\n$1\r\nb\r\n$1\r\n1\r\n')
  await client.ask('BLPOP {c}a c 0', '*2\r\n$1\r\nc\r\n$1\r\n2\r\n')
  assert.equal(asked, ['a', 'a+b+c', '{c}a+c'])
  const worker = await waiting(server, 'BLPOP a b 0')
  await client.ask('SET a text\nRPUSH b 3', '+OK\r\n:1\r\n')
  await worker.expect('*2\r\n$1\r\nb\r\n$1\r\n3\r\n')
})

test('BLPOP takes what is there, also if its time is over before its turn comes', async () => {
  const clock = new SystemClock()
  const after = clock.after.bind(clock)
  clock.after = (ms, fn) => {
    if (ms !== 7) return after(ms, fn)
    queueMicrotask(fn)
    return { cancel: () => {} }
  }
  const client = await (await start({ clock })).client()
  await client.ask('RPUSH a 1\nBLPOP a 0.007\nBLPOP a 0.007', `:1\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n${NOTHING}`)
})

test('a client sees a transaction as a whole', async () => {
  const server = await start()
  const client = await server.client()
  const worker = await waiting(server, 'BLPOP a 0')
  const queued = '+QUEUED\r\n+QUEUED\r\n'
  await client.ask('MULTI\nRPUSH a x\nDEL a\nEXEC', `+OK\r\n${queued}*2\r\n:1\r\n:1\r\n`)
  await client.ask('MULTI\nLPUSH a y\nLPUSH a z\nEXEC', `+OK\r\n${queued}*2\r\n:1\r\n:2\r\n`)
  await worker.expect('*2\r\n$1\r\na\r\n$1\r\nz\r\n')
  await client.ask('MULTI\nBLPOP none 0\nBLMOVE none a LEFT LEFT 0\nEXEC', `+OK\r\n${queued}*2\r\n${NOTHING}$-1\r\n`)
  await client.ask(`EVAL "return redis.call('blpop', KEYS[1], 0)" 1 none`, '$-1\r\n')
})

test('a key of another type does not end the wait, and a destination of another type does', async () => {
  const server = await start()
  const client = await server.client()
  const worker = await waiting(server, 'BLPOP a 0')
  await client.ask('SET a text\nSET b text\nDEL a\nRPUSH a 1', '+OK\r\n+OK\r\n:1\r\n:1\r\n')
  await worker.expect('*2\r\n$1\r\na\r\n$1\r\n1\r\n')
  const mover = await waiting(server, 'BLMOVE a b LEFT LEFT 0')
  await client.ask('RPUSH a 2', ':1\r\n')
  assert.match(await mover.readTo('\r\n'), /^-WRONGTYPE/)
  await client.ask('LLEN a', ':1\r\n')
})

test('a client that waits in BLMOVE does not hold up those who wait for its destination', async () => {
  const server = await start()
  await waiting(server, 'BLMOVE jobs running LEFT LEFT 0')
  await (await server.client()).ask('RPUSH running a\nBLPOP running 0', ':1\r\n*2\r\n$7\r\nrunning\r\n$1\r\na\r\n')
})

test('BZPOPMIN and BZMPOP wait for members, and not for elements of lists', async () => {
  const server = await start()
  const client = await server.client()
  await client.ask('ZADD z 1 a 2 b 3 c\nBZPOPMAX y z 0', ':3\r\n*3\r\n$1\r\nz\r\n$1\r\nc\r\n$1\r\n3\r\n')
  const worker = await waiting(server, 'BZPOPMIN a 0')
  await client.ask('RPUSH a x\nDEL a\nZADD a 1.5 m', ':1\r\n:1\r\n:1\r\n')
  await worker.expect('*3\r\n$1\r\na\r\n$1\r\nm\r\n$3\r\n1.5\r\n')
  const other = await waiting(server, 'BZMPOP 0 1 a MAX COUNT 2')
  await client.ask('ZADD a 1 m 2 n', ':2\r\n')
  await other.expect('*2\r\n$1\r\na\r\n*2\r\n*2\r\n$1\r\nn\r\n$1\r\n2\r\n*2\r\n$1\r\nm\r\n$1\r\n1\r\n')
})

test('CLIENT UNBLOCK ends a wait like a timeout or with an error', async () => {
  const server = await start()
  const client = await server.client()
  const worker = await server.client()
  await worker.ask('CLIENT ID', ':2\r\n')
  await client.ask('CLIENT UNBLOCK 2', ':0\r\n')
  for (const [reason, reply] of [
    ['', NOTHING],
    [' TIMEOUT', NOTHING],
    [' ERROR', '-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n'],
  ] as const) {
    worker.send('BRPOP a 0\r\n')
    for (let answer = ''; answer !== ':1\r\n'; ) {
      client.send(`CLIENT UNBLOCK 2${reason}\r\n`)
      answer = await client.readTo('\r\n')
    }
    await worker.expect(reply)
  }
})

test('a client that is gone takes nothing', async () => {
  const server = await start()
  const client = await server.client()
  const worker = await waiting(server, 'BLPOP a 0')
  worker.socket.end()
  await worker.closed()
  await client.ask('RPUSH a 1\nLLEN a', ':1\r\n:1\r\n')
})

test('a client that is gone takes nothing, however many commands it has sent behind its wait', async () => {
  const server = await start()
  const client = await server.client()
  for (const commands of [1, 70, 300, 3000]) {
    const worker = await waiting(server, 'BLPOP a 0')
    worker.socket.end(`SET x ${'v'.repeat(1000)}\r\n`.repeat(commands))
    await worker.closed()
    await client.ask('RPUSH a 1\nLPOP a', ':1\r\n$1\r\n1\r\n')
  }
})

test('a server that stops closes the connection of a waiting client without a reply', async () => {
  for (const command of ['BLPOP a 0', 'XREAD BLOCK 0 STREAMS a $\r\nPING']) {
    const clock = new SteppedClock()
    const server = await start({ clock })
    const worker = await waiting(server, command)
    const closed = server.resp.close(1000)
    clock.advance(0)
    assert.is(await worker.closed(), '')
    clock.advance(900)
    await closed
  }
})

test('a server that stops lets a worker record the job that it has just popped', async () => {
  const clock = new SteppedClock()
  const server = await start({ clock })
  const worker = await server.client()
  await worker.ask('RPUSH a job\nBLPOP a 0', ':1\r\n*2\r\n$1\r\na\r\n$3\r\njob\r\n')
  const closed = server.resp.close(10_000)
  clock.advance(500)
  await worker.ask('RPUSH busy job', ':1\r\n')
  clock.advance(1000)
  assert.is(await worker.closed(), '')
  clock.advance(9000)
  await closed
})

test('the time limit is checked', async () => {
  const client = await (await start()).client()
  await client.ask('BLPOP a x', '-ERR timeout is not a float or out of range\r\n')
  await client.ask('BLPOP a -1', '-ERR timeout is negative\r\n')
  await client.ask('BLMPOP 0 0 a LEFT', '-ERR numkeys should be greater than 0\r\n')
  await client.ask('BLMPOP 1e30 1 a LEFT', '-ERR timeout is out of range\r\n')
  await client.ask('MULTI\nBLPOP a x\nEXEC', '+OK\r\n+QUEUED\r\n*1\r\n-ERR timeout is not a float or out of range\r\n')
})

test.run()
