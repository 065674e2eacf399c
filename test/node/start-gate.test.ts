/** Each condition of the start gate. `test/simulation/second-cache.test.ts` has whole starts. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { StartGate } from '../../src/node/start-gate.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { snapshotOf } from './pods.ts'

const test = suite('start gate')

const STARTED_MS = 50_000
const STAGGER_MS = 15_000

interface Facts {
  readonly usesKubernetes?: boolean
  readonly isLoaded?: boolean
  readonly isStore?: boolean
  readonly hasMetCache?: boolean
  readonly hasIncompatibleMember?: boolean
  readonly isStarting?: boolean
  readonly startWaitMs?: number
}

/** The gate of pod 1, which reaches the pods whose word in `pods` contains `reached`. */
function scene(pods: string, facts: Facts = {}) {
  const { usesKubernetes = true, isLoaded = true, hasIncompatibleMember = false, startWaitMs = 30_000 } = facts
  const clock = new FakeClock()
  clock.advance(STARTED_MS)
  let words: string[] = []
  const errors: string[] = []
  const addresses = { gossipAddress: '10.0.0.1:7946', peerAddress: '10.0.0.1:7947' }
  const gate = new StartGate(
    { name: '1', replicas: 1, maxAbsenceMs: 0, startWaitMs, usesKubernetes, ...addresses },
    {
      clock,
      logger: { ...SILENT, error: (_, message) => void errors.push(message) },
      calls: { isOpen: (name) => words[Number(name)]?.includes('reached') === true },
      members: { hasIncompatibleMember },
      isStoreWithVolumes: () => facts.isStore ?? false,
    },
  )
  gate.isStarting = facts.isStarting ?? true
  if (facts.hasMetCache) gate.metCache()
  const report = (next: string, afterMs: number): void => {
    clock.advance(afterMs)
    words = next.split(' ')
    gate.discovered({ ...snapshotOf(next), isLoaded })
    gate.check()
  }
  report(pods, 0)
  return { gate, errors, report }
}

const MET = { hasMetCache: true }

for (const [isClosed, rule, pods, facts] of [
  [true, 'by one unreachable ready pod', 'ready,reached self ready'],
  [false, 'if all ready pods are reached', 'ready,reached self running'],
  [false, 'although its own pod still counts as ready', 'running ready running'],
  [false, 'although a deleted pod is ready', 'ready,deleted self running'],
  [false, 'although a stopped pod is ready', 'ready,pending self pending'],
  [false, 'for a member that has been ready', 'ready self ready', { isStarting: false }],
  [false, 'without Kubernetes', 'ready self ready', { usesKubernetes: false }],
  [true, 'until Kubernetes has responded', 'none self none', { isLoaded: false }],
  [true, 'while the list is older than this process', 'running pending running'],
  [false, 'without a list once the cache was met', 'none self none', { isLoaded: false, ...MET }],
  [true, 'by an incompatible member', 'none self none', { usesKubernetes: false, hasIncompatibleMember: true }],
  [false, 'beside an incompatible member once the cache was met', 'none self', { hasIncompatibleMember: true, ...MET }],
  [false, 'while one ready pod of the cache is still reached', 'ready,reached self ready', MET],
  [true, 'again if no ready pod of the cache is reached', 'reached self ready', MET],
  [false, 'for the majority of a store', 'reached self ready', { isStore: true }],
  [true, 'for half of a store', 'reached self ready running', { isStore: true }],
] as const)
  test(`the gate is ${isClosed ? 'closed' : 'open'} ${rule}`, () =>
    assert.is(scene(pods, facts).gate.isClosed, isClosed))

for (const [rule, pods, expectedMs, facts] of [
  ['a majority starts first', 'running self reached', 0],
  ['the lowest pod of the rest starts next', 'none self running running', STARTED_MS + STAGGER_MS],
  ['a lower unreached pod adds a delay', 'running self running', STARTED_MS + 2 * STAGGER_MS],
  ['a lower reached pod adds no delay', 'reached self running running', STARTED_MS + STAGGER_MS],
  ['a delay is not longer than startWaitMs', 'running self', STARTED_MS + 2000, { startWaitMs: 1000 }],
  ['a member that has met the cache needs no delay', 'running self running', 0, MET],
  ['there are no turns without Kubernetes', 'running self running', 0, { usesKubernetes: false }],
] as const)
  test(rule, () => assert.is(scene(pods, facts).gate.waitsFromMs, expectedMs))

test('the turns count from the first start of the latest pod, or from the last closed gate', () => {
  const { gate, report } = scene('none self running')
  const fromMs = (pods: string): number => {
    report(pods, 1000)
    return gate.waitsFromMs - STARTED_MS
  }
  const restart = ['none self running running', 'none self pending running', 'none self running running']
  assert.equal(restart.map(fromMs), Array(3).fill(1000 + STAGGER_MS))
  assert.equal(['none self ready running', ...restart].map(fromMs), Array(4).fill(4000 + STAGGER_MS))
  assert.is(fromMs('none self reached running'), 4000)
})

test('a gate that is closed for 10 s is logged once each time, with the pods and the ports', () => {
  const { gate, errors, report } = scene('ready self ready')
  const logged = (pods: string, afterMs: number): number => {
    report(pods, afterMs)
    return errors.length
  }
  const closedFor = (): number[] => [9999, 1, 60_000].map((ms) => logged('ready self ready', ms))
  assert.equal(closedFor(), [0, 1, 1])
  assert.match(errors[0] as string, /pods 0, 2, .* 7946 \(UDP and TCP\) and 7947 \(TCP\)/)
  assert.equal([logged('running self running', 1000), gate.describe()], [1, ''])
  assert.equal(closedFor(), [1, 2, 2])
})

test.run()
