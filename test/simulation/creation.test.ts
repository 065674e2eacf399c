/**
 * Creation stamps: what one side of a partition derives from an old or missing value loses against
 * what the other side has deleted, replaced or kept.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Condition, ExpiryMode, Op, type Operation } from '../../src/cache/operation.ts'
import { SetCommand, writeString } from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { creationMs } from '../../src/model/creation.ts'
import { Entry } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import type { NodeOptions } from '../../src/node/node.ts'
import { type Cluster, cluster, type Instance } from '../support/cluster.ts'
import { Disks } from '../support/disks.ts'
import { Asked, deleteOf, getOf, operationOf, setOf } from '../support/operations.ts'

const test = suite('simulation: creation stamps')

type Write = (key: string) => Operation[]

interface Case {
  readonly before?: Write
  readonly majority?: Write
  /** Later than the write of the majority. */
  readonly minority: Write
  /** Of the majority, later than the write of the minority. */
  readonly last?: Write
  /** The value after the merge, or the size of a set. */
  readonly left: string | number | undefined
}

function onSet(code: number, key: string, members: readonly string[]): Operation {
  const command = new ByteWriter().u8(code)
  for (const member of members) writeString(command, Buffer.from(member))
  return operationOf(code === SetCommand.Length ? Op.ReadCollection : Op.WriteCollection, key, command.view())
}

const set =
  (value: string, condition: Condition = Condition.Always): Write =>
  (key) => [setOf(key, value, { condition })]
const setBriefly: Write = (key) => [setOf(key, 'new', { expiry: ExpiryMode.In, expiryMs: 500 })]
const remove: Write = (key) => [deleteOf(key)]
const expire: Write = (key) => [operationOf(Op.Expire, key, '', { expiry: ExpiryMode.In, expiryMs: 3_600_000 })]
const increment =
  (by: string): Write =>
  (key) => [operationOf(Op.Increment, key, by)]
const addHundred: Write = (key) => [
  onSet(
    SetCommand.Add,
    key,
    Array.from({ length: 100 }, (_, i) => `${i}`),
  ),
]
const addOne: Write = (key) => [onSet(SetCommand.Add, key, ['one'])]
const addAndRemove: Write = (key) => [...addOne(key), onSet(SetCommand.Remove, key, ['one'])]
const lockAndRelease: Write = (key) => [
  setOf(key, 'B', { condition: Condition.IfAbsent }),
  deleteOf(key, { condition: Condition.IfPresent }),
]
const watchedSet: Write = (key) => [
  operationOf(Op.Require, key, '', { skipCount: 1 }),
  setOf(key, 'computed from the old value'),
]

const WITH_A_COPY: Record<string, Case> = {
  'DEL, EXPIRE': { before: set('session'), majority: remove, minority: expire, left: undefined },
  'SET, EXPIRE': { before: set('old'), majority: set('new'), minority: expire, left: 'new' },
  'SET XX, EXPIRE': { before: set('old'), majority: set('new', Condition.IfPresent), minority: expire, left: 'new' },
  'DEL, SET XX': { before: set('old'), majority: remove, minority: set('new', Condition.IfPresent), left: undefined },
  'DEL, WATCH and SET': { before: set('old'), majority: remove, minority: watchedSet, left: undefined },
  'SET, INCR': { before: set('1000'), majority: set('0'), minority: increment('1'), left: '0' },
  'DEL, SADD': { before: addHundred, majority: remove, minority: addOne, left: undefined },
  'INCR, INCR': { before: set('1'), majority: increment('500'), minority: increment('1'), left: '501' },
  'SADD to a new key on both sides': { majority: addHundred, minority: addOne, left: 100 },
  'a change of the minority alone stays': { before: addHundred, minority: addOne, left: 101 },
  'a new key of the minority alone stays': { minority: increment('1'), left: '1' },
  'the later SET wins': { before: set('old'), majority: set('new'), minority: set('newer'), left: 'newer' },
  'a later SET that has expired': { minority: set('old'), last: setBriefly, left: undefined },
  'a DEL beats a change': { before: set('1'), majority: increment('1'), minority: remove, left: undefined },
}

