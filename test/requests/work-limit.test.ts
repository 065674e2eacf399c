import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HALF_CLOSE_MS } from '../../src/cache/options.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { KEY_BYTES, type RefusableClient, WorkLimit, type WorkTicket } from '../../src/requests/work-limit.ts'
import { BusyClock } from '../support/busy-clock.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('work limit')

const HTTP: RefusableClient = { hasGivenUp: () => false, requestBytes: 1000, delayMs: 0 }
const LARGEST_OF_EACH_CLASS = [4, 16, 64, 256, 1024]

/** A limit with memory for 32,000 keys in progress, and for three waiting requests of `HTTP`. */
function scene(clock: FakeClock = new FakeClock()) {
  clock.advance(60_000)
  const warnings: string[] = []
  const logger = { ...SILENT, warn: (_: object, message: string) => void warnings.push(message) }
  const limits = {
    executionBytes: 32_000 * KEY_BYTES,
    waitingBytes: 2500,
    runsLateDeletions: true,
    hasCaughtUp: (_ms: number) => true,
  }
  const limit = new WorkLimit(limits, clock, logger)
  const log: string[] = []
  const ask = (name: string, keys: number, client: RefusableClient | null = null): WorkTicket => {
    const ticket = limit.newTicket(client)
    ticket.run(keys, (refusal) => log.push(refusal === null ? name : `${name} ${refusal.code}`))
    return ticket
  }
  /** Takes memory with requests that never finish. By default, that includes all reserves. */
  const fill = (keys: number = 38_000): WorkTicket[] => {
    const tickets = [limit.newTicket(), limit.newTicket()]
    for (const ticket of tickets) ticket.begin(keys / 2)
    clock.advance(0)
    return tickets
  }
  /** Lets no round end. The result lets one end in the class that asks first. */
  const holdRounds = (): (() => void) => {
    let rounds = 0
    limits.hasCaughtUp = () => rounds-- > 0
    return () => {
      rounds = 1
      clock.advance(1)
    }
  }
  return { clock, limit, limits, log, warnings, ask, fill, holdRounds }
}

test('a pipeline takes the steps of the example in the header of work-limit.ts', () => {
  const { clock, limit, log, ask, holdRounds } = scene()
  const nextRound = holdRounds()
  const ticket = limit.newTicket()
  const queues = (): number[] => limit.classes.map(({ waiting }) => waiting.size)
  const open = (): boolean[] => limit.classes.map(({ isOpen }) => isOpen)
  let begun = 0
  const runUpTo = (last: number): void => {
    for (; begun < last && ticket.admits(1); begun++) ticket.charge(1)
    if (begun < last) ticket.wait(1, () => runUpTo(last))
  }

  ticket.received()
  assert.equal([ticket.admits(1), ticket.begin(1), ++begun], [true, 0, 1], 'step 1')

  runUpTo(256)
  assert.equal([begun, open()], [256, [true, true, true, true, true, true]], 'step 2')

  runUpTo(1020)
  ask('MGET', 1000)
  clock.advance(0)
  assert.equal([begun, queues(), log], [706, [0, 0, 0, 0, 2, 0], []], 'step 3')

  nextRound()
  assert.equal([begun, queues(), log], [1006, [0, 0, 0, 0, 1, 0], ['MGET']], 'step 4')

  for (let i = 0; i < 2; i++) ticket.received()
  assert.equal(queues(), [0, 0, 0, 0, 1, 0], 'step 5, before the third send')
  ticket.received()
  assert.equal(queues(), [0, 0, 0, 0, 0, 1], 'step 5, promoted')
  clock.advance(0)
  assert.equal([begun, ticket.isDelayed], [1020, false], 'step 5')

  ticket.resetWhenIdle()
  assert.is(ticket.begin(1), 0, 'step 6')
})

test('a class begins 450 keys in each round, in the order of arrival, even if they finish at once', () => {
  const { clock, log, ask, holdRounds } = scene()
  const nextRound = holdRounds()
  for (const name of 'abcde') ask(name, 225).finish()
  clock.advance(100)
  assert.equal(log, ['a', 'b'])
  nextRound()
  ask('f', 225)
  assert.equal(log, ['a', 'b', 'c', 'd'])
})

