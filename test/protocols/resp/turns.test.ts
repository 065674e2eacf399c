/** Time slices: the work of one client, however large, leaves time for the others. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { executeMany } from '../../../src/cache/many-operations.ts'
import { Op, Operation } from '../../../src/cache/operation.ts'
import { SystemClock } from '../../../src/lib/clock.ts'
import { forEachInSlices } from '../../../src/lib/time-slice.ts'
import { localCache } from '../../support/local-cache.ts'
import { until } from '../../support/until.ts'
import { type Client, type Running, serversOf } from './harness.ts'

const test = suite('protocols/resp/turns')

const start = serversOf(test)

/** Time passes only when a test adds to it, and `soon` callbacks wait for the test. */
class SteppedClock extends SystemClock {
  atMs = 0
  readonly waiting: (() => void)[] = []

  override now(): number {
    return this.atMs
  }

  override soon(fn: () => void): void {
    this.waiting.push(fn)
  }
}

async function withValues(): Promise<{ server: Running; busy: Client; other: Client }> {
  const server = await start()
  const busy = await server.client()
  const other = await server.client()
  await busy.ask(`SET a ${'ab'.repeat(500)}\nSET b ${'ba'.repeat(500)}`, '+OK\r\n+OK\r\n')
  await other.ask('PING', '+PONG\r\n')
  return { server, busy, other }
}

test('a pipeline of costly commands yields to other clients, and keeps its order', async () => {
  const { server, busy, other } = await withValues()
  const rounds = 100
  busy.send(Array.from({ length: rounds }, (_, i) => `LCS a b LEN\r\nECHO ${i}\r\n`).join(''))
  await other.ask('PING', '+PONG\r\n')
  const executed = server.resp.stats().commandsTotal['lcs'] ?? 0
  assert.ok(executed < rounds / 2, `${executed} were executed before`)
  await busy.expect(Array.from({ length: rounds }, (_, i) => `:999\r\n$${String(i).length}\r\n${i}\r\n`).join(''))
})

test('a pipeline is executed to its end even if its sender closes the connection', async () => {
  const { busy } = await withValues()
  busy.socket.end(`${'LCS a b LEN\r\n'.repeat(20)}GET nokey\r\n`)
  await busy.expect(`${':999\r\n'.repeat(20)}$-1\r\n`)
  await busy.closed()
})

test('a transaction of costly commands yields to other clients between its replies', async () => {
  const { server, busy, other } = await withValues()
  const rounds = 100
  const queued = '+QUEUED\r\n'.repeat(rounds + 1)
  await busy.ask(`MULTI\n${'LCS a b LEN\n'.repeat(rounds)}ECHO end`, `+OK\r\n${queued}`)
  busy.send('EXEC\r\n')
  await other.ask('PING', '+PONG\r\n')
  assert.is(server.resp.stats().commandsTotal['echo'], undefined, 'the last is not executed yet')
  await busy.expect(`*${rounds + 1}\r\n${':999\r\n'.repeat(rounds)}$3\r\nend\r\n`)
})

test('a transaction of commands that are not cache operations yields to other clients', async () => {
  const { server, busy, other } = await withValues()
  const rounds = 1000
  const queued = '+QUEUED\r\n'.repeat(rounds + 1)
  await busy.ask(`MULTI\n${'COMMAND LIST\n'.repeat(rounds)}ECHO end`, `+OK\r\n${queued}`)
  busy.send('EXEC\r\n')
  await other.ask('PING', '+PONG\r\n')
  assert.is(server.resp.stats().commandsTotal['echo'], undefined, 'the last is not executed yet')
  await busy.readTo('$3\r\nend\r\n')
})

test('a pipeline yields after the first slow change of a collection', async () => {
  const clock = new SteppedClock()
  const { cache, store } = localCache()
  const apply = store.apply.bind(store)
  let writes = 0
  store.apply = (...args) => {
    clock.atMs += 50
    writes++
    return apply(...args)
  }
  const client = await (await start({ cache, clock })).client()
  // Too long for a batch.
  client.send(`RPUSH list ${'x'.repeat(5000)}\r\n`.repeat(5))
  await until(() => writes > 0, 'the first write')
  assert.is(writes, 1)
  await until(() => {
    for (const callback of clock.waiting.splice(0)) callback()
    return client.received.endsWith(':5\r\n')
  })
})

test('operations are started in slices of 500', () => {
  const { cache } = localCache()
  const clock = new SteppedClock()
  const operations = Array.from({ length: 1200 }, (_, i) => new Operation().reset(Op.Get).setKey(Buffer.from(`k${i}`)))
  const answered: number[] = []
  let done = 0
  executeMany(
    cache,
    clock,
    operations,
    (index) => answered.push(index),
    () => done++,
  )
  for (const total of [500, 1000]) {
    assert.is(answered.length, total)
    assert.is(clock.waiting.length, 1)
    assert.is(done, 0)
    clock.waiting.shift()?.()
  }
  assert.equal(
    answered,
    operations.map((_, i) => i),
  )
  assert.is(done, 1)
  assert.is(clock.waiting.length, 0)
})

test('slow operations are started for two milliseconds, and then in steps of the request queue', () => {
  const { cache } = localCache()
  const clock = new SteppedClock()
  const operations = Array.from({ length: 5 }, (_, i) => new Operation().reset(Op.Get).setKey(Buffer.from(`k${i}`)))
  const answered: number[] = []
  let done = 0
  const each = (index: number): void => {
    clock.atMs += 1
    answered.push(index)
  }
  executeMany(cache, clock, operations, each, () => done++)
  for (const total of [2, 4]) {
    assert.equal([answered.length, done], [total, 0])
    while (answered.length === total && clock.waiting.length > 0) clock.waiting.shift()?.()
  }
  assert.equal([answered, done, clock.waiting.length], [[0, 1, 2, 3, 4], 1, 0])
})

test('a small number of operations is executed synchronously', () => {
  const { cache } = localCache()
  const clock = new SteppedClock()
  const operations = Array.from({ length: 500 }, (_, i) => new Operation().reset(Op.Get).setKey(Buffer.from(`k${i}`)))
  let done = 0
  executeMany(
    cache,
    clock,
    operations,
    () => {},
    () => done++,
  )
  assert.is(done, 1)
  assert.is(clock.waiting.length, 0)
})

test('items are processed in time slices, until one ends the loop', () => {
  const clock = new SteppedClock()
  const seen: number[] = []
  let done = 0
  const each = (item: number): boolean => {
    clock.atMs += 1
    return seen.push(item) < 5
  }
  forEachInSlices(clock, [0, 1, 2, 3, 4, 5, 6], each, () => done++)
  assert.equal(seen, [0, 1])
  clock.waiting.shift()?.()
  assert.equal(seen, [0, 1, 2, 3])
  assert.is(done, 0)
  while (clock.waiting.length > 0) clock.waiting.shift()?.()
  assert.equal(seen, [0, 1, 2, 3, 4])
  assert.is(done, 1)
  assert.is(clock.waiting.length, 0)
})

test.run()
