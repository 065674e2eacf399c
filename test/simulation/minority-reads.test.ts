/**
 * `partition=refuse`: a member without a majority answers no read of any kind, except within the
 * staleness limit of its client. A rolling update refuses none.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../src/cache/cache.ts'
import type { Done } from '../../src/model/errors.ts'
import { LEASE_MS } from '../../src/replication/options.ts'
import type { Instance } from '../support/cluster.ts'
import { getOf } from '../support/operations.ts'
import { rounds } from '../support/rounds.ts'
import { type Part, partOf, Scene } from '../support/scene.ts'
import { SimulatedResp } from '../support/simulated-resp.ts'
import { STORE, StoreScene } from '../support/store-scene.ts'

const test = suite('simulation: reads without a majority')

const NONE = Buffer.alloc(0)
const EVERYTHING = { prefix: NONE, suffix: NONE, after: null, values: true }
const CUT_MS = 15_000
const REFUSED = /^(\*\d )?-CLUSTERDOWN/

type Read = (cache: Cache, done: Done<unknown>, maxStaleMs?: number) => void

const get: Read = (cache, done, maxStaleMs = 0) => cache.execute(getOf('key', { maxStaleMs }), done)
const search: Read = (cache, done, maxStaleMs = 0) => cache.scan({ ...EVERYTHING, maxStaleMs }).next(done)
const QUESTIONS: Readonly<Record<string, Read>> = {
  search,
  size: (cache, done) => cache.size(done),
  scan: (cache, done) => cache.scanSlots(0, 10, done),
  backup: (cache, done) => cache.exportSlots(0, done),
  'later page of a backup': (cache, done) => cache.exportSlots(1, done),
  random: (cache, done) => cache.randomKey(done),
  count: (cache, done) => cache.count(Buffer.from('k'), done),
}

/** The code of the error, or `answered`. */
function resultOf(scene: Scene, { node }: Instance, read: Read, maxStaleMs?: number): string {
  const results: string[] = []
  read(node.cache, (error, _) => void results.push(error?.code ?? 'answered'), maxStaleMs)
  scene.runUntil(() => results.length > 0, 10_000, 'the response')
  return results.join()
}

function withPart(members: Iterable<Instance>, part: Part): Instance {
  return [...members].find((member) => partOf(member, 'key') === part) as Instance
}

for (const [layout, node] of [
  ['a store', STORE],
  ['a sharded cluster', { partition: 'refuse', unshardedDatabases: 0 }],
] as const) {
  const options = { nodes: 3, seed: 1, replicas: 2, node, gossipedDatabasesOf: () => node.unshardedDatabases }

  for (const part of ['primary', 'replica'] as const)
    test(`a ${part} of ${layout} that is cut off refuses every Redis command that reads`, async () => {
      const members = new SimulatedResp(options)
      const { run } = members
      const alone = withPart(run.instances.values(), part)
      const say = await members.connect(alone.name)
      const cluster = await members.connect(alone.name, 'cluster')
      assert.is(await say('SET key old'), '+OK')
      await members.advance(LEASE_MS)
      for (const { host } of run.instances.values()) {
        if (host === alone.host) continue
        run.network.cut(host, alone.host)
        run.network.cut(alone.host, host)
      }
      await members.advance(CUT_MS)
      const replies: Record<string, string> = {}
      for (const line of [
        ...['GET key', 'EXISTS key', 'TTL key', 'STRLEN key', 'DUMP key', 'MGET key other', 'HGETALL other'],
        ...['SINTER a b', 'XREAD BLOCK 100 STREAMS other 0', 'WATCH key', 'KEYS *', 'SCAN 0', 'DBSIZE', 'RANDOMKEY'],
        ...["EVAL_RO return(redis.call('GET',KEYS[1])) 1 key", "EVAL return(redis.call('GET','key')) 0"],
        "EVAL return(redis.call('GET',KEYS[1])) 2 key other",
      ])
        replies[line] = await say(line)
      for (const keys of [['key'], ['key', 'other']]) {
        for (const line of ['MULTI', ...keys.map((key) => `GET ${key}`)]) await say(line)
        replies[`EXEC of ${keys}`] = await say('EXEC')
      }
      replies['a cluster client'] = await cluster('GET key')
      assert.equal(
        Object.entries(replies).filter(([, reply]) => !REFUSED.test(reply) || reply.includes('old')),
        [],
      )
      assert.match(await say('INFO'), 'jackdaw_version')
      assert.is(await say('CLIENT MAXSTALE 600000'), '+OK')
      assert.is(await say('GET key'), '$3 old')
      await members.close()
    })
}

