/** Every way in which a write reaches its primary, with every delay of the write gate. */
import { noClaim } from '../../../src/cache/locks/primary/locked-keys.ts'
import { NO_BYTES } from '../../../src/lib/bytes.ts'
import { Outlet } from '../../../src/model/reply-gate.ts'
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Execute } from '../../../src/cache/cache.ts'
import type { ClusterCache } from '../../../src/cache/cluster-cache.ts'
import { type Waiter, type Write, writeOf, writeOfFunction } from '../../../src/cache/execute/write-gate.ts'
import { OwnCalls } from '../../../src/cache/locks/own-calls.ts'
import { CommitRecords } from '../../../src/cache/locks/primary/commit-records.ts'
import { CopyServer } from '../../../src/cache/locks/primary/copy-server.ts'
import { LockTable } from '../../../src/cache/locks/primary/lock-table.ts'
import { LockedKeys } from '../../../src/cache/locks/primary/locked-keys.ts'
import { LockedWrites } from '../../../src/cache/locks/primary/locked-writes.ts'
import { AckMode, IS_OPERATION, Op, type Operation, OperationBatch } from '../../../src/cache/operation.ts'
import { DISK_CHECK_MS, LOCK_MS, MAX_QUEUED, MAX_QUEUED_BYTES, REPLICA_CHECK_MS } from '../../../src/cache/options.ts'
import { LOCK, UNLOCK } from '../../../src/cache/remote/lock-calls.ts'
import type { RequestRouter } from '../../../src/cache/remote/request-router.ts'
import { CallKind } from '../../../src/generated/peer.ts'
import { Delta } from '../../../src/model/delta.ts'
import { Entry } from '../../../src/model/entry.ts'
import { slotOf } from '../../../src/model/slot.ts'
import type { StoreLog } from '../../../src/model/store-log.ts'
import { MAKE_SPACE_BYTES } from '../../../src/store/index.ts'
import { BusyClock } from '../../support/busy-clock.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { ask, deleteOf, getOf, operationOf, setOf } from '../../support/operations.ts'
import { CacheCluster, TIMEOUT_MS } from '../cache-cluster.ts'
import { FakeMember, FakeNetwork, gateOf } from '../fakes.ts'

const test = suite('write gate')

const ONE_SLOT = ['{k}1', '{k}2']
const TWO_SLOTS = ['{k}1', '{l}2']

type Delay = 'the disk' | 'memory' | 'a new replica'
type Send = (scene: Scene, done: (error: { readonly code: string } | null) => void) => void

/** `b` is the primary of all slots, and its writes have one delay until `end` is called. */
class Scene extends CacheCluster {
  readonly primary = this.member('b')
  readonly log = { admission: 'accept' }
  readonly results: string[] = []
  value = 'v'
  ack: AckMode = AckMode.Local

  constructor(delay: Delay) {
    super(['a', 'b'], {}, 2 * MAKE_SPACE_BYTES)
    const { primary } = this
    this.owners.fill('b')
    this.settle()
    primary.store.log = Object.assign(this.log, {
      applied() {},
      outlet: new Outlet(0, () => {}),
    }) as unknown as StoreLog
    primary.canAcknowledge = () => true
    primary.waitForAck = (_slot, _all, _timeoutMs, done) => done(true)
    for (const cache of this.caches.values())
      cache.handleAtomic((_request, keys, execute) => {
        this.run(keys.map(String), execute)
        return Buffer.of()
      })
    if (delay === 'the disk') this.log.admission = 'wait'
    else if (delay === 'memory') {
      this.value = 'v'.repeat(MAKE_SPACE_BYTES)
      primary.makeSpaceInCopies = () => !primary.hasCongestedReplica
      primary.hasCongestedReplica = true
    } else {
      this.ack = AckMode.Replica
      primary.needsNewCopy = () => true
      primary.newCopiesTake = () => false
    }
  }

  get written(): string[] {
    return this.primary.written.map(({ key }) => key)
  }

  end(): void {
    this.log.admission = 'accept'
    this.primary.hasCongestedReplica = false
    this.primary.newCopiesTake = () => true
  }

  at(name: string): ClusterCache {
    return this.caches.get(name) as ClusterCache
  }

  send(write: Send): void {
    write(this, (error) => this.results.push(error?.code ?? 'OK'))
  }

  append(key: string): Operation {
    return operationOf(Op.Append, key, this.value, { ack: this.ack })
  }

