/** Top on a virtual cluster: hot keys, misses, memory by prefix and clients. */

import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExpiryMode, Op, Operation } from '../../../src/cache/operation.ts'
import { ClientMemory } from '../../../src/connections/client-memory.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { Top } from '../../../src/observability/overview/index.ts'
import { RefusalLog } from '../../../src/observability/refusal-log.ts'
import { SlowLog } from '../../../src/observability/slow-log.ts'
import { nameOf, prefixesOf, shownName } from '../../../src/observability/top/key-names.ts'
import { Tally } from '../../../src/observability/top/tally.ts'
import type { TopReport } from '../../../src/observability/top/top-report.ts'
import { NO_FLOW } from '../../support/client-memory.ts'
import { cluster } from '../../support/cluster.ts'
import { deleteOf, getOf, setOf } from '../../support/operations.ts'

const test = suite('monitoring: top')

/** Three members, of which the first `withTop` respond to Top. */
function started(withTop = 3) {
  const members = cluster({ nodes: 3, seed: 5 })
  members.startAll()
  members.untilReady()
  const all = [...members.instances].slice(0, withTop).map(([self, { node, clock }]) => {
    const clients = new ClientMemory({ connectionBytes: 2 ** 30, totalBytes: 2 ** 30 }, clock, SILENT)
    const { calls, clusterInfo, store, samplers } = node
    const slowLog = new SlowLog()
    const refusals = new RefusalLog(clock)
    const top = new Top({
      ...{ self, clock, calls, clusterInfo, store, samplers, clients, slowLog, refusals },
      background: node.background,
      random: new SeededRandom(1),
      nowMs: () => node.cache.nowMs,
      resizeCommand: () => '',
      projection: () => store.projection(node.cache.nowMs),
      isPrimary: (slot) => node.isPrimary(slot),
      removalOf: (key) => clusterInfo.removalOf(key),
    })
    top.start()
    return { node, top, clients, slowLog, refusals, clock }
  })
  const run = (count: number, operation: (i: number) => Operation): void => {
    let open = count
    for (let i = 0; i < count; i++) all[0]?.node.cache.execute(operation(i), () => open--)
    members.runUntil(() => open === 0, 5000, 'the operations')
  }
  const report = (): TopReport => {
    const reports: TopReport[] = []
    all[0]?.top.report((each) => reports.push(each))
    members.runUntil(() => reports.length > 0, 3000, 'the report')
    return reports[0] as TopReport
  }
  return { members, all, run, report }
}

function isNear(actual: number | undefined, expected: number): void {
  assert.ok(Math.abs((actual ?? 0) / expected - 1) < 0.15, `${actual} is not near ${expected}`)
}

test('a hot key is found in a sample of many keys, and is forgotten after 30 s', () => {
  const { members, run, report } = started()
  run(1, () => setOf('hot:1', 'value'))
  for (let second = 0; second < 10; second++) {
    run(2000, (i) => getOf(i % 2 === 0 ? 'hot:1' : `cold:${second}-${i}`))
    members.clock.advance(1000)
  }
  run(1000, () => setOf('counter', '1'))
  members.clock.advance(10_000)
  const { hotKeys, hotPrefixes, sampled } = report()
  assert.equal([hotKeys[0]?.name, hotKeys[1]?.name], ['hot:1', 'counter'])
  isNear(hotKeys[0]?.hits, 500)
  isNear(hotKeys[1]?.writes, 50)
  assert.ok((hotKeys[2]?.total ?? 0) < 0.1, 'one sample makes no hot key')
  isNear(hotPrefixes.find(({ name }) => name === 'cold:')?.misses, 500)
  assert.ok(sampled < 0.3)
  members.clock.advance(11_000)
  assert.equal(report().hotKeys, [])
  members.close()
})

test('every miss is counted once, with its reason', () => {
  const { members, all, run, report } = started()
  run(1, () => setOf('short', 'value', { expiry: ExpiryMode.In, expiryMs: 100 }))
  run(2, (i) => (i === 0 ? setOf('gone', 'value') : deleteOf('gone')))
  members.clock.advance(2000)
  run(3, (i) => getOf(i === 0 ? 'gone' : 'never'))
  run(1, () => new Operation().reset(Op.Lease).setKey(Buffer.from('never')).setExpiry(ExpiryMode.In, 1000))
  run(5000, () => getOf('short'))
  members.clock.advance(1000)
  const sums = (['deleted', 'unknown', 'expired'] as const).map((reason) =>
    all.reduce((sum, { top }) => sum + top.misses[reason], 0),
  )
  assert.equal(sums, [1, 3, 5000])
  assert.equal(
    report().missedKeys.map(({ name, reason }) => `${name} ${reason}`),
    ['short expired', 'never unknown', 'gone deleted'],
  )
  members.close()
})

