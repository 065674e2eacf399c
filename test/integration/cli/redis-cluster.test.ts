/** A cluster of Redis as the source of an export. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../../packages/client/src/index.ts'
import { freePorts } from '../../support/free-ports.ts'
import { RedisServer } from '../../support/redis-server.ts'
import { missing, skipIf } from '../../support/skip.ts'
import { PATIENT_CLIENT, until } from '../../support/until.ts'
import { jackdaw } from './command-line.ts'

const test = suite('cli: a cluster of Redis')

skipIf(missing('redis-server'), test)('an export has the keys of all shards, and fails while slots move', async () => {
  const [portA, busA, portB, busB] = (await freePorts(4)).map(String) as [string, string, string, string]
  const start = (port: string, bus: string): Promise<RedisServer> =>
    RedisServer.start({ port, bind: '127.0.0.1', 'cluster-enabled': 'yes', 'cluster-port': bus })
  const servers = [await start(portA, busA), await start(portB, busB)]
  const open = (port: string): JackdawClient =>
    new JackdawClient({ addresses: [`127.0.0.1:${port}`], clusterNode: true, ...PATIENT_CLIENT })
  const [a, b] = [open(portA), open(portB)]
  const addresses = `127.0.0.1:${portA}`
  try {
    await a.command(['CLUSTER', 'ADDSLOTSRANGE', 0, 8191])
    await b.command(['CLUSTER', 'ADDSLOTSRANGE', 8192, 16_383])
    await a.command(['CLUSTER', 'MEET', '127.0.0.1', portB, busB])
    for (const node of [a, b])
      await until(async () => String(await node.command(['CLUSTER', 'INFO'])).includes('state:ok'), 'the cluster')
    for (const node of [a, b]) await node.pipeline(Array.from({ length: 300 }, (_, i) => ['SET', `k${i}`, i]))
    const exported = await jackdaw(['export'], { addresses })
    assert.equal([exported.code, exported.stderr], [0, '300 exported\n'])
    assert.is(new Set(exported.stdout.match(/"k\d+"/g)).size, 300)

    const imported = await jackdaw(['import'], { addresses, input: exported.stdout })
    assert.is(imported.code, 3)
    assert.match(imported.stderr, 'is a Redis or Valkey cluster node')

    await a.command(['CLUSTER', 'SETSLOT', 0, 'MIGRATING', String(await b.command(['CLUSTER', 'MYID']))])
    const moving = await jackdaw(['export'], { addresses })
    assert.equal([moving.code, moving.stdout], [3, ''])
    assert.match(moving.stderr, 'slots are moving')
  } finally {
    for (const node of [a, b]) node.destroy()
    for (const server of servers) await server.close()
  }
})

test.run()
