/** Which waits count against input whose client has closed its side. The test plays the socket. */
import type { Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HALF_CLOSE_MS } from '../../src/cache/options.ts'
import { Abandonment } from '../../src/connections/abandonment.ts'

const test = suite('connections/abandonment')

/** A number is a wait in ms. `look` is the check that a connection makes before it executes. */
type Step = number | 'idle' | 'reply' | 'close' | 'destroy' | 'look' | 'replies off' | 'replies on'

function isAbandonedAfter(...steps: readonly Step[]): boolean {
  const socket = { destroyed: false, readableEnded: false, _handle: { bytesWritten: 0, writeQueueSize: 0 } }
  const connection = { wantsReplies: true }
  const counter = { abandonedTotal: 0, limits: { runsLateDeletions: true } }
  const abandonment = new Abandonment(socket as unknown as Socket, connection, counter)
  for (const step of steps) {
    if (typeof step === 'number') abandonment.waited(step)
    else if (step === 'idle') abandonment.reset()
    else if (step === 'reply') socket._handle.bytesWritten++
    else if (step === 'close') socket.readableEnded = true
    else if (step === 'destroy') socket.destroyed = true
    else if (step === 'look') void abandonment.isInputAbandoned
    else connection.wantsReplies = step === 'replies on'
  }
  const { isInputAbandoned } = abandonment
  assert.is(counter.abandonedTotal, Number(isInputAbandoned), 'a client is counted once')
  return isInputAbandoned
}

test('input is dropped if its client has closed, and its waits add up to HALF_CLOSE_MS', () => {
  assert.not(isAbandonedAfter(HALF_CLOSE_MS))
  assert.not(isAbandonedAfter(HALF_CLOSE_MS - 1, 'close'))
  assert.ok(isAbandonedAfter(HALF_CLOSE_MS, 'close'))
  assert.ok(isAbandonedAfter('close', HALF_CLOSE_MS - 1, 'look', 1))
})

test('the input of a destroyed socket is dropped after any wait, but not without one', () => {
  assert.equal([isAbandonedAfter('destroy'), isAbandonedAfter(1, 'destroy')], [false, true])
})

for (const [name, event] of [
  ['the connection becomes idle', 'idle'],
  ['a reply is sent', 'reply'],
] as const) {
  test(`when ${name}, earlier waits are forgotten, and later ones count from zero`, () => {
    assert.not(isAbandonedAfter(HALF_CLOSE_MS, event, 'close'))
    assert.not(isAbandonedAfter(HALF_CLOSE_MS, event, 'destroy'))
    assert.not(isAbandonedAfter(1, event, HALF_CLOSE_MS - 1, 'close'))
    assert.ok(isAbandonedAfter(1, event, HALF_CLOSE_MS, 'close'))
  })

  test(`a client that has given up stays so when ${name}`, () => {
    assert.ok(isAbandonedAfter(HALF_CLOSE_MS, 'close', 'look', event))
  })
}

test('a client that accepts a reply after its close keeps its input, until the socket is destroyed', () => {
  const halfClosed = [1, 'close', 'look', 'reply', HALF_CLOSE_MS] as const
  assert.equal([isAbandonedAfter(...halfClosed), isAbandonedAfter(...halfClosed, 'destroy')], [false, true])
})

test('no wait counts while the client wants no replies', () => {
  assert.not(isAbandonedAfter('replies off', HALF_CLOSE_MS, 'replies on', 'close'))
  assert.not(isAbandonedAfter(HALF_CLOSE_MS, 'replies off', 'close'))
})

test.run()
