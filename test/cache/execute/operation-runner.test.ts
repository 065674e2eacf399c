/**
 * Operations at the primary: versions are above the replaced ones, and operations without effect
 * write nothing.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { OperationRunner } from '../../../src/cache/execute/operation-runner.ts'
import { Condition, ExpiryMode, isIdempotent, Op, type Operation, operationRow } from '../../../src/cache/operation.ts'
import { SetCommand, writeString } from '../../../src/collections/index.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { type Entry, NEVER, ValueKind } from '../../../src/model/entry.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { compareVersions, MAX_COUNTER } from '../../../src/model/version.ts'
import type { StoreOptions } from '../../../src/store/index.ts'
import { EPOCH_MS, FakeClock } from '../../support/fake-clock.ts'
import { type Change, deleteOf, getOf, operationOf, setOf } from '../../support/operations.ts'
import { FakeMember, FakeNetwork } from '../fakes.ts'

const test = suite('operations')

const HOUR_MS = 3_600_000

interface Setting {
  readonly clock: FakeClock
  readonly member: FakeMember
  readonly operations: OperationRunner
  readonly set: (key: string, value: string, change?: Change) => { error: string | null; existed: boolean }
  readonly get: (key: string) => string | undefined
  readonly remove: (key: string) => { error: string | null; existed: boolean }
}

function setting(options: Partial<StoreOptions> = {}): Setting {
  const clock = new FakeClock()
  const member = new FakeMember('me', new FakeNetwork(clock), options)
  const operations = new OperationRunner(member.store, member, member.hybrid, () => 'me', 16 * 1024 * 1024)
  const run = (operation: Operation): { error: string | null; existed: boolean } => {
    const { error, existed } = operations.run(operation, slotOf(operation.key))
    return { error, existed }
  }
  return {
    clock,
    member,
    operations,
    set: (key, value, change = {}) => run(setOf(key, value, change)),
    get: (key) => entryOf(operations, key)?.valueBytes().toString(),
    remove: (key) => run(deleteOf(key)),
  }
}

function entryOf(operations: OperationRunner, key: string): Entry | null {
  return operations.run(getOf(key), slotOf(Buffer.from(key))).entry
}

test('GET returns the value of SET, which tells whether the key existed', () => {
  const { set, get } = setting()
  assert.is(get('k'), undefined)
  assert.equal(set('k', 'one'), { error: null, existed: false })
  assert.is(get('k'), 'one')
  assert.equal(set('k', 'two'), { error: null, existed: true })
  assert.is(get('k'), 'two')
})

test('SET keeps the type and the bytes', () => {
  const { set, operations } = setting()
  set('k', '{"n":1}', { kind: ValueKind.Json })
  assert.is(entryOf(operations, 'k')?.kind, ValueKind.Json)
  set('k', '{"n":1}')
  assert.is(entryOf(operations, 'k')?.kind, ValueKind.String)
})

test('each write has a higher version of this member, also within a millisecond', () => {
  const { set, remove, member, clock } = setting()
  for (let i = 0; i < 20; i++) {
    set('k', String(i))
    remove('k')
    if (i % 5 === 0) clock.advance(1)
  }
  assert.is(member.written.length, 40)
  for (const [i, version] of member.written.entries()) {
    assert.is(version.writer, 'me')
    if (i > 0) assert.ok(compareVersions(version, member.written[i - 1] as (typeof member.written)[0]) > 0)
  }
})

for (const [what, ms, counter] of [
  ['a little ahead', EPOCH_MS + 400, 9],
  ['an hour ahead', EPOCH_MS + HOUR_MS, 9],
  ['an hour ahead with a full counter', EPOCH_MS + HOUR_MS, MAX_COUNTER],
] as const) {
  test(`SET and DELETE replace a version of another member that is ${what}`, () => {
    for (const write of ['set', 'remove'] as const) {
      const { member, set, remove, get } = setting()
      member.put('k', 'foreign', (entry) => entry.setVersion(ms, counter, 'zz'))
      assert.equal(write === 'set' ? set('k', 'mine') : remove('k'), { error: null, existed: true })
      assert.is(get('k'), write === 'set' ? 'mine' : undefined)
      const version = member.written[0] as (typeof member.written)[0]
      assert.ok(compareVersions(version, { ms, counter, writer: 'zz' }) > 0)
      assert.equal(set('k', 'again'), { error: null, existed: write === 'set' })
      assert.is(get('k'), 'again')
    }
  })
}

test('SET replaces a tombstone ahead of this clock, and the key counts as missing', () => {
  const { member, set, get } = setting()
  member.put('k', '', (entry) => {
    entry.tombstone = true
    entry.setVersion(EPOCH_MS + HOUR_MS, 0, 'zz')
  })
  assert.equal(set('k', 'mine'), { error: null, existed: false })
  assert.is(get('k'), 'mine')
})

test('a version ahead of the clock does not affect the expiry of other keys', () => {
  const { member, set } = setting()
  member.put('k', 'foreign', (entry) => entry.setVersion(EPOCH_MS + HOUR_MS, 0, 'zz'))
  set('k', 'mine')
  set('other', 'mine', { expiry: ExpiryMode.In, expiryMs: 1000 })
  assert.is(member.written[1]?.expiresAtMs, EPOCH_MS + 1000)
})

test('deleting a missing key writes nothing', () => {
  const { member, set, remove } = setting()
  assert.equal(remove('k'), { error: null, existed: false })
  set('k', 'v')
  assert.equal(remove('k'), { error: null, existed: true })
  assert.equal(remove('k'), { error: null, existed: false })
  assert.equal(
    member.written.map(({ tombstone }) => tombstone),
    [false, true],
  )
  assert.is(member.store.stats().tombstones, 1)
})

test('a tombstone has no expiry and no value', () => {
  const { member, set, remove } = setting()
  set('k', 'v', { expiry: ExpiryMode.In, expiryMs: 5000, kind: ValueKind.Json })
  remove('k')
  assert.is((member.written[1] as { expiresAtMs: number }).expiresAtMs, NEVER)
})

test('a TTL becomes an expiry by this clock, never an earlier one', () => {
  const { member, set, clock } = setting()
  clock.advance(10.4)
  set('whole', 'v', { expiry: ExpiryMode.In, expiryMs: 1500 })
  set('part', 'v', { expiry: ExpiryMode.In, expiryMs: 0.25 })
  set('none', 'v')
  assert.equal(
    member.written.map(({ expiresAtMs }) => expiresAtMs),
    [EPOCH_MS + 1510, EPOCH_MS + 11, NEVER],
  )
})

test('an expired key counts as missing for GET, SET and DELETE', () => {
  const { member, set, get, remove, clock } = setting()
  set('k', 'v', { expiry: ExpiryMode.In, expiryMs: 100 })
  clock.advance(99)
  assert.is(get('k'), 'v')
  clock.advance(1)
  assert.is(get('k'), undefined)
  assert.equal(remove('k'), { error: null, existed: false })
  assert.is(member.written.length, 1, 'to delete what has expired writes nothing')
  assert.equal(set('k', 'again'), { error: null, existed: false })
  assert.is(get('k'), 'again')
  assert.ok(
    compareVersions(member.written[1] as never, member.written[0] as never) > 0,
    'above the expired one all the same',
  )
})

test('SET without a TTL removes the earlier one', () => {
  const { set, get, clock } = setting()
  set('k', 'v', { expiry: ExpiryMode.In, expiryMs: 100 })
  set('k', 'w')
  clock.advance(1000)
  assert.is(get('k'), 'w')
})

test('a full memory is an error without any effect', () => {
  const { set, get } = setting({ maxMemoryBytes: 1024 * 1024, evictionPolicy: 'noeviction' })
  assert.equal(set('k', 'small'), { error: null, existed: false })
  assert.equal(set('k', 'v'.repeat(2 * 1024 * 1024)), { error: 'OUT_OF_MEMORY', existed: true })
  assert.is(get('k'), 'small')
})

test('the key of a GET may be a range of a buffer', () => {
  const { set, operations } = setting()
  set('key', 'v')
  assert.is(
    operations
      .get(Buffer.from('GET key\r\n'), 4, 7, slotOf(Buffer.from('key')))
      .entry?.valueBytes()
      .toString(),
    'v',
  )
  const get = getOf('').setKey(Buffer.from('GET key\r\n'), 4, 7)
  assert.is(
    operations
      .run(get, slotOf(get.key, 4, 7))
      .entry?.valueBytes()
      .toString(),
    'v',
  )
})

test('the operation table knows which operations write, have two keys, and may be repeated', () => {
  const wanted: readonly (readonly [code: Op, name: string, writes: boolean, repeatable: boolean, twoKeys: boolean])[] =
    [
      [Op.Get, 'get', false, true, false],
      [Op.Set, 'set', true, true, false],
      [Op.Delete, 'delete', true, true, false],
      [Op.Expire, 'expire', true, false, false],
      [Op.Increment, 'increment', true, false, false],
      [Op.IncrementFloat, 'increment-float', true, false, false],
      [Op.Append, 'append', true, false, false],
      [Op.SetRange, 'set-range', true, false, false],
      [Op.Rename, 'rename', true, false, true],
      [Op.Copy, 'copy', true, false, true],
      [Op.Require, 'require', false, true, false],
      [Op.Describe, 'describe', false, true, false],
      [Op.BitField, 'bit-field', true, false, false],
      [Op.ReadCollection, 'read-collection', false, true, false],
      [Op.WriteCollection, 'write-collection', true, false, false],
      [Op.Lease, 'lease', true, true, false],
      [Op.ReadString, 'read-string', false, true, false],
      [Op.HyperLogLogAdd, 'hyperloglog-add', true, false, false],
    ]
  for (const [code, name, writes, repeatable, twoKeys] of wanted) {
    const adds = new Set<Op>([Op.Increment, Op.IncrementFloat, Op.Append, Op.HyperLogLogAdd, Op.WriteCollection]).has(
      code,
    )
    const needsString =
      (adds && code !== Op.WriteCollection) || new Set<Op>([Op.SetRange, Op.BitField, Op.ReadString]).has(code)
    const stores = adds || new Set<Op>([Op.Set, Op.SetRange, Op.Copy, Op.BitField]).has(code)
    const returnsValue = /^(get|lease|bit-field|read-string|.*-collection)$/.test(name)
    assert.equal(operationRow(code), { name, writes, repeatable, twoKeys, needsString, stores, returnsValue })
    assert.is(isIdempotent(operationOf(code, 'k')), repeatable)
  }
  for (const code of [0, 19, 99, 255, -1]) assert.is(operationRow(code as Op), undefined)
})

test('the executed operations match the operation table', () => {
  const { operations, get } = setting()
  const slot = slotOf(Buffer.from('k'))
  assert.is(operations.run(operationOf(Op.Set, 'k', 'v'), slot).existed, false)
  assert.is(get('k'), 'v')
  assert.is(operations.run(operationOf(Op.Get, 'k'), slot).entry?.valueBytes().toString(), 'v')
  assert.is(operations.run(operationOf(Op.Delete, 'k'), slot).existed, true)
  assert.is(get('k'), undefined)
})

test('a large collection needs no further memory when it is changed in place', () => {
  const { member, operations } = setting()
  const run = (code: number, members: readonly string[]): void => {
    const command = new ByteWriter().u8(code)
    for (const one of members) writeString(command, Buffer.from(one))
    assert.is(
      operations.run(operationOf(Op.WriteCollection, 'k', command.view()), slotOf(Buffer.from('k'))).error,
      null,
    )
  }
  run(
    SetCommand.Add,
    Array.from({ length: 1000 }, (_, i) => `member:${i}`),
  )
  const { bytes } = member.store.stats()
  run(SetCommand.Remove, ['member:1'])
  run(SetCommand.Remove, ['member:2'])
  assert.is(member.store.stats().bytes, bytes)
})

test('a write that finds no key or no item counts as a write, and a read or a refused one does not', () => {
  const remove = new ByteWriter().u8(SetCommand.Remove)
  writeString(remove, Buffer.from('member'))
  const pop = Buffer.of(SetCommand.Pop, 0, 0, 0, 1)
  const cases: readonly (readonly [Operation, boolean])[] = [
    [deleteOf('missing'), true],
    [operationOf(Op.Expire, 'missing', '', { expiry: ExpiryMode.In, expiryMs: 100 }), true],
    [setOf('missing', 'v', { condition: Condition.IfPresent }), true],
    [operationOf(Op.WriteCollection, 'missing', remove.toBuffer()), true],
    [getOf('missing'), false],
    [operationOf(Op.WriteCollection, 'missing', pop), false],
    [setOf('text', 'v', { condition: Condition.IfAbsent }), false],
    [operationOf(Op.Increment, 'text', '1'), false],
  ]
  for (const [i, [operation, counts]] of cases.entries()) {
    const { member, operations } = setting()
    member.put('text', 'no number')
    const { error } = operations.run(operation, slotOf(operation.key))
    assert.is(error !== null, operation.code === Op.Increment)
    assert.equal([member.written, member.logged], [[], counts ? ['missing'] : []], `case ${i}`)
  }
})

test('a unit that may need memory is refused if this member or a replica is far over its limit', () => {
  for (const [isOverdrawn, hasReplicaOverLimit, stores, expected] of [
    [false, false, true, null],
    [true, false, true, 'OUT_OF_MEMORY'],
    [false, true, true, 'OUT_OF_MEMORY'],
    [true, true, false, null],
  ] as const) {
    const { member, operations } = setting()
    Object.defineProperty(Object.assign(member, { hasReplicaOverLimit }).store, 'isOverdrawn', { value: isOverdrawn })
    const run = () => [getOf('k'), deleteOf('k')].map((operation) => operations.runInUnit(operation).error)
    assert.equal(operations.asUnit(stores, run), [null, expected])
  }
})

test('if this member or a replica is full, the first write of a unit decides for all by its command', () => {
  const OOM = 'OUT_OF_MEMORY'
  for (const [hasSpace, copiesHaveSpace, first, expected] of [
    [true, true, 'refuse', null],
    [false, true, 'refuse', OOM],
    [true, false, 'refuse', OOM],
    [false, false, 'admit', null],
    [false, false, 'try', OOM],
  ] as const) {
    const { member, operations } = setting()
    member.store.hasSpace = () => hasSpace
    member.copiesHaveSpace = () => copiesHaveSpace
    const list = [
      getOf('k', { ifFull: 'refuse' }),
      deleteOf('k', { ifFull: first }),
      deleteOf('k', { ifFull: 'refuse' }),
    ]
    const run = () => list.map((operation) => operations.runInUnit(operation).error)
    assert.equal(operations.asUnit(true, run), [null, first === 'try' ? null : expected, expected])
  }
})

test.run()
