/**
 * The complete copies of a slot are absent, and the other members have none or a partial one. Keys
 * that may be evicted start empty. Protected keys return with their copy, and with
 * `partition=refuse` the slot waits for it.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode } from '../../src/cache/operation.ts'
import type { NodeOptions } from '../../src/node/node.ts'
import type { Instance } from '../support/cluster.ts'
import { setOf } from '../support/operations.ts'
import { keysOf, partOf, Scene, tagWhere } from '../support/scene.ts'

const test = suite('simulation: complete copies')

const PROTECTED = { evictionPolicy: 'noeviction' } as const
const SAFEST = { ...PROTECTED, partition: 'refuse' } as const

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

test('if keys may be evicted, the empty slot of the majority replaces complete copies', () => {
  const { scene, primary, replica, other, keys, added } = five({})
  scene.cutOff([primary, replica])
  scene.setAll(other, [added], 'new')
  scene.heal()
  assert.equal([scene.read(other, keys), scene.read(other, [added])], [['missing'], ['new']])
  scene.close()
})

for (const evictionPolicy of ['noeviction', 'volatile-lru'] as const) {
  test(`an empty slot loses against a complete copy that returns from a partition (${evictionPolicy})`, () => {
    const { scene, primary, replica, other, keys, added } = five({ evictionPolicy })
    // Longer than the members stay on the ring.
    scene.cutOff([primary, replica], 50_000)
    assert.equal(scene.read(other, keys), ['missing'])
    scene.setAll(other, [added], 'new')
    scene.heal()
    assert.equal([scene.read(other, keys), scene.read(other, [added])], [['old'], ['missing']])
    assert.is(scene.total('droppedWritesTotal'), 1)
    scene.close()
  })
}

test('an empty slot loses against a complete replica that returns from a partition without its primary', () => {
  const { scene, primary, replica, other, keys, added } = five(PROTECTED)
  scene.kill(primary.name)
  scene.cutOff([replica])
  scene.setAll(other, [added], 'new')
  scene.heal()
  assert.equal(scene.read(other, keys), ['old'])
  scene.close()
})

for (const returns of ['both volumes', 'one volume']) {
  test(`an empty slot loses against a complete copy that returns with ${returns}`, () => {
    const { scene, primary, replica, other, keys, added } = five(PROTECTED, 'with volumes')
    scene.kill(primary.name)
    scene.kill(replica.name)
    scene.clock.advance(40_000)
    scene.setAll(other, [added], 'new')
    scene.start(replica.name)
    if (returns === 'one volume') scene.clock.advance(40_000)
    scene.start(primary.name)
    scene.heal()
    assert.equal([scene.read(other, keys), scene.read(other, [added])], [['old'], ['missing']])
    scene.close()
  })
}

for (const node of [PROTECTED, SAFEST]) {
  test(`the partial copy of a substitute loses against a complete one that returns (${JSON.stringify(node)})`, () => {
    const { scene, primary, replica, other, keys, added } = five(node)
    scene.cutOff([replica], 8000)
    scene.write(primary, [setOf(added, 'new', { ack: AckMode.Replica })])
    scene.kill(primary.name)
    scene.clock.advance(15_000)
    assert.equal(scene.read(other, keys), [node === SAFEST ? 'TRY_AGAIN' : 'missing'])
    scene.heal()
    assert.equal(scene.read(other, keys), ['old'])
    scene.close()
  })
}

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
    assert.ok((others[at] as Instance).node.cache.topology.forceFailover() > 0)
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

test.run()
