import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Outlet, ReplyGate } from '../../src/model/reply-gate.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('reply gate')

/** A gate with two streams, which pass on their writes only when the test says so. */
function scene() {
  const clock = new FakeClock()
  const flushes: number[] = []
  const outlets = [0, 1].map((i) => new Outlet(2, () => flushes.push(i))) as [Outlet, Outlet]
  const gate = new ReplyGate(clock, { log: null }, () => outlets)
  const sent: string[] = []
  const write = (name: string, outlet: Outlet = outlets[0]): void => {
    outlet.written++
    gate.after(() => sent.push(name))
  }
  /** Returns the virtual time for which the reply to a write waits. */
  const waitOfWrite = (passesAfterMs: number, keepsUp: boolean): number => {
    const [beganMs, position] = [clock.now(), outlets[0].written + 1]
    clock.after(passesAfterMs, () => outlets[0].passed(position, keepsUp))
    write('timed')
    while (sent.length === 0) clock.advance(1)
    sent.length = 0
    return clock.now() - beganMs
  }
  return { clock, flushes, outlets, gate, sent, write, waitOfWrite }
}

test('without unsent writes, a reply leaves at once', () => {
  const { gate, sent } = scene()
  gate.after(() => sent.push('reply'))
  assert.equal(sent, ['reply'])
})

test('the writes of a turn share one flush of each outlet, and wait for all of them', () => {
  const { clock, flushes, outlets, sent, write } = scene()
  write('a')
  write('b')
  write('c', outlets[1])
  clock.advance(0)
  assert.equal(flushes, [0, 1])
  outlets[0].passed(2, true)
  assert.equal(sent, [])
  outlets[1].passed(1, true)
  assert.equal(sent, ['a', 'b', 'c'])
})

test('an outlet that passes its writes during the flush does not end the round for the others', () => {
  const clock = new FakeClock()
  const events: string[] = []
  const quick: Outlet = new Outlet(2, () => quick.passed(1, true))
  const slow = new Outlet(2, () => events.push('flush'))
  quick.written = slow.written = 1
  new ReplyGate(clock, { log: null }, () => [quick, slow]).after(() => events.push('reply'))
  clock.advance(0)
  assert.equal(events, ['flush'])
  slow.passed(1, true)
  assert.equal(events, ['flush', 'reply'])
})

test('a write during a round waits for the next round, and does not delay the current one', () => {
  const { clock, flushes, outlets, sent, write } = scene()
  write('a')
  clock.advance(0)
  write('b')
  clock.advance(0)
  assert.equal(flushes, [0])
  outlets[0].passed(1, true)
  clock.advance(0)
  assert.equal([sent, flushes], [['a'], [0, 0]])
  outlets[0].passed(2, true)
  assert.equal(sent, ['a', 'b'])
})

test('a message waits as a copy', () => {
  const { clock, gate, outlets, sent } = scene()
  const message = Buffer.from('first')
  outlets[0].written++
  gate.holding((bytes) => sent.push(bytes.toString()))(message)
  message.fill(0)
  clock.advance(0)
  outlets[0].passed(1, true)
  assert.equal(sent, ['first'])
})

test('a frozen outlet pauses replies once, for less than 250 ms, and holds them again once it keeps up', () => {
  const { clock, waitOfWrite } = scene()
  const pauseMs = waitOfWrite(60_000, false)
  assert.ok(pauseMs > 150 && pauseMs < 250, `${pauseMs} ms`)
  clock.advance(30_000)
  assert.is(waitOfWrite(30_000, true), 0)
  clock.advance(30_000)
  assert.is(waitOfWrite(100, true), 100)
})

test('outlets that freeze together share one pause', () => {
  const { clock, outlets, sent, write } = scene()
  for (const outlet of outlets) write('a', outlet)
  clock.advance(250)
  assert.is(sent.length, 2)
})

test('a slow outlet that makes steady progress stops holding replies', () => {
  const { waitOfWrite } = scene()
  const waitsMs = Array.from({ length: 100 }, () => waitOfWrite(30, false))
  assert.equal([waitsMs[0], waitsMs[20], waitsMs[99]], [30, 0, 0])
})

test('short stalls that are rare never end the waiting', () => {
  const { clock, waitOfWrite } = scene()
  for (let i = 0; i < 100; i++) {
    assert.is(waitOfWrite(50, false), 50)
    clock.advance(1000)
  }
})

test('an outlet that has failed releases its replies, but not during the failure', () => {
  const { clock, outlets, sent, write } = scene()
  write('a')
  clock.advance(0)
  outlets[0].giveUp()
  assert.equal(sent, [], 'the store may be in the middle of a write')
  clock.advance(20)
  assert.equal(sent, ['a'])
})

test.run()
