/**
 * The link between a primary and its replica is cut, and later the primary crashes. The replica has
 * missed writes, so its copy does not take over: after 3 s, a crash brings no old value back.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Op, type Operation } from '../../src/cache/operation.ts'
import { SetCommand, writeString } from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, type Instance } from '../support/cluster.ts'
import { ask, deleteOf, getOf, operationOf, setOf, type Told } from '../support/operations.ts'

const test = suite('simulation: a silent replica')

const UNDONE_MS = 3000
/** Enough for changes of the set to be streamed as deltas. */
const MEMBERS = 1000

/** The keys of one slot, whose primary has lost its link to the replica. */
class Scene {
  readonly run: Cluster
  readonly primary: Instance
  readonly replica: Instance
  readonly others: Instance[]

  /** `stepMs`: a step of all wall clocks before the link breaks. */
  constructor(nodes: number, stepMs: number = 0) {
    this.run = cluster({ nodes, seed: 1 })
    this.run.startAll()
    this.run.untilReady()
    for (const name of this.run.instances.keys()) this.run.setWallOffset(name, stepMs)
    this.run.clock.advance(stepMs === 0 ? 7000 : 45_000)
    const instances = [...this.run.instances.values()]
    const slot = slotOf(Buffer.from('{slot}'))
    const copies = instances.filter(({ node }) => node.internals.replication.isInSync(slot))
    this.primary = copies.find(({ node }) => node.isPrimary(slot)) as Instance
    this.replica = copies.find(({ node }) => !node.isPrimary(slot)) as Instance
    this.others = instances.filter((instance) => !copies.includes(instance))
    for (const key of ['kept', 'replaced', 'deleted']) this.execute(setOf(`{slot}${key}`, 'old', { ack: AckMode.All }))
    this.execute(addOf(Array.from({ length: MEMBERS }, (_, i) => `member-${i}`)))
    this.run.clock.advance(100)
    this.run.network.cut(this.primary.host, this.replica.host)
    this.run.network.cut(this.replica.host, this.primary.host)
    this.execute(setOf('{slot}replaced', 'new'))
    this.execute(deleteOf('{slot}deleted'))
    this.execute(addOf(['new']))
  }

  execute(operation: Operation, at: Instance = this.primary): Told {
    const asked = ask(at.node.cache, operation)
    this.run.runUntil(() => asked.state !== 'pending', 10_000, 'the response', 1)
    assert.is(asked.state, 'done')
    return asked.told as Told
  }

  /** The other members that have entries of the slot. */
  substitutes(): Instance[] {
    return this.others.filter(({ node }) => node.internals.store.slotEntries(slotOf(Buffer.from('{slot}'))) > 0)
  }

  /** Kills the primary. No complete copy is current, so the earlier keys must be missing. */
  assertCrashRestoresNothing(): void {
    this.run.kill(this.primary.name)
    for (const key of ['replaced', 'deleted', 'kept', 'set'])
      assert.is(this.execute(getOf(`{slot}${key}`), this.replica).entry, null, key)
    assert.ok([...this.run.instances.values()].some(({ node }) => node.stats().replication.slotsLostTotal > 0))
    this.run.close()
  }

  /** Kills the primary. The first reads after the failover must find all writes. */
  assertCrashUndoesNothing(): void {
    this.run.kill(this.primary.name)
    const read = (key: string): string | undefined => this.execute(getOf(`{slot}${key}`), this.replica).entry?.value
    assert.equal(['replaced', 'deleted', 'kept'].map(read), ['new', undefined, 'old'])
    const length = operationOf(Op.ReadCollection, '{slot}set', Buffer.of(SetCommand.Length))
    assert.is(this.execute(length, this.replica).count, MEMBERS + 1)
    for (const { node } of this.run.instances.values()) assert.is(node.stats().replication.slotsLostTotal, 0)
    this.run.close()
  }
}

function addOf(members: readonly string[]): Operation {
  const command = new ByteWriter().u8(SetCommand.Add)
  for (const member of members) writeString(command, Buffer.from(member))
  return operationOf(Op.WriteCollection, '{slot}set', command.view())
}

// The replica still takes its copy for in sync, and no longer does.
for (const ms of [UNDONE_MS, 15_000]) {
  test(`a crash ${ms / 1000} s after the link to the replica broke brings no old value back`, () => {
    const scene = new Scene(3)
    scene.run.clock.advance(ms)
    scene.assertCrashRestoresNothing()
  })
}

test('after a step back of all clocks, the silent replica still counts as behind', () => {
  const scene = new Scene(3, -3_600_000)
  scene.run.clock.advance(UNDONE_MS)
  scene.assertCrashRestoresNothing()
})

test('a crash undoes no write after the silent replica has been replaced', () => {
  const scene = new Scene(3)
  scene.run.clock.advance(35_000)
  scene.assertCrashUndoesNothing()
})