  run(keys: readonly string[], execute: Execute): void {
    for (const key of keys) execute(this.append(key))
  }
}

const command =
  (via: string, key: string = 'k'): Send =>
  (scene, done) =>
    scene.at(via).execute(scene.append(key), (error, _) => done(error))

const transaction =
  (via: string, keys: readonly string[], isPipelined: boolean = false): Send =>
  (scene, done) => {
    const list = keys.map((key) => scene.append(key))
    scene.at(via).transact(list, () => {}, done, isPipelined ? unitOf(scene) : undefined)
  }

const script =
  (via: string, keys: readonly string[], isPipelined: boolean = false): Send =>
  (scene, done) => {
    const { ack, value } = scene
    const fields = { stores: true, ack, bytes: value.length, requester: null, origin: '', onResult() {}, done }
    const run = (execute: Execute): void => scene.run(keys, execute)
    const request = { ...fields, keys: keys.map((key) => Buffer.from(key)), run, encode: () => Buffer.from(value) }
    scene.at(via).atomically(request, isPipelined ? unitOf(scene) : undefined)
  }

function unitOf({ ack }: Scene) {
  return { slot: slotOf(Buffer.from('k')), bytes: 1, writes: true, ack, account: {}, batch: 0 }
}

const ENTRIES: Readonly<Record<string, Send>> = {
  'a command': command('b'),
  'a forwarded command': command('a'),
  ...Object.fromEntries(
    Object.entries({ transaction, script }).flatMap(([name, unit]) => [
      [`a ${name}`, unit('b', ONE_SLOT)],
      [`a forwarded ${name}`, unit('a', ONE_SLOT)],
      [`a ${name} in a forwarded batch`, unit('a', ONE_SLOT, true)],
      [`a ${name} on two slots`, unit('b', TWO_SLOTS)],
      [`a ${name} on two slots of another member`, unit('a', TWO_SLOTS)],
    ]),
  ),
}

for (const delay of ['the disk', 'memory', 'a new replica'] as const)
  for (const [name, write] of Object.entries(ENTRIES))
    test(`${name} waits for ${delay}, and a read does not`, () => {
      const scene = new Scene(delay)
      scene.send(write)
      scene.clock.advance(100)
      assert.equal([scene.written, scene.results], [[], []])
      // Only the commit shows a primary how large the writes of another member are.
      assert.is(scene.primary.hasLockedSlots, delay === 'memory' && name.endsWith('another member'))
      assert.is(ask(scene.cache('b'), getOf('other')).state, 'done')
      scene.end()
      scene.clock.advance(100)
      assert.equal([scene.written.length, scene.results], [name.endsWith('command') ? 1 : 2, ['OK']])
    })

// A write that needs a replica is never part of a command batch.
for (const delay of ['the disk', 'memory'] as const)
  for (const kind of ['SET', 'MSET', 'operation'])
    test(`a command batch stops at its ${kind} that must wait for ${delay}`, () => {
      const scene = new Scene(delay)
      const batch = Object.assign(new OperationBatch(), { count: 1, isUnit: kind === 'MSET' })
      batch.buffer = Buffer.from(`k${scene.value}`)
      batch.keyEnd[0] = 1
      batch.valueStart[0] = kind === 'operation' ? IS_OPERATION : 1
      batch.valueEnd[0] = batch.buffer.length
      batch.operations[0] = scene.append('k')
      const executed = scene.at('b').executeBatch(batch, { bulk() {}, nil() {}, ok() {} }, () => {})
      assert.equal([executed, scene.written], [0, []])
    })

for (const [name, write] of Object.entries(ENTRIES))
  test(`${name} fails without an effect if a new replica never takes its values`, () => {
    const scene = new Scene('a new replica')
    scene.send(write)
    scene.clock.advance(2 * TIMEOUT_MS)
    assert.equal([scene.written, scene.results], [[], ['TRY_AGAIN']])
  })

for (const [name, write] of Object.entries(ENTRIES))
  test(`if another replica is in sync, ${name} waits for a new one only with ack=all`, () => {
    const results = [AckMode.Replica, AckMode.All].map((ack) => {
      const scene = Object.assign(new Scene('a new replica'), { ack })
      scene.primary.needsNewCopy = (_slot, all) => all
      scene.send(write)
      scene.clock.advance(100)
      return scene.results
    })
    assert.equal(results, [['OK'], []])
  })

