/** Databases that are not sharded: 0 and 1. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, type Operation } from '../../src/cache/operation.ts'
import { CallKind } from '../../src/generated/peer.ts'
import { DISAGREEMENTS } from '../../src/membership/index.ts'
import { Entry } from '../../src/model/entry.ts'
import { SLOT_COUNT, SLOT_ENTRIES_PER_TURN, slotOfClientKey, UNSHARDED_SLOT } from '../../src/model/slot.ts'
import { LEASE_MS, RENEW_MS } from '../../src/replication/options.ts'
import { BusyClock } from '../support/busy-clock.ts'
import { type Cluster, type ClusterOptions, cluster, type Instance } from '../support/cluster.ts'
import { Disks } from '../support/disks.ts'
import { ask, deleteOf, getOf, setOf } from '../support/operations.ts'
import { type Say, SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: databases that are not sharded')

const node = { unshardedDatabases: 0b11 }
const MANY = 3 * SLOT_ENTRIES_PER_TURN

const scenes: SimulatedResp[] = []
test.after.each(async () => {
  for (const scene of scenes.splice(0)) await scene.close()
})

function start(): SimulatedResp {
  const scene = new SimulatedResp({ nodes: 3, seed: 1, node })
  scenes.push(scene)
  scene.run.clock.advance(10_000)
  return scene
}

function primaryOf(run: Cluster): Instance {
  return run.instances.values().find((one) => one.node.isPrimary(UNSHARDED_SLOT)) as Instance
}

function replicaOf(run: Cluster): Instance {
  const primary = primaryOf(run)
  return run.instances.values().find((one) => one !== primary && one.node.store.slotEntries(0) > 100) as Instance
}

async function exec(say: Say, ...commands: string[]): Promise<string> {
  for (const command of ['MULTI', ...commands]) await say(command)
  return say('EXEC')
}

async function scanAll(say: Say): Promise<string[]> {
  const keys: string[] = []
  for (let cursor = '0', pages = 0; pages === 0 || cursor !== '0'; pages++) {
    const [, , next, , ...rest] = (await say(`SCAN ${cursor} COUNT 1000`)).split(' ')
    cursor = next as string
    keys.push(...rest.filter((_, i) => i % 2 === 1))
  }
  return keys
}

/** Writes `key:0` and so on at the primary. */
function fill(run: Cluster, value: string, count: number = MANY): void {
  const { clock, node } = primaryOf(run)
  clock.run(() => {
    for (let i = 0; i < count; i++) assert.is(ask(node.cache, setOf(`key:${i}`, value)).state, 'done')
  })
  run.clock.advance(2000)
}

const FLUSH = `local at = '0'
repeat
  local page = redis.call('SCAN', at, 'MATCH', ARGV[1])
  at = page[1]
  for _, key in ipairs(page[2]) do redis.call('DEL', key) end
until at == '0'`

/** Scripts take time, so one that deletes 5,000 keys has to pause. */
function startBusy(nodes: number = 3, options: ClusterOptions['node'] = {}): SimulatedResp {
  const clock = new BusyClock()
  clock.lookMs = 0.25
  const scene = new SimulatedResp({ nodes, seed: 1, node: { ...node, ...options } }, { clock })
  scenes.push(scene)
  scene.run.clock.advance(10_000)
  fill(scene.run, 'value', 5000)
  const follow = (): void => {
    clock.advance(1)
    scene.run.clock.after(1, follow)
  }
  follow()
  return scene
}

/** Returns when a script has deleted some of the 5,000 keys, and not all. */
async function untilHalfway(scene: SimulatedResp): Promise<void> {
  const { store } = primaryOf(scene.run).node
  while (store.slotLive(UNSHARDED_SLOT, 0) >= 5000) await scene.advance(1)
  assert.ok(store.slotLive(UNSHARDED_SLOT, 0) > 1000, 'the script has paused')
}

for (const nodes of [1, 3]) {
  test(`with ${nodes} members, requests wait for a script that scans and pauses, but not in a sharded database`, async () => {
    const scene = startBusy(nodes)
    const { store } = primaryOf(scene.run).node
    for (const name of scene.names) {
      const [say, sharded] = [await scene.connect(name), await scene.connect(name)]
      await sharded('SELECT 2')
      const commands = ['GET key:4999', 'SET key:new 1', 'MGET key:7 key:4000', 'EVAL return(redis.call("DBSIZE")) 0']
      const waiting: (() => Promise<string>)[] = []
      for (const other of scene.names) {
        for (const command of commands) {
          const ask = await scene.connect(other)
          waiting.push(() => ask(command))
        }
      }
      const flushed = say('EVAL', `${FLUSH} return redis.call('DBSIZE')`, '0', 'key:*')
      await untilHalfway(scene)
      assert.is(await sharded('SET a 1'), '+OK')
      assert.ok(store.slotLive(UNSHARDED_SLOT, 0) > 500, 'the script still runs')
      const replies = await Promise.all(waiting.map((ask) => ask()))
      assert.is(await flushed, ':0')
      for (const reply of replies) assert.match(reply, /^(\$-1|\+OK|\*2 \$-1 \$-1|:[01])$/)
      assert.is(await say('DEL key:new'), ':1')
      fill(scene.run, 'value', 5000)
    }
  })
}