for (let seed = 1; seed <= rounds(2, 10); seed++) {
  test(`a primary answers no question about all keys once its lease has ended (seed ${seed})`, () => {
    const scene = new StoreScene(7, seed)
    const { primary } = scene
    // The replica keeps the primary from being fenced. A member without slots needs no lease.
    const asking = withPart(scene.members, 'none')
    asking.node.leave(false)
    scene.clock.advance(CUT_MS)
    const side = [primary, withPart(scene.members, 'replica'), asking]
    scene.setAll(primary, ['key'], 'old')
    scene.cutOff(side, LEASE_MS)
    const late = new Set<string>()
    for (let step = 0; step < 40; step++) {
      for (const [name, read] of Object.entries(QUESTIONS))
        for (const { node } of side) read(node.cache, (error, _) => void (error === null && late.add(name)))
      scene.clock.advance(50)
    }
    scene.clock.advance(CUT_MS)
    assert.equal([...late], [])
    for (const [name, read] of Object.entries(QUESTIONS)) assert.is(resultOf(scene, primary, read), 'PARTITIONED', name)
    scene.close()
  })

  test(`a search in a store does not wait for the leases of other slots (seed ${seed})`, () => {
    const scene = new StoreScene(3, seed)
    const { primary } = scene
    const other = withPart(scene.members, 'replica')
    scene.stop(other.name, () => {})
    for (let ms = 0; ms < 1000; ms++) {
      const results: string[] = []
      search(primary.node.cache, (error, _) => void results.push(error?.code ?? 'answered'))
      scene.clock.advance(1)
      assert.equal(results, ['answered'], `after ${ms} ms`)
    }
    assert.is(other.node.stats().replication.primarySlots, 0)
    scene.close()
  })

  for (const parts of [['primary'], ['replica'], ['primary', 'replica']] as const)
    test(`the minority of ${parts} answers stale reads only within their limit (seed ${seed})`, () => {
      const scene = new StoreScene(2 * parts.length + 1, seed)
      scene.setAll(scene.primary, ['key'], 'old')
      const side = parts.map((part) => withPart(scene.members, part))
      scene.cutOff(side, CUT_MS)
      // Only with three members does each one have all slots, which a search needs.
      for (const member of side)
        for (const read of side.length === 1 ? [get, search] : [get]) {
          const results = [0, CUT_MS - 2 * LEASE_MS, 2 * CUT_MS].map((ms) => resultOf(scene, member, read, ms))
          assert.equal(results, ['PARTITIONED', 'PARTITIONED', 'answered'], `${read.name} at ${member.name}`)
        }
      scene.close()
    })

  for (const [layout, start] of [
    ['a store', () => new StoreScene(3, seed)],
    ['a sharded cluster', () => new Scene({ nodes: 3, seed, node: { partition: 'refuse' } })],
  ] as const)
    test(`a rolling update of ${layout} refuses no read, also at a pod that is not ready (seed ${seed})`, () => {
      const scene = start()
      scene.setAll(scene.members[0] as Instance, ['key'], 'value')
      const results = new Set<string>()
      let isRolling = true
      scene.roll(() => (isRolling = false))
      for (let step = 0; isRolling; step++) {
        for (const member of scene.members.filter(({ accepting }) => accepting))
          for (const read of step % 10 === 0 ? [get, search] : [get])
            read(member.node.cache, (error, _) => void results.add(error?.message ?? 'answered'))
        scene.clock.advance(10)
      }
      assert.equal([...results], ['answered'])
      scene.close()
    })
}

test.run()
