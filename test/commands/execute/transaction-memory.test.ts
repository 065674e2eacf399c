/** A large EXEC returns its memory however it ends, because other transactions wait for it. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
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

const BUDGET_BYTES = 1024 * 1024
const COMMANDS = 100

/** A client has queued a large transaction. Its last command, WAIT, ends when the test says so. */
async function scene() {
  const memory = clientMemory({ executionBytes: BUDGET_BYTES })
  const { executions } = memory
  const waits: ((replicas: number) => void)[] = []
  const cache = withCluster(localCache().cache, { confirm: (_slots, _since, _wanted, _ms, done) => waits.push(done) })
  server = await startServer({ cache, clock, clientMemory: memory })
  const client = await server.client()
  const reach = (condition: () => boolean, what: string): Promise<void> =>
    until(() => {
      clock.advance(0)
      return condition()
    }, what)
  const hasFree = (bytes: number = BUDGET_BYTES): boolean => {
    const probe = { bytes, granted: () => {} }
    executions.reserve(probe)
    const isGranted = !executions.isWaiting(probe)
    executions.release(probe)
    return isGranted
  }
  /** Sends EXEC while another transaction has the memory. The result ends that transaction. */
  const execBehindOther = async (): Promise<() => void> => {
    const other = { bytes: BUDGET_BYTES, granted: () => {} }
    executions.reserve(other)
    client.send('EXEC\r\n')
    await reach(() => !hasFree(0), 'EXEC to wait')
    return () => executions.release(other)
  }
  const disconnect = (): Promise<void> => {
    client.socket.resetAndDestroy()
    return reach(() => memory.collect(true).length === 0, 'the close')
  }
  client.send(`MULTI\r\n${'INCR n\r\n'.repeat(COMMANDS - 1)}WAIT 1 0\r\n`)
  await reach(() => client.received.split('QUEUED').length > COMMANDS, 'the queue')
  return { client, waits, reach, hasFree, execBehindOther, disconnect }
}

test('an EXEC holds no memory during CLIENT PAUSE, and reserves it again afterwards', async () => {
  const { waits, reach, hasFree, execBehindOther } = await scene()
  const endOther = await execBehindOther()
  const admin = await server.client()
  admin.send('CLIENT PAUSE 100000 WRITE\r\n')
  await reach(() => admin.received === '+OK\r\n', 'the pause')
  endOther()
  await reach(hasFree, 'the release')
  admin.send('CLIENT UNPAUSE\r\n')
  await reach(() => waits.length > 0, 'the execution')
  assert.not(hasFree())
  waits[0]?.(0)
  assert.ok(hasFree())
})

test('a waiting EXEC gives up its place when its client disconnects', async () => {
  const { hasFree, execBehindOther, disconnect } = await scene()
  const endOther = await execBehindOther()
  await disconnect()
  endOther()
  assert.ok(hasFree())
})

for (const end of ['its next step', 'a timeout']) {
  test(`after a disconnect, a running EXEC keeps its memory until ${end}`, async () => {
    const { client, waits, reach, hasFree, disconnect } = await scene()
    client.send('EXEC\r\n')
    await reach(() => waits.length > 0, 'the execution')
    await disconnect()
    assert.not(hasFree())
    if (end === 'a timeout') clock.advance(10_000)
    else waits[0]?.(0)
    assert.ok(hasFree())
  })
}

test.run()
