/** Who gets room for a large response, and who is closed, on a clock that the tests step. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { UNKNOWN_BYTES } from '../../src/cache/response-room.ts'
import { type ClientAccount, ClientMemory, type MemoryClient } from '../../src/connections/client-memory.ts'
import type { Room } from '../../src/connections/room-queue.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { NO_FLOW } from '../support/client-memory.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('room queue')

const MIB = 1024 * 1024

interface Client extends MemoryClient {
  readonly account: ClientAccount
  /** Waits for room for `askedBytes`, and then writes a response. */
  ask(bytes: number, askedBytes?: number, room?: Room): void
  read(bytes?: number): void
}

/** Clients with a budget of 10 MiB. `events` returns what has happened since its last call. */
function scene() {
  const clock = new FakeClock()
  const kernel = { bytes: 0, bytesOf: (): number => kernel.bytes, refresh: async () => {} }
  const memory = new ClientMemory({ connectionBytes: 10 * MIB, totalBytes: 10 * MIB }, clock, SILENT, kernel)
  const log: string[] = []
  const client = (description: string): Client => {
    let sentBytes = 0
    const setOutput = (bytes: number): void => account.update(0, bytes, 0, bytes)
    const parts = {
      description,
      evict: () => {
        log.push(`${description} closed`)
        account.close()
      },
      measureOutput: () => sentBytes,
      ask: (bytes: number, askedBytes = bytes, room = account.newRoom()) =>
        room.wait(askedBytes, (error) => {
          log.push(error === null ? description : `${description} ${error.code}`)
          if (error === null) setOutput(account.outputBytes + bytes)
          room.release()
        }),
      read: (bytes = account.outputBytes) => {
        sentBytes += bytes
        setOutput(account.outputBytes - bytes)
      },
    }
    const account: ClientAccount = memory.open(parts, NO_FLOW)
    return { ...parts, account }
  }
  const events = (ms = 1): string => {
    clock.advance(ms)
    return log.splice(0).join(', ')
  }
  return { a: client('a'), b: client('b'), c: client('c'), d: client('d'), events, memory, kernel }
}

test('large responses wait in order until they fit, and small ones do not wait', () => {
  const { a, b, c, d, events, memory } = scene()
  a.ask(6 * MIB)
  b.ask(6 * MIB)
  c.ask(MIB)
  d.ask(1000)
  assert.is(events(), 'a, d')
  a.read(MIB)
  assert.is(events(), '')
  a.read()
  assert.is(events(), 'b, c')
  assert.is(memory.rooms.reservedBytes, 0)
})

test('one response at a time exceeds the budget, and others use the budget meanwhile', () => {
  const { a, b, c, events } = scene()
  a.ask(40 * MIB)
  b.ask(40 * MIB)
  c.ask(5 * MIB)
  assert.is(events(), 'a, c')
  a.read(39 * MIB)
  assert.is(events(), '')
  a.read()
  assert.is(events(), 'b')
})

test('requests of unknown size pass a full budget, until large responses have taken the reserve and the overdraft', () => {
  const { a, b, c, d, events } = scene()
  a.ask(10 * MIB, UNKNOWN_BYTES)
  b.ask(100, UNKNOWN_BYTES)
  c.ask(2 * MIB, UNKNOWN_BYTES)
  b.ask(MIB, UNKNOWN_BYTES)
  d.ask(100, UNKNOWN_BYTES)
  assert.is(events(), 'a, b, c, b')
  c.read()
  assert.is(events(), 'd')
})

test('the large result of a script uses up the reserve, even if others overtook while the script ran', () => {
  for (const earlierBytes of [0, 100]) {
    const { a, b, c, d, events } = scene()
    a.ask(10 * MIB, UNKNOWN_BYTES)
    c.ask(earlierBytes, 100)
    const script = c.account.newRoom()
    assert.ok(script.take(UNKNOWN_BYTES))
    b.ask(100, UNKNOWN_BYTES)
    c.account.update(0, 2 * MIB, 0, 2 * MIB)
    script.release()
    d.ask(MIB / 4)
    assert.is(events(), 'a, c, b')
    c.read()
    assert.is(events(), 'd')
  }
})

test('a result that a script has collected uses up the reserve before it is written', () => {
  const { a, c, d, events } = scene()
  a.ask(10 * MIB, UNKNOWN_BYTES)
  const script = c.account.newRoom()
  assert.ok(script.take(UNKNOWN_BYTES))
  script.collected(2 * MIB)
  d.ask(MIB / 4)
  assert.is(events(), 'a')
  script.release()
  assert.is(events(), 'd')
})

