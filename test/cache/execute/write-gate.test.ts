/** Every way in which a write reaches its primary, with every delay of the write gate. */
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Execute } from '../../../src/cache/cache.ts'
import type { ClusterCache } from '../../../src/cache/cluster-cache.ts'
import { AckMode, IS_OPERATION, Op, type Operation, OperationBatch } from '../../../src/cache/operation.ts'
import { LOCK_MS } from '../../../src/cache/options.ts'
import { CallKind } from '../../../src/generated/peer.ts'
import { slotOf } from '../../../src/model/slot.ts'
import type { StoreLog } from '../../../src/model/store-log.ts'
import { MAKE_SPACE_BYTES } from '../../../src/store/index.ts'
import { ask, getOf, operationOf } from '../../support/operations.ts'
import { CacheCluster, TIMEOUT_MS } from '../cache-cluster.ts'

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
    primary.store.log = Object.assign(this.log, { applied() {} }) as unknown as StoreLog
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
    assert.is(scene.network.log.length, 2, 'the locks have not expired')
  })

test.run()