for (const [name, write] of Object.entries(ENTRIES))
  test(`${name} is executed by the new primary if its slots move while it waits`, () => {
    const scene = new Scene('the disk')
    scene.send(write)
    scene.clock.advance(100)
    scene.owners.fill('a')
    scene.settle()
    scene.end()
    scene.clock.advance(TIMEOUT_MS)
    assert.equal([scene.written, scene.results], [[], ['OK']])
    assert.is(scene.member('a').written.length, name.endsWith('command') ? 1 : 2)
  })

for (const [name, write] of Object.entries(ENTRIES))
  test(`${name} waits for the disk beyond its timeout only if its client is at the primary`, () => {
    const scene = new Scene('the disk')
    scene.send(write)
    scene.clock.advance(2 * TIMEOUT_MS)
    scene.end()
    scene.clock.advance(100)
    const isRemote = /forwarded|another member/.test(name)
    assert.equal([scene.written.length === 0, scene.results], [isRemote, [isRemote ? 'TRY_AGAIN' : 'OK']])
  })

test('a transaction that needs a replica is refused if one of the slots of a primary has none', () => {
  const scene = new Scene('a new replica')
  scene.end()
  scene.primary.canAcknowledge = (slot) => slot === slotOf(Buffer.from('k'))
  scene.send(transaction('a', TWO_SLOTS))
  scene.clock.advance(100)
  assert.equal([scene.written, scene.results], [[], ['NO_REPLICAS']])
})

test('the wait for the disk does not use up the time in which a write can reach a new primary', () => {
  const scene = new Scene('the disk')
  scene.send(command('b'))
  scene.clock.advance(2 * TIMEOUT_MS)
  scene.owners.fill('a')
  scene.settle()
  scene.end()
  scene.clock.advance(100)
  assert.equal([scene.member('a').written.length, scene.results], [1, ['OK']])
})

test('when the disk has caught up, writes begin in their order, with or without locks', () => {
  const scene = new Scene('the disk')
  for (const write of [command('b', '1'), transaction('a', ['2', '3']), command('b', '4')]) {
    scene.send(write)
    scene.clock.advance(5)
  }
  const locked: string[][] = []
  const { lockSlots } = scene.primary
  scene.primary.lockSlots = (slots) => {
    locked.push(scene.written)
    lockSlots.call(scene.primary, slots)
  }
  scene.end()
  scene.send(command('b', '5'))
  scene.clock.advance(100)
  assert.equal([locked, scene.written], [[['1']], ['1', '4', '5', '2', '3']])
})

for (const delay of ['the disk', 'memory', 'a new replica'] as const)
  test(`a commit is applied although the wait for ${delay} begins after its lock and never ends`, () => {
    const scene = new Scene(delay)
    const { log, primary } = scene
    const [{ admission }, { hasCongestedReplica, newCopiesTake }] = [log, primary]
    scene.end()
    scene.send(transaction('a', TWO_SLOTS))
    scene.clock.runUntilTrue(() => scene.network.log.includes(`a>b ${CallKind.UNLOCK}`), 100, 'the commit', 1)
    log.admission = admission
    Object.assign(primary, { hasCongestedReplica, newCopiesTake, makeSpaceInCopies: () => true })
    scene.clock.advance(100)
    assert.equal(scene.results, delay === 'the disk' ? ['OK'] : [])
    scene.clock.advance(LOCK_MS)
    assert.equal([scene.written, scene.results, primary.hasLockedSlots], [TWO_SLOTS, ['OK'], false])
    const locks = scene.network.log.filter((call) => call.endsWith(` ${CallKind.LOCK}`))
    assert.is(locks.length, 1, 'the transaction has not started again')
  })

/** A gate without a cache. Its disk is in the state `admission`. */
function gateScene(admission: StoreLog['admission'] = 'accept', clock: FakeClock = new FakeClock()) {
  const member = new FakeMember('a', new FakeNetwork(clock))
  const log = { admission }
  member.store.log = log as StoreLog
  const gate = gateOf(member.context())
  const events: string[] = []
  const wait = (changes: Partial<Write> = {}, deadlineMs: number = TIMEOUT_MS): Write => {
    const write = { slots: [7], bytes: 1, ack: AckMode.Local, claim: noClaim, changedKeys: () => [], ...changes }
    const resume = () => events.push(gate.delayOf(write) ?? 'begin')
    const delay = gate.delayOf(write)
    assert.ok(delay)
    gate.wait(write, delay, { deadlineMs, ignoresDeadline: false, resume, fail: ({ code }) => events.push(code) })
    return write
  }
  return { clock, member, log, gate, events, wait }
}

