/**
 * Requests for keys of one member do not delay others, whatever happens to that member. Time is
 * virtual, the sockets are real.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type ClientOptions, JackdawClient, TimeoutError } from '../../packages/client/src/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { until } from '../support/until.ts'
import { passing } from './patience.ts'
import { ScriptedCluster, type ScriptedMember } from './scripted-cluster.ts'

const test = suite('client: outboxes')

const KEYS = ['a:1', 'a:2', 'b:1', 'b:2', 'c:1', 'c:2']

interface Scene {
  readonly client: JackdawClient
  readonly cluster: ScriptedCluster
  readonly clock: FakeClock
  readonly member: (name: string) => ScriptedMember
}

/** Calls `body` with a client that is connected to all three members. */
async function scene(
  body: (scene: Scene) => Promise<void>,
  options: (cluster: ScriptedCluster) => ClientOptions = () => ({}),
): Promise<void> {
  const cluster = await ScriptedCluster.start(['a', 'b', 'c'], KEYS)
  const clock = new FakeClock()
  const client = new JackdawClient({ addresses: cluster.addresses, clock, random: () => 0, ...options(cluster) })
  try {
    await client.ping()
    clock.advance(1000)
    await client.ping()
    await until(async () => {
      await client.getMany(KEYS)
      return client.counters().connections === 4
    }, 'an outbox for each member')
    await body({ client, cluster, clock, member: (name) => cluster.members.get(name) as ScriptedMember })
  } finally {
    client.destroy()
    await cluster.close()
  }
}

test('during a failover, only requests for the keys of the dead member wait', () =>
  scene(async ({ client, cluster }) => {
    await client.setMany(KEYS.map((key) => [key, key] as const))
    await cluster.kill('c')
    const waiting = client.getMany(['c:1', 'c:2'])
    for (let i = 0; i < 20; i++) {
      const others = ['a:1', 'a:2', 'b:1', 'b:2']
      assert.equal((await client.getMany(others)).map(String), others)
    }
    cluster.takeOver('c', 'a')
    assert.equal((await waiting).map(String), ['c:1', 'c:2'])
  }))

test('commands on one key do not wait for other members either', () =>
  scene(async ({ client, cluster }) => {
    await client.setMany(KEYS.map((key) => [key, key] as const))
    await cluster.kill('c')
    const waiting = client.command(['GET', 'c:1'])
    for (let i = 0; i < 5; i++) {
      assert.is(String(await client.command(['GET', 'a:1'])), 'a:1')
      assert.equal(
        (
          await client.pipeline([
            ['GET', 'b:1'],
            ['INCRBYFLOAT', 'b:1', 1],
          ])
        ).map(String)[0],
        'b:1',
      )
    }
    cluster.takeOver('c', 'a')
    assert.is(String(await waiting), 'c:1')
  }))

test('the same applies if members are reachable only through the configured addresses', () =>
  scene(
    async ({ client, cluster, clock, member }) => {
      assert.ok(['a', 'b', 'c'].every((name) => member(name).cluster.heard.length === 0))
      const waiting = client.getMany(['c:1', 'c:2'])
      assert.equal(await waiting, [null, null])
      cluster.dead.add('c')
      const held = client.get('c:1')
      for (let i = 0; i < 20; i++) assert.equal(await client.getMany(['a:1', 'b:1']), [null, null])
      cluster.takeOver('c', 'a')
      assert.is(await held, null)
      const { opened } = client.counters()
      for (let i = 0; i < 5; i++) {
        clock.advance(500)
        await client.getMany(['a:1', 'b:1'])
      }
      assert.is(client.counters().opened, opened, 'nothing is gained by connecting again')
    },
    (cluster) => {
      // Another process with the same address, such as a member of another cluster in a private
      // network.
      for (const { cluster: port } of cluster.members.values())
        port.info = 'run_id:somebody else\r\nredis_mode:cluster\r\n'
      return {}
    },
  ))