test('the reply to a script that has paused waits for the replicas', async () => {
  const scene = startBusy()
  const [primary, replica] = [primaryOf(scene.run), replicaOf(scene.run)]
  const say = await scene.connect(primary.name)
  await say('CLIENT ACK ALL')
  assert.is(await say('EVAL', FLUSH, '0', 'key:1*'), '$-1')
  fill(scene.run, 'value', 5000)
  const flushed = say('EVAL', FLUSH, '0', 'key:*')
  await untilHalfway(scene)
  scene.run.network.cut(primary.host, replica.host)
  const cutMs = scene.run.clock.now()
  const reply = await flushed
  assert.ok(reply.startsWith('-') || scene.run.clock.now() - cutMs > 1000, reply)
})

/** Cuts the primary of a store off while it runs a script, until it may no longer write. */
async function cutOffInScript(): Promise<{ scene: SimulatedResp; primary: Instance; flushed: Promise<string> }> {
  const scene = startBusy(3, { replicas: 2, partition: 'refuse', ack: AckMode.Replica, evictionPolicy: 'noeviction' })
  const { clock, instances, network } = scene.run
  const primary = primaryOf(scene.run)
  const say = await scene.connect(primary.name)
  for (const { host } of instances.values()) if (host !== primary.host) network.cut(host, primary.host)
  // The script begins shortly before the earliest end of the majority lease.
  clock.advance(LEASE_MS - RENEW_MS - 100)
  const flushed = say('EVAL', FLUSH, '0', 'key:*')
  await untilHalfway(scene)
  // The script waits for a promise, so it makes no progress in this synchronous call.
  const { replication } = primary.node.internals
  scene.run.runUntil(() => !replication.acceptsWrites(UNSHARDED_SLOT), LEASE_MS, 'the end of the lease', 1)
  return { scene, primary, flushed }
}

test('a script that has paused writes nothing without a majority lease, and continues with the next one', async () => {
  const { scene, primary, flushed } = await cutOffInScript()
  const keys = primary.node.store.slotLive(UNSHARDED_SLOT, 0)
  for (let i = 0; i < 20; i++) await scene.advance(1)
  assert.is(primary.node.store.slotLive(UNSHARDED_SLOT, 0), keys)
  scene.run.network.joinAll()
  assert.is(await flushed, '$-1')
  await scene.advance(1000)
  for (const one of scene.run.instances.values()) assert.is(one.node.store.slotLive(UNSHARDED_SLOT, 0), 0)
})

test('a script that has paused is stopped if its member stays cut off', async () => {
  const { primary, flushed } = await cutOffInScript()
  const keys = primary.node.store.slotLive(UNSHARDED_SLOT, 0)
  assert.match(await flushed, /^-NOTCONFIRMED/)
  assert.is(primary.node.store.slotLive(UNSHARDED_SLOT, 0), keys)
})

test('scripts use any key of the database through any member, also without declaring one', async () => {
  const scene = start()
  for (const name of scene.names) {
    const say = await scene.connect(name)
    await say('SELECT 1')
    const write = "for i = 1, 20 do redis.call('set', 'job:' .. i, i) end return #KEYS"
    assert.equal([await say('EVAL', write, '2', 'a', 'b'), await say('EVAL', write, '0')], [':2', ':0'])
    const onAllKeys = `local scanned = redis.call('scan', 0, 'match', 'job:2*')
      local results = {#redis.call('keys', '*1*'), scanned[1], #scanned[2], redis.call('dbsize')}
      redis.call('move', 'job:1', 0)
      redis.call('flushdb')
      redis.call('rpush', 'only', 'x')
      return {results, redis.call('randomkey'), redis.call('sort', 'only', 'by', 'nosort', 'get', 'job:*')}`
    assert.is(await say('EVAL', onAllKeys, '0'), '*3 *4 :11 $1 0 :2 :20 $4 only *1 $-1')
    await scene.advance(100)
    assert.equal([await say('KEYS *'), await say('DEL only')], ['*1 $4 only', ':1'])
    assert.is(await say('EVAL', "redis.call('set', 'k', 1) return redis.call('move', 'k', 2)", '0'), ':1')
    assert.equal([await say('SELECT 2'), await say('GETDEL k')], ['+OK', '$1 1'])
    assert.equal([await say('SELECT 0'), await say('GETDEL job:1')], ['+OK', '$1 1'])
  }
})

