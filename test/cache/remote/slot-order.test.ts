/**
 * Operations of one caller for a slot of another member travel together. They are executed in
 * order, also while the slot is transferred and links break.
 */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Op, type Operation, operationRow } from '../../../src/cache/operation.ts'
import { HALF_CLOSE_MS } from '../../../src/cache/options.ts'
import { CallKind } from '../../../src/generated/peer.ts'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { type Asked, type Change, getOf, operationOf, setOf } from '../../support/operations.ts'
import { OrderedCaller } from '../../support/ordered-caller.ts'
import { FakeRequester } from '../../support/requester.ts'
import { rounds } from '../../support/rounds.ts'
import { CacheCluster } from '../cache-cluster.ts'
import { term } from '../trio.ts'

const test = suite('cache/remote/slot-order')

const SLOT = slotOf(Buffer.from('k'))

/**
 * Member `b` owns `SLOT`. Writes are on all members immediately, and replicas acknowledge them
 * after a millisecond.
 */
function cluster(): CacheCluster {
  const all = new CacheCluster()
  all.owners[SLOT] = 'b'
  all.settle()
  const members = [...all.network.members.values()]
  for (const member of members) {
    const write = member.write.bind(member)
    member.write = (entry, slot, place) => {
      for (const other of members) if (other !== member) other.store.apply(entry, other.hybrid.physicalMs(), slot)
      return write(entry, slot, place)
    }
    member.replicas.set(SLOT, 1)
    member.waitForAck = (_slot, _all, _timeoutMs, done) => {
      all.clock.after(1, () => done(true))
    }
  }
  return all
}

test('400 operations for one remote slot travel in one call', () => {
  const all = cluster()
  const operations = Array.from({ length: 400 }, (_, i) => operationOf(Op.Append, `{k}${i % 3}`, 'x'))
  const caller = new OrderedCaller(operations)
  caller.ask(all.cache('a'), 400)
  all.clock.advance(3)
  assert.ok(caller.done && caller.asked.every(({ state }) => state === 'done'))
  assert.equal(all.network.log, [`a>b ${CallKind.BATCH}`])
})

test('writes to one slot that wait for replicas do not wait for each other at the primary', () => {
  const all = cluster()
  all.owners[SLOT] = 'a'
  all.settle()
  const operations = Array.from({ length: 50 }, () => operationOf(Op.Append, 'k', 'x', { ack: AckMode.Replica }))
  const caller = new OrderedCaller(operations)
  caller.ask(all.cache('a'), 50)
  assert.is(all.member('a').written.length, 50)
  all.clock.advance(2)
  assert.ok(caller.asked.every(({ state, told }, i) => state === 'done' && told?.length === i + 1))
})

test('an operation with a lost response is not repeated after a later write of the same caller', () => {
  const all = cluster()
  all.member('b').put('{k}x', 'old')
  all.network.failing.set('b', 'answer lost')
  const caller = new OrderedCaller([
    getOf('{k}x'),
    getOf('{k}y'),
    setOf('{k}x', '1'),
    getOf('{k}x'),
    setOf('{k}x', '2'),
  ])
  caller.ask(all.cache('a'), 5)
  all.clock.advance(3)
  all.network.failing.clear()
  all.clock.advance(100)
  assert.equal(
    caller.asked.map(({ state }) => state),
    ['TRY_AGAIN', 'TRY_AGAIN', 'OUTCOME_UNKNOWN', 'TRY_AGAIN', 'done'],
  )
  assert.is(all.member('b').written.length, 3)
})

test('a script with a lost response is not repeated', () => {
  const all = cluster()
  let runs = 0
  all.cache('b').handleAtomic(() => Buffer.of(++runs))
  all.network.failing.set('b', 'answer lost')
  let code = ''
  all.cache('a').atomically({
    ...{ keys: [Buffer.from('{k}x')], stores: true, ack: AckMode.Local, requester: null, origin: '' },
    run: () => {},
    encode: () => Buffer.of(),
    onResult: () => {},
    done: (error) => {
      code = error?.code ?? 'done'
    },
  })
  all.clock.advance(3)
  all.network.failing.clear()
  all.clock.advance(1000)
  assert.equal([runs, code], [1, 'OUTCOME_UNKNOWN'])
})

test('an operation that waits behind another one is not sent after its time limit', () => {
  const all = cluster()
  all.member('b').routes.set(SLOT, null)
  const caller = new OrderedCaller(['1', '2', '3'].map((value) => operationOf(Op.Append, 'k', value)))
  caller.ask(all.cache('a'), 3)
  for (let i = 0; i < 10_000 && caller.asked[0]?.state === 'pending'; i++) all.clock.advance(1)
  all.member('b').routes.delete(SLOT)
  all.clock.advance(100)
  assert.equal(
    caller.asked.map(({ state }) => state),
    ['TRY_AGAIN', 'TRY_AGAIN', 'TRY_AGAIN'],
  )
  assert.is(all.member('b').written.length, 0)
})