test('a large request uses up the following rounds of its class', () => {
  const { log, ask, holdRounds } = scene()
  const nextRound = holdRounds()
  for (const name of 'ab') ask(name, 1350)
  const counts = [1, 2, 3].map(() => {
    nextRound()
    return log.length
  })
  assert.equal(counts, [1, 1, 2])
})

test('a round ends when the primaries have answered what was forwarded before it began', () => {
  const { clock, limits, log, ask } = scene()
  let answeredMs = clock.now() - 1
  limits.hasCaughtUp = (sinceMs) => sinceMs <= answeredMs
  for (const name of 'abcd') ask(name, 450)
  clock.advance(50)
  assert.equal(log, ['a', 'b'])
  answeredMs++
  clock.advance(50)
  assert.equal(log, ['a', 'b', 'c'])
})

test('a flood delays only its own class, whether the others are smaller or larger', () => {
  const sizes = [...LARGEST_OF_EACH_CLASS, 5000]
  for (const flood of sizes) {
    const { limit, ask, holdRounds } = scene()
    holdRounds()
    for (let i = 0; i < 1000; i++) ask('', flood)
    const admitted = sizes.map((keys) => limit.newTicket().admits(keys))
    assert.equal([flood, admitted], [flood, sizes.map((keys) => keys !== flood)])
    assert.is(limit.newTicket().admits(flood + 1), flood !== 5000)
  }
})

test('a class with a backlog begins a round only every 100 ms, and the other classes go on', () => {
  const { clock, log, ask } = scene()
  const stalled = Array.from({ length: 20 }, () => ask('import', 300))
  const counts = [0, 99, 1, 100].map((ms) => {
    clock.advance(ms)
    return log.filter((name) => name === 'import').length
  })
  assert.equal(counts, [8, 8, 9, 11])
  for (let i = 0; i < 400; i++) ask('read', 4)
  clock.advance(0)
  assert.is(log.length, 11 + 400)
  for (const ticket of stalled.slice(0, 11)) ticket.finish()
  clock.advance(1)
  assert.ok(log.filter((name) => name === 'import').length > 16)
})

test('the backlog of a stalled pipeline is in its last class, not in those that it has passed', () => {
  const { limit } = scene()
  const ticket = limit.newTicket()
  for (let i = 0; i < 500; i++) ticket.begin(1)
  assert.equal(
    limit.classes.map(({ backlogKeys }) => backlogKeys),
    [0, 0, 0, 0, 300, 0],
  )
  ticket.finish()
  assert.is(limit.classOf(500).backlogKeys, 0)
})

test('a little work that does not finish delays no round, but keeps its memory', () => {
  const { clock, log, ask } = scene()
  const [stalled] = [...'abcde'].map((name) => ask(name, 8000))
  clock.advance(0)
  assert.equal(log, ['a', 'b', 'c', 'd'])
  clock.advance(60_000)
  assert.is(log.length, 4)
  stalled?.finish()
  clock.advance(0)
  assert.is(log.length, 5)
})

test('each class has memory in reserve when larger requests hold all of theirs', () => {
  const { clock, limit, ask, fill } = scene()
  fill(32_000)
  const held = [2000, 1000, 250, 50, 10, 4].map((keys) => {
    for (let i = 0; i < 300; i++) ask('', keys)
    clock.advance(0)
    return limit.heldKeys
  })
  assert.equal(held, [32_000, 33_000, 34_000, 35_000, 36_000, 37_000])
})

test('a request that is larger than the memory runs, and leaves room for others', () => {
  const { clock, limit, log, ask } = scene()
  ask('huge', 100_000)
  clock.advance(0)
  assert.equal([limit.newTicket().admits(8000), limit.newTicket().admits(8001), log], [true, false, ['huge']])
})

test('finishing a part releases only its memory, and never more than the client holds', () => {
  const { limit, ask } = scene()
  const ticket = ask('', 2000)
  ask('', 10)
  const held = [500, undefined, 500].map((keys) => {
    ticket.finish(keys)
    return limit.heldKeys
  })
  assert.equal(held, [1510, 10, 10])
})

