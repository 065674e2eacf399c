/**
 * A deleted pod waits while another one is away, and no other stop waits. `chaos/overlaps.ts`
 * checks that this keeps the keys.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { KILL_MARGIN_MS, STOP_NOTICE_MS } from '../../src/node/options.ts'
import { type Cluster, cluster, STOP_TIMEOUT_MS } from '../support/cluster.ts'
import { GRACE_MS } from '../support/platform.ts'
import { Scene } from '../support/scene.ts'
import { StatefulSet } from '../support/stateful-set.ts'
import { ALL_OVERLAPS_FROM, chaos } from './chaos/chaos.ts'

const test = suite('simulation: stop gate')

/** The time in which a member hears from the API, and checks its stop gate. */
const NEWS_MS = 200
/** Twice this time is less than the longest wait. */
const LONG_MS = 14_000

/** The ordinals of the members that have begun to leave. */
function leaving(run: Cluster): number[] {
  const members = [...run.instances.values()].filter(({ node }) => node.leaving)
  return members.map(({ name }) => run.platform.ordinalOf(name)).sort()
}

/** Marks the pods as deleted. Their processes get no signal. */
function remove(run: Cluster, ...ordinals: number[]): void {
  for (const ordinal of ordinals) run.platform.stopping(`jackdaw-${ordinal}`)
  run.clock.advance(NEWS_MS)
}

/** A cluster whose pods are ready according to the API. */
function scene(nodes: number, log: string[] = []): Scene {
  const record = (fields: object, message: string): void => void log.push(`${message} ${JSON.stringify(fields)}`)
  const run = new Scene({ nodes, seed: 1, logger: { ...SILENT, info: record, warn: record } })
  run.clock.advance(5000)
  return run
}

/** Three pods, of which pod 0 is pending and pod 2 waits for it. */
function waiting(log: string[] = []): Scene {
  const run = scene(3, log)
  run.stopInOrder('jackdaw-0')
  run.platform.pending('jackdaw-0', 'pending', 'first')
  remove(run, 2)
  assert.equal(leaving(run), [])
  return run
}

/** A StatefulSet whose pods are all available. */
function statefulSet(nodes: number): [Cluster, StatefulSet] {
  const run = cluster({ nodes, seed: 2 })
  const set = new StatefulSet(run)
  run.runUntil(() => set.isSettled, 2 * LONG_MS, 'the start', 100)
  return [run, set]
}

test('a deleted pod stays ready until the absent pod is ready, and says for whom it waits', () => {
  const log: string[] = []
  const run = waiting(log)
  run.clock.advance(LONG_MS)
  assert.ok(run.instance('jackdaw-2').node.ready().ok)
  assert.is(log.filter((line) => line.includes('other pods are back {"pods":["jackdaw-0"]')).length, 1)
  for (const { node } of run.members) assert.equal(node.waitingPods, [{ name: 'jackdaw-2', waitsFor: ['jackdaw-0'] }])
  run.platform.setReady('jackdaw-0', false)
  run.start('jackdaw-0')
  run.clock.advance(LONG_MS)
  assert.equal(leaving(run), [])
  run.platform.setReady('jackdaw-0', true)
  run.clock.advance(NEWS_MS)
  assert.equal(leaving(run), [2])
  run.close()
})

test('a deleted pod waits for a dead member whose pod still counts as ready', () => {
  const run = scene(3)
  run.kill('jackdaw-0', true)
  run.clock.advance(10_000)
  remove(run, 2)
  assert.ok(run.platform.isReady('jackdaw-0'))
  assert.equal(leaving(run), [])
  run.close()
})

test('the wait ends when the grace period is just enough for the stop', () => {
  const log: string[] = []
  const run = waiting(log)
  run.clock.advance(GRACE_MS - STOP_TIMEOUT_MS - KILL_MARGIN_MS - NEWS_MS)
  assert.equal(leaving(run), [])
  run.clock.advance(NEWS_MS)
  assert.equal(leaving(run), [2])
  assert.match(log.join('\n'), 'although other pods are down {"pods":["jackdaw-0"]}')
  run.close()
})

for (const [event, happen] of Object.entries<(run: Cluster) => void>({
  'all pods are deleted': (run) => remove(run, 0, 1),
  'the pod is scaled down': (run) => run.platform.scale(2),
  'the grace period is shortened': (run) => run.platform.stopping('jackdaw-2', 30_000),
  'the pod is deleted by force': (run) => run.platform.deleted('jackdaw-2'),
})) {
  test(`the wait ends when ${event}`, () => {
    const run = waiting()
    let isStopping = false
    run.instance('jackdaw-2').node.awaitStopGate(() => (isStopping = true))
    assert.not.ok(isStopping)
    happen(run)
    run.clock.advance(NEWS_MS)
    assert.ok(isStopping)
    run.close()
  })
}

