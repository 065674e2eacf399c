/** Which connections are admitted, and how requests give way to a burst of them. */
import { Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ConnectionGate } from '../../src/connections/connection-gate.ts'
import { EVENT_READER } from '../../src/connections/shared-read-buffer.ts'
import { type FlowConnection, SocketFlow } from '../../src/connections/socket-flow.ts'
import { SILENT } from '../../src/lib/logger.ts'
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

test.run()