test('a moved key is found, a request is executed once, and the next one goes directly to the new primary', () =>
  scene(async ({ client, cluster, clock, member }) => {
    cluster.newOwners.set('c', 'b')
    cluster.publish()
    assert.is(await client.increment('c:1'), 1)
    clock.advance(500)
    await until(async () => {
      await client.increment('c:1')
      return member('b').cluster.heard.some((command) => command.includes('INCRBY c:1'))
    }, 'the new map to be used')
    const executed = [...cluster.members.values()].flatMap(({ plain, cluster: { heard } }) => [
      ...plain.heard,
      ...heard,
    ])
    const redirected = member('c').cluster.heard.filter((command) => command.includes('INCRBY'))
    const sent = executed.filter((command) => command.includes('INCRBY')).length - redirected.length
    assert.is(Number(await client.getText('c:1')), sent)
  }))

test('a write that timed out during an outage does not replace a later one', () =>
  scene(async ({ client, cluster, clock }) => {
    await cluster.kill('c')
    const first = ['c:1', 'c:2'].map((key) =>
      client.set(key, 'first', { timeoutMs: 300 }).catch((error: Error) => error),
    )
    for (const error of await passing(clock, Promise.all(first))) assert.instance(error, TimeoutError)
    const second = ['c:1', 'c:2'].map((key) => client.set(key, 'second'))
    cluster.takeOver('c', 'a')
    await passing(clock, Promise.all(second))
    assert.equal((await client.getMany(['c:1', 'c:2'])).map(String), ['second', 'second'])
  }))

test('a connection to an unresponsive member is closed when the others have declared it dead', () =>
  scene(async ({ client, cluster, clock, member }) => {
    const { plain, cluster: port } = member('c')
    for (const { socket } of [...plain.peers, ...port.peers]) socket.pause()
    plain.info = null
    port.info = null
    const waiting = client.getMany(['c:1', 'c:2'], { timeoutMs: 1_000_000 })
    assert.equal(await passing(clock, client.getMany(['a:1', 'b:1'])), [null, null])
    cluster.dead.add('c')
    cluster.takeOver('c', 'b')
    assert.equal(await passing(clock, waiting), [null, null])
  }))

test('a client whose connections all lead to a dead member learns of its death through a new one', async () => {
  const cluster = await ScriptedCluster.start(['a', 'b', 'c'], KEYS)
  const clock = new FakeClock()
  // The first connection goes to c, and the next one to a.
  const client = new JackdawClient({
    addresses: cluster.addresses,
    clock,
    random: () => 0.99,
    requestTimeoutMs: 1_000_000,
  })
  try {
    await client.ping()
    clock.advance(1000)
    await until(
      async () => (await client.get('c:1')) === null && client.counters().connections === 2,
      'the outbox of c',
    )
    const { plain, cluster: port } = cluster.members.get('c') as ScriptedMember
    for (const { socket } of [...plain.peers, ...port.peers]) socket.pause()
    plain.info = null
    port.info = null
    cluster.dead.add('c')
    cluster.takeOver('c', 'b')
    const startedMs = clock.now()
    assert.is(await passing(clock, client.get('c:1')), null)
    assert.ok(clock.now() - startedMs < 500_000, 'the request has not waited for its time limit')
  } finally {
    client.destroy()
    await cluster.close()
  }
})

test('writes that wait for replicas do not delay reads', () =>
  scene(
    async ({ client, cluster }) => {
      cluster.unconfirmed.add('SET')
      const written = client.set('a:1', 'v')
      for (let i = 0; i < 20; i++) assert.is(await client.get('a:2'), null)
      cluster.unconfirmed.clear()
      cluster.release()
      assert.is(await written, true)
      assert.is(await client.getText('a:1'), 'v')
    },
    () => ({ ack: 'replica' }),
  ))

test('getOrSet calls load instead of waiting for a failover', () =>
  scene(async ({ client, cluster, clock }) => {
    await cluster.kill('c')
    const patient = client.get('c:1', { timeoutMs: 1_000_000 })
    assert.is(
      String(
        await passing(
          clock,
          client.getOrSet('c:2', () => 'loaded', { timeoutMs: 1_000_000 }),
        ),
      ),
      'loaded',
    )
    for (let i = 0; i < 10; i++) assert.is(String(await client.getOrSet('c:2', () => `${i}`)), `${i}`)
    assert.is(client.counters().failedLookUps, 11)
    cluster.takeOver('c', 'a')
    assert.is(await patient, null)
  }))

test.run()
