/** No member answers with a borrowed value after its key has changed, in whatever way. */
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Marks } from '../../../src/cache/loans/marks.ts'
import { BORROW_INTERVAL_MS, READ_LEASE_MS, SLOW_PENALTY_MS } from '../../../src/cache/loans/options.ts'
import type { Operation, Outcome } from '../../../src/cache/operation.ts'
import type { Done } from '../../../src/model/errors.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { ErrorBoundary } from '../../../src/requests/error-boundary.ts'
import { KeyOrder } from '../../../src/requests/key-order.ts'
import type { Instance } from '../../support/cluster.ts'
import { ask, getOf, setOf } from '../../support/operations.ts'
import { keysOf, partOf } from '../../support/scene.ts'
import type { Command } from '../../support/simulated-connection.ts'
import { LoanScene, statsOf } from './scene.ts'

const test = suite('simulation: changes of lent keys')

const SET_ARGUMENT = 'return redis.call("SET", ARGV[1], "2")'

/** `key` is lent and has the value 1. `near` is in its slot, and `far` has another primary. */
const WRITES: Readonly<Record<string, (key: string, near: string, far: string) => readonly Command[]>> = {
  SET: (key) => [`SET ${key} 2`],
  DEL: (key) => [`DEL ${key}`],
  INCR: (key) => [`INCR ${key}`],
  PEXPIRE: (key) => [`PEXPIRE ${key} 1`],
  'SET with ack=all': (key) => ['CLIENT ACK all', `SET ${key} 2`],
  'RENAME within the slot': (key, near) => [`RENAME ${near} ${key}`],
  'RENAME from another primary': (key, _near, far) => [`RENAME ${far} ${key}`],
  'MSET within the slot': (key, near) => [`MSET ${near} 2 ${key} 2`],
  'MSET over two primaries': (key, _near, far) => [`MSET ${far} 2 ${key} 2`],
  'a transaction': (key, near) => ['MULTI', `INCR ${near}`, `INCR ${key}`, 'EXEC'],
  'a transaction over two primaries': (key, _near, far) => ['MULTI', `INCR ${far}`, `INCR ${key}`, 'EXEC'],
  'a script that declares another key of the slot': (key, near) => [['EVAL', SET_ARGUMENT, '1', near, key]],
  'a script that declares a key of another primary': (key, _near, far) => [['EVAL', SET_ARGUMENT, '1', far, key]],
  'a script without keys': (key) => [['EVAL', SET_ARGUMENT, '0', key]],
}

for (const [name, write] of Object.entries(WRITES)) {
  test(`${name} waits for the recall, and for a silent borrower at most 250 ms`, () => {
    const scene = new LoanScene()
    const [key, near] = [`${scene.tag}key`, `${scene.tag}near`]
    for (const [via, isStalled] of [
      [scene.borrower, false],
      [scene.third, false],
      [scene.primary, true],
    ] as const) {
      scene.say(via, [`MSET ${key} 1 ${near} 5 ${scene.far} 5`])
      scene.borrow(key)
      if (isStalled) scene.stall()
      let loan: string | undefined
      const ms = scene.time(via, write(key, near, scene.far), () => (loan = scene.loan(key)))
      assert.is(loan, undefined, `through ${via.name}`)
      assert.ok(isStalled ? ms > 150 && ms < 250 : ms < 50, `${ms} ms through ${via.name}`)
      scene.network.joinAll()
      scene.clock.advance(500)
      assert.is.not(scene.read(scene.borrower, [key])[0], '1')
    }
  })
}

const INVALIDATIONS = { FLUSHALL: 'FLUSHALL', 'a prefix': 'INVALIDATE PREFIX {' }

for (const [name, command] of Object.entries(INVALIDATIONS)) {
  test(`${name} ends the loans before its reply`, () => {
    const scene = new LoanScene({ network: { minDelayMs: 0.1, maxDelayMs: 10 } })
    for (let round = 0; round < 12; round++) {
      const via = scene.members[round % 3] ?? scene.third
      scene.say(via, [`SET ${scene.tag} old`])
      scene.borrow(scene.tag)
      let loan: string | undefined
      scene.say(via, [command], () => (loan = scene.loan(scene.tag)))
      assert.is(loan, undefined, `round ${round}`)
      assert.equal(scene.read(scene.borrower, [scene.tag]), ['missing'])
    }
  })
}

test('a value with a tag is not lent, and its invalidation leaves the loans alone', () => {
  const scene = new LoanScene()
  scene.say(scene.third, [`SET ${scene.tag} plain`, `SET ${scene.tag}other v TAGS 1 red`])
  assert.not(scene.tryToBorrow(`${scene.tag}other`))
  scene.borrow(scene.tag)
  scene.say(scene.third, ['INVALIDATE TAG red'])
  assert.is(scene.loan(scene.tag), 'plain')
})

