/** A large EXEC returns its memory however it ends, because other transactions wait for it. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KEY_BYTES } from '../../../src/requests/work-limit.ts'
import { type Running, startServer, withCluster } from '../../protocols/resp/harness.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { localCache } from '../../support/local-cache.ts'
import { until } from '../../support/until.ts'

const test = suite('commands/execute/transaction-memory')

const clock = new FakeClock()
let server: Running

test.after.each(() => {
  const closed = server.close()
  clock.advance(1000)
  return closed
})

const BUDGET_KEYS = 200
const COMMANDS = 100

/** A client has queued a large transaction. Its last command, WAIT, ends when the test says so. */
async function scene() {
  const memory = clientMemory({ executionBytes: BUDGET_KEYS * KEY_BYTES }, clock)
  const { work } = memory
  const waits: ((replicas: number) => void)[] = []
  const cache = withCluster(localCache().cache, { confirm: (_slots, _since, _wanted, _ms, done) => waits.push(done) })
  server = await startServer({ cache, clock, clientMemory: memory })
  const client = await server.client()
  const reach = (condition: () => boolean, what: string): Promise<void> =>
    until(() => {
      clock.advance(0)
      return condition()
    }, what)
  const hasFree = (): boolean => work.heldKeys === 0
  /** Sends EXEC while other clients have the memory. The result ends their work. */
  const execBehindOther = async (): Promise<() => void> => {
    const others = [work.newTicket(), work.newTicket()]
    for (const other of others) other.begin(BUDGET_KEYS / 2)
    client.send('EXEC\r\n')
    await reach(() => work.length === 1, 'EXEC to wait')
    return () => {
      for (const other of others) other.finish()
    }
  }
  const disconnect = (): Promise<void> => {
    client.socket.resetAndDestroy()
    return reach(() => memory.collect(true).length === 0, 'the close')
  }
  client.send(`MULTI\r\n${'INCR n\r\n'.repeat(COMMANDS - 1)}WAIT 1 0\r\n`)
  await reach(() => client.received.split('QUEUED').length > COMMANDS, 'the queue')
  return { work, client, waits, reach, hasFree, execBehindOther, disconnect }
}

test('an EXEC holds no memory during CLIENT PAUSE, and reserves it again afterwards', async () => {
  const { work, waits, reach, hasFree, execBehindOther } = await scene()
  const endOther = await execBehindOther()
  const admin = await server.client()
  admin.send('CLIENT PAUSE 100000 WRITE\r\n')
  await reach(() => admin.received === '+OK\r\n', 'the pause')
  endOther()
  await reach(() => work.length === 0, 'the turn')
  assert.ok(hasFree())
  admin.send('CLIENT UNPAUSE\r\n')
  await reach(() => waits.length > 0, 'the execution')
  assert.not(hasFree())
  waits[0]?.(0)
  assert.ok(hasFree())
})

test('a waiting EXEC gives up its place when its client disconnects', async () => {
  const { work, waits, execBehindOther, disconnect } = await scene()
  const endOther = await execBehindOther()
  await disconnect()
  assert.is(work.length, 0)
  endOther()
  clock.advance(1000)
  assert.is(waits.length, 0)
})

for (const end of ['its next step', 'a timeout']) {
  test(`after a disconnect, a running EXEC keeps its memory until ${end}`, async () => {
    const { client, waits, reach, hasFree, disconnect } = await scene()
    client.send('EXEC\r\n')
    await reach(() => waits.length > 0, 'the execution')
    await disconnect()
    assert.not(hasFree())
    if (end === 'a timeout') clock.advance(5000)
    else waits[0]?.(0)
    assert.ok(hasFree())
  })
}

test.run()
