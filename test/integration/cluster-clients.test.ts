/**
 * Redis Cluster clients with three real members: they connect directly to the primaries, and
 * continue after one is killed.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { Cluster } from 'ioredis'
import { createCluster } from 'redis'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { slotOf } from '../../src/model/slot.ts'
import { type Process, Processes } from '../support/processes.ts'
import { missing, skipIf } from '../support/skip.ts'
import { PATIENCE_MS, until } from '../support/until.ts'

const test = suite('integration: cluster clients')

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
const HOST = '127.0.0.1'
const KEYS = Array.from({ length: 200 }, (_, i) => `key-${i}`)

async function withMembers(body: (processes: Processes) => Promise<void>): Promise<void> {
  const processes = new Processes(NAMES)
  try {
    await processes.startAll()
    await body(processes)
  } finally {
    await processes.close()
  }
}

/** Number of redirects by all members. */
async function redirects(processes: Processes): Promise<number> {
  let sum = 0
  for (const { adminUrl } of processes.members.values()) {
    const text = await (await fetch(`${adminUrl}/metrics`)).text()
    sum += Number(/^jackdaw_resp_redirects_total (\d+)$/m.exec(text)?.[1])
  }
  return sum
}

interface Client {
  set(key: string, value: string): Promise<unknown>
  get(key: string): Promise<unknown>
}

/**
 * Writes and reads every key, also while a member is killed, until each key was written and read
 * again.
 */
async function goOn(client: Client, processes: Processes): Promise<void> {
  await Promise.all(KEYS.map((key) => client.set(key, `${key} before`)))
  const before = await redirects(processes)
  for (const key of KEYS) assert.is(await client.get(key), `${key} before`)
  assert.is(await redirects(processes), before, 'a client that has the map is not redirected')
  await processes.end('jackdaw-1', 'SIGKILL')
  const left = new Set(KEYS)
  await until(async () => {
    const outcomes = await Promise.allSettled(
      [...left].map(async (key) => client.set(key, `${key} after`).then(() => left.delete(key))),
    )
    return outcomes.every(({ status }) => status === 'fulfilled')
  }, 'every key to be written again')
  for (const key of KEYS) assert.is(await client.get(key), `${key} after`)
}

test('ioredis connects to the primaries, and continues after one is killed', () =>
  withMembers(async (processes) => {
    const nodes = [...processes.members.values()].map(({ clusterPort }) => ({ host: HOST, port: clusterPort }))
    const client = new Cluster(nodes, { slotsRefreshTimeout: PATIENCE_MS, clusterRetryStrategy: () => 100 })
    client.on('error', () => {})
    try {
      await goOn(client, processes)
      assert.is(await client.mset('{tag}a', '1', '{tag}b', '2'), 'OK')
      assert.equal(await client.mget('{tag}a', '{tag}b'), ['1', '2'])
      assert.equal(await client.multi().incr('{tag}a').get('{tag}b').exec(), [
        [null, 2],
        [null, '2'],
      ])
    } finally {
      client.disconnect()
    }
  }))

test('node-redis connects to the primaries, and continues after one is killed', () =>
  withMembers(async (processes) => {
    const rootNodes = [...processes.members.values()].map(({ clusterPort }) => ({
      url: `redis://${HOST}:${clusterPort}`,
    }))
    const client = createCluster({ rootNodes, defaults: { socket: { reconnectStrategy: 100 } } })
    client.on('error', () => {})
    await client.connect()
    try {
      await goOn(client, processes)
    } finally {
      client.destroy()
    }
  }))

test('clients that prefer replicas connect, and read what they have written', () =>
  withMembers(async (processes) => {
    const ports = [...processes.members.values()].map(({ clusterPort }) => clusterPort)
    const ioredis = new Cluster(
      ports.map((port) => ({ host: HOST, port })),
      { scaleReads: 'slave' },
    )
    const nodeRedis = createCluster({
      rootNodes: ports.map((port) => ({ url: `redis://${HOST}:${port}` })),
      useReplicas: true,
    })
    nodeRedis.on('error', () => {})
    try {
      await nodeRedis.connect()
      for (const client of [ioredis, nodeRedis]) {
        await Promise.all(KEYS.map((key) => client.set(key, `${key} value`)))
        for (const key of KEYS) assert.is(await client.get(key), `${key} value`)
      }
    } finally {
      ioredis.disconnect()
      nodeRedis.destroy()
    }
  }))

skipIf(missing('redis-cli'), test)(
  'redis-cli follows redirects with -c and shows them without it, and the plain port serves all keys',
  async () => {
    const run = promisify(execFile)
    await withMembers(async (processes) => {
      const cli = async (member: Process, port: 'clusterPort' | 'respPort', ...words: string[]): Promise<string> =>
        (await run('redis-cli', ['-h', HOST, '-p', String(member[port]), ...words])).stdout.trim()
      const first = processes.members.get('jackdaw-0') as Process
      for (const key of KEYS.slice(0, 20)) {
        assert.is(await cli(first, 'clusterPort', '-c', 'SET', key, `${key} value`), 'OK')
        assert.is(await cli(first, 'clusterPort', '-c', 'GET', key), `${key} value`)
        assert.is(await cli(first, 'respPort', 'GET', key), `${key} value`)
      }
      const answers = await Promise.all(
        KEYS.slice(0, 20).map(async (key) => [key, await cli(first, 'clusterPort', 'GET', key)] as const),
      )
      const moved = answers.filter(([, answer]) => answer.startsWith('MOVED'))
      assert.ok(moved.length > 0 && moved.length < answers.length, 'some are served by the first member, others not')
      const ports = [...processes.members.values()].map(({ clusterPort }) => clusterPort)
      for (const [key, answer] of moved) {
        const [, slot, port] = /^MOVED (\d+) 127\.0\.0\.1:(\d+)$/.exec(answer) ?? []
        assert.is(Number(slot), slotOf(Buffer.from(key)))
        assert.ok(ports.includes(Number(port)) && Number(port) !== first.clusterPort)
      }
      const info = await cli(first, 'clusterPort', 'CLUSTER', 'INFO')
      assert.match(info, /cluster_state:ok/)
      assert.match(info, /cluster_slots_assigned:16384/)
      assert.match(await cli(first, 'clusterPort', 'INFO', 'cluster'), /cluster_enabled:1/)
      assert.match(await cli(first, 'respPort', 'INFO', 'cluster'), /cluster_enabled:0/)
      assert.is((await cli(first, 'clusterPort', 'CLUSTER', 'NODES')).split('\n').length, 3)
    })
  },
)

test.run()
