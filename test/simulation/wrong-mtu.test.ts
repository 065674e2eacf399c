/** Paths that pass probes and lose large packets. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { type Instance, set } from '../support/cluster.ts'
import { keysOf, Scene } from '../support/scene.ts'

const test = suite('simulation: wrong MTU')

const KEYS = keysOf('key', 60)
const LARGE = 'v'.repeat(5000)

type Trio = [Instance, Instance, Instance]

function scene(nodes: number, seed: number, partition: 'serve' | 'refuse' = 'serve'): Scene {
  const run = new Scene({ nodes, seed, node: { partition } })
  run.clock.advance(20_000)
  return run
}

function narrow(run: Scene, one: Instance, other: Instance): void {
  run.network.loseLarge(one.host, other.host)
  run.network.loseLarge(other.host, one.host)
}

/** Writes large values through all members for some time, whether that succeeds or not. */
function writeFor(run: Scene, seconds: number): void {
  for (let second = 0; second < seconds; second++) {
    for (const via of run.members) for (const key of keysOf('load', 12)) set(via, key, LARGE, () => {})
    run.clock.advance(1000)
  }
}

function primaries({ node }: Instance): number {
  return node.stats().replication.primarySlots
}

const DIRECTIONS = { 'to it': [true, false], 'from it': [false, true], 'in both directions': [true, true] } as const

for (const [direction, [isIn, isOut]] of Object.entries(DIRECTIONS)) {
  for (const partition of ['serve', 'refuse'] as const) {
    test(`partition=${partition}: a member whose large packets are lost ${direction} is named, loses its slots, and returns`, () => {
      const run = scene(3, 1, partition)
      const [one, other, broken] = run.members as Trio
      run.setAll(one, KEYS, 'old')
      run.clock.advance(1000)
      for (const { host } of [one, other]) {
        if (isIn) run.network.loseLarge(host, broken.host)
        if (isOut) run.network.loseLarge(broken.host, host)
      }
      writeFor(run, 40)
      assert.is(primaries(one) + primaries(other), SLOT_COUNT)
      for (const { node } of [one, other]) {
        assert.equal(node.stalledMembers, [broken.name])
        assert.match(node.ready().reason, /^ready; .*no data gets through to jackdaw-2.*MTU/)
      }
      assert.not.ok(broken.node.ready().ok)
      assert.equal(run.read(one, KEYS), ['old'])
      run.setAll(one, KEYS, LARGE)
      assert.not.ok(run.read(broken, KEYS).includes('old'), 'it serves replaced values')

      const changes = one.node.stats().memberChangesTotal
      writeFor(run, 60)
      assert.is(one.node.stats().memberChangesTotal, changes, 'it returns while packets are still lost')

      run.heal()
      run.untilReady()
      run.runUntil(() => primaries(broken) > 0, 60_000, 'the slots to be back')
      assert.equal(run.read(broken, KEYS), [LARGE])
      for (const { node } of run.members) assert.equal([node.stalledMembers, node.ready().reason], [[], 'ready'])
      run.close()
    })
  }
}

const WITHOUT_MAJORITY: Readonly<Record<string, readonly [nodes: number, ...pairs: [number, number][]]>> = {
  'the only two members': [2, [0, 1]],
  'all three members': [3, [0, 1], [0, 2], [1, 2]],
  'two of three members': [3, [0, 1]],
}

for (const [who, [nodes, ...pairs]] of Object.entries(WITHOUT_MAJORITY)) {
  test(`if large packets are lost between ${who}, they name each other and keep their slots`, () => {
    const run = scene(nodes, 2)
    const { members } = run
    const before = members.map(primaries)
    for (const [one, other] of pairs) narrow(run, members[one] as Instance, members[other] as Instance)
    writeFor(run, 90)
    assert.equal(members.map(primaries), before)
    assert.ok(members.every(({ node }) => node.ready().ok))
    assert.ok(members[0]?.node.stalledMembers.includes('jackdaw-1'))
    assert.ok(members[1]?.node.stalledMembers.includes('jackdaw-0'))
    run.close()
  })
}

test('idle streams between the others are no proof that they exchange data', () => {
  const run = scene(3, 3)
  const [first, one, other] = run.members as Trio
  for (const pair of [
    [first, one],
    [first, other],
    [one, other],
  ] as const)
    narrow(run, pair[0], pair[1])
  for (const { host } of [one, other]) run.network.reset(first.host, host)
  run.clock.advance(90_000)
  assert.equal(first.node.stalledMembers, [one.name, other.name])
  assert.ok(first.node.ready().ok)
  run.close()
})

test('a member that has withdrawn is no longer named after its end', () => {
  const run = scene(3, 5)
  const [one, other, broken] = run.members as Trio
  for (const member of [one, other]) narrow(run, member, broken)
  writeFor(run, 40)
  assert.not.ok(broken.node.ready().ok)
  run.kill(broken.name)
  run.clock.advance(30_000)
  for (const { node } of [one, other]) assert.equal([node.stalledMembers, node.ready().reason], [[], 'ready'])
  run.close()
})

test('a new member starts no second cache if the list of members is too large to arrive', () => {
  const run = new Scene({ nodes: 20, seed: 6 })
  run.kill('jackdaw-19')
  const others = run.members
  const broken = run.start('jackdaw-19')
  for (const member of others) narrow(run, member, broken)
  run.clock.advance(60_000)
  assert.equal([broken.node.ready().ok, primaries(broken)], [false, 0])
  assert.match(broken.node.ready().reason, /MTU/)
  assert.equal(others[0]?.node.stalledMembers, [broken.name])
  run.network.joinAll()
  run.untilReady()
  run.close()
})

test('a member whose streams a firewall blocks is not taken for one with a wrong MTU', () => {
  const run = scene(3, 4)
  const [one, other, blocked] = run.members as Trio
  for (const { host } of [one, other]) run.network.blockStreams(host, blocked.host)
  writeFor(run, 40)
  for (const { node } of run.members) assert.equal(node.stalledMembers, [])
  run.close()
})

test.run()