test('a list has the bytes of all its operations, and needs the old values only of changes in place', () => {
  const write = writeOf([getOf('a'), setOf('b', 'v'), deleteOf('c'), operationOf(Op.Append, 'd', 'v')], [1])
  assert.equal([write?.bytes, write?.changedKeys().map(String)], [6, ['d']])
  assert.is(writeOf([getOf('a')], [1]), null)
  assert.is(writeOfFunction({ keys: [], ack: AckMode.All, isReadOnly: true }, [1], 1), null)
})

test('a new replica is asked only about the slots that need it, and a script may change other keys', () => {
  const { member, gate } = gateScene()
  const asked: string[] = []
  member.needsNewCopy = (slot) => slot === 2
  member.newCopiesTake = (...args) => asked.push(args.join(' ')) === 0
  const script = (slots: number[], ack: AckMode) => writeOfFunction({ keys: [Buffer.from('s')], ack }, slots, 1)
  const list = writeOf([operationOf(Op.Append, 'k', 'v', { ack: AckMode.Replica })], [1, 2])
  const writes = [list, script([1, 2], AckMode.All), script([1], AckMode.All), script([2], AckMode.Local)]
  const delays = writes.map((write) => gate.delayOf(write))
  assert.equal(delays, ['new-replica', 'new-replica', null, null])
  assert.equal(asked, ['2 k false', '2 s true'])
  assert.equal(
    [gate.isOpen(2, NO_BYTES, 0, 0, 1, AckMode.Local), gate.isOpen(2, NO_BYTES, 0, 0, 1, AckMode.Replica)],
    [true, false],
  )
})

test('a large write waits once, for its bytes in the replicas of its first slot', () => {
  const { clock, member, gate, events, wait } = gateScene()
  const asked: number[] = []
  Object.assign(member, { makeSpaceInCopies: (slot: number, bytes: number) => asked.push(slot, bytes) > 2 })
  const isOpen = (bytes: number): boolean => gate.isOpen(7, NO_BYTES, 0, 0, bytes, AckMode.Local)
  assert.equal([MAKE_SPACE_BYTES - 1, MAKE_SPACE_BYTES].map(isOpen), [true, false])
  wait({ slots: [7, 8], bytes: MAKE_SPACE_BYTES })
  clock.advance(1)
  assert.equal([events, asked], [['begin'], [7, MAKE_SPACE_BYTES, 7, MAKE_SPACE_BYTES]])
})

test('a failing disk admits reads and no writes, and a member without a disk is open', () => {
  const { member, gate } = gateScene('refuse')
  assert.equal([gate.admits(getOf('k'), 7), gate.admits(setOf('k', 'v'), 7)], [true, false])
  member.store.log = null
  assert.ok(gate.isOpen(7, NO_BYTES, 0, 0, 1, AckMode.Local))
})

test('a write passes the queue of the disk only while it is being dequeued', () => {
  const { clock, log, gate, events, wait } = gateScene('wait')
  const [, last] = [wait(), wait()]
  log.admission = 'accept'
  assert.equal([gate.isOpen(7, NO_BYTES, 0, 0, 1, AckMode.Local), gate.delayOf(last)], [false, 'disk'])
  clock.advance(DISK_CHECK_MS)
  assert.ok(gate.isOpen(7, NO_BYTES, 0, 0, 1, AckMode.Local))
  log.admission = 'wait'
  assert.equal([events, gate.delayOf(last)], [['begin', 'begin'], 'disk'])
})

test('writes leave the queue of the disk in time slices', () => {
  const clock = new BusyClock()
  const { log, events, wait } = gateScene('wait', clock)
  for (let i = 0; i < 3; i++) wait()
  log.admission = 'accept'
  const begunAfter = (ms: number, lookMs: number): number => {
    Object.assign(clock, { lookMs }).advance(ms)
    return events.length
  }
  assert.equal([begunAfter(DISK_CHECK_MS, 100), begunAfter(1, 0)], [1, 3])
})

test('the queue of the disk is bounded in writes and bytes, and an expired write makes room', () => {
  for (const sizes of [Array(MAX_QUEUED).fill(0), [MAX_QUEUED_BYTES, 1]]) {
    const { clock, member, events, wait } = gateScene('wait')
    member.store.makeSpace = () => true
    for (const bytes of sizes) wait({ bytes }, DISK_CHECK_MS)
    wait()
    assert.equal(events.splice(0), ['BUSY'])
    clock.advance(DISK_CHECK_MS)
    wait()
    clock.advance(DISK_CHECK_MS)
    assert.equal(events, Array(sizes.length).fill('TRY_AGAIN'))
  }
})

