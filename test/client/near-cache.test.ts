/** Values that the client keeps in memory: when they are used, and when they are dropped. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'
import { PATIENT_CLIENT, until } from '../support/until.ts'
import { array, bulk, type Peer, ScriptedServer } from './scripted-server.ts'

const test = suite('client: near cache')

test('values are read from memory until any client changes the key', async () => {
  const server = respClient({ cache: localCache().cache })
  const addresses = [`127.0.0.1:${await server.listen('127.0.0.1', 0)}`]
  const [near, other] = [
    new JackdawClient({ addresses, near: ['a:', 'b:'], nearMaxBytes: 10_000, clock: new FakeClock() }),
    new JackdawClient({ ...PATIENT_CLIENT, addresses }),
  ]
  const isInMemory = async (key: string): Promise<boolean> => {
    const { nearHits } = near.counters()
    await near.get(key)
    return near.counters().nearHits > nearHits
  }
  try {
    await other.setMany(['a:1', 'a:2', 'c:1'].map((key) => [key, 'old'] as const))
    await until(() => isInMemory('a:1'), 'the first hit')
    assert.equal([await near.getText('a:2'), await isInMemory('a:2'), await isInMemory('c:1')], ['old', true, false])
    assert.equal([await near.get('b:1'), await isInMemory('b:1')], [null, true])

    await other.setMany(['a:1', 'b:1'].map((key) => [key, 'new'] as const))
    await until(
      async () => (await near.getText('a:1')) === 'new' && (await near.getText('b:1')) === 'new',
      'both changes',
    )
    assert.ok(await isInMemory('a:2'))
    ;(await near.get('a:2'))?.fill('x')
    assert.is(await near.getText('a:2'), 'old', 'callers receive copies')

    for (let i = 0; i < 50; i++) {
      await near.set('a:1', `${i}`)
      assert.is(await near.getText('a:1'), `${i}`)
    }
    assert.is(String(await near.getOrSet('b:2', () => 'loaded')), 'loaded')
    assert.is(await near.getText('b:2'), 'loaded')

    await other.flush()
    await until(async () => (await near.get('a:2')) === null, 'the flush')
    await near.set('a:2', 'x'.repeat(10_000))
    assert.not.ok((await isInMemory('a:2')) || (await isInMemory('a:2')), 'over nearMaxBytes')
  } finally {
    await Promise.all([near.close(), other.close()])
    await server.close(0)
  }
})

interface Scene {
  readonly server: ScriptedServer
  readonly client: JackdawClient
  readonly clock: FakeClock
  /** Delays the replies to reads until the result is called. */
  readonly holdReads: () => () => void
}

/** Calls `body` when the value `v` of the key `a` is in memory. */
async function scene(body: (scene: Scene) => Promise<void>): Promise<void> {
  let held: (() => void)[] | null = null
  const replies: Readonly<Record<string, string | Buffer>> = {
    HELLO: '%1\r\n$5\r\nproto\r\n:3\r\n',
    CLIENT: '+OK\r\n',
    PING: '+PONG\r\n',
    GETENTRY: array([bulk('string'), bulk('v'), Buffer.from(':-1\r\n'), bulk('1')]),
  }
  const server = await ScriptedServer.start(([name], peer) => {
    const reply = (): void => peer.send(replies[String(name)] as Buffer)
    if (held === null || String(name) !== 'GETENTRY') reply()
    else held.push(reply)
  })
  const holdReads = (): (() => void) => {
    const list: (() => void)[] = []
    held = list
    return () => {
      held = null
      for (const reply of list) reply()
    }
  }
  const clock = new FakeClock()
  const client = new JackdawClient({ addresses: [server.address], near: ['a'], clock, random: () => 0 })
  try {
    await until(async () => {
      await client.get('a')
      return client.counters().nearHits > 0
    }, 'the first hit')
    await body({ server, client, clock, holdReads })
  } finally {
    client.destroy()
    await server.close()
  }
}

function reads(server: ScriptedServer): number {
  return server.heard.filter((command) => command.includes('GETENTRY')).length
}

function trackingPeer(server: ScriptedServer): Peer {
  const [number] = server.heard.find((command) => command.includes('TRACKING'))?.split(' ') ?? []
  return server.peers[Number(number) - 1] as Peer
}

test('a value is not kept if its key, or any key, changed during the read', () =>
  scene(async ({ server, client, holdReads }) => {
    const running: Promise<unknown>[] = []
    /** Reports a change, and reads `key` until the client asks the server again. */
    const change = async (changed: string, key: string): Promise<void> => {
      const before = reads(server)
      trackingPeer(server).send(`>2\r\n$10\r\ninvalidate\r\n${changed}`)
      await until(() => {
        running.push(client.get(key))
        return reads(server) > before
      }, 'a read after the change')
    }
    for (const changed of ['*2\r\n$1\r\na\r\n$2\r\nab\r\n', '_\r\n']) {
      await client.getMany(['a', 'ab'])
      const release = holdReads()
      await change('*1\r\n$1\r\na\r\n', 'a')
      await change(changed, 'ab')
      release()
      await Promise.all(running)
      const { nearHits } = client.counters()
      await client.get('a')
      assert.is(client.counters().nearHits, nearHits)
    }
  }))

test('without a confirmation for 700 ms, or after a lost connection, values are read from the server', () =>
  scene(async ({ server, client, clock }) => {
    const before = reads(server)
    trackingPeer(server).socket.pause()
    clock.advance(699)
    await client.get('a')
    assert.is(reads(server), before)
    clock.advance(2)
    await client.get('a')
    assert.is(reads(server), before + 1)
    trackingPeer(server).socket.destroy()
    await until(async () => {
      const hits = client.counters().nearHits
      await client.get('a')
      return client.counters().nearHits === hits
    }, 'a miss')
  }))

test.run()