test('listeners hear of a flush when no loan is left, and its member has none from an unreached primary', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} old`])
  const loans: (string | undefined)[] = []
  const heard = (): void => void loans.push(scene.loan(scene.tag))
  scene.primary.node.internals.replication.observe({ changed: () => {}, invalidated: heard, reset: () => {} }, () => {})
  scene.clock.advance(1000)
  const flushAt = ({ clock, node }: Instance): void =>
    node.internals.replication.invalidate({ scope: 'prefix', prefix: Buffer.from('{'), ms: clock.wallMs(), counter: 9 })
  scene.borrow(scene.tag)
  scene.cutOff([scene.primary], 0)
  loans.length = 0
  flushAt(scene.primary)
  scene.clock.advance(400)
  assert.equal(loans, ['old', undefined])
  scene.network.joinAll()
  scene.clock.advance(SLOW_PENALTY_MS)
  scene.say(scene.primary, [`SET ${scene.tag} old`])
  scene.borrow(scene.tag)
  flushAt(scene.borrower)
  assert.is(scene.loan(scene.tag), undefined)
})

test('concurrent calls of one connection keep their order for a lent key', () => {
  const scene = new LoanScene()
  for (const { node } of [scene.primary, scene.borrower, scene.third]) {
    scene.say(scene.primary, [`SET ${scene.tag} 0`])
    scene.borrow(scene.tag)
    const boundary = new ErrorBoundary((error) => assert.unreachable(String(error)))
    const order = new KeyOrder(scene.clock)
    const cache = {
      execute: (operation: Operation, done: Done<Outcome>) => order.execute(node.cache, operation, done, boundary),
    }
    const reads = ['1', '2', '3', '4'].map((value) => {
      ask(cache, setOf(scene.tag, value))
      const read = ask(cache, getOf(scene.tag))
      scene.clock.advance(2)
      return read
    })
    scene.clock.advance(100)
    assert.equal(
      reads.map(({ told }) => told?.entry?.value),
      ['1', '2', '3', '4'],
    )
  }
})

test('a rule that reaches the primary late ends the loans', () => {
  const scene = new LoanScene()
  scene.say(scene.third, [`SET ${scene.tag} old`])
  scene.borrow(scene.tag)
  const ms = scene.primary.clock.wallMs() + 1
  scene.third.node.internals.replication.invalidate({ scope: 'prefix', prefix: Buffer.from('{'), ms, counter: 0 })
  scene.runUntil(() => scene.loan(scene.tag) === undefined && !scene.tryToBorrow(scene.tag, 50), 5000, 'the recall')
  assert.equal(scene.read(scene.borrower, [scene.tag]), ['missing'])
})

test('a loan expires with its key, whatever the wall clock of the borrower says', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} brief PX 600`])
  const endMs = scene.clock.now() + 600
  scene.borrow(scene.tag)
  scene.setWallOffset(scene.borrower.name, -5000)
  scene.runUntil(() => scene.loan(scene.tag) === undefined || scene.clock.now() > endMs, 1000, 'the expiry', 0.5)
  while (scene.clock.now() < endMs) {
    scene.loan(scene.tag)
    scene.clock.advance(0.5)
  }
  assert.is(scene.loan(scene.tag), undefined)
})

test('the eviction of a key ends its loan', () => {
  const scene = new LoanScene({ node: { maxMemoryBytes: 4 * 2 ** 20, evictionPolicy: 'allkeys-lru' } })
  scene.say(scene.primary, [`SET ${scene.tag} old`])
  scene.borrow(scene.tag)
  const others = keysOf('k', 1000).filter((key) => partOf(scene.primary, key) === 'primary')
  scene.setAll(scene.primary, others, 'v'.repeat(50_000))
  scene.clock.advance(1000)
  assert.equal(scene.read(scene.primary, [scene.tag]), ['missing'])
  assert.not(scene.tryToBorrow(scene.tag))
})

test('a conflict after a partition ends the loan of its key', () => {
  const scene = new LoanScene()
  const key = scene.far
  scene.say(scene.primary, [`SET ${key} old`])
  scene.cutOff([scene.third])
  scene.say(scene.third, [`SET ${key} minority`])
  const winner = partOf(scene.primary, key) === 'primary' ? scene.primary : scene.borrower
  const reader = winner === scene.primary ? scene.borrower : scene.primary
  const readUntil = (isDone: () => boolean): void =>
    scene.runUntil(() => scene.read(reader, [key]).length > 0 && isDone(), 20_000, 'the reads', 5)
  readUntil(() => statsOf(reader).borrowedReadsTotal > 0)
  scene.network.joinAll()
  readUntil(() => winner.node.stats().replication.conflictsTotal > 0)
  scene.clock.advance(10)
  assert.equal(scene.read(reader, [key]), ['missing'])
})

test('a write after the end of a read lease needs no recall, and the renewal ends the loan', () => {
  const scene = new LoanScene()
  const [key, other] = [`${scene.tag}key`, `${scene.tag}other`]
  scene.say(scene.primary, [`MSET ${key} old ${other} v`])
  scene.borrow(other)
  scene.borrow(key)
  scene.clock.advance(2 * READ_LEASE_MS)
  scene.say(scene.primary, [`SET ${key} new`])
  assert.is(statsOf(scene.primary).recallsTotal, 0)
  assert.ok(scene.tryToBorrow(other, 50))
  assert.equal(scene.read(scene.borrower, [key]), ['new'])
})