const WITHOUT_A_COPY: Record<string, Case> = {
  SADD: { before: addHundred, minority: addOne, left: 100 },
  'SADD, SREM': { before: addHundred, minority: addAndRemove, left: 100 },
  INCR: { before: increment('1000'), minority: increment('1'), left: '1000' },
  'SET NX': { before: set('A'), minority: set('B', Condition.IfAbsent), left: 'A' },
  'SET NX, conditional DEL': { before: set('A'), minority: lockAndRelease, left: 'A' },
  'WATCH and SET': { before: set('A'), minority: watchedSet, left: 'A' },
  'a new key stays': { minority: addOne, left: 1 },
  'a SET that has expired': { before: set('old'), minority: setBriefly, left: undefined },
  'a SET stays': { before: set('old'), minority: set('new'), left: 'new' },
  'a DEL stays': { before: set('old'), minority: remove, left: undefined },
}

function write(run: Cluster, instance: Instance, operations: readonly Operation[]): void {
  const asked = new Asked()
  instance.node.cache.transact(
    operations,
    () => {},
    (error) => asked.answer(error, null),
  )
  run.runUntil(() => asked.times > 0, 10_000, 'the response')
  assert.is(asked.state, 'done')
}

function read(run: Cluster, instance: Instance, key: string): string | number | undefined {
  const [value, size] = [new Asked(), new Asked()]
  instance.node.cache.execute(getOf(key), value.answer)
  instance.node.cache.execute(onSet(SetCommand.Length, key, []), size.answer)
  run.runUntil(() => value.times + size.times === 2, 10_000, 'the responses')
  return value.state === 'WRONG_TYPE' ? size.told?.count : value.told?.entry?.value
}

/** A hash tag of a slot that the member has a copy of, or not. */
function tagOf({ node }: Instance, hasCopy: boolean): string {
  for (let i = 0; ; i++)
    if (node.internals.replication.isInSync(slotOf(Buffer.from(`${i}`))) === hasCopy) return `{${i}}`
}

interface Partition {
  readonly node?: Partial<NodeOptions>
  /** Time between the writes of the majority and those of the minority. */
  readonly betweenMs?: number
  /** Kubernetes reports the minority as failed, so the majority purges its tombstones. */
  readonly isReported?: boolean
}

function check(
  cases: Record<string, Case>,
  hasCopy: boolean,
  { node = {}, betweenMs = 1000, isReported = false }: Partition = {},
): void {
  const run = cluster({ nodes: 3, seed: 1, node })
  run.startAll()
  run.untilAgreed()
  run.clock.advance(20_000)
  const [alone, ...others] = [...run.instances.values()] as [Instance, Instance, Instance]
  const tag = tagOf(alone, hasCopy)
  const writeAll = (instance: Instance, step: Exclude<keyof Case, 'left'>): void => {
    for (const [name, { [step]: operations }] of Object.entries(cases))
      if (operations !== undefined) write(run, instance, operations(tag + name))
  }
  writeAll(others[0], 'before')
  run.clock.advance(1000)
  for (const { host } of others) {
    run.network.cut(alone.host, host)
    run.network.cut(host, alone.host)
  }
  run.platform.failed(alone.name, isReported)
  run.clock.advance(20_000)
  writeAll(others[0], 'majority')
  run.clock.advance(betweenMs)
  writeAll(alone, 'minority')
  run.clock.advance(1000)
  writeAll(others[0], 'last')
  run.clock.advance(2000)
  run.network.joinAll()
  run.platform.failed(alone.name, false)
  run.clock.advance(20_000)
  run.untilAgreed()
  assert.equal(
    Object.keys(cases).map((name) => [name, read(run, alone, tag + name)]),
    Object.entries(cases).map(([name, { left }]) => [name, left]),
  )
  run.close()
}

test('a change of an old value loses against its deletion or replacement', () => check(WITH_A_COPY, true))

test('a value that was derived from a key without a copy loses against the real one', () =>
  check(WITHOUT_A_COPY, false))

test('a change of a deleted value loses after the tombstone was purged, too', () => {
  const deleted = Object.entries(WITH_A_COPY).filter(([name]) => name.startsWith('DEL'))
  check(Object.fromEntries(deleted), true, {
    node: { rejoinGraceMs: 3000, tombstoneMs: 2000 },
    betweenMs: 10_000,
    isReported: true,
  })
})

test('a single member that has started from its disk does not guess, because no other copy exists', () => {
  const run = cluster({ nodes: 1, seed: 1 })
  run.watcher = new Disks(1)
  run.startAll()
  run.untilAgreed()
  run.clock.advance(20_000)
  const name = run.platform.nameOf(0)
  run.kill(name)
  const restarted = run.start(name)
  run.untilAgreed()
  write(run, restarted, increment('1')('k'))
  const found = new Entry()
  assert.ok(restarted.node.internals.store.peek(Buffer.from('k'), 0, 1, found))
  assert.is(creationMs(found), found.ms)
  run.close()
})

test.run()
