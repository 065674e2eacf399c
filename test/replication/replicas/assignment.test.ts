/**
 * Replica assignment: the cached assignment of each slot follows the cluster view and the open
 * sessions.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AtomicUnit } from '../../../src/model/atomic-unit.ts'
import { HybridClock } from '../../../src/model/hybrid-clock.ts'
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { AssignmentCache } from '../../../src/replication/replicas/assignment.ts'
import { ReplicationSender } from '../../../src/replication/stream/sender.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { IGNORED_EVENTS, peer } from '../fakes.ts'

const test = suite('replica assignment')

const NAMES = ['a', 'b', 'c', 'd', 'me']

class Scene {
  readonly sessions = new Map<string, ReplicationSender>()
  readonly assignments = new AssignmentCache({ self: () => peer('me'), view: () => this.view }, this.sessions)
  view = viewOf([])

  constructor(...names: string[]) {
    for (const name of names) this.meet(name)
  }

  meet(name: string): ReplicationSender {
    const clock = new FakeClock()
    const session = new ReplicationSender(peer(name), clock, new HybridClock(clock), new AtomicUnit(), IGNORED_EVENTS)
    this.sessions.set(name, session)
    this.assignments.sendersChanged()
    return session
  }

  /** Checks the cached assignment of every seventh slot against the view. */
  check(unreachable: ReadonlySet<string> = new Set()): void {
    const { view } = this
    const met = (names: readonly string[]): string[] => names.filter((name) => this.sessions.has(name))
    const namesOf = (list: readonly ReplicationSender[]): string[] => list.map((sender) => sender.peer.name)
    for (let slot = 0; slot < SLOT_COUNT; slot += 7) {
      const assignment = this.assignments.of(slot)
      const assigned = view.assignedMembers(slot, unreachable)
      const others = assigned.filter((name) => name !== 'me')
      assert.equal(namesOf(assignment.replicas), met(view.replicaMembers(slot, 'me', unreachable)))
      const staying = met(others).filter((name) => view.isAvailable(name))
      assert.equal(namesOf(assignment.assignedReplicas), staying)
      assert.is(assignment.isFullyAssigned, assigned.length === view.copyCount && staying.length === others.length)
      assert.is(
        assignment.preferredOwner,
        view.firstAvailable(slot, () => true),
      )
    }
  }
}

function viewOf(leaving: readonly string[], replicas: number = 1): ClusterView {
  return new ClusterView({
    ringNames: NAMES,
    present: NAMES.map((name) => ({ name, generation: 1, leaving: leaving.includes(name) })),
    confirmedGone: [],
    replicas,
  })
}

for (const replicas of [0, 1, 2]) {
  test(`with ${replicas} replicas, the assignment of every slot follows the view`, () => {
    const scene = new Scene('a', 'b', 'c', 'd')
    for (const leaving of [[], ['a'], ['me'], ['b', 'c'], NAMES]) {
      scene.view = viewOf(leaving, replicas)
      scene.check()
    }
  })
}

test('the assignment follows sessions that open and close, and unreachable members', () => {
  const scene = new Scene('a', 'b')
  scene.check()
  scene.meet('c')
  scene.check()
  scene.sessions.delete('a')
  scene.assignments.sendersChanged()
  scene.check()
  const unreachable = new Set(['b'])
  scene.assignments.excludeUnreachable(unreachable)
  scene.check(unreachable)
})

test.run()