test('no client sees a part of a transaction, of a script without keys, or of MSET', async () => {
  const scene = start()
  const others = scene.names.filter((name) => name !== primaryOf(scene.run).name)
  const keys = Array.from({ length: 600 }, (_, i) => `k${i}`)
  const writer = await scene.connect(others[0] as string)
  const setAll = (value: number): string => `MSET ${keys.map((key) => `${key} ${value}`).join(' ')}`
  await writer(setAll(0))
  let isWriting = true
  const read = async (name: string): Promise<void> => {
    const say = await scene.connect(name)
    while (isWriting) {
      const values = new Set((await say('MGET', ...keys)).split(' ').slice(1))
      assert.is(values.size, 2, [...values].join())
    }
  }
  const readers = scene.names.map(read)
  for (let i = 0; i < 4; i++) {
    await writer(setAll(1))
    await writer('EVAL', "for _, key in ipairs(redis.call('keys', 'k*')) do redis.call('incr', key) end", '0')
    const reply = await exec(writer, 'DBSIZE', 'FLUSHDB', 'SELECT 1', 'DBSIZE', 'SELECT 0', setAll(3), 'KEYS k599')
    assert.is(reply, '*7 :600 +OK +OK :0 +OK +OK *1 $4 k599')
  }
  isWriting = false
  await Promise.all(readers)
})

test('a replica applies the flush of a script in one unit with its writes', async () => {
  const scene = start()
  fill(scene.run, 'v', 200)
  const { store } = replicaOf(scene.run).node
  const say = await scene.connect(primaryOf(scene.run).name)
  const invalidate = store.invalidate.bind(store)
  let isInUnit = false
  store.invalidate = (rule, nowMs) => {
    isInUnit ||= store.unit.isOpen
    return invalidate(rule, nowMs)
  }
  await say('EVAL', "redis.call('flushdb') redis.call('set', 'a', 1)", '0')
  await scene.advance(100)
  assert.equal([isInUnit, store.slotLive(UNSHARDED_SLOT, 0)], [true, 1])
})

test('the cluster port sends clients to the one primary, with the slots that they compute', async () => {
  const scene = start()
  for (const [i, { node }] of [...scene.run.instances.values()].entries())
    node.announce({ http: 1, resp: 2, cluster: 7000 + i, text: 3, grpc: 4 })
  await scene.advance(3000)
  const { name, host } = primaryOf(scene.run)
  const there = await scene.connect(name, 'cluster')
  const elsewhere = await scene.connect(scene.names.find((other) => other !== name) as string, 'cluster')
  assert.equal([await there('MSET a 1 b 2'), await exec(there, 'GET a', 'GET b')], ['+OK', '*2 $1 1 $1 2'])
  assert.match(await elsewhere('GET a'), `-MOVED ${slotOfClientKey(Buffer.from('a'))} ${host}:`)
  assert.match(await elsewhere('CLUSTER SLOTS'), `*1 *3 :0 :${SLOT_COUNT - 1} *4 $${host.length} ${host} `)
  const [, , owners] = (await elsewhere('CLUSTER OWNERS')).split(' ')
  assert.is(new Set(owners).size, 1)
})

test('a large database keeps its keys through a damaged copy, a rolling update and a crash', async () => {
  const scene = start()
  const { run } = scene
  fill(run, 'v')
  const [{ store }, found] = [replicaOf(run).node, new Entry()]
  const key = Buffer.from('key:7')
  assert.ok(store.peek(key, 0, key.length, found) && store.drop(key, 0, key.length, found))
  run.runUntil(() => store.peek(key, 0, key.length, found), 60_000, 'the repair')
  await scene.roll()
  run.untilAgreed()
  run.kill(primaryOf(run).name)
  const say = await scene.connect(scene.names[0] as string)
  const keys = await scanAll(say)
  assert.equal([keys.length, new Set(keys).size], [MANY, MANY])
  // These keys share the slot.
  for (const database of [1, 2]) {
    const own = Array.from({ length: 10_000 }, (_, i) => `${i}`).find((one) => slotOfClientKey(Buffer.from(one)) === 0)
    await say(`SELECT ${database}`)
    await say(`SET ${own} v`)
    assert.equal(await scanAll(say), [own])
  }
})

