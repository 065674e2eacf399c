/**
 * Operations and transactions on several keys: in one slot, or anywhere on one node.
 * `locks/cross-slot.test.ts` has several slots of several members.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Condition, ExpiryMode, Op } from '../../../src/cache/operation.ts'
import { Background } from '../../../src/lib/background.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { DiskLog } from '../../../src/persistence/disk-log.ts'
import { FakeDisk } from '../../persistence/fake-disk.ts'
import { ask, askTransaction, getOf, operationOf, setOf } from '../../support/operations.ts'
import { CacheCluster } from '../cache-cluster.ts'

const test = suite('cross slot')

test('a member is alone if it knows no other member', () => {
  assert.is(new CacheCluster(['a']).cache('a').cluster.alone, true)
  assert.is(new CacheCluster().cache('a').cluster.alone, false)
})

test('keys of one slot may be renamed at its primary', () => {
  const cluster = new CacheCluster()
  for (const by of ['a', 'b', 'c']) {
    const set = ask(cluster.cache(by), setOf('{t}one', by))
    cluster.clock.advance(10)
    const moved = ask(cluster.cache(by), operationOf(Op.Rename, '{t}one', '{t}two'))
    cluster.clock.advance(10)
    const copied = ask(cluster.cache(by), operationOf(Op.Copy, '{t}two', '{t}one'))
    cluster.clock.advance(10)
    assert.equal(
      [set, moved, copied].map(({ told }) => told?.written),
      [true, true, true],
    )
    const got = ask(cluster.cache(by), getOf('{t}one'))
    cluster.clock.advance(10)
    assert.is(got.told?.entry?.value, by)
  }
})

test('a single member renames keys across slots and runs transactions over several slots', () => {
  const cluster = new CacheCluster(['a'])
  const cache = cluster.cache('a')
  ask(cache, setOf('one', 'v'))
  assert.is(ask(cache, operationOf(Op.Rename, 'one', 'two')).told?.written, true)
  assert.is(ask(cache, getOf('two')).told?.entry?.value, 'v')
  const asked = askTransaction(cache, [
    setOf('three', '1'),
    operationOf(Op.Copy, 'three', 'four'),
    operationOf(Op.Increment, 'four', '1'),
    operationOf(Op.Rename, 'four', 'five'),
    getOf('five'),
  ])
  assert.equal([asked.state, asked.times], ['done', 1])
  assert.is(asked.told.get(4)?.entry?.value, '2')
  for (const [key, value] of [
    ['three', '1'],
    ['four', undefined],
    ['five', '2'],
  ] as const)
    assert.is(ask(cache, getOf(key)).told?.entry?.value, value)
})

test('an operation over a limit rejects the whole transaction before it starts', () => {
  for (const bad of [
    setOf('', 'v'),
    setOf('k'.repeat(65), 'v'),
    setOf('{t}', 'v'.repeat(1025)),
    operationOf(Op.Copy, '{t}', ''),
    setOf('{t}', 'v', { expiry: ExpiryMode.In }),
  ]) {
    const cluster = new CacheCluster(['a'])
    const asked = askTransaction(cluster.cache('a'), [setOf('{t}k', 'v'), bad])
    assert.ok(/INVALID|TOO_LARGE/.test(asked.state), asked.state)
    assert.equal([asked.times, asked.told.size], [1, 0])
    assert.is(cluster.member('a').written.length, 0)
  }
})

test('an empty transaction succeeds', () => {
  const asked = askTransaction(new CacheCluster().cache('a'), [])
  assert.equal([asked.state, asked.times], ['done', 1])
})

test('a failed operation in a transaction does not stop the others', () => {
  for (const names of [['a'], ['a', 'b', 'c']]) {
    const cluster = new CacheCluster(names)
    const asked = askTransaction(cluster.cache('a'), [
      setOf('{t}text', 'abc'),
      operationOf(Op.Increment, '{t}text', '1'),
      operationOf(Op.Rename, '{t}none', '{t}text'),
      operationOf(Op.Increment, '{t}n', '5'),
      getOf('{t}text'),
    ])
    cluster.clock.advance(10)
    assert.is(asked.state, 'done')
    assert.equal(
      [...asked.told.values()].map(({ error }) => error),
      [null, 'NOT_AN_INTEGER', 'KEY_NOT_FOUND', null, null],
    )
    assert.equal([asked.told.get(3)?.entry?.value, asked.told.get(4)?.entry?.value], ['5', 'abc'])
  }
})

test('a condition skips the given number of operations at most', () => {
  const cluster = new CacheCluster(['a'])
  const cache = cluster.cache('a')
  ask(cache, setOf('{t}k', 'v'))
  for (const [skipCount, wanted] of [
    [0, [0, 1, 2]],
    [1, [0, 2]],
    [2, [0]],
    [9, [0]],
    [2 ** 32 - 1, [0]],
  ] as const) {
    const demand = operationOf(Op.Require, '{t}k', '', { condition: Condition.IfAbsent, skipCount })
    const asked = askTransaction(cache, [demand, getOf('{t}k'), getOf('{t}k')])
    assert.equal([...asked.told.keys()], [...wanted], `${skipCount}`)
    assert.is(asked.told.get(0)?.requirementMet, false)
    const met = askTransaction(cache, [
      operationOf(Op.Require, '{t}none', '', { condition: Condition.IfAbsent, skipCount }),
      getOf('{t}k'),
    ])
    assert.equal([...met.told.keys()], [0, 1])
    assert.is(met.told.get(0)?.requirementMet, true)
  }
})

test('no operation of other members runs within a transaction', () => {
  const cluster = new CacheCluster()
  const totals: string[] = []
  for (let i = 0; i < 60; i++) {
    cluster.clock.after(i * 0.1, () => {
      const by = ['a', 'b', 'c'][i % 3] as string
      const list = [
        getOf('{t}n'),
        operationOf(Op.Increment, '{t}n', '1'),
        operationOf(Op.Increment, '{t}n', '1'),
        getOf('{t}n'),
      ]
      cluster.cache(by).transact(
        list,
        (index, outcome) => {
          if (index === 3) totals.push(outcome.entry?.valueBytes().toString() ?? 'none')
        },
        () => {},
      )
    })
  }
  cluster.clock.advance(100)
  assert.equal(
    totals.map(Number).sort((a, b) => a - b),
    Array.from({ length: 60 }, (_, i) => 2 * i + 2),
  )
  assert.is(slotOf(Buffer.from('{t}n')), slotOf(Buffer.from('t')))
})

test('a rename across slots that waits for the disk reports its own outcome', () => {
  const cluster = new CacheCluster(['a'])
  const cache = cluster.cache('a')
  const { clock } = cluster
  const { store } = cluster.member('a')
  const recovered = { copies: [], isIntact: true, featureLevel: 0, lastNumber: 0, kept: new Set([]) }
  const owner = { clusterId: 'c', name: 'a' }
  store.log = new DiskLog({
    isDurable: false,
    background: new Background(clock),
    clock,
    disk: new FakeDisk(clock),
    logger: SILENT,
    owner,
    store,
    sync: 'always',
    recovered,
  })
  clock.advance(1000)
  ask(cache, setOf('one', 'v'))
  const renamed = ask(cache, operationOf(Op.Rename, 'one', 'two'))
  const missing = ask(cache, operationOf(Op.Rename, 'one', 'three'))
  assert.is(renamed.state, 'pending')
  clock.advance(1000)
  assert.equal([renamed.state, renamed.told?.written, missing.state], ['done', true, 'KEY_NOT_FOUND'])
})

test.run()