test('the work of a closed connection keeps its memory until it finishes, for at most 5 s', () => {
  const { clock, limit, ask } = scene()
  const tickets = [ask('', 100), ask('', 10)]
  for (const ticket of tickets) ticket.close()
  tickets[0]?.finish()
  clock.advance(4999)
  assert.is(limit.heldKeys, 10)
  clock.advance(1)
  assert.equal([limit.heldKeys, clock.pending], [0, 0])
})

test('a closed connection releases its work of any size, and starts a timer only if it has some', () => {
  for (const keys of [0, 0.5, 1, 2, 300, 301]) {
    const { clock, limit } = scene()
    const ticket = limit.newTicket()
    // The first key of a connection is free, and holds no memory.
    ticket.begin(1)
    ticket.begin(keys)
    clock.advance(1000)
    ticket.close()
    ticket.close()
    assert.equal([limit.heldKeys, clock.pending], [keys, keys > 0 ? 1 : 0], `${keys} keys`)
    clock.advance(5000)
    assert.is(limit.heldKeys, 0, `${keys} keys`)
  }
})

test('one key is free only if nothing is ahead of it on its connection', () => {
  const { limit, fill } = scene()
  fill()
  const [light, heavy] = [limit.newTicket(), limit.newTicket()]
  assert.equal([light.begin(0.5), light.admits(0.5), light.begin(0.5), light.admits(0.5)], [0, true, 0, false])
  assert.equal([heavy.begin(2), heavy.admits(1)], [2, false])
  light.resetWhenIdle()
  heavy.wait(2, () => {})
  heavy.resetWhenIdle()
  heavy.close()
  assert.equal([light.admits(1), heavy.admits(1)], [true, false])
})

test('a pipeline is as large as what its client usually sends at once', () => {
  const { limit, ask, holdRounds } = scene()
  holdRounds()
  for (const keys of [1000, 2000]) ask('bulk job', keys)
  const send = (ticket: WorkTicket, reads: number, keys: number): boolean => {
    for (let i = 0; i < reads; i++) {
      ticket.received()
      ticket.charge(keys)
    }
    return ticket.admits(1)
  }
  const [shared, deep] = [limit.newTicket(), limit.newTicket()]
  assert.ok(send(shared, 400, 1), 'a connection that is never idle')
  assert.ok(send(shared, 1, 500), 'its backlog after a pause')
  assert.not.ok(send(deep, 1, 1000))
  deep.resetWhenIdle()
  assert.not.ok(send(deep, 1, 2), 'the pipeline after a deep one')
  deep.resetWhenIdle()
  assert.ok(send(deep, 1, 2), 'the next short one')
  shared.begin(300)
  assert.not.ok(shared.admits(1), 'keys in progress')
})

test('the bytes that wait say nothing about a client that keeps sending, or about its next pipeline', () => {
  const ticket = scene().limit.newTicket(null, null, { inputBytes: 9900 })
  ticket.received()
  ticket.pipeline.countBytes(10_000)
  ticket.begin(1)
  ticket.pipeline.lookAhead()
  assert.is(ticket.pipeline.keys, 100)
  for (let i = 0; i < 3; i++) ticket.received()
  assert.ok(ticket.pipeline.keys < 1, 'steady')
  ticket.resetWhenIdle()
  ticket.begin(1)
  assert.ok(ticket.pipeline.keys <= 1, 'after it was idle')
})

test('a client that keeps sending moves to a larger class, unless that is busy too', () => {
  const { clock, log, ask, holdRounds } = scene()
  holdRounds()
  for (const keys of [16, 64, 1024, 2000]) for (let i = 0; i < 40; i++) ask('', keys)
  for (const ticket of [ask('moves', 16), ask('stays', 1024)]) for (let i = 0; i < 4; i++) ticket.received()
  clock.advance(0)
  assert.equal(log.filter(Boolean), ['moves'])
  const busy = ask('', 4)
  for (let i = 0; i < 3; i++) busy.received()
  assert.equal([busy.admits(1), busy.isDelayed], [false, true])
  busy.received()
  assert.ok(busy.admits(1))
})

test('a wait admits a portion of 300 keys, until the client outgrows its class or is idle', () => {
  const { clock, limit, ask, holdRounds } = scene()
  const nextRound = holdRounds()
  ask('', 450)
  const [ticket, growing] = [limit.newTicket(), limit.newTicket()]
  growing.wait(2, () => {})
  ticket.wait(400, () => assert.ok(ticket.admits(400)))
  for (let i = 0; i < 2; i++) ask('', 450)
  clock.advance(0)
  nextRound()
  assert.equal([ticket.admits(300), ticket.admits(301), growing.admits(300)], [true, false, false])
  ticket.resetWhenIdle()
  assert.not.ok(ticket.admits(300))
})

