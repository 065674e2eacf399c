/**
 * A pod that cannot reach the running cache starts no second one, and this rule causes no outage
 * that needs an operator.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { type Cluster, cluster, type Instance, NODE_GRACE_MS } from '../support/cluster.ts'
import { Disks } from '../support/disks.ts'
import { keysOf, Scene } from '../support/scene.ts'

const test = suite('simulation: no second cache')

const KEYS = keysOf('key-', 100)
const START_WAIT_MS = 30_000
/** The time for a start that waits for nobody, and for a probe. */
const START_MS = 6000

function readyPods(run: Cluster): string[] {
  return [...run.instances.values()].filter(({ node }) => node.ready().ok).map(({ name }) => name)
}

/** Starts a pod that reaches none of the running ones, except `friends`. */
function startApart(run: Cluster, ordinal: number, ...friends: Instance[]): Instance {
  const others = [...run.instances.values()].filter((other) => !friends.includes(other))
  const pod = run.start(`jackdaw-${ordinal}`)
  for (const { host } of others) {
    run.network.cut(host, pod.host)
    run.network.cut(pod.host, host)
  }
  return pod
}

/** Kills all running processes at once, and restarts their containers. */
function restartAll(run: Scene): void {
  const { members } = run
  for (const { name } of members) run.kill(name)
  for (const inPlaceOf of members) run.start(inPlaceOf.name, { inPlaceOf })
}

test('a replaced pod that reaches no ready pod stays unready, says why, and joins when the ports open', () => {
  const errors: string[] = []
  const run = new Scene({ nodes: 3, seed: 1, logger: { ...SILENT, error: (_, message) => errors.push(message) } })
  run.setAll(run.instance('jackdaw-0'), KEYS, 'value')
  run.stopInOrder('jackdaw-2')
  const pod = startApart(run, 2)
  run.clock.advance(120_000)
  assert.is(pod.node.stats().replication.primarySlots, 0)
  assert.match(pod.node.ready().reason, /ready pods jackdaw-0, jackdaw-1.*7946.*7947.*delete those pods/)
  assert.equal(errors, [pod.node.ready().reason])
  run.heal()
  run.untilReady(15_000)
  assert.equal(run.read(pod, KEYS), ['value'])
  run.close()
})

test('a replaced pod that loses the cache during its copy stays unready, and no key is lost', () => {
  const run = new Scene({ nodes: 3, seed: 16 })
  run.setAll(run.instance('jackdaw-0'), KEYS, 'value')
  run.stopInOrder('jackdaw-2')
  const pod = run.start('jackdaw-2')
  run.runUntil(() => pod.node.store.stats().entries > 0, START_MS, 'the first entry', 1)
  run.cutOff([pod], 120_000)
  assert.equal(readyPods(run), ['jackdaw-0', 'jackdaw-1'])
  assert.is(pod.node.stats().replication.primarySlots, 0)
  run.heal()
  assert.equal(run.read(pod, KEYS), ['value'])
  run.close()
})

test('two pods of a store start from their volumes while the third one is cut off and ready', () => {
  const run = new Scene({ nodes: 3, seed: 17, replicas: 2, node: { partition: 'refuse' } }, 'with volumes')
  run.setAll(run.instance('jackdaw-0'), KEYS, 'value')
  run.clock.advance(START_MS)
  run.cutOff([run.instance('jackdaw-0')])
  run.stopInOrder('jackdaw-1', 'jackdaw-2')
  const pod = startApart(run, 2, startApart(run, 1))
  run.untilReady(START_WAIT_MS)
  assert.equal(run.read(pod, KEYS), ['value'])
  run.close()
})

test('a majority of new pods with empty volumes starts no second store', () => {
  const run = new Scene({ nodes: 1, seed: 18, replicas: 2, node: { partition: 'refuse' } }, 'with volumes')
  run.platform.scale(3)
  startApart(run, 2, startApart(run, 1))
  run.clock.advance(700_000)
  assert.equal(readyPods(run), ['jackdaw-0'])
  run.close()
})

test('a majority of new pods waits too, also through a failed probe, until the old pod is deleted', () => {
  const run = new Scene({ nodes: 1, seed: 2 })
  run.platform.scale(3)
  startApart(run, 2, startApart(run, 1))
  run.clock.advance(90_000)
  run.platform.setReady('jackdaw-0', false)
  run.clock.advance(20_000)
  assert.equal(readyPods(run), ['jackdaw-0'])
  run.kill('jackdaw-0')
  run.platform.deleted('jackdaw-0')
  run.untilReady(START_MS)
  run.close()
})

test('a new pod without a list of pods does not start with another new pod, and blames the API', () => {
  const run = new Scene({ nodes: 1, seed: 3 })
  run.platform.scale(3)
  const blind = startApart(run, 2, startApart(run, 1))
  run.platform.disconnect(blind.clock)
  run.clock.advance(90_000)
  assert.equal(readyPods(run), ['jackdaw-0'])
  assert.match(blind.node.ready().reason, 'the Kubernetes API')
  run.close()
})

