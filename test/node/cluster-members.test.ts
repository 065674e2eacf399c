/** The members that a node expects. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Member, Swim } from '../../src/membership/index.ts'
import { ClusterMembers } from '../../src/node/cluster-members.ts'
import type { FeatureLevel } from '../../src/node/feature-level.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('cluster members')

test('a member starts alone only when its view includes the result of discovery', () => {
  const self = { name: 'a', generation: 1, meta: { zone: '' } }
  const membership = { self: () => self, members: () => [], member: () => undefined, disagreement: null }
  const options = { name: 'a', replicas: 1, startWaitMs: 1000, maxAbsenceMs: 0, usesKubernetes: false }
  const members = new ClusterMembers(options, new FakeClock(), membership as unknown as Swim, () => false)
  members.refreshView(false, {} as FeatureLevel)
  members.discovered({ candidates: [], wanted: [], isLoaded: true })
  assert.equal([members.view.size, members.mayStartAlone()], [2, false])
  members.refreshView(false, {} as FeatureLevel)
  assert.equal([members.view.size, members.mayStartAlone()], [1, true])
})

test('a member with other keys counts as incompatible only without Kubernetes, and prevents a start alone', () => {
  for (const [disagreement, usesKubernetes, isIncompatible] of [
    [null, false, false],
    ['keys', false, true],
    ['keys', true, false],
    ['sharding', true, true],
  ] as const) {
    const self = { name: 'a', generation: 1, meta: { zone: '' } }
    const membership = { self: () => self, members: () => [], member: () => undefined, disagreement }
    const options = { name: 'a', replicas: 1, startWaitMs: 1000, maxAbsenceMs: 0, usesKubernetes }
    const members = new ClusterMembers(options, new FakeClock(), membership as unknown as Swim, () => false)
    members.discovered({ candidates: [], wanted: ['a'], isLoaded: true })
    members.refreshView(false, {} as FeatureLevel)
    assert.equal([members.hasIncompatibleMember, members.mayStartAlone()], [isIncompatible, !isIncompatible])
  }
})

test('a static seed is expected after a stop, but not after it was decommissioned', () => {
  const options = { name: 'a', replicas: 1, startWaitMs: 1000, maxAbsenceMs: 0, usesKubernetes: false }
  const members = new ClusterMembers(options, new FakeClock(), { members: () => [] } as unknown as Swim, () => false)
  members.discovered({ candidates: [], wanted: ['a', 'b', 'c'], isLoaded: true })
  for (const name of ['b', 'c'])
    members.memberDown({ name, state: 'left', meta: { decommissioned: name === 'c' } } as Member)
  assert.equal(members.expected(), ['a', 'b'])
  members.memberUp('c', false)
  assert.equal(members.expected(), ['a', 'b', 'c'])
})

test.run()