test('loans and recalls that a third member relays keep their sender', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} old`])
  scene.stall()
  scene.clock.advance(10_000)
  scene.borrow(scene.tag)
  assert.ok(scene.time(scene.primary, [`SET ${scene.tag} new`]) < 50)
  assert.is(scene.loan(scene.tag), undefined)
})

test('a recall that overtakes its loan wins', () => {
  const scene = new LoanScene({ network: { minDelayMs: 0.1, maxDelayMs: 10 } })
  scene.say(scene.primary, [`SET ${scene.tag} v`])
  for (const key of keysOf(scene.tag, 12)) {
    scene.say(scene.primary, [`SET ${key} old`])
    scene.borrow(scene.tag)
    const { loanBytes } = statsOf(scene.primary)
    scene.runUntil(
      () => scene.loan(key) === undefined && statsOf(scene.primary).loanBytes > loanBytes,
      3000,
      'a mark',
      0.2,
    )
    scene.say(scene.primary, [`SET ${key} new`])
    scene.clock.advance(20)
    assert.equal(scene.read(scene.borrower, [key]), ['new'])
  }
})

test('a locked key is not lent', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} old`, `SET ${scene.tag}next v`])
  scene.borrow(`${scene.tag}next`)
  const slots = [slotOf(Buffer.from(scene.tag))]
  scene.clock.advance(BORROW_INTERVAL_MS)
  scene.loan(scene.tag)
  scene.loan(scene.tag)
  scene.primary.node.internals.replication.lockSlots(slots)
  scene.clock.advance(50)
  assert.is(scene.loan(scene.tag), undefined)
})

test('a read does not overtake the write before it in its pipeline', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} old`])
  scene.borrow(scene.tag)
  const read = `GET ${scene.tag}`
  const replies = scene.say(scene.borrower, [read, `SET ${scene.tag} new`, read, `MGET ${scene.tag} ${scene.tag}`])
  assert.equal(replies, ['$3 old', '+OK', '$3 new', '*2 $3 new $3 new'])
})

test('slots move only after their loans have ended', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} old`])
  scene.borrow(scene.tag)
  scene.stop(scene.primary.name, () => {})
  const isOffering = (): boolean => scene.primary.node.stats().replication.primarySlots < 80
  const isMoved = (): boolean => partOf(scene.third, scene.tag) === 'primary'
  let loan: string | undefined
  // The borrower hears neither of the recall nor of the transfer.
  scene.runUntil(
    () => {
      loan = scene.loan(scene.tag)
      if (isOffering() || statsOf(scene.primary).recallsTotal > 0) scene.borrower.clock.pause()
      return isMoved()
    },
    30_000,
    'the transfer',
    0.1,
  )
  assert.is(loan, undefined)
})

test('a failover ends the read leases before there is a new primary', () => {
  const scene = new LoanScene({ nodes: 4 })
  scene.say(scene.primary, [`SET ${scene.tag} old`])
  scene.borrow(scene.tag)
  scene.stall()
  scene.kill(scene.primary.name)
  scene.runUntil(() => partOf(scene.third, scene.tag) === 'primary', READ_LEASE_MS, 'the failover', 0.1)
  assert.is(scene.loan(scene.tag), undefined)
})

test('loans do not outlive a restart of their primary', () => {
  const scene = new LoanScene()
  const other = `${scene.tag}other`
  scene.say(scene.primary, [`MSET ${scene.tag} old ${other} v`])
  scene.borrow(scene.tag)
  scene.kill(scene.primary.name)
  const restarted = scene.start(scene.primary.name, { inPlaceOf: scene.primary })
  scene.say(scene.third, [`SET ${scene.tag} new`])
  scene.runUntil(() => partOf(restarted, scene.tag) === 'primary', 60_000, 'the return of the slot')
  scene.clock.advance(10_000)
  scene.borrow(other)
  assert.equal(scene.read(scene.borrower, [scene.tag]), ['new'])
})

test('a new process first recalls everything, whatever its borrowers confirm of an earlier one', () => {
  const marks = new Marks(1000)
  for (const number of [0, 1000, 5000]) marks.confirm(number)
  assert.equal([marks.recalls, marks.add(7, 1)], [{ number: 1001, hashes: null }, false])
  marks.confirm(1001)
  assert.equal([marks.recalls.hashes, marks.add(7, 1)], [[], true])
})

test('a primary that wins slots recalls everything, since it may have lent their keys before', () => {
  const scene = new LoanScene()
  scene.say(scene.primary, [`SET ${scene.tag} v`])
  scene.borrow(scene.tag)
  const { primarySlots } = scene.primary.node.stats().replication
  scene.kill(scene.third.name)
  scene.runUntil(() => scene.primary.node.stats().replication.primarySlots > primarySlots, 5000, 'the failover', 1)
  scene.clock.advance(10)
  assert.is(statsOf(scene.primary).loanBytes, 0)
})

test.run()
