/**
 * The cluster view: assigned replicas, hinted handoff, new owners, and the visible part of the
 * cluster.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { ClusterView, type Quorum, type ViewInput } from '../../src/placement/view.ts'

const test = suite('cluster view')

const NAMES = ['a', 'b', 'c', 'd', 'e']
const SLOTS = Array.from({ length: 64 }, (_, i) => i * 251)

interface Situation {
  readonly ring?: readonly string[]
  readonly away?: readonly string[]
  readonly leaving?: readonly string[]
  readonly gone?: readonly string[]
  readonly offRing?: readonly string[]
  readonly missing?: readonly string[]
  readonly replicas?: number
}

function view({
  ring = NAMES,
  away = [],
  leaving = [],
  gone: confirmedGone = [],
  offRing = [],
  missing = [],
  replicas = 1,
}: Situation): ClusterView {
  const input: ViewInput = {
    ringNames: ring,
    present: [...ring, ...offRing]
      .filter((name) => !away.includes(name))
      .map((name) => ({ name, generation: 7, leaving: leaving.includes(name) })),
    confirmedGone: confirmedGone,
    replicas,
    missing,
  }
  return new ClusterView(input)
}

function order(of: ClusterView, slot: number): string[] {
  return of.ring.names.map((_, rank) => of.ring.at(slot, rank))
}

test('the first R + 1 names are assigned to a slot, whether present or not', () => {
  for (const replicas of [0, 1, 2, 4]) {
    const all = view({ replicas })
    const few = view({ replicas, away: ['a', 'b'], leaving: ['c'], gone: ['a'] })
    for (const slot of SLOTS) {
      const assigned = order(all, slot).slice(0, replicas + 1)
      assert.equal(all.assignedMembers(slot), assigned)
      assert.equal(few.assignedMembers(slot), assigned)
      for (const name of NAMES) assert.is(few.isAssigned(slot, name), assigned.includes(name))
    }
    assert.is(all.copyCount, replicas + 1)
  }
})

test('there are no more assigned members than names', () => {
  const small = view({ ring: ['a', 'b'], replicas: 3 })
  assert.is(small.copyCount, 2)
  for (const slot of SLOTS) {
    assert.equal(small.assignedMembers(slot), order(small, slot))
    assert.ok(small.isAssigned(slot, 'a') && small.isAssigned(slot, 'b'))
    assert.equal(small.replicaMembers(slot, 'a'), ['b'])
  }
})

test('an unknown name is not assigned', () => {
  const all = view({ replicas: 2, offRing: ['z'] })
  for (const slot of SLOTS) {
    assert.not(all.isAssigned(slot, 'z'))
    assert.not(all.isAssigned(slot, 'nobody'))
  }
})

test('an unknown name is not assigned either if there are fewer names than copies', () => {
  const small = view({ ring: ['a', 'b'], replicas: 3, offRing: ['z'], leaving: ['z'] })
  for (const slot of SLOTS) {
    assert.not(small.isAssigned(slot, 'z'))
    assert.not(small.isAssigned(slot, 'nobody'))
  }
})

test('if the first name is the primary, the other assigned members are replicas', () => {
  const all = view({ replicas: 2 })
  for (const slot of SLOTS) {
    const [first, second, third] = order(all, slot)
    assert.equal(all.replicaMembers(slot, first as string), [second, third])
  }
})

test('if another name is the primary, all other assigned members are replicas', () => {
  const all = view({ replicas: 2 })
  for (const slot of SLOTS) {
    const [first, second, third, , last] = order(all, slot)
    assert.equal(all.replicaMembers(slot, second as string), [first, third])
    assert.equal(
      all.replicaMembers(slot, last as string),
      [first, second, third],
      'one more than R: no assigned member is left out',
    )
  }
})

test('the next member in preference order replaces an absent or leaving one', () => {
  const all = view({ replicas: 2 })
  for (const slot of SLOTS) {
    const [first, second, third, fourth, fifth] = order(all, slot) as [string, string, string, string, string]
    assert.equal(view({ replicas: 2, away: [second] }).replicaMembers(slot, first), [third, fourth])
    assert.equal(view({ replicas: 2, leaving: [second] }).replicaMembers(slot, first), [third, fourth])
    assert.equal(view({ replicas: 2, away: [second], leaving: [third] }).replicaMembers(slot, first), [fourth, fifth])
    assert.equal(view({ replicas: 2, away: [second, fourth] }).replicaMembers(slot, first), [third, fifth])
    assert.equal(view({ replicas: 2, away: [second, third, fourth] }).replicaMembers(slot, first), [fifth])
  }
})

test('no replacement is used if the assigned members are sufficient', () => {
  const all = view({ replicas: 1 })
  for (const slot of SLOTS) {
    const [first, second, third] = order(all, slot) as [string, string, string]
    assert.equal(
      view({ replicas: 1, leaving: [first] }).replicaMembers(slot, first),
      [second],
      'the leaving primary itself',
    )
    assert.equal(view({ replicas: 1, away: [first] }).replicaMembers(slot, third), [second])
  }
})

test('a leaving primary has its new owner as a replica, also with replicas=0', () => {
  const all = view({ replicas: 0 })
  for (const slot of SLOTS) {
    const [first, second, third] = order(all, slot) as [string, string, string]
    assert.equal(view({ replicas: 0, leaving: [first] }).replicaMembers(slot, first), [second])
    assert.equal(view({ replicas: 0, leaving: [first], away: [second] }).replicaMembers(slot, first), [third])
    assert.equal(view({ replicas: 0, leaving: [second] }).replicaMembers(slot, second), [first])
  }
})

test('with replicas=0, an assigned primary has no replica, and any other primary has the assigned member', () => {
  const all = view({ replicas: 0 })
  for (const slot of SLOTS) {
    const [first, second] = order(all, slot) as [string, string]
    assert.equal(all.replicaMembers(slot, first), [])
    assert.equal(all.replicaMembers(slot, second), [first])
  }
})

test('the first available member is the first one that is present, not leaving and suitable', () => {
  const all = view({})
  for (const slot of SLOTS) {
    const [first, second, third, fourth] = order(all, slot) as [string, string, string, string]
    const some = view({ away: [first], leaving: [second] })
    assert.is(
      all.firstAvailable(slot, () => true),
      first,
    )
    assert.is(
      some.firstAvailable(slot, () => true),
      third,
    )
    assert.is(
      some.firstAvailable(slot, (name) => name !== third),
      fourth,
    )
    assert.is(
      some.firstAvailable(slot, (name) => name === first || name === second),
      undefined,
    )
  }
})

test('if a primary cannot reach a member, the next one becomes the replica instead', () => {
  const all = view({ replicas: 1 })
  for (const slot of SLOTS) {
    const [first, second, third, fourth] = order(all, slot) as [string, string, string, string]
    assert.equal(all.assignedMembers(slot, new Set([first])), [second, third])
    assert.equal(all.assignedMembers(slot, new Set([second, third])), [first, fourth])
    assert.equal(all.replicaMembers(slot, first, new Set([second])), [third])
    assert.equal(all.replicaMembers(slot, third, new Set([second])), [first])
    assert.equal(
      all.assignedMembers(slot, new Set(NAMES.filter((name) => name !== third))),
      [third],
      'fewer, when nobody is left',
    )
    assert.equal(all.assignedMembers(slot, new Set(['nobody'])), all.assignedMembers(slot))
  }
})

test('a name that is not on the ring is neither a new owner nor a replica', () => {
  const scaled = view({ ring: ['a', 'b'], offRing: ['z'], replicas: 3 })
  for (const slot of SLOTS) {
    assert.not(scaled.replicaMembers(slot, 'a').includes('z'))
    assert.is(
      scaled.firstAvailable(slot, (name) => name === 'z'),
      undefined,
    )
    assert.equal(
      scaled.replicaMembers(slot, 'z').sort(),
      ['a', 'b'],
      'while it still holds the slot the ring follows it',
    )
  }
})

test('presence applies to a process, not to a name', () => {
  const some = view({ away: ['a'], leaving: ['b'] })
  assert.ok(some.isPresent('b', 7))
  assert.not(some.isPresent('b', 8))
  assert.not(some.isPresent('a', 7))
  assert.is(some.generationOf('b'), 7)
  assert.is(some.generationOf('a'), undefined)
  assert.not(some.isAvailable('b'))
  assert.ok(some.isAvailable('c'))
  assert.ok(some.isLeaving('b'))
  assert.not(some.isLeaving('a'))
  assert.not(some.isLeaving('c'))
  assert.equal(
    [...some.present()].map(({ name }) => name),
    ['b', 'c', 'd', 'e'],
  )
})

const SIGHTS: readonly (readonly [string, Situation, Quorum])[] = [
  ['all of five', {}, 'most'],
  ['three of five', { away: ['a', 'b'] }, 'most'],
  ['two of five', { away: ['a', 'b', 'c'] }, 'few'],
  ['two of five, one known gone', { away: ['a', 'b', 'c'], gone: ['a'] }, 'half'],
  ['two of five, two known gone', { away: ['a', 'b', 'c'], gone: ['a', 'b'] }, 'most'],
  ['one of five, all others known gone', { away: ['a', 'b', 'c', 'd'], gone: ['a', 'b', 'c', 'd'] }, 'most'],
  ['one of two', { ring: ['a', 'b'], away: ['b'] }, 'half'],
  ['one of two, the other known gone', { ring: ['a', 'b'], away: ['b'], gone: ['b'] }, 'most'],
  ['two of four', { ring: ['a', 'b', 'c', 'd'], away: ['a', 'b'] }, 'half'],
  ['one of four', { ring: ['a', 'b', 'c', 'd'], away: ['a', 'b', 'c'] }, 'few'],
  ['the only one', { ring: ['a'] }, 'most'],
  ['the only one on the ring, of three whose places were given up', { ring: ['a'], missing: ['b', 'c'] }, 'few'],
  ['two of three, the third missing', { ring: ['a', 'b'], missing: ['c'] }, 'most'],
  ['one of two, the other missing and known gone', { ring: ['a'], missing: ['b'], gone: ['b'] }, 'most'],
  ['a leaving member is seen as well as any other', { ring: ['a', 'b'], leaving: ['b'] }, 'most'],
  [
    'members off the ring do not count',
    { ring: ['a', 'b', 'c', 'd'], away: ['a', 'b', 'c'], offRing: ['x', 'y', 'z'] },
    'few',
  ],
  ['names known gone that are not on the ring do not count', { away: ['a', 'b', 'c'], gone: ['x', 'y'] }, 'few'],
  [
    'one present counts, although an earlier instance of the name is known to be gone',
    { away: ['a', 'b'], gone: ['c', 'd', 'e'] },
    'most',
  ],
]

for (const [what, situation, sight] of SIGHTS)
  test(`visible part of the cluster: ${what}: ${sight}`, () => assert.is(view(situation).quorum(), sight))

for (const [what, situation, sight] of SIGHTS) {
  test(`minority side of a partition: ${what}: ${sight === 'few'}`, () =>
    assert.is(view(situation).isMinority, sight === 'few'))
}

test('members that have lost their place count for majority decisions', () => {
  const input = {
    ringNames: ['a', 'b'],
    present: [{ name: 'a', generation: 1, leaving: false }],
    confirmedGone: [],
    replicas: 1,
  }
  const [near, far] = [new ClusterView(input), new ClusterView({ ...input, missing: ['c'] })]
  assert.equal([near.isMinority, near.quorum()], [false, 'half'])
  assert.equal([far.isMinority, far.quorum()], [true, 'few'])
  assert.not(new ClusterView({ ...input, missing: ['c'], confirmedGone: ['c'] }).isMinority)
})

test('a live member that is scaled down does not make a minority half of the cluster', () => {
  const present = ['a', 'd'].map((name) => ({ name, generation: 1, leaving: false }))
  const input = { ringNames: ['a', 'b', 'c', 'd'], present, confirmedGone: [], replicas: 1 }
  assert.is(new ClusterView(input).quorum(), 'half')
  assert.is(new ClusterView({ ...input, isScaledDown: (name) => name === 'd' }).quorum(), 'few')
})

test('expected members that were never met count for a quorum, but do not make failovers wait', () => {
  const present = ['a', 'b'].map((name) => ({ name, generation: 1, leaving: false }))
  const input = { ringNames: ['a', 'b'], present, confirmedGone: [], replicas: 1 }
  assert.is(new ClusterView({ ...input, expected: ['b', 'c'] }).quorum(), 'most')
  const view = new ClusterView({ ...input, expected: ['c', 'd', 'e'] })
  assert.equal([view.quorum(), view.isMinority, view.allPresent], ['half', false, false])
})

test('all slots have the same number of copies', () => {
  const all = view({ replicas: 2 })
  for (let slot = 0; slot < SLOT_COUNT; slot += 111) assert.is(new Set(all.assignedMembers(slot)).size, 3)
})

test.run()