test('the waits for the disk and for a replica fail at their deadline, or when the gate closes', () => {
  for (const closes of [false, true]) {
    const { clock, member, gate, events, wait } = gateScene('wait')
    Object.assign(member, { needsNewCopy: () => true, newCopiesTake: () => false })
    for (const ack of [AckMode.Local, AckMode.All]) wait({ ack }, closes ? TIMEOUT_MS : REPLICA_CHECK_MS)
    if (closes) gate.close()
    clock.advance(REPLICA_CHECK_MS)
    assert.equal(events, ['TRY_AGAIN', 'TRY_AGAIN'])
  }
})

/** The locks of a member whose gate delays all writes until `end`. `t` has locked the key `k`. */
function lockScene() {
  const clock = new FakeClock()
  clock.advance(1000)
  const member = new FakeMember('a', new FakeNetwork(clock))
  const waiting: [Write, Waiter][] = []
  const sizes: number[] = []
  let delays = false
  const gate = {
    delayOf: (write: Write | null) => (delays && write !== null && sizes.push(write.bytes) ? 'new-replica' : null),
    wait: (write: Write, _: string, waiter: Waiter) => waiting.push([write, waiter]),
  }
  const router = {
    admission: (slot: number) => member.admission(slot),
    hasQueue: () => false,
    lockedKeys: new LockedKeys(),
    retryQueued() {},
  }
  const [context, writeGate] = [member.context(), gate as unknown as ReturnType<typeof gateOf>]
  const table = new LockTable(context, router as unknown as RequestRouter, writeGate)
  const calls = new OwnCalls(context)
  new CopyServer(context, calls, table, new LockedWrites(context), new CommitRecords(context, calls), writeGate)
  const lock = (id: string, key: string): void =>
    calls.call('a', LOCK, { id, waitMs: 1000, ack: AckMode.Local, keys: [Buffer.from(key)] }, 1000, () => {})
  const commit = (id: string, ...writes: [key: string, valueBytes: number, delta?: Delta][]): void => {
    const list = writes.map(([key, valueBytes, delta = null]) => {
      const entry = new Entry().setKey(Buffer.from(key)).setValue(Buffer.alloc(valueBytes)).setVersion(1, 0, 'a')
      return { entry, event: 0, origin: '', delta }
    })
    calls.call('a', UNLOCK, { id, ack: AckMode.Replica, ackMs: 100, idleKeys: [], writes: list }, 1000, () => {})
  }
  const end = (): void => {
    delays = false
    for (const [, waiter] of waiting.splice(0)) waiter.resume()
  }
  lock('t', 'k')
  delays = true
  return { clock, member, waiting, sizes, lock, commit, end }
}

test('a lock request waits in the gate once, and a commit only if it has its lock and writes', () => {
  const { clock, member, waiting, lock, commit } = lockScene()
  lock('u', 'other')
  commit('unknown', ['k', 1])
  commit('t')
  clock.advance(100)
  assert.equal([waiting.length, member.hasLockedSlots], [1, false])
})

test('a commit waits with the size of its largest write, and with the keys of its deltas', () => {
  const { waiting, sizes, commit } = lockScene()
  const delta = new Delta().set({ ms: 1, counter: 0, writer: 'a' }, Buffer.alloc(1000), 100, 400)
  commit('t', ['{k}1', 200, delta], ['{k}2', 400])
  const [[write]] = waiting as [[Write, Waiter]]
  assert.equal([sizes, write.bytes, write.changedKeys().map(String)], [[504], 504, ['{k}1']])
})

test('the wait of a commit counts against the time for its acknowledgement', () => {
  const leftMs = [30, 200].map((waitMs) => {
    const { clock, member, commit, end } = lockScene()
    commit('t', ['k', 1])
    clock.advance(waitMs)
    end()
    return member.awaited[0]?.timeoutMs
  })
  assert.equal(leftMs, [70, 0])
})

test('the lock of a commit that has waited ends with the timeout, if its member cannot write', () => {
  const { clock, member, commit, end } = lockScene()
  commit('t', ['k', 1])
  Object.assign(member, { refusesWrites: true, hasUnconfirmedSlots: true })
  end()
  clock.advance(member.context().forwardTimeoutMs + 100)
  assert.equal([member.hasLockedSlots, member.written], [false, []])
})

test.run()
