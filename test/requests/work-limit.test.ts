import { mock } from 'node:test'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HALF_CLOSE_MS } from '../../src/cache/options.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { KEY_BYTES, type RefusableClient, WorkLimit, type WorkTicket } from '../../src/requests/work-limit.ts'
import { BusyClock } from '../support/busy-clock.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('work limit')

const HTTP: RefusableClient = { gone: false, requestBytes: 1000, delayMs: 0 }

/** A limit with memory for 4,000 keys in progress, and for three waiting requests of `HTTP`. */
function scene(clock: FakeClock = new FakeClock()) {
  clock.advance(60_000)
  const warnings: string[] = []
  const logger = { ...SILENT, warn: (_: object, message: string) => void warnings.push(message) }
  const limit = new WorkLimit({ executionBytes: 4000 * KEY_BYTES, waitingBytes: 3000 }, clock, logger)
  const log: string[] = []
  const ask = (name: string, keys: number, client: RefusableClient | null = null): WorkTicket => {
    const ticket = limit.newTicket(client)
    ticket.run(keys, (refusal) => log.push(refusal === null ? name : `${name} ${refusal.code}`))
    return ticket
  }
  /** Takes all memory with requests that never finish. */
  const fill = (): WorkTicket[] => {
    const tickets = [ask('', 2000), ask('', 2000)]
    log.length = 0
    return tickets
  }
  /** Takes the active keys, but little of the memory. */
  const occupy = (): WorkTicket[] => {
    const tickets = [limit.newTicket(), limit.newTicket(), limit.newTicket()]
    for (const ticket of tickets) ticket.begin(300)
    return tickets
  }
  return { clock, limit, log, warnings, ask, fill, occupy }
}

test('requests beyond the active keys wait, and begin in their order of arrival', () => {
  const { clock, limit, log, ask } = scene()
  limit.newTicket().begin(300)
  const [a, b] = [ask('a', 300), ask('b', 300)]
  ask('c', 300)
  ask('d', 2)
  clock.advance(10)
  assert.equal(log, ['a', 'b'])
  a.finish()
  ask('e', 2)
  clock.advance(10)
  assert.equal(log, ['a', 'b', 'c'])
  b.finish()
  clock.advance(10)
  assert.equal(log, ['a', 'b', 'c', 'd', 'e'])
})

test('requests that finish at once cannot fill a turn of the event loop', () => {
  const { clock, log, ask } = scene()
  for (const name of 'abcd') ask(name, 300).finish()
  assert.equal(log, ['a', 'b', 'c'])
  clock.advance(10)
  ask('e', 300)
  assert.equal(log, ['a', 'b', 'c', 'd', 'e'])
})

test('one key waits only if something is ahead of it on its connection', () => {
  const { log, ask, fill } = scene()
  fill()
  const ticket = ask('one key', 1)
  assert.equal([log, ticket.admits(1)], [['one key'], false])
  ticket.rest()
  assert.ok(ticket.admits(1))
})

test('a stalled request lets others begin, but keeps its memory', () => {
  const { clock, log, ask } = scene()
  const stalled = ask('a', 1500)
  ask('b', 1500)
  ask('c', 1000)
  ask('d', 1000)
  clock.advance(60_000)
  assert.equal(log, ['a', 'b', 'c'])
  stalled.finish()
  clock.advance(10)
  assert.equal(log, ['a', 'b', 'c', 'd'])
})

test('a request that is larger than the memory runs, and leaves room for others', () => {
  const { limit, log, ask } = scene()
  ask('huge', 100_000)
  assert.equal([limit.newTicket().admits(1000), limit.newTicket().admits(1001)], [true, false])
  assert.equal(log, ['huge'])
})

test('the work of a closed connection is released even if it never finishes', () => {
  const { clock, log, ask, fill } = scene()
  const [active, stalled] = fill()
  ask('a', 2000)
  ask('b', 2000)
  active?.close()
  clock.advance(1000)
  assert.equal(log, ['a'])
  stalled?.close()
  clock.advance(1000)
  assert.equal(log, ['a', 'b'])
})

test('a waiting request is dropped with its connection', () => {
  const { clock, limit, log, ask, fill } = scene()
  const tickets = fill()
  ask('reset', 10, HTTP).close()
  for (const ticket of tickets) ticket.finish()
  clock.advance(10_000)
  assert.equal([log, limit.length, limit.waitingBytes], [[], 0, 0])
})

