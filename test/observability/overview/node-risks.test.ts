/** Which nodes a cluster cannot afford to lose. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeRisksOf } from '../../../src/observability/overview/node-risks.ts'
import { clusterMember } from '../../support/fake-topology.ts'

const test = suite('monitoring: node risks')

const CACHE = { needsMajority: false, needsReplica: false }
const STORE = { needsMajority: true, needsReplica: true }

/**
 * `nodes` has a letter for the node of each pod, `-` for a stopped pod and `?` for an unknown node.
 * Each of `slots` lists the pods with a copy, the primary first. The pod `behind` is not in sync.
 */
function risks(rules: typeof CACHE, nodes: string, slots: readonly string[], behind = ''): string[] {
  const pods = [...nodes].map((node, i) => ({ name: String(i), ...(node === '?' ? {} : { node }) }))
  const members = pods.map(({ name, node }) => clusterMember(name, { state: node === '-' ? 'left' : 'alive' }))
  const ranges = slots.map(([owner = '', ...replicas], slot) => {
    const copies = replicas.map((name) => ({ name, complete: name !== behind }))
    return { from: slot, to: slot, owner, minorityTerm: false, copies }
  })
  const layout = { ...rules, pods, wantedPods: pods.length }
  return nodeRisksOf(layout, members, ranges).map(({ node, effect }) => `${node} ${effect}`)
}

test('a pod on each node, a single pod and unknown nodes are no risk', () => {
  assert.equal(risks(CACHE, 'abc', ['01', '12', '20']), [])
  assert.equal(risks(STORE, 'abc', ['012']), [])
  assert.equal(risks(STORE, 'a', ['0']), [])
  assert.equal(risks(STORE, '???', ['012']), [])
})

test('keys are at risk if a shared node has all their complete copies', () => {
  assert.equal(risks(CACHE, 'abb', ['01', '12']), ['b keys'])
  assert.equal(risks(CACHE, 'aabb', ['02', '31']), [])
  assert.equal(risks(CACHE, 'abb', ['120']), [])
  assert.equal(risks(CACHE, 'abb', ['120'], '0'), ['b keys'])
  assert.equal(risks(STORE, 'aaa', ['012']), ['a keys'])
})

test('writes are at risk without a majority, a replica, or all copies but one', () => {
  assert.equal(risks(STORE, 'abb', ['012']), ['b writes'])
  assert.equal(risks(STORE, 'ab-', ['01']), ['a writes', 'b writes'])
  assert.equal(risks(STORE, 'abcc', ['012']), ['c writes'])
  assert.equal(risks(STORE, 'aabcd', ['012']), ['a writes'])
  assert.equal(risks(STORE, 'aabcd', ['023']), [])
  assert.equal(risks({ ...CACHE, needsReplica: true }, 'abb', ['012']), ['b writes'])
})

test.run()