test('the operations of a client that has gone are not sent after a long wait, but after a short one', () => {
  for (const [waitMs, written] of [
    [HALF_CLOSE_MS / 4, 3],
    [HALF_CLOSE_MS * 2, 0],
  ] as const) {
    const all = cluster()
    all.network.failing.set('b', 'unreachable')
    const requester = new FakeRequester(true)
    const caller = new OrderedCaller(['1', '2', '3'].map((value) => setOf('k', value, { requester })))
    caller.ask(all.cache('a'), 3)
    all.clock.advance(waitMs)
    all.network.failing.clear()
    all.clock.advance(1000)
    assert.equal([caller.done, all.member('b').written.length], [true, written])
  }
})

/** Transfers the slot between `b` and `c` and breaks links, until it is stopped. */
function disturb(all: CacheCluster, random: SeededRandom): () => void {
  const { clock, network } = all
  let stopped = false
  let [from, to] = ['b', 'c']
  let number = 1
  const later = (fn: () => void): void => {
    clock.after(random.next() * 4, fn)
  }
  const move = (): void => {
    if (stopped) return
    const [old, next] = [all.member(from), all.member(to)]
    old.routes.set(SLOT, random.next() < 0.5 ? to : null)
    if (random.next() < 0.5) old.terms.set(SLOT, term(to, ++number))
    if (random.next() < 0.7) next.importing.add(SLOT)
    later(() => {
      next.importing.delete(SLOT)
      next.routes.set(SLOT, 'here')
      old.routes.set(SLOT, to)
      all.caches.get(next.name)?.routesChanged()
      later(() => {
        all.member('a').routes.set(SLOT, next.name)
        all.caches.get('a')?.routesChanged()
        ;[from, to] = [to, from]
        later(move)
      })
    })
  }
  const cut = (): void => {
    network.failing.clear()
    if (stopped) return
    const failures = ['unreachable', 'busy', 'lost', 'answer lost', 'refused'] as const
    const failure = failures[randomBelow(random, failures.length)] as (typeof failures)[number]
    if (random.next() < 0.5) network.failing.set(random.next() < 0.5 ? 'b' : 'c', failure)
    later(cut)
  }
  move()
  if (random.next() < 0.5) cut()
  return () => {
    stopped = true
    network.failing.clear()
  }
}

/** The value of a write is its number. */
function drawn(random: SeededRandom, i: number): Operation {
  const register = `{k}register-${randomBelow(random, 3)}`
  const ack: Change = random.next() < 0.02 ? { ack: AckMode.Replica } : {}
  const draw = random.next()
  if (draw < 0.3) return setOf(register, String(i), ack)
  if (draw < 0.6) return getOf(register)
  return draw < 0.8 ? setOf(`{k}${i}`, String(i), ack) : operationOf(Op.Append, `{k}${i}`, String(i), ack)
}

test('while the slot is transferred and links break, operations of a caller are executed in order, and at most once if required', () => {
  for (let seed = 1; seed <= rounds(10, 100); seed++) {
    const random = new SeededRandom(seed)
    const all = cluster()
    const log: number[] = []
    for (const member of all.network.members.values()) {
      const write = member.write.bind(member)
      member.write = (entry, slot, place) => {
        log.push(Number(entry.valueBytes()))
        return write(entry, slot, place)
      }
    }
    const operations = Array.from({ length: 300 }, (_, i) => drawn(random, i))
    const caller = new OrderedCaller(operations)
    const stop = disturb(all, random)
    while (!caller.done) {
      if (all.clock.now() > 40) stop()
      assert.ok(all.clock.now() < 20_000, `seed ${seed}: all are answered`)
      // Other callers also send requests to the same members.
      for (let i = 0; i < 3; i++) all.cache('a').execute(getOf(`${randomBelow(random, 100)}`), () => {})
      caller.ask(all.cache('a'), 1 + randomBelow(random, 20))
      all.clock.advance(random.next())
    }
    judge(operations, caller.asked, log, `seed ${seed}`)
  }
})

/** `log`: the written values in order. */
function judge(operations: readonly Operation[], asked: readonly Asked[], log: readonly number[], run: string): void {
  const lastAt = new Map(log.map((value, at) => [value, at]))
  /** By key: the last write that was certainly executed, and the last one. */
  const writes = new Map<string, { readonly certain: number; readonly last: number }>()
  let previousAt = -1
  for (const [i, operation] of operations.entries()) {
    const { state, told, times } = asked[i] as Asked
    const at = `${run}, operation ${i}`
    const key = operation.keyBytes().toString()
    const { certain, last } = writes.get(key) ?? { certain: -1, last: -1 }
    assert.is(times, 1, at)
    if (operationRow(operation.code)?.writes !== true) {
      const value = Number(told?.entry?.value ?? -1)
      if (state === 'done') assert.ok(value >= certain && value <= last, `${at} reads ${value} and not ${last}`)
      continue
    }
    writes.set(key, { certain: state === 'done' ? i : certain, last: i })
    if (operation.code === Op.Append) assert.ok(log.indexOf(i) === log.lastIndexOf(i), `${at} is executed twice`)
    if (state !== 'done') continue
    assert.ok((lastAt.get(i) ?? -1) > previousAt, `${at} is executed before an earlier one`)
    previousAt = lastAt.get(i) as number
  }
}

test.run()
