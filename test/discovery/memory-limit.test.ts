/** The memory limit in the spec of a pod. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { memoryLimitOf } from '../../src/discovery/memory-limit.ts'
import { StatefulSetPods } from '../../src/discovery/statefulset-pods.ts'

const test = suite('memory limit of a pod')

const container = (name: string, memory: unknown): object => ({ name, resources: { limits: { memory } } })

test('all forms of a quantity are read, and anything else is no limit', () => {
  const read = (memory: unknown): number | null => memoryLimitOf([container('cache', memory)])
  assert.equal(['512Mi', '2Gi', '1G', '500k', '129e6', '1024', '1288490188800m'].map(read), [
    2 ** 29,
    2 ** 31,
    1e9,
    5e5,
    129e6,
    1024,
    1_288_490_188,
  ])
  for (const memory of [undefined, '', '0', '-1Gi', '1e99', '1 Gi', {}]) assert.is(read(memory), null)
  for (const containers of [undefined, [], [null], 'text']) assert.is(memoryLimitOf(containers), null)
})

test('the limit of a sidecar does not count', () => {
  assert.is(memoryLimitOf([container('proxy', '1Ki'), container('jackdaw', '2Ki')]), 2048)
  assert.is(memoryLimitOf([container('proxy', '1Ki'), container('cache', '2Ki')]), null)
})

test('a new limit of the own pod changes the snapshot', () => {
  const pods = new StatefulSetPods({ statefulSet: 'cache', selfUid: 'uid', gossipPort: 7946 })
  const metadata = { name: 'cache-0', uid: 'uid', ownerReferences: [{ kind: 'StatefulSet', name: 'cache' }] }
  const pod = (memory: string): object => ({ metadata, spec: { containers: [container('jackdaw', memory)] } })
  pods.statefulSetSeen({ metadata: { name: 'cache' }, spec: { replicas: 1 } })
  pods.podsListed([pod('2Ki')])
  assert.ok(pods.podSeen(pod('1Ki')).changed)
  assert.is(pods.snapshot().candidates[0]?.memoryLimitBytes, 1024)
})

test.run()