for (const [gapMs, hasVolumes] of [
  [0, false],
  [15_000, false],
  [0, true],
] as const) {
  test(`with closed ports, one pod becomes ready: ${gapMs} ms between starts, volumes: ${hasVolumes}`, () => {
    const run = cluster({ nodes: 3, seed: 4, node: { maxAbsenceMs: 100_000 } })
    if (hasVolumes) run.watcher = new Disks(4)
    const last = startApart(run, 2)
    startApart(run, 1)
    run.clock.advance(gapMs)
    startApart(run, 0)
    run.clock.advance(1000)
    assert.is(last.node.ready().reason, 'waiting for members that do not answer: jackdaw-0, jackdaw-1')
    run.clock.advance(180_000)
    assert.equal(readyPods(run), ['jackdaw-0'])
    run.kill('jackdaw-0')
    run.clock.advance(180_000)
    assert.equal(readyPods(run), ['jackdaw-1'])
    run.close()
  })
}

test('with closed ports, one pod becomes ready although the API reports the containers late', () => {
  const run = cluster({ nodes: 3, seed: 15 })
  for (const ordinal of [0, 1, 2]) startApart(run, ordinal)
  run.platform.lags = true
  run.clock.advance(START_MS)
  run.platform.lags = false
  run.clock.advance(100_000)
  assert.equal(readyPods(run), ['jackdaw-0'])
  run.close()
})

test('at a first start, the pods that reach a majority serve, and pod 0 waits', () => {
  const run = cluster({ nodes: 3, seed: 5 })
  run.start('jackdaw-0')
  startApart(run, 2, startApart(run, 1))
  run.clock.advance(90_000)
  assert.equal(readyPods(run), ['jackdaw-1', 'jackdaw-2'])
  run.close()
})

test('all processes restart without a delay while the API still calls them ready, and then goes away', () => {
  const run = new Scene({ nodes: 3, seed: 6 })
  for (const { name } of run.members) run.platform.setReady(name, true)
  restartAll(run)
  run.clock.advance(40)
  run.platform.away = true
  run.untilReady(START_MS)
  run.close()
})

test('processes that restart without the API are ready when it returns', () => {
  const run = new Scene({ nodes: 3, seed: 7 })
  run.platform.away = true
  restartAll(run)
  run.clock.advance(60_000)
  run.platform.away = false
  run.untilReady(START_MS)
  run.close()
})

test('a process that the running cache finds needs no API', () => {
  const run = new Scene({ nodes: 3, seed: 8 })
  const inPlaceOf = run.instance('jackdaw-1')
  run.platform.away = true
  run.kill('jackdaw-1')
  run.start('jackdaw-1', { inPlaceOf })
  run.untilReady()
  run.close()
})

test('the ready pod of a lost node does not delay a pod that reaches the cache', () => {
  const run = new Scene({ nodes: 3, seed: 9 })
  run.platform.setReady('jackdaw-0', true)
  run.kill('jackdaw-0', true)
  run.clock.advance(30_000)
  run.stopInOrder('jackdaw-2')
  run.start('jackdaw-2')
  run.untilReady(START_MS)
  run.close()
})

for (const state of ['listed', 'terminating']) {
  test(`all other processes restart while the pod of a lost node stays ${state}`, () => {
    const run = new Scene({ nodes: 3, seed: 10 })
    run.clock.advance(START_MS)
    run.kill('jackdaw-0', true)
    if (state === 'terminating') run.platform.stopping('jackdaw-0')
    restartAll(run)
    run.untilReady((state === 'listed' ? NODE_GRACE_MS : 0) + START_WAIT_MS + START_MS)
    run.close()
  })
}

test('a pending pod 0 delays nobody', () => {
  const run = cluster({ nodes: 3, seed: 11 })
  run.startAll()
  run.kill('jackdaw-0')
  run.platform.failed('jackdaw-0')
  run.untilReady(START_MS)
  run.close()
})

for (const [nodes, waitMs] of [
  [3, START_WAIT_MS],
  [2, 2 * START_WAIT_MS],
] as const) {
  test(`if pod 0 of ${nodes} crashes at each start, the others wait ${waitMs} ms for it`, () => {
    const run = cluster({ nodes, seed: 12 })
    run.startAll()
    run.kill('jackdaw-0')
    for (let ms = 0; ms <= waitMs; ms += START_MS) {
      run.start('jackdaw-0')
      run.kill('jackdaw-0')
      run.clock.advance(START_MS)
    }
    assert.is(readyPods(run).length, nodes - 1)
    run.close()
  })
}

for (const pods of [2, 3]) {
  test(`a single member that stalls again and again while it grows to ${pods} pods keeps its keys`, () => {
    const run = new Scene({ nodes: 1, seed: 14 })
    const first = run.instance('jackdaw-0')
    run.setAll(first, KEYS, 'value')
    run.platform.scale(pods)
    for (let ordinal = 1; ordinal < pods; ordinal++) run.start(`jackdaw-${ordinal}`)
    run.runUntil(() => run.instance('jackdaw-1').node.internals.replication.hasPeerWithSlots, 1000, 'the join', 1)
    for (let stall = 0; stall < 3; stall++) {
      first.clock.pause()
      run.clock.advance(14_000)
      assert.is(run.total('slotsLostTotal'), 0)
      first.clock.resume()
      run.clock.advance(1)
    }
    run.untilAgreed()
    assert.equal(run.read(first, KEYS), ['value'])
    run.close()
  })
}

test('30 pods that start together are not staggered', () => {
  const run = cluster({ nodes: 30, seed: 13 })
  run.startAll()
  run.untilReady(START_MS)
  run.close()
})

test.run()
