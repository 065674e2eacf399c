/** The Node.js client with three real members, one of which is killed. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { readSlotMap } from '../../packages/client/src/slot-map.ts'
import { Processes } from '../support/processes.ts'
import { PATIENT_CLIENT, until } from '../support/until.ts'

const test = suite('integration: client for Node.js')

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
const KEYS = Array.from({ length: 90 }, (_, i) => `key-${i}`)

test('when a member is killed, only reads of its keys wait for the failover', async () => {
  const processes = new Processes(NAMES)
  await processes.startAll()
  const ports = [...processes.members.values()].map(({ respPort }) => respPort)
  // As with a Service, the client does not have the addresses of all members.
  const client = new JackdawClient({
    ...PATIENT_CLIENT,
    addresses: ports.slice(0, 2).map((port) => `127.0.0.1:${port}`),
  })
  try {
    await client.setMany(KEYS.map((key) => [key, key] as const))
    await until(async () => {
      await client.getMany(KEYS)
      return client.counters().connections === 4
    }, 'a connection to each member')
    const map = readSlotMap(await client.command(['CLUSTER', 'OWNERS']))
    const killedPort = processes.members.get('jackdaw-2')?.clusterPort
    const isLost = (key: string): boolean => map?.ownerOf(key)?.address.port === killedPort
    const read = async (keys: readonly string[]): Promise<void> =>
      assert.equal(await Promise.all(keys.map((key) => client.getText(key))), keys)
    await processes.replicated(KEYS.length)
    await processes.end('jackdaw-2', 'SIGKILL')
    const lost = read(KEYS.filter(isLost)).then(() => 'lost keys')
    await until(() => client.counters().lost > 0, 'the client to notice')
    const others = read(KEYS.filter((key) => !isLost(key))).then(() => 'other keys')
    assert.is(await Promise.race([lost, others]), 'other keys')
    await lost
  } finally {
    client.destroy()
    await processes.close()
  }
})

test.run()
