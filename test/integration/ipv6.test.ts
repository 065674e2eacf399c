/** Members on IPv6: one, three, and one that listens on both families. */
import { Cluster } from 'ioredis'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterReport } from '../../src/cache/cache.ts'
import { kill, startLoneMember } from '../support/lone-member.ts'
import { getValue, type Process, Processes, setPairs } from '../support/processes.ts'
import { skipIf, whyNoIPv6 } from '../support/skip.ts'
import { PATIENCE_MS } from '../support/until.ts'

const HOST = '::1'
const test = skipIf(whyNoIPv6(), suite('integration: IPv6'))

test('three members on ::1 share their keys and redirect clients', async () => {
  const processes = new Processes(['a', 'b', 'c'], {}, HOST)
  try {
    await processes.startAll()
    const [a, b, c] = [...processes.members.values()] as [Process, Process, Process]
    const pairs = Object.fromEntries(Array.from({ length: 50 }, (_, i) => [`key-${i}`, i]))
    await setPairs(a.url, pairs)
    for (const { url } of [b, c]) for (const key of Object.keys(pairs)) assert.is(await getValue(url, key), pairs[key])
    const client = new Cluster([{ host: HOST, port: a.clusterPort }], { slotsRefreshTimeout: PATIENCE_MS })
    try {
      for (const key of Object.keys(pairs)) assert.is(await client.get(key), String(pairs[key]))
      assert.is(client.nodes('master').length, 3)
    } finally {
      client.disconnect()
    }
    const { members } = (await (await fetch(`${a.url}/cluster`)).json()) as ClusterReport
    const gossip = members[1]?.addresses.gossip as string
    assert.match(gossip, /^\[::1\]:\d+$/)
    const registered = await fetch(`${a.url}/register`, { method: 'POST', body: JSON.stringify({ address: gossip }) })
    assert.equal(await registered.json(), { address: gossip, state: 'member' })
  } finally {
    await processes.close()
  }
})

test('a member that listens on :: is reachable with both families, for clients and members', async () => {
  const both = await startLoneMember({ options: { name: 'both', host: '::', 'advertise-host': '127.0.0.1' } })
  const other = await startLoneMember({ options: { seeds: `both=127.0.0.1:${both.ports.gossip}` } }).catch(
    async (error) => {
      await kill(both)
      throw error
    },
  )
  try {
    await setPairs(`http://127.0.0.1:${other.ports.http}`, { key: 1 })
    for (const host of ['127.0.0.1', '[::1]']) assert.is(await getValue(`http://${host}:${both.ports.http}`, 'key'), 1)
  } finally {
    await kill(other)
    await kill(both)
  }
})

test.run()