test('memory by prefix is estimated at once and complete later, without replicas and deleted keys', () => {
  const { members, run, report } = started()
  run(9000, (i) => setOf(`user:${i}:name`, 'value', { expiry: ExpiryMode.In, expiryMs: 60_000 }))
  run(4, (i) => setOf(`shop:export:${i}`, 'x'.repeat(20_000 + i)))
  run(1, () => deleteOf('shop:export:3'))
  const first = report()
  isNear(first.examined, 1 / 6)
  isNear(first.memory[0]?.keys, 9000)
  members.clock.advance(500)
  const { examined, memory, largestKeys } = report()
  assert.is(examined, 1)
  const rows = memory.map(
    ({ name, isNested, keys, keysWithoutTtl }) => `${isNested ? '- ' : ''}${name} ${keys} ${keysWithoutTtl}`,
  )
  assert.equal(rows, ['user: 9000 0', 'shop: 3 3', '- shop:export: 3 3'])
  assert.equal([largestKeys[0]?.name, largestKeys[0]?.bytes, largestKeys[1]?.bytes], ['shop:export:2', 20_002, 20_001])
  members.clock.advance(10_000)
  assert.ok(report().examined < 1, 'an old survey is not shown')
  members.close()
})

test('clients are grouped over all members, with the requests of closed connections', () => {
  const { members, all, report } = started()
  const open = (at: number, name: string, requests: number) =>
    all[at]?.clients.open(
      { description: `resp ::1:500${at}`, name, requests, evict: () => {}, measureOutput: () => 0 },
      NO_FLOW,
    )
  open(0, 'web', 100)
  open(1, 'web', 100)
  open(2, 'web', 100)?.close()
  open(2, 'stuck', 1)?.update(0, 2 ** 20)
  members.clock.advance(10_000)
  report()
  const [stuck, web] = report().clients
  assert.equal(
    [stuck?.name, stuck?.bufferedBytes, web?.name, web?.host, web?.connections],
    ['stuck', 2 ** 20, 'web', '::1', 2],
  )
  isNear(web?.requests, 30)
  members.close()
})

test('the slowest recent commands of all members are listed, one for each burst, without values', () => {
  const { members, all, report } = started()
  const phases = { queueMs: 1, forwardMs: 2, executeMs: 3, replicateMs: 4, waitedFor: 'lock' }
  const request = {
    protocol: 'resp',
    command: 'SET',
    key: 'k',
    args: ['secret'],
    clientAddress: '',
    clientName: '',
    forwardedTo: '',
    phases,
  } as const
  for (const [i, { slowLog, clock }] of all.entries())
    for (const durationMs of [5, 10 + i, 6]) slowLog.add({ ...request, durationMs, atMs: clock.wallMs() - i * 600_000 })
  assert.equal(
    report().slowest.map(({ durationMs }) => durationMs),
    [11, 10],
  )
  // Later requests push these out of the slow log.
  for (const { slowLog, clock } of all.slice(0, 1))
    for (let i = 0; i < 200; i++) slowLog.add({ ...request, durationMs: 1, atMs: clock.wallMs() + 1000 })
  assert.equal(
    report().slowest.map(({ durationMs }) => durationMs),
    [11, 10, 1],
  )
  assert.not.match(JSON.stringify(report()), 'secret')
  members.close()
})

test('a member that does not respond is named as missing', () => {
  const { members, report } = started(2)
  assert.equal(report().missing, [...members.instances.keys()].slice(2))
  members.close()
})

test('prefixes end at separators and keep their database, and internal entries have no name', () => {
  assert.equal(['a:b:c:d', '/api/x', 'users::7', 'abc-1', 'plain'].map(prefixesOf), [
    ['a:', 'a:b:'],
    ['/api/'],
    ['users::'],
    ['abc-'],
    [''],
  ])
  assert.equal(prefixesOf('\0\x03cart:1').map(shownName), [{ name: 'cart:', database: 3 }])
  assert.is(nameOf(Buffer.from('\0\x10script')), null)
})

test('a tally stays small and keeps frequent names', () => {
  const tally = new Tally({ total: 0 })
  for (let i = 0; i < 10_000; i++) tally.of(i % 100 === 99 ? 'frequent' : `${i}`).total++
  assert.equal(tally.largest(1), [['frequent', { total: 100 }]])
  assert.ok(tally.largest(10_000).length <= 2000)
})

test('refused commands are added up over the members, and routine ones do not displace others', () => {
  const { all, members, report } = started()
  const refusal = { protocol: 'resp', command: 'set', code: 'ERR', isRoutine: false }
  for (const [i, { refusals }] of all.entries()) {
    members.clock.advance(1000)
    refusals.add({ ...refusal, reason: `${i} bytes`, clientAddress: `10.0.0.${i % 2}:5${i}`, clientName: 'web' })
    for (let n = 0; n < 400; n++)
      refusals.add({ ...refusal, command: `c${n % 80}`, reason: '', isRoutine: true, clientAddress: '' })
  }
  const [first, ...rest] = report().refused
  assert.equal([first?.count, first?.reason], [3, '2 bytes'])
  assert.equal(first?.clients, [
    { host: '10.0.0.0', name: 'web' },
    { host: '10.0.0.1', name: 'web' },
  ])
  assert.equal(
    rest.map(({ isRoutine }) => isRoutine),
    new Array(10).fill(true),
  )
})

test.run()
