/** The standalone port is one server, whichever member a client has reached. */
import { pick } from '../support/pick.ts'
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HOLD_MS, MAX_QUEUED_BYTES } from '../../src/commands/session/subscriber-handover.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import { accessWith } from '../support/access.ts'
import type { Instance } from '../support/cluster.ts'
import { RawClient } from '../support/raw-resp.ts'
import { rounds } from '../support/rounds.ts'
import { type Say, SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: one server')

const EVENTS = 'notify-keyspace-events'
const NAMES = ['a', 'b', 'news.1', 'news.2', 'news.*', '*']
const REPORTS = [
  `PUBSUB NUMSUB ${NAMES.join(' ')} a`,
  'PUBSUB NUMPAT',
  'PUBSUB CHANNELS',
  'PUBSUB CHANNELS news.?',
  `PUBSUB SHARDNUMSUB ${NAMES.join(' ')}`,
  'PUBSUB SHARDCHANNELS',
]

const scenes: SimulatedResp[] = []
function start(...options: ConstructorParameters<typeof SimulatedResp>): SimulatedResp {
  scenes.push(new SimulatedResp(...options))
  return scenes.at(-1) as SimulatedResp
}
test.after.each(async () => {
  for (const scene of scenes.splice(0)) await scene.close()
})

/** The reply, with the channels of CHANNELS in order. */
async function report(say: Say, command: string): Promise<string> {
  const reply = await say(command)
  return command.includes('CHANNELS') ? reply.split(' ').sort().join(' ') : reply
}

async function flagsAt(scene: SimulatedResp, name: string): Promise<string | undefined> {
  const say = await scene.connect(name)
  return (await say(`CONFIG GET ${EVENTS}`)).split(' ')[4]
}

test('after random subscriptions and writes, PUBSUB and INFO keyspace are those of a single member', async () => {
  for (let seed = 1; seed <= rounds(1, 8); seed++) {
    const random = new SeededRandom(seed)
    const [three, one] = [start({ nodes: 3, seed }), start({ nodes: 1, seed })]
    const connect = (): Promise<Say[]> =>
      Promise.all([three.connect(pick(random, three.names)), one.connect('jackdaw-0')])
    const subscribers: Say[][] = []
    for (let i = 0; i < 6; i++) subscribers.push(await connect())
    for (let step = 0; step < 40; step++) {
      const verb = pick(random, [
        'SUBSCRIBE',
        'SUBSCRIBE',
        'PSUBSCRIBE',
        'UNSUBSCRIBE',
        'PUNSUBSCRIBE',
        'SSUBSCRIBE',
        'SUNSUBSCRIBE',
      ])
      const [name, key] = [pick(random, NAMES), `k${randomBelow(random, 8)}`]
      for (const say of pick(random, subscribers)) await say(`${verb} ${name}`)
      const [ours, single] = (await connect()) as [Say, Say]
      const write = pick(random, [`SET ${key} v`, `SET ${key} v EX 1000`, `PERSIST ${key}`, `DEL ${key}`])
      for (const command of [`SELECT ${pick(random, [0, 0, 9])}`, write, ...REPORTS, 'INFO keyspace'])
        assert.is(await report(ours, command), await report(single, command), `${command}, seed ${seed}`)
      assert.ok((await ours('INFO')).endsWith((await single('INFO keyspace')).replace(/^\S+ /, '')))
    }
  }
})

test('on the cluster port, each member reports its own subscribers and the keys of its slots', async () => {
  const scene = start({ nodes: 3, seed: 1 })
  const writer = await scene.connect('jackdaw-0')
  for (let i = 0; i < 60; i++) await writer(`SET k${i} v${i < 20 ? ' EX 1000' : ''}`)
  for (const name of scene.names) await (await scene.connect(name))(`PSUBSCRIBE ${name}`)
  for (const name of scene.names) await (await scene.connect(name))('SUBSCRIBE c')
  const sums = { keys: 0, expires: 0 }
  for (const name of scene.names) {
    const say = await scene.connect(name, 'cluster')
    assert.equal([await say('PUBSUB NUMSUB c'), await say('PUBSUB NUMPAT')], ['*2 $1 c :1', ':1'])
    const [, keys, expires] = /db0:keys=(\d+),expires=(\d+)/.exec(await say('INFO keyspace')) ?? []
    sums.keys += Number(keys)
    sums.expires += Number(expires)
  }
  assert.equal(sums, { keys: 60, expires: 20 })
})

test('SPUBLISH reaches the subscribers of all members, also from a script', async () => {
  const scene = start({ nodes: 3, seed: 1 })
  const subscribers = [await scene.connect('jackdaw-1'), await scene.connect('jackdaw-2', 'cluster')]
  for (const subscriber of subscribers) await subscriber('SSUBSCRIBE c')
  const say = await scene.connect('jackdaw-0')
  assert.equal([await say('PUBLISH c no'), await say('SPUBLISH c one')], [':0', ':2'])
  await say(`EVAL return(redis.call('SPUBLISH','c','two')) 1 k`)
  await scene.advance(100)
  for (const subscriber of subscribers)
    for (const text of ['one', 'two']) assert.is(await subscriber('PING'), `*3 $8 smessage $1 c $3 ${text}`)
})

test('CLIENT and CONFIG SET cover all members, and on the cluster port only one', async () => {
  const scene = start({ nodes: 3, seed: 1 })
  const workers = await Promise.all(scene.names.map((name) => scene.connect(name)))
  for (const worker of workers) await worker('CLIENT SETNAME worker')
  const [worker, other] = [workers[2] as Say, workers[1] as Say]
  const [say, local] = [await scene.connect('jackdaw-0'), await scene.connect('jackdaw-0', 'cluster')]
  const found = async (client: Say): Promise<number> => (await client('CLIENT LIST')).split('name=worker').length - 1
  assert.equal([await found(say), await found(local)], [3, 1])

  await say('CONFIG SET slowlog-max-len 7')
  await local('CONFIG SET slowlog-max-len 8')
  assert.match(await worker('CONFIG GET slowlog-max-len'), / 7$/)

  const id = (await worker('CLIENT ID')).slice(1)
  const popped = worker('BLPOP jobs 0')
  await scene.advance(200)
  assert.equal([await say(`CLIENT UNBLOCK ${id}`), await popped], [':1', '*-1'])

  await say('CLIENT PAUSE 60000 WRITE')
  const written = other('SET k v')
  await scene.advance(200)
  assert.equal([await say('EXISTS k'), await say('CLIENT UNPAUSE'), await written], [':0', '+OK', '+OK'])

  assert.equal([await local(`CLIENT KILL ID ${id}`), await say(`CLIENT KILL ID ${id}`)], [':0', ':1'])
})

test('CHANNELS hides the keys that the user may not read, also those of other members', async () => {
  const access = accessWith('user default on nopass ~* &* +@all\nuser app on >pw ~app:* &* +@all')
  const scene = start({ nodes: 3, seed: 1 }, { access })
  for (const key of ['app:1', 'secret']) await (await scene.connect('jackdaw-1'))(`SUBSCRIBE __keyspace@0__:${key}`)
  const say = await scene.connect('jackdaw-0')
  assert.match(await say('PUBSUB CHANNELS'), 'secret')
  await say('AUTH app pw')
  assert.is(await say('PUBSUB CHANNELS'), '*1 $20 __keyspace@0__:app:1')
})

test('no report fails or is wrong while members leave and join', async () => {
  for (let seed = 1; seed <= rounds(1, 4); seed++) {
    const scene = start({ nodes: 3, seed })
    const random = new SeededRandom(seed)
    const writer = await scene.connect('jackdaw-0')
    for (let i = 0; i < 30; i++) await writer(`SET k${i} v`)
    await (await scene.connect('jackdaw-0'))('SUBSCRIBE c')
    await (await scene.connect('jackdaw-0'))('PSUBSCRIBE p')
    const first = scene.run.instance('jackdaw-0')
    await scene.roll(async () => {
      // A Service sends clients only to members that are ready.
      const serving = [...scene.run.instances.values()].filter((one) => one.node.ready().ok && !one.node.leaving)
      const say = await scene.connect(pick(random, serving).name)
      const replies = [await say('PUBSUB NUMSUB c'), await say('PUBSUB NUMPAT'), await say('PUBSUB CHANNELS')]
      assert.not.match(replies.join(), '-')
      if (first.accepting) assert.equal(replies, ['*2 $1 c :1', ':1', '*1 $1 c'])
      assert.match(await say('INFO keyspace'), 'db0:keys=30,')
      assert.is(await say(`CONFIG SET ${EVENTS} ${pick(random, ['Ex', 'KA'])}`), '+OK')
    })
  }
})

test('INFO does not wait for a silent member, and no report is too low because of one', async () => {
  const scene = start({ nodes: 3, seed: 1, node: { forwardTimeoutMs: 800 } })
  const say = await scene.connect('jackdaw-0')
  assert.match(await say(`EVAL return(redis.call('INFO')) 1 k`), 'redis_version')
  scene.run.kill('jackdaw-1', true)
  const other = await scene.connect('jackdaw-2')
  const replies = await Promise.all([say('INFO'), other('PUBSUB NUMSUB c')])
  assert.match(replies[0], 'redis_version')
  assert.not.match(replies[0], 'Keyspace')
  assert.match(replies[1], /^-TRYAGAIN/)
})

test('the flags of CONFIG SET and loaded scripts outlive a rolling update without any client', async () => {
  const scene = start({ nodes: 3, seed: 1 }, { notifyKeyspaceEvents: 'Kl' })
  const say = await scene.connect('jackdaw-1')
  await say(`CONFIG SET ${EVENTS} Egx`)
  const [, sha] = (await say('SCRIPT LOAD return(7)')).split(' ')
  await scene.roll()
  for (const name of scene.names) assert.is(await flagsAt(scene, name), 'gxE')
  assert.is(await (await scene.connect('jackdaw-2'))(`EVALSHA ${sha} 0`), ':7')
})

test('a keyspace event during the start of a subscription arrives after its confirmation', async () => {
  const scene = start({ nodes: 3, seed: 1, node: { unshardedDatabases: 1 } })
  await scene.advance(10_000)
  const members = [...scene.run.instances.values()]
  const { name } = members.find((one) => one.node.isPrimary(UNSHARDED_SLOT)) as Instance
  await (await scene.connect(name))(`CONFIG SET ${EVENTS} K$`)
  const address = { host: '127.0.0.1', port: await scene.portOf(name) }
  const [subscriber, writer] = [await RawClient.connect(address), await RawClient.connect(address)]
  // Time stands still, so the other members do not learn of the subscription.
  const turns = setInterval(() => scene.run.clock.advance(0)).unref()
  await subscriber.exchange([Buffer.from('ECHO begun\r\nSUBSCRIBE __keyspace@0__:a\r\n')], 1)
  await writer.ask('SET', 'a', '1')
  clearInterval(turns)
  await scene.advance(1000)
  await scene.during(writer.ask('APPEND', 'a', '1'))
  const [confirmation, message] = (await scene.during(subscriber.exchange([], 2))).map(String)
  for (const client of [subscriber, writer]) client.close()
  assert.match(confirmation ?? '', 'subscribe')
  assert.match(message ?? '', /\nset\r\n$/)
})

test('the latest CONFIG SET holds at all members after random restarts', async () => {
  for (let seed = 1; seed <= rounds(1, 6); seed++) {
    const scene = start({ nodes: 3, seed })
    const random = new SeededRandom(seed)
    for (let step = 0; step < 8; step++) {
      const flags = pick(random, ['gE', 'xE', '$K', 'AKE'])
      await (await scene.connect(pick(random, scene.names)))(`CONFIG SET ${EVENTS} ${flags}`)
      const victim = pick(random, scene.names)
      scene.run.kill(victim)
      scene.run.start(victim)
      scene.run.untilReady()
      for (const name of [victim, ...scene.names]) assert.is(await flagsAt(scene, name), flags, `seed ${seed}`)
    }
  }
})

test('a member that was cut off during CONFIG SET gets the flags when it is back', async () => {
  const scene = start({ nodes: 3, seed: 1 })
  const { network } = scene.run
  const [a, b, c] = [...scene.run.instances.values()].map(({ host }) => host) as [string, string, string]
  await scene.advance(2000)
  const links = [a, b].flatMap((host) => [[host, c] as const, [c, host] as const])
  for (const link of links) network.cut(...link)
  assert.is(await (await scene.connect('jackdaw-0'))(`CONFIG SET ${EVENTS} Ex`), '+OK')
  await scene.advance(20_000)
  for (const link of links) network.join(...link)
  await scene.advance(40_000)
  scene.run.kill('jackdaw-0')
  scene.run.kill('jackdaw-1')
  assert.is(await flagsAt(scene, 'jackdaw-2'), 'xE')
})

for (const returns of [true, false])
  test(`PUBLISH and PUBSUB wait for a subscriber of a stopping member that ${returns ? 'returns' : 'stays away'}`, async () => {
    const scene = start({ nodes: 3, seed: 1 })
    const [subscriber, publisher, counter, moved] = [
      await scene.connect('jackdaw-0'),
      await scene.connect('jackdaw-1'),
      await scene.connect('jackdaw-2'),
      await scene.connect('jackdaw-2'),
    ]
    await subscriber('SUBSCRIBE news')
    const { clock } = scene.run
    const beganMs = clock.now()
    void scene.closeServer('jackdaw-0')
    await scene.advance(20)
    const replies = Promise.all([publisher('PUBLISH news hello'), counter('PUBSUB NUMSUB news')])
    assert.is(await moved('SET other requests'), '+OK')
    if (returns) await moved('SUBSCRIBE news')
    assert.equal(await replies, returns ? [':1', '*2 $4 news :1'] : [':0', '*2 $4 news :0'])
    assert.is(clock.now() - beganMs < HOLD_MS, returns)
  })

const ANNOUNCE = "return redis.call('PUBLISH', 'news', ARGV[1])"

for (const keys of [['job'], ['job', 'queue']])
  test(`messages of a script with ${keys.length} keys reach a subscriber of a stopping member that returns, in order`, async () => {
    const scene = start({ nodes: 3, seed: 1 })
    const [subscriber, publisher, moved] = [
      await scene.connect('jackdaw-0'),
      await scene.connect('jackdaw-1'),
      await scene.connect('jackdaw-2'),
    ]
    await subscriber('SUBSCRIBE news')
    void scene.closeServer('jackdaw-0')
    await scene.advance(20)
    for (const message of ['one', 'two'])
      assert.is(await publisher('EVAL', ANNOUNCE, `${keys.length}`, ...keys, message), ':0')
    await moved('SUBSCRIBE news')
    await scene.advance(HOLD_MS)
    assert.equal(
      [await moved('PING'), await moved('PING')],
      ['*3 $7 message $4 news $3 one', '*3 $7 message $4 news $3 two'],
    )
  })

test('messages of scripts do not wait for a subscriber beyond their limit', async () => {
  const scene = start({ nodes: 3, seed: 1 })
  const [leaving, staying, publisher] = [
    await scene.connect('jackdaw-0'),
    await scene.connect('jackdaw-1'),
    await scene.connect('jackdaw-2'),
  ]
  for (const subscriber of [leaving, staying]) await subscriber('SUBSCRIBE news')
  const untilMs = scene.run.clock.now() + HOLD_MS
  void scene.closeServer('jackdaw-0')
  await scene.advance(20)
  const flood = `redis.call('PUBLISH', 'news', 'one')
    for _ = 1, 16 do redis.call('PUBLISH', 'other', string.rep('x', ${MAX_QUEUED_BYTES / 16})) end`
  await publisher('EVAL', flood, '1', 'job')
  await scene.advance(20)
  assert.is(await staying('PING'), '*3 $7 message $4 news $3 one')
  assert.ok(scene.run.clock.now() < untilMs)
})

test.run()
