/** Which connections are admitted, and when their input is read and executed. */
import { Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ConnectionGate } from '../../src/connections/connection-gate.ts'
import { EVENT_READER, type OnRead, READ_BYTES, type SocketReader } from '../../src/connections/shared-read-buffer.ts'
import { type FlowConnection, SocketFlow } from '../../src/connections/socket-flow.ts'
import { SILENT } from '../../src/lib/logger.ts'
import type { RefusableClient } from '../../src/requests/work-limit.ts'
import { clientMemory } from '../support/client-memory.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('connection gate')

test('all protocols share the memory for connections, and refusals are logged at intervals', () => {
  const clock = new FakeClock()
  const lines: string[] = []
  const gate = new ConnectionGate(32 * 1024, clock, { ...SILENT, warn: (_: object, line: string) => lines.push(line) })
  const first = new Socket()
  assert.ok(gate.admit(first, 'grpc', false))
  assert.ok(gate.admit(new Socket(), 'resp', false))
  assert.not(gate.admit(new Socket(), 'http', false))
  assert.not(gate.admit(new Socket(), 'text', false))
  first.emit('close')
  assert.ok(gate.admit(new Socket(), 'http', false))
  clock.advance(10_000)
  assert.not(gate.admit(new Socket(), 'http', true))
  assert.match(lines.join('\n'), /^.*more memory.*\n.*maxClients.*$/)
})

test('a request waits while connections arrive in consecutive turns, but not for an endless flood', () => {
  const waitedTurns = (connections: number): number => {
    const clock = new FakeClock()
    const due: (() => void)[] = []
    clock.soon = (run) => void due.push(run)
    const memory = clientMemory({}, clock)
    const connection = { receive() {}, resume() {} } as unknown as FlowConnection
    const flow = new SocketFlow(new Socket(), connection, { clock, clientMemory: memory, reader: EVENT_READER })
    let waited = 0
    for (let turn = 0; turn < 100; turn++) {
      if (turn < connections) memory.gate.arrived()
      if (turn === 2) flow.socket.emit('data', Buffer.of(0))
      if (flow.yielded) waited++
      for (const run of due.splice(0)) run()
    }
    return waited
  }
  assert.equal([1, 10, 100].map(waitedTurns), [0, 9, 31])
})

const KIB = 1024

/** Two connections that share 64 KiB. The test plays the socket of the second one. */
function flowScene(refusable?: RefusableClient) {
  const clock = new FakeClock()
  const memory = clientMemory({ totalBytes: 64 * KIB, executionBytes: 4096 * KIB }, clock)
  const events: string[] = []
  const input = { received: (() => {}) as OnRead, nextBytes: () => 0 }
  const reader: SocketReader = {
    adopt: (socket, received, nextBytes) => Object.assign(input, { received, nextBytes }) && socket,
    setPaused: (_, isPaused) => events.push(isPaused ? 'pause' : 'read'),
  }
  const connection = { hasManyKeys: false, receive() {}, resume: () => events.push('resume') }
  const context = { clock, clientMemory: memory, reader }
  const open = () => new SocketFlow(new Socket(), connection as unknown as FlowConnection, context, refusable)
  const [other, flow] = [open(), open()]
  const nextAfter = (isFull: boolean): number => {
    input.received(Buffer.of(0), 1, isFull)
    return input.nextBytes()
  }
  return { clock, memory, events, connection, other, flow, nextAfter }
}

test('a read gets its share of an eighth of the memory, unless it continues a full one or can be refused', () => {
  const { other, flow, nextAfter } = flowScene()
  assert.equal([false, true].map(nextAfter), [4 * KIB, READ_BYTES])
  flow.holdInput(true)
  other.close()
  assert.is(nextAfter(true), 8 * KIB)
  assert.is(flowScene({ hasGivenUp: () => false, requestBytes: 0, delayMs: 0 }).nextAfter(false), READ_BYTES)
})

test('consecutive full reads share a time slice', () => {
  const { clock, flow, nextAfter } = flowScene()
  const isOver = [true, false, false].map((isFull) => {
    clock.advance(1000)
    nextAfter(isFull)
    return flow.slice.overNow()
  })
  assert.equal(isOver, [false, true, false])
})

test('held or waiting input pauses the socket unless the connection has ended, and a hold delays requests', () => {
  const { clock, events, connection, flow } = flowScene()
  clock.advance(1000)
  const sinceMs = clock.now()
  for (const isHeld of [false, true, false, false]) {
    clock.advance(10)
    flow.holdInput(isHeld)
  }
  Object.assign(connection, { isBehind: true })
  flow.updateReading()
  Object.assign(connection, { ended: true })
  flow.holdInput(true)
  assert.equal(events, ['pause', 'read', 'pause', 'read'])
  assert.equal([flow.delayMs(sinceMs + 5), flow.delayMs(sinceMs + 50)], [35, 0])
})

test('the second request of a pipeline waits in the work limit, unless the connection closes', () => {
  for (const closes of [false, true]) {
    const { clock, memory, events, connection, flow } = flowScene()
    for (let i = 0; i < 150; i++) memory.work.newTicket().begin(4)
    assert.equal([flow.admitNext(), flow.hasManyKeys, flow.admitNext(), flow.hasManyKeys], [true, false, false, true])
    if (closes) flow.close()
    clock.advance(1000)
    assert.equal([events, closes || flow.admitNext(), flow.hasManyKeys], [closes ? [] : ['resume'], true, false])
    connection.hasManyKeys = true
    assert.ok(flow.hasManyKeys)
  }
})

test.run()