test('waiting requests begin in steps of the request queue, and a step ends with its time', () => {
  const clock = new BusyClock()
  const { limit } = scene(clock)
  const stepEnds: number[] = []
  for (let i = 0; i < 3; i++) limit.newTicket().wait(2, () => stepEnds.push(clock.queue.stepEndMs))
  clock.lookMs = 5
  clock.advance(20)
  assert.is(new Set(stepEnds.filter(Number.isFinite)).size, 3)
})

test('a client waits only once, begins nothing meanwhile, and never waits after close', () => {
  const { clock, limit, log } = scene()
  const [ticket, closed, reset] = [limit.newTicket(), limit.newTicket(), limit.newTicket(HTTP)]
  closed.close()
  for (const other of [closed, reset]) other.wait(2, () => log.push('closed'))
  reset.close()
  for (const name of ['first', 'second']) ticket.wait(2, () => log.push(name))
  assert.not.ok(ticket.admits(1))
  clock.advance(0)
  assert.equal([log, ticket.admits(1), limit.length, limit.waitingBytes], [['first'], true, 0, 0])
})

test('a request that has been admitted once cannot be refused, but the next one can', () => {
  const { clock, limit, log } = scene()
  const ticket = limit.newTicket(HTTP)
  const wait = (): void => ticket.wait(2, (refusal) => log.push(refusal?.code ?? 'admitted'))
  wait()
  clock.advance(0)
  wait()
  assert.not.ok(ticket.refuse())
  clock.advance(0)
  ticket.resetWhenIdle()
  wait()
  assert.equal([ticket.refuse(), log], [true, ['admitted', 'admitted', 'BUSY']])
})

test('a request waits 2 s and 1 ms for each key or KiB, less its delay, and not long after its client has gone', () => {
  for (const [keys, client, expectedMs] of [
    [100, {}, 2100],
    [100, { requestBytes: 500 * 1024 }, 2500],
    [100, { delayMs: 2101 }, 0],
    [3000, { hasGivenUp: () => true }, HALF_CLOSE_MS],
  ] as const) {
    const { clock, limit, fill } = scene()
    fill()
    const sinceMs = clock.now()
    let waitedMs: number | null = null
    limit.newTicket({ ...HTTP, ...client }).run(keys, () => (waitedMs = clock.now() - sinceMs))
    clock.advance(10_000)
    assert.is(waitedMs, expectedMs)
  }
})

test('if the waiting requests have used up their memory, further ones are refused, but not smaller ones', () => {
  const { limit, log, ask, fill } = scene()
  fill()
  for (const name of 'abcd') ask(name, 2000, HTTP)
  ask('resp', 2000)
  ask('small', 2, HTTP)
  assert.equal([log, limit.isOverloaded], [['d BUSY'], true])
})

test('a wait of a second is an overload, which is logged once and ends 5 s after the wait', () => {
  const { clock, limit, warnings, ask, fill } = scene()
  const [running] = fill()
  ask('resp', 10)
  clock.advance(999)
  assert.not.ok(limit.isOverloaded)
  clock.advance(1)
  assert.ok(limit.isOverloaded)
  clock.advance(20_000)
  running?.finish()
  clock.advance(4999)
  assert.equal([limit.isOverloaded, warnings.length], [true, 1])
  clock.advance(1)
  assert.not.ok(limit.isOverloaded)
})

test('however many requests wait, few clients are asked whether they have left, and each in time', () => {
  const { clock, ask, fill } = scene()
  const asked = new Map<number, number>()
  fill()
  for (let i = 0; i < 500; i++) {
    const hasGivenUp = (): boolean => asked.set(i, (asked.get(i) ?? 0) + 1).size === 0
    ask(`${i}`, 300, { ...HTTP, requestBytes: 0, hasGivenUp })
  }
  clock.advance(1900)
  assert.equal([asked.size, new Set(asked.values())], [500, new Set([1])])
})

test.run()
