/**
 * The complete copies of a slot are absent, and the other members have none or a partial one. In a
 * cache, the slot starts empty. In a store, it waits for a copy of its in-sync set.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode } from '../../src/cache/operation.ts'
import { CallKind } from '../../src/generated/peer.ts'
import type { NodeOptions } from '../../src/node/node.ts'
import type { Instance } from '../support/cluster.ts'
import { setOf } from '../support/operations.ts'
import { keysOf, partOf, Scene, tagWhere } from '../support/scene.ts'

const test = suite('simulation: complete copies')

const SAFEST = { evictionPolicy: 'noeviction', partition: 'refuse' } as const

/** Five members. `keys` are in one slot, which only `primary` and `replica` have. */
function five(node: Partial<NodeOptions>, volumes?: 'with volumes') {
  const scene = new Scene({ nodes: 5, seed: 1, node }, volumes)
  const [primary, replica, ...others] = scene.members as [Instance, Instance, Instance, ...Instance[]]
  const tag = tagWhere((one) => partOf(primary, one) === 'primary' && partOf(replica, one) === 'replica')
  const keys = keysOf(tag, 10)
  scene.setAll(primary, keys, 'old')
  scene.calm()
  return { scene, primary, replica, others, other: others[0], keys, added: `${tag}added` }
}

for (const evictionPolicy of ['allkeys-lhd', 'noeviction'] as const) {
  test(`in a cache, the empty slot of the majority replaces complete copies (${evictionPolicy})`, () => {
    const { scene, primary, replica, other, keys, added } = five({ evictionPolicy })
    scene.cutOff([primary, replica])
    scene.setAll(other, [added], 'new')
    scene.heal()
    assert.equal([scene.read(other, keys), scene.read(other, [added])], [['missing'], ['new']])
    scene.close()
  })
}

for (const volumes of ['with volumes', undefined] as const) {
  test(`a replica that has missed a confirmed write waits for its primary (${volumes ?? 'in memory'})`, () => {
    const { scene, primary, replica, other, keys, added } = five({ partition: 'refuse' }, volumes)
    scene.cutOff([replica], 8000)
    scene.write(primary, [setOf(added, 'new', { ack: AckMode.Replica })])
    scene.clock.advance(1500)
    scene.kill(primary.name)
    scene.network.joinAll()
    scene.clock.advance(40_000)
    assert.equal([scene.read(other, keys), other.node.awaitedMembers], [['TRY_AGAIN'], [primary.name]])
    scene.start(primary.name)
    scene.heal()
    // Without its volume, the primary returns empty. The old copy is then the last resort.
    const found = [scene.read(other, keys), scene.read(other, [added]), scene.total('slotsLostTotal') > 0]
    assert.equal(found, volumes === undefined ? [['old'], ['missing'], true] : [['old'], ['new'], false])
    scene.close()
  })
}

test('a substitute confirms no write before a quorum knows that the replica is not in sync', () => {
  const { scene, primary, replica, added } = five(SAFEST)
  const { calls } = primary.node
  const call = calls.call.bind(calls)
  calls.call = (name, kind, ...rest) => (kind === CallKind.RECORD_IN_SYNC ? undefined : call(name, kind, ...rest))
  scene.cutOff([replica], 8000)
  assert.is(scene.send(primary, [setOf(added, 'new', { ack: AckMode.Replica })])[0]?.state, 'NOT_CONFIRMED')
  scene.close()
})

for (const from of ['a partition', 'a volume']) {
  test(`with refuse, a slot waits for a complete copy that can return from ${from}, and the other slots serve`, () => {
    const { scene, primary, replica, other, keys, added } = five(
      SAFEST,
      from === 'a volume' ? 'with volumes' : undefined,
    )
    const served = tagWhere((tag) => partOf(primary, tag) === 'primary' && partOf(other, tag) === 'replica')
    if (from === 'a partition') scene.cutOff([primary, replica], 0)
    else for (const { name } of [primary, replica]) scene.kill(name)
    scene.clock.advance(50_000)
    assert.equal(scene.read(other, keys), ['TRY_AGAIN'])
    assert.is(scene.send(other, [setOf(added, 'new')])[0]?.state, 'TRY_AGAIN')
    scene.setAll(other, [served], 'new')
    if (from === 'a volume') for (const { name } of [primary, replica]) scene.start(name)
    scene.heal()
    assert.equal([scene.read(other, keys), scene.read(other, [served])], [['old'], ['new']])
    scene.close()
  })
}

for (const at of [0, 2]) {
  test(`forceFailover at any member ends the wait, and later writes survive the return of the copy (member ${at})`, () => {
    const { scene, primary, replica, others, other, keys, added } = five(SAFEST)
    scene.cutOff([primary, replica], 30_000)
    assert.ok(Number((others[at] as Instance).node.cache.topology.forceFailover()) > 0)
    assert.equal(scene.read(other, keys), ['missing'])
    scene.write(other, [setOf(added, 'new', { ack: AckMode.Replica })])
    scene.heal()
    assert.equal([scene.read(primary, keys), scene.read(primary, [added])], [['missing'], ['new']])
    scene.close()
  })
}

test('with refuse, a slot does not wait for members that have restarted without a volume', () => {
  const { scene, primary, replica, other, keys } = five(SAFEST)
  for (const { name } of [primary, replica]) scene.kill(name)
  for (const { name } of [primary, replica]) scene.start(name)
  scene.untilAgreed(20_000)
  assert.equal(scene.read(other, keys), ['missing'])
  scene.close()
})

test('without sharded databases, a store does not wait for the copies of the unused slots', () => {
  const node = { ...SAFEST, unshardedDatabases: 0xffff }
  const scene = new Scene({ nodes: 5, seed: 1, node }, 'with volumes')
  scene.calm()
  for (const { name } of scene.members.filter((one) => partOf(one, 'key') === 'none').slice(1)) scene.kill(name)
  scene.untilAgreed()
  scene.close()
})

test.run()