test('a search asks only the primary, and finds each key once while the primary stops', async () => {
  const scene = start()
  const { run } = scene
  fill(run, 'v', 200)
  const asker = replicaOf(run)
  const { calls } = asker.node
  const call = calls.call.bind(calls)
  const asked = new Set<string>()
  calls.call = (to, kind, ...rest) => {
    if (kind === CallKind.SCAN) asked.add(to)
    call(to, kind, ...rest)
  }
  const say = await scene.connect(asker.name)
  const found = await say('SEARCH PREFIX key:1 LIMIT 1000')
  const keys = found.match(/key:1\d*/g) ?? []
  assert.equal([keys.length, new Set(keys).size], [111, 111])
  assert.equal([...asked], [primaryOf(run).name])
  await say('SELECT 2')
  await say('SEARCH PREFIX key:1')
  assert.is(asked.size, 2)

  await say('SELECT 0')
  const first = primaryOf(run)
  run.stop(first.name, () => {})
  while (run.instances.has(first.name)) {
    assert.is(await say('SEARCH PREFIX key:1 LIMIT 1000'), found)
    await scene.advance(first.node.isPrimary(UNSHARDED_SLOT) ? 1 : 100)
  }
})

for (const crashes of [false, true]) {
  test(`a large copy from an old volume brings no deleted key back, if its primary ${crashes ? 'crashes' : 'stays'}`, () => {
    const run = cluster({ nodes: 3, seed: 1, node: { ...node, tombstoneMs: 20_000 } })
    run.watcher = new Disks(1)
    run.startAll()
    run.untilAgreed()
    run.clock.advance(10_000)
    fill(run, 'old')
    run.clock.advance(20_000)
    const { name } = replicaOf(run)
    run.kill(name)
    run.clock.advance(5000)
    const primary = primaryOf(run)
    primary.clock.run(() => {
      for (let i = 1; i < MANY; i += 2) ask(primary.node.cache, deleteOf(`key:${i}`))
    })
    run.clock.advance(45_000)
    const returned = run.start(name)
    if (crashes) {
      run.runUntil(() => returned.node.store.slotEntries(UNSHARDED_SLOT) < MANY, 60_000, 'the discard')
      run.kill(primary.name)
    }
    run.runUntil(() => returned.node.ready().ok, 120_000, 'readiness')
    run.untilAgreed()
    for (const { node } of [returned, primaryOf(run)]) assert.is(node.store.slotLive(UNSHARDED_SLOT, 0), MANY / 2)
    run.close()
  })
}

test('a member with other databases gets no request and starts no cache, and the others go on', () => {
  let gossiped = 0b11
  const run = cluster({ nodes: 3, seed: 1, node, gossipedDatabasesOf: () => gossiped })
  run.startAll()
  run.untilReady()
  run.untilAgreed()
  fill(run, 'v', 10)
  gossiped = 0b10
  run.stop('jackdaw-2', () => run.start('jackdaw-2'))
  run.clock.advance(90_000)
  const wrong = run.instance('jackdaw-2').node
  assert.equal(wrong.ready(), { ok: false, reason: DISAGREEMENTS.sharding })
  const asked = [wrong, run.instance('jackdaw-0').node].map(({ cache }) => ask(cache, setOf('key:1', 'new')))
  run.clock.advance(6000)
  assert.equal([asked[0]?.state, asked[1]?.state, wrong.store.stats().entries], ['TRY_AGAIN', 'done', 0])
  gossiped = 0b11
  run.stop('jackdaw-2', () => run.start('jackdaw-2'))
  run.clock.advance(60_000)
  assert.ok(run.instance('jackdaw-2').node.ready().ok)
  run.close()
})

test('forwarded writes that wait for a replica share a round trip, and delay no other client', () => {
  const run = cluster({ nodes: 3, seed: 1, node })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  fill(run, 'old', 200)
  const [primary, replica] = [primaryOf(run), replicaOf(run)]
  const { clock, node: third } = run.instances.values().find((one) => one !== primary && one !== replica) as Instance
  const told: string[] = []
  const pipeline = (operations: readonly Operation[]): void => {
    let batch = 0
    for (const operation of operations) {
      operation.batch = batch
      assert.ok(batch === 0 || third.cache.keepsOrder(operation))
      third.cache.execute(operation, (error, outcome) =>
        told.push(error?.code ?? `${outcome?.entry?.valueBytes() ?? 'ok'}`),
      )
      batch = operation.batch
    }
  }
  const confirmed = (value: string): Operation => setOf('key:1', value, { ack: AckMode.Replica })
  replica.clock.pause()
  clock.run(() => {
    pipeline([confirmed('a'), getOf('key:1'), confirmed('b'), getOf('key:1')])
    pipeline([getOf('key:2')])
  })
  run.clock.advance(100)
  assert.equal(told.splice(0), ['old'])
  replica.clock.resume()
  run.clock.advance(100)
  assert.equal(told.splice(0), ['ok', 'a', 'ok', 'b'])
  run.close()
})

test.run()
