import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { KEY_BYTES, type RefusableClient, WorkLimit, type WorkTicket } from '../../src/requests/work-limit.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('work limit')

const HTTP: RefusableClient = { gone: false, requestBytes: 1000, delayMs: 0 }

/** A limit with memory for 4,000 keys in progress, and for three waiting requests of `HTTP`. */
function scene() {
  const clock = new FakeClock()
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
  return { clock, limit, log, warnings, ask, fill }
}

test('requests beyond the active keys wait, and begin in their order of arrival', () => {
  const { clock, log, ask } = scene()
  const [a, b] = [ask('a', 500), ask('b', 500)]
  ask('c', 500)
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
  for (const name of 'abc') ask(name, 500).finish()
  assert.equal(log, ['a', 'b'])
  clock.advance(10)
  assert.equal(log, ['a', 'b', 'c'])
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
  const { log, ask } = scene()
  ask('huge', 100_000)
  ask('small', 100)
  assert.equal(log, ['huge', 'small'])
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
  const { log, ask, fill } = scene()
  fill()
  for (const name of 'abcd') ask(name, 10, HTTP)
  ask('resp', 10)
  assert.equal(log, ['d BUSY'])
})

test('a wait of a second is an overload, which is logged once and ends 5 s after the wait', () => {
  const { clock, limit, warnings, ask, fill } = scene()
  const [running] = fill()
  ask('resp', 10)
  clock.advance(900)
  assert.not.ok(limit.isOverloaded)
  clock.advance(20_000)
  running?.finish()
  clock.advance(4900)
  assert.equal([limit.isOverloaded, warnings.length], [true, 1])
  clock.advance(200)
  assert.not.ok(limit.isOverloaded)
})

test.run()