test('the reserve is not charged for later output of a client whose script has overtaken', () => {
  for (const resultBytes of [0, 2 * MIB]) {
    const { a, b, c, d, events } = scene()
    a.ask(10 * MIB, UNKNOWN_BYTES)
    c.ask(resultBytes, UNKNOWN_BYTES)
    for (const client of [a, c]) client.read()
    c.ask(9 * MIB)
    b.ask(5 * MIB)
    d.ask(MIB / 4)
    assert.is(events(), 'a, c, c, d')
  }
})

test('a client that reads fast may take the whole reserve, and a slow one half of it', () => {
  const { a, b, c, d, events } = scene()
  for (const client of [a, b]) client.ask(MIB)
  a.read()
  c.ask(9 * MIB - 1)
  d.ask(5 * MIB)
  assert.is(events(1000), 'a, b, c')
  for (const client of [b, a]) client.ask(MIB)
  assert.is(events(), 'a')
})

test('a request of unknown size passes slow downloads, unless they exceed the budget by a third', () => {
  for (const [excessMib, expected] of [
    [3, 'a, b, c'],
    [4, 'a, b'],
  ] as const) {
    const { a, b, c, events } = scene()
    a.ask(40 * MIB)
    b.ask((10 + excessMib) * MIB, 9 * MIB)
    c.ask(100, UNKNOWN_BYTES)
    assert.is(events(), expected)
  }
})

test('a request gets room although input fills the budget', () => {
  const { a, b, events } = scene()
  a.account.update(0, 0, 9 * MIB)
  b.ask(5 * MIB)
  assert.is(events(), 'b')
})

test('a response behind an earlier one leaves the overdraft to it', () => {
  const { a, events } = scene()
  const later = a.account.newRoom()
  later.isBehind = true
  a.ask(20 * MIB, 20 * MIB, later)
  assert.is(events(), '')
  later.isBehind = false
  assert.is(events(), 'a')
})

test('a client that does not read is closed only while another one waits', () => {
  const { a, b, c, events } = scene()
  a.ask(4 * MIB)
  b.ask(4 * MIB)
  a.ask(4 * MIB)
  b.read()
  assert.is(events(), 'a, b, a')
  a.ask(4 * MIB)
  assert.is(events(60_000), '')
  c.ask(4 * MIB)
  assert.is(events(3900), '')
  assert.is(events(1200), 'a closed, a TRY_AGAIN, c')
})

test('a slow reader stays, and a subscriber that lags is closed', () => {
  const { a, b, c, events } = scene()
  a.ask(6 * MIB)
  b.ask(6 * MIB)
  const seen = [events()]
  for (let second = 0; second < 20; second++) {
    a.read(100_000)
    if (!c.account.isClosed) {
      c.account.update(0, 2 * MIB)
      c.read(100_000)
      c.account.update(0, 2 * MIB)
    }
    seen.push(events(1000))
  }
  assert.equal(seen.filter(Boolean), ['a', 'c closed'])
})

test('a response over the limit is refused, and a closed connection gives up its room', () => {
  const { a, b, c, events, memory } = scene()
  a.ask(65 * MIB)
  assert.ok(b.account.newRoom().take(40 * MIB))
  c.ask(40 * MIB)
  assert.is(events(), 'a RESPONSE_TOO_LARGE')
  b.account.close()
  assert.is(events(), 'c')
  assert.is(memory.rooms.reservedBytes, 0)
})

test('an unread response that turned out larger than the budget does not slow down other clients', () => {
  const { a, b, events } = scene()
  a.ask(12 * MIB, UNKNOWN_BYTES)
  assert.ok(b.account.hasRoom)
  b.ask(6 * MIB)
  assert.is(events(), 'a, b')
})

test('smaller responses overtake waiting downloads, each with at most half of the reserve that is left', () => {
  const { a, b, c, d, events } = scene()
  a.ask(10 * MIB - 1)
  b.ask(6 * MIB)
  c.ask(MIB / 2)
  d.ask(MIB / 2)
  assert.is(events(), 'a, c')
  b.ask(100_000)
  assert.is(events(), 'b')
  c.read()
  assert.is(events(), 'd')
})

test('a client stays while it reads what the kernel holds for it', () => {
  const { a, b, events, kernel } = scene()
  a.ask(6 * MIB)
  b.ask(6 * MIB)
  assert.is(events(), 'a')
  for (kernel.bytes = MIB; kernel.bytes > MIB / 2; kernel.bytes -= 20_000) assert.is(events(1000), '')
  assert.is(events(6000), 'a closed, b')
})

test.run()
