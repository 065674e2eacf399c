/** The Service of the primary selects one pod, and always at least one. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import { ServiceLabel, type ServiceLabelParts } from '../../src/node/service-label.ts'
import { snapshotOf } from '../node/pods.ts'
import { type Cluster, cluster } from '../support/cluster.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('simulation: the label of the primary')

function scenario(name: string, play: (run: Cluster, primary: () => string) => void): void {
  test(name, () => {
    const run = cluster({ nodes: 3, seed: 1, node: { unshardedDatabases: 1 } })
    run.platform.allowsLabels = run.platform.hasPrimaryLabel = true
    run.startAll()
    run.untilReady()
    run.clock.advance(10_000)
    const primary = (): string => run.instances.values().find(({ node }) => node.isPrimary(UNSHARDED_SLOT))?.name ?? ''
    assert.equal(run.platform.primaryPods(), [primary()])
    play(run, primary)
    run.close()
  })
}

scenario('the Service has a pod throughout a rolling update, and the primary stays afterwards', (run, primary) => {
  let isRolled = false
  run.roll(() => {
    isRolled = true
  })
  const look = (): boolean => {
    assert.not.equal(run.platform.primaryPods(), [])
    return isRolled
  }
  run.runUntil(look, 300_000, 'the update')
  const after = primary()
  run.clock.advance(60_000)
  assert.equal([primary(), run.platform.primaryPods()], [after, [after]])
})

scenario('a deleted pod that becomes the primary while it waits for other pods joins the Service', (run, primary) => {
  const first = primary()
  // Both other pods wait for the unready pod, so either successor is deleted.
  run.platform.setReady(first, false)
  run.clock.advance(1000)
  for (const name of run.instances.keys()) if (name !== first) run.platform.stopping(name)
  run.clock.advance(1000)
  run.kill(first, true)
  run.clock.advance(4500)
  assert.ok(run.platform.primaryPods().includes(primary()))
})

scenario('the successor of a deleted primary does not remove the label of that pod', (run, primary) => {
  const deleted = primary()
  run.platform.stopping(deleted)
  run.clock.advance(4500)
  assert.equal(run.platform.primaryPods().sort(), [deleted, primary()].sort())
})

scenario('a killed primary is replaced in the Service, and does not return to it', (run, primary) => {
  const killed = run.instance(primary())
  run.kill(killed.name, true)
  run.clock.advance(4500)
  const successor = primary()
  assert.equal(run.platform.primaryPods(), [successor])
  run.start(killed.name, { inPlaceOf: killed })
  run.clock.advance(60_000)
  assert.equal([primary(), run.platform.primaryPods()], [successor, [successor]])
})

scenario('other pods keep the label until the pod of the primary is ready', (run, primary) => {
  const other = [...run.instances.keys()].find((name) => name !== primary()) as string
  run.platform.setReady(primary(), false)
  run.kill(other)
  run.start(other)
  run.clock.advance(10_000)
  assert.equal(run.platform.primaryPods().sort(), [other, primary()].sort())
  run.platform.setReady(primary(), true)
  run.clock.advance(1500)
  assert.equal(run.platform.primaryPods(), [primary()])
})

scenario('the label follows a failover without the API when the API is back', (run, primary) => {
  run.platform.away = true
  run.kill(primary(), true)
  run.clock.advance(15_000)
  run.platform.away = false
  run.clock.advance(4000)
  assert.equal(run.platform.primaryPods(), [primary()])
})

for (const [rule, own, other, state, expected] of [
  ['removes the label of another pod', {}, {}, 'alive', ['1 primary false']],
  ['removes no label twice', {}, { lacksPrimaryLabel: true }, 'alive', []],
  ['leaves the label to a member that is out of reach', {}, {}, 'suspect', []],
  ['sets its own label first', { lacksPrimaryLabel: true }, {}, 'alive', ['0 primary true']],
  ['returns to the Service first', { lacksLabel: true }, {}, 'alive', ['0 service true']],
  ['does not return to the Service if it is deleted', { lacksLabel: true, stopping: true }, {}, 'alive', []],
] as const)
  test(`the primary ${rule}`, () => {
    const changes: string[] = []
    const member = (name: string) => ({ name, state: name === '0' ? 'alive' : state, meta: { uid: name } })
    const set = ({ name }: { name: string }, ...change: unknown[]) => changes.push(`${name} ${change[0]} ${change[1]}`)
    const label = new ServiceLabel({
      ...{ clock: new FakeClock(), logger: SILENT, calls: { handle() {} }, isPrimary: () => true },
      ...{ membership: { self: () => member('0'), member }, labels: { hasPrimary: true, set } },
    } as unknown as ServiceLabelParts)
    const snapshot = snapshotOf('ready ready')
    label.discovered({
      ...snapshot,
      candidates: snapshot.candidates.map((pod, i) => ({ ...pod, ...(i ? other : own) })),
    })
    label.review()
    assert.equal(changes, expected)
  })

test.run()
