/** The Node.js client with three real members, one of which is killed. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../src/client/index.ts'
import { readSlotMap } from '../../src/client/slot-map.ts'
import { Processes } from '../support/processes.ts'
import { until } from '../support/until.ts'

const test = suite('integration: client for Node.js')

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
const KEYS = Array.from({ length: 90 }, (_, i) => `key-${i}`)

test('when a member is killed, only reads of its keys wait for the failover', async () => {
  const processes = new Processes(NAMES)
  await processes.startAll()
  const ports = [...processes.members.values()].map(({ respPort }) => respPort)
  // As with a Service, the client does not have the addresses of all members.
  const client = new JackdawClient({ addresses: ports.slice(0, 2).map((port) => `127.0.0.1:${port}`) })
  try {
    await client.setMany(KEYS.map((key) => [key, key] as const))
    await until(async () => {
      await client.getMany(KEYS)
      return client.counters().connections === 4
    }, 'a connection to each member')
    const map = readSlotMap(await client.command(['CLUSTER', 'OWNERS']))
    const slowestMs = new Map<string, number>()
    let ended = false
    const reading = KEYS.map(async (key) => {
      while (!ended) {
        const beganMs = performance.now()
        assert.is(await client.getText(key, { timeoutMs: 60_000 }), key)
        slowestMs.set(key, Math.max(slowestMs.get(key) ?? 0, performance.now() - beganMs))
        await new Promise((resolve) => setTimeout(resolve, 10))
      }
    })
    const killedPort = processes.members.get('jackdaw-2')?.clusterPort
    const isLost = (key: string): boolean => map?.ownerOf(key)?.address.port === killedPort
    slowestMs.clear()
    await processes.end('jackdaw-2', 'SIGKILL')
    await client.getMany(KEYS.filter(isLost), { timeoutMs: 60_000 })
    ended = true
    await Promise.all(reading)
    const median = (keys: readonly string[]): number =>
      keys.map((key) => slowestMs.get(key) ?? 0).sort((a, b) => a - b)[keys.length >> 1] as number
    const [lost, others] = [median(KEYS.filter(isLost)), median(KEYS.filter((key) => !isLost(key)))]
    // A busy machine delays everything, so both times are compared with each other.
    assert.ok(others < lost / 2, `reads of other keys took up to ${others} ms, those of lost keys ${lost} ms`)
  } finally {
    client.destroy()
    await processes.close()
  }
})

test.run()