test('of two pods that are deleted together, the lower one leaves and the other one waits', () => {
  const run = scene(3)
  remove(run, 2, 1)
  run.clock.advance(LONG_MS)
  assert.equal(leaving(run), [1])
  run.close()
})

test('a pod waits for a higher one that was deleted a moment earlier', () => {
  const run = scene(3)
  const [lower, higher] = [run.instance('jackdaw-0'), run.instance('jackdaw-2')]
  // The news of the leave takes longer than that of the second deletion.
  Object.assign(run.network.options, { minDelayMs: 100, maxDelayMs: 100 })
  run.platform.stopping(higher.name)
  run.runUntil(() => higher.node.leaving, NEWS_MS, 'the first pod to leave', 1)
  run.platform.stopping(lower.name)
  run.clock.advance(LONG_MS)
  assert.equal(leaving(run), [2])
  run.close()
})

test('a deleted pod waits for the end of a scale-down', () => {
  const run = scene(4)
  run.platform.scale(3)
  remove(run, 3, 2)
  run.clock.advance(LONG_MS)
  assert.equal(leaving(run), [3])
  run.stopInOrder('jackdaw-3')
  run.clock.advance(NEWS_MS)
  assert.equal(leaving(run), [2])
  run.close()
})

test('a pod that holds nothing does not wait', () => {
  const run = scene(3)
  run.stopInOrder('jackdaw-0')
  run.stopInOrder('jackdaw-2')
  run.cutOff([run.start('jackdaw-2')], 0)
  remove(run, 2)
  assert.equal(leaving(run), [2])
  run.close()
})

test('a pod that has copies, but is not yet a primary, waits', () => {
  const run = scene(3)
  run.stopInOrder('jackdaw-0')
  run.stopInOrder('jackdaw-2')
  const { node } = run.start('jackdaw-2')
  // The transfer of a slot then takes longer than the news of the deletion.
  Object.assign(run.network.options, { minDelayMs: 100, maxDelayMs: 100 })
  run.runUntil(() => node.stats().replication.inSyncSlots > 0, LONG_MS, 'the first copy', 1)
  remove(run, 2)
  assert.equal([node.stats().replication.primarySlots, leaving(run)], [0, []])
  run.close()
})

test('no pod waits in a plain update', () => {
  const [run, set] = statefulSet(3)
  set.update('second')
  for (const ordinal of [2, 1, 0]) {
    const { name, node } = run.instance(`jackdaw-${ordinal}`)
    const isDeleted = (): boolean => node.discovered.candidates.some((pod) => pod.name === name && pod.stopping)
    run.runUntil(isDeleted, 2 * LONG_MS, `the deletion of ${name}`, 1)
    assert.ok(node.leaving)
  }
  run.close()
})

for (const [nodes, withinMs] of [
  [1, NEWS_MS],
  [2, STOP_NOTICE_MS + NEWS_MS],
  [3, NEWS_MS],
] as const) {
  test(`if all of ${nodes} pods are deleted, all leave before SIGTERM`, () => {
    const [run, set] = statefulSet(nodes)
    for (const name of run.instances.keys()) set.delete(name)
    run.clock.advance(withinMs)
    assert.is(leaving(run).length, nodes)
    run.close()
  })
}

test('an update deletes the second of two pods, which waits until the release is uninstalled', () => {
  const run = cluster({ nodes: 2, seed: 3 })
  for (const name of ['jackdaw-0', 'jackdaw-1']) {
    run.platform.pending(name, name, 'first')
    run.start(name, { uid: name })
  }
  run.platform.revision = 'first'
  run.clock.advance(LONG_MS)
  remove(run, 0)
  remove(run, 1)
  run.platform.revision = 'second'
  run.clock.advance(LONG_MS)
  assert.equal(leaving(run), [0])
  run.platform.revision = undefined
  run.clock.advance(NEWS_MS)
  assert.equal(leaving(run), [0, 1])
  run.close()
})

for (let seed = ALL_OVERLAPS_FROM; seed < ALL_OVERLAPS_FROM + 20; seed++) {
  test(`the overlapping operations of seed ${seed} lose no key`, () => {
    const { plan, story } = chaos(seed)
    assert.is(story.slice(0, 5).join('\n'), '', plan)
  })
}

test.run()