test('a substitute gets only new writes, confirms them, and deletes them when the link has healed', () => {
  const scene = new Scene(3)
  const { run, primary } = scene
  const before = primary.node.stats().replication.snapshotEntriesTotal
  run.clock.advance(UNDONE_MS)
  scene.execute(setOf('{slot}confirmed', 'new', { ack: AckMode.Replica }))
  assert.is(scene.substitutes()[0]?.node.internals.store.stats().entries, 1)
  assert.is(primary.node.stats().replication.snapshotEntriesTotal, before)
  run.network.joinAll()
  run.runUntil(() => scene.substitutes().length === 0, 30_000, 'the temporary copy to be deleted', 100)
  scene.assertCrashUndoesNothing()
})

test('a member that is leaving shows that the silent replica is behind, if there is no other', () => {
  const scene = new Scene(3)
  for (const { node } of scene.others) node.leave(false)
  scene.run.clock.advance(UNDONE_MS)
  scene.assertCrashRestoresNothing()
})

test('if the substitute stops, the next member shows that the silent replica is behind', () => {
  const scene = new Scene(5)
  scene.run.clock.advance(UNDONE_MS)
  scene.execute(setOf('{slot}confirmed', 'new', { ack: AckMode.Replica }))
  const [substitute] = scene.substitutes() as [Instance]
  let isStopped = false
  scene.run.stop(substitute.name, () => {
    isStopped = true
  })
  scene.run.runUntil(() => isStopped, 10_000, 'the substitute to stop')
  scene.run.start(substitute.name)
  scene.run.clock.advance(UNDONE_MS)
  scene.assertCrashRestoresNothing()
})

test('a write that only a temporary replica has confirmed survives, also if that replica was released', () => {
  const run = cluster({ nodes: 3, seed: 1 })
  run.startAll()
  run.untilReady()
  run.clock.advance(7000)
  const slot = slotOf(Buffer.from('key'))
  const isInSync = ({ node }: Instance): boolean => node.internals.replication.isInSync(slot)
  const instances = [...run.instances.values()]
  const primary = instances.find(({ node }) => node.isPrimary(slot)) as Instance
  const { name } = instances.find((instance) => instance !== primary && isInSync(instance)) as Instance
  run.kill(name)
  run.clock.advance(4000)
  const replica = run.start(name)
  run.runUntil(() => isInSync(replica), 10_000, 'the replica to be in sync', 1)
  run.clock.advance(100)
  run.network.cut(primary.host, replica.host)
  run.network.cut(replica.host, primary.host)
  const written = ask(primary.node.cache, setOf('key', 'confirmed', { ack: AckMode.Replica }))
  run.clock.advance(1500)
  assert.is(written.state, 'done')
  run.kill(primary.name)
  run.clock.advance(5000)
  const read = ask(replica.node.cache, getOf('key'))
  run.runUntil(() => read.state !== 'pending', 10_000, 'the response')
  assert.is(read.told?.entry?.value, 'confirmed')
  run.close()
})

test('a former replica brings no old value back if both copies are lost soon after its release', () => {
  const run = cluster({ nodes: 3, seed: 1 })
  run.startAll()
  run.untilReady()
  run.clock.advance(7000)
  const slot = slotOf(Buffer.from('key'))
  const isInSync = ({ node }: Instance): boolean => node.internals.replication.isInSync(slot)
  const instances = [...run.instances.values()]
  const primary = instances.find(({ node }) => node.isPrimary(slot)) as Instance
  const former = instances.find((instance) => !isInSync(instance)) as Instance
  const { name } = instances.find((instance) => instance !== primary && instance !== former) as Instance
  ask(primary.node.cache, setOf('key', 'old'))
  run.kill(name)
  run.runUntil(() => isInSync(former), 60_000, 'the third member to have a copy', 100)
  run.start(name)
  run.runUntil(() => !isInSync(former), 60_000, 'the third member to be released', 1)
  const written = ask(primary.node.cache, setOf('key', 'new', { ack: AckMode.Replica }))
  run.clock.advance(100)
  assert.is(written.state, 'done')
  run.kill(primary.name)
  run.kill(name)
  run.clock.advance(15_000)
  const read = ask(former.node.cache, getOf('key'))
  run.runUntil(() => read.state !== 'pending', 10_000, 'the response')
  assert.is(read.state, 'done')
  assert.is(read.told?.entry?.value, undefined)
  run.close()
})

test('if the backlog of the silent replica overflows, another member gets the whole slot', () => {
  const scene = new Scene(3)
  const large = Buffer.alloc(1024 * 1024)
  for (let i = 0; i < 70; i++) scene.execute(setOf('{slot}large', large))
  scene.run.clock.advance(5000)
  scene.assertCrashUndoesNothing()
})

test.run()
