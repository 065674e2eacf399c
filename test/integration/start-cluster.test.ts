/** `startCluster` from the sources. `test/package` runs it from the npm package. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { areFree } from '../../src/cli/dev/free-ports.ts'
import { type Cluster, type Member, startCluster } from '../../src/cli/dev/start-cluster.ts'
import { PATIENCE_MS, until } from '../support/until.ts'

const test = suite('startCluster')

const SOURCE = import.meta.resolve('../../src/cli/dev/start-cluster.ts')

const portsOf = ({ members }: Pick<Cluster, 'members'>): number[] =>
  members.flatMap(({ ports }) => Object.values(ports))
const write = ({ url }: Member): Promise<Response> => fetch(`${url}/set`, { method: 'POST', body: '{"k":"v"}' })
const read = async ({ url }: Member): Promise<unknown> => (await fetch(`${url}/get/k`)).json()
const errorOf = (call: Promise<unknown>): Promise<string> => call.then(() => 'no error', String)

test('a value survives a kill and a rolling restart, and no member survives the stop', async () => {
  await using cluster = await startCluster({ nodes: 2 })
  const [a, b] = cluster.members as [Member, Member]
  await write(a)
  await a.kill()
  assert.match(await errorOf(read(a)), 'fetch failed')
  assert.is(await read(b), 'v')
  await a.restart()
  await Promise.all([b.restart(), b.restart()])
  assert.equal([await read(a), await read(b)], ['v', 'v'])
  await cluster.stop()
  assert.ok(await areFree(portsOf(cluster)))
  assert.match(await errorOf(a.restart()), 'the cluster has stopped')
})

test('the only member restarts with its data, on ports that neither the kernel nor another cluster gives away', async () => {
  using folder = mkdtempDisposableSync(`${tmpdir()}/jackdaw-start-cluster-`)
  await using cluster = await startCluster({ nodes: 1, dataDir: folder.path })
  const [member] = cluster.members as [Member]
  await write(member)
  await member.kill()
  await using other = await startCluster({ nodes: 1 })
  assert.ok(portsOf(cluster).every((port) => port < 32_768 && !portsOf(other).includes(port)))
  const interrupted = errorOf(member.restart())
  await member.kill()
  assert.match(await interrupted, 'jackdaw-0 ended before it was ready')
  await member.restart()
  assert.is(await read(member), 'v')
  await member.kill()
})

test('orders for one member take effect in the order of the calls', async () => {
  await using cluster = await startCluster({ nodes: 1 })
  const [member] = cluster.members as [Member]
  for (const orders of ['restart kill', 'restart restart', 'kill restart kill', 'kill restart']) {
    const actions = orders.split(' ') as ('kill' | 'restart')[]
    const errors = await Promise.all(actions.map((action) => errorOf(member[action]())))
    const isInterrupted = (i: number): boolean => actions[i] === 'restart' && actions.includes('kill', i)
    const expected = actions.map((_, i) =>
      isInterrupted(i) ? 'Error: jackdaw-0 ended before it was ready' : 'no error',
    )
    assert.equal([orders, errors, await areFree(portsOf(cluster))], [orders, expected, orders.endsWith('kill')])
  }
})

test('a member that does not become ready says why', async () => {
  using folder = mkdtempDisposableSync(`${tmpdir()}/jackdaw-start-cluster-`)
  const options = { profile: 'store', dataDir: folder.path } as const
  {
    await using cluster = await startCluster(options)
    await write(cluster.members[0] as Member)
  }
  const program = `await (await import('${SOURCE}')).startCluster(${JSON.stringify({ ...options, nodes: 1 })})`
  const child = spawn(process.execPath, ['-e', program], { timeout: PATIENCE_MS })
  const [message] = await Promise.race([once(child.stderr, 'data'), once(child, 'exit')])
  child.kill()
  await once(child, 'close')
  assert.match(String(message), /^jackdaw-0 is not ready yet: waiting for the data of /)
})

test('a cluster that cannot start rejects with the reason', async () => {
  assert.match(await errorOf(startCluster({ nodes: 1, args: ['--no-such-option'] })), '--no-such-option')
  assert.match(await errorOf(startCluster({ nodes: 0 })), 'from 1 to 15')
  assert.match(await errorOf(startCluster({ members: 1 } as object)), 'unknown option `members`')
  assert.match(await errorOf(startCluster({ dataDir: null } as object)), '`dataDir` must be a string')
})

for (const [name, env] of Object.entries({ 'its own': {}, another: { JACKDAW_NODE: process.execPath } })) {
  test(`on ${name} Node.js, a cluster does not keep its program alive, and ends with it`, async () => {
    const program = `
      const { members } = await (await import('${SOURCE}')).startCluster({ nodes: 1 })
      await members[0].kill()
      await members[0].restart()
      console.log(JSON.stringify({ members }))`
    const options = { env: { ...process.env, ...env }, timeout: PATIENCE_MS }
    const { stdout, stderr } = await promisify(execFile)(process.execPath, ['-e', program], options)
    assert.is(stderr, '')
    await until(() => areFree(portsOf(JSON.parse(stdout))), 'the member to end')
  })
}

test.run()