test('a request is refused after its time, unless its protocol cannot refuse or it has begun', () => {
  const { clock, log, ask, fill } = scene()
  const begun = ask('first part', 2, HTTP)
  begun.finish()
  fill()
  begun.run(10, () => log.push('second part'))
  ask('resp', 10)
  ask('small', 10, HTTP)
  ask('large', 1000, HTTP)
  ask('delayed', 10, { ...HTTP, delayMs: 1000 })
  clock.advance(1900)
  assert.equal(log, ['delayed BUSY'])
  clock.advance(1000)
  assert.equal(log, ['delayed BUSY', 'small BUSY'])
  clock.advance(60_000)
  assert.equal(log, ['delayed BUSY', 'small BUSY', 'large BUSY'])
})

test('a request is refused at once if the waiting ones have used up their memory', () => {
  const { limit, log, ask, fill } = scene()
  fill()
  for (const name of 'abcd') ask(name, 10, HTTP)
  ask('resp', 10)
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

test('a small request does not overtake one that waits for memory, unless that one is dropped', () => {
  const { clock, log, ask } = scene()
  ask('a', 3000)
  const large = ask('large', 2000)
  ask('small', 2)
  clock.advance(1000)
  assert.equal(log, ['a'])
  large.close()
  clock.advance(0)
  assert.equal(log, ['a', 'small'])
})

test('waiting requests begin in steps of the request queue, and a step ends with its time', () => {
  const clock = new BusyClock()
  const { limit } = scene(clock)
  const stepEnds: number[] = []
  const add = mock.method(clock.queue, 'add')
  for (let i = 0; i < 3; i++) limit.newTicket().wait(2, () => stepEnds.push(clock.queue.stepEndMs))
  assert.is(add.mock.callCount(), 1)
  clock.lookMs = 5
  clock.advance(20)
  assert.is(new Set(stepEnds.filter(Number.isFinite)).size, 3)
})

test('a client stalls after 100 ms without progress, and 1 ms more for every ten keys', () => {
  const { clock, limit, occupy } = scene()
  const [working] = occupy()
  clock.advance(150)
  working?.finish(working.begin(10))
  const openAfter = (ms: number): boolean => {
    clock.advance(ms)
    return limit.isOpen
  }
  assert.equal([49, 1].map(openAfter), [false, true])
  for (const keys of [1500, 1500]) limit.newTicket().begin(keys)
  assert.equal([149, 1].map(openAfter), [false, true])
  clock.advance(1000)
  assert.is(clock.pending, 0, 'an idle limit has no timer')
})

test('a stalled client is active again when it begins more work, but not when it finishes some', () => {
  const { clock, limit, occupy } = scene()
  const tickets = occupy()
  clock.advance(1000)
  for (const keys of [300, 300, 299]) limit.newTicket().begin(keys)
  for (const ticket of tickets) ticket.finish(1)
  assert.ok(limit.isOpen)
  for (const ticket of tickets) ticket.begin(300)
  assert.not.ok(limit.isOpen)
  clock.advance(1000)
  assert.ok(limit.isOpen)
})

test('finishing a part releases only its memory, and never more than the client holds', () => {
  const { clock, limit, fill } = scene()
  const [ticket] = fill()
  const fits = (keys: number): boolean[] => [limit.hasMemoryFor(keys), limit.hasMemoryFor(keys + 1)]
  ticket?.finish(500)
  assert.equal(fits(500), [true, false])
  ticket?.finish()
  ticket?.finish(500)
  clock.advance(0)
  assert.equal(fits(2000), [true, false])
})

test('the free key is not counted, and is gone once other work has begun', () => {
  const { limit, occupy } = scene()
  occupy()
  const [light, heavy] = [limit.newTicket(), limit.newTicket()]
  assert.equal([light.begin(0.5), light.admits(0.5), light.begin(0.5), light.admits(0.5)], [0, true, 0, false])
  assert.equal([heavy.begin(2), heavy.admits(1)], [2, false])
})

test('a turn admits 300 keys or one larger request, while others wait', () => {
  for (const [keys, during] of [
    [2, 300],
    [700, 700],
  ] as const) {
    const { clock, limit, ask } = scene()
    const ticket = limit.newTicket()
    const admitted: boolean[] = []
    const note = (most: number) => admitted.push(ticket.admits(most), ticket.admits(most + 1))
    ask('holds memory', 2000)
    ticket.wait(keys, () => note(during))
    ask('waits', 3000)
    clock.advance(0)
    note(300)
    ticket.begin(100)
    note(200)
    assert.equal(admitted, [true, false, true, false, true, false])
  }
})

test('the rest of a turn needs memory, and ends when the client rests or waits again', () => {
  const ends: ((ticket: WorkTicket, limit: WorkLimit) => unknown)[] = [
    (_, limit) => limit.newTicket().begin(3000),
    (ticket) => ticket.rest(),
    (ticket) => [ticket.wait(2, () => {}), ticket.close()],
  ]
  for (const end of ends) {
    const { clock, limit, occupy } = scene()
    const ticket = limit.newTicket()
    ticket.wait(10, () => ticket.begin(200))
    clock.advance(0)
    occupy()
    assert.equal([ticket.admits(100), ticket.admits(101)], [true, false])
    end(ticket, limit)
    assert.not.ok(ticket.admits(100))
  }
})

test('a client waits only once, begins nothing meanwhile, and never waits after close', () => {
  const { clock, limit, log } = scene()
  const [ticket, closed] = [limit.newTicket(), limit.newTicket()]
  closed.close()
  closed.wait(2, () => log.push('closed'))
  for (const name of ['first', 'second']) ticket.wait(2, () => log.push(name))
  assert.not.ok(ticket.admits(1))
  clock.advance(0)
  assert.equal([log, ticket.admits(1)], [['first'], true])
})

test('a request that has had a turn cannot be refused, but the next one can', () => {
  const { clock, limit, log } = scene()
  const ticket = limit.newTicket(HTTP)
  const wait = (): void => ticket.wait(2, (refusal) => log.push(refusal?.code ?? 'turn'))
  assert.not.ok(ticket.refuse())
  wait()
  clock.advance(0)
  wait()
  assert.not.ok(ticket.refuse())
  ticket.rest()
  clock.advance(0)
  ticket.rest()
  wait()
  assert.equal([ticket.refuse(), log], [true, ['turn', 'turn', 'BUSY']])
})

test('a client that rests while it waits gets no free key', () => {
  const { clock, limit, fill } = scene()
  const ticket = limit.newTicket()
  ticket.begin(1)
  ticket.wait(2, () => {})
  ticket.rest()
  clock.advance(0)
  fill()
  assert.not.ok(ticket.admits(1))
})

test('a request waits 2 s and 1 ms for each key or KiB, less its delay, and not long after its client has gone', () => {
  for (const [keys, client, expectedMs] of [
    [100, {}, 2100],
    [100, { requestBytes: 500 * 1024 }, 2500],
    [100, { delayMs: 2101 }, 0],
    [3000, { gone: true }, HALF_CLOSE_MS],
  ] as const) {
    const { clock, limit, fill } = scene()
    fill()
    clock.advance(1000)
    const sinceMs = clock.now()
    let waitedMs: number | null = null
    limit.newTicket({ ...HTTP, ...client }).run(keys, () => (waitedMs = clock.now() - sinceMs))
    clock.advance(10_000)
    assert.is(waitedMs, expectedMs)
  }
})

test('a client counts while it waits or holds keys, even if it has stalled, and not after a refusal', () => {
  const { clock, ask, fill } = scene()
  const [stalled] = fill()
  const tickets = [stalled, ask('waits', 10), ask('refused', 10, HTTP), ask('one key', 1)]
  clock.advance(10_000)
  const counted = tickets.map((ticket) => ticket?.isCounted)
  assert.equal(counted, [true, true, false, false])
})

test('a huge request holds its share of the memory until it stalls, even after its client has gone', () => {
  const { clock, limit } = scene()
  const ticket = limit.newTicket()
  assert.is(ticket.begin(100_000), 3000)
  ticket.close()
  clock.advance(449)
  assert.ok(ticket.isCounted)
  clock.advance(1)
  assert.not.ok(ticket.isCounted)
})

test('the end of a free key is no progress, and new work does not make stalled keys active', () => {
  const { clock, limit, occupy } = scene()
  const tickets = occupy()
  clock.advance(150)
  for (const ticket of tickets) ticket.finish(0)
  clock.advance(50)
  for (const ticket of tickets) ticket.begin(2)
  assert.ok(limit.isOpen)
})

test.run()
