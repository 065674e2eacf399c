import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Retry, Scheduler } from '../../../../src/cache/locks/holder/scheduler.ts'
import type { Group } from '../../../../src/cache/locks/holder/wave.ts'
import type { LockedRequest, Part } from '../../../../src/cache/locks/request.ts'
import { AckMode, type Requester } from '../../../../src/cache/operation.ts'
import { HALF_CLOSE_MS, MAX_GROUP_KEYS, MAX_HELD_MS } from '../../../../src/cache/options.ts'
import type { ResponseRoom } from '../../../../src/cache/response-room.ts'
import { CacheError } from '../../../../src/model/errors.ts'
import { slotOf } from '../../../../src/model/slot.ts'
import { FakeClock } from '../../../support/fake-clock.ts'
import { FakeMember, FakeNetwork } from '../../fakes.ts'

const test = suite('cache/locks/holder/scheduler')

const TIMEOUT_MS = 5000

function client(hasGivenUp = false): Requester {
  const chain = { last: null, bySlot: new Map(), isRevoked: false, server: { pause: null } }
  return { gone: false, hasGivenUp: () => hasGivenUp, chain }
}

/** A key belongs to this member unless `member.routes` says otherwise. */
function scene() {
  const clock = new FakeClock()
  const member = new FakeMember('self', new FakeNetwork(clock))
  const running: { group: Group; ended: (retry: Retry) => void }[] = []
  const scheduler = new Scheduler(
    member.context(TIMEOUT_MS),
    (group, ended) => running.push({ group, ended }),
    (name) => name === 'silent',
  )
  const answers: string[] = []
  const add = (name: string, words: string, requester = client(), change: Partial<LockedRequest> = {}): void => {
    const keys = words.split(' ').map((key) => Buffer.from(key))
    const parts = keys.map((key) => ({ slot: slotOf(key), keys: [key], bytes: 1 }) as unknown as Part)
    const done = (error: { code: string } | null) => answers.push(`${name} ${error?.code ?? 'done'}`)
    const fixed = { writes: true, ack: AckMode.Local, room: null, timing: null, run: () => {} }
    scheduler.add({ parts, keys, requester, origin: name, done, ...fixed, ...change })
  }
  /** Returns the names of the jobs of each group that is running after a moment. */
  const groups = (ms = MAX_HELD_MS + 5): string[] => {
    clock.advance(ms)
    return running.map(({ group }) => group.jobs.map(({ request }) => request.origin).join(''))
  }
  const succeed = (): void => {
    for (const { group, ended } of running.splice(0)) {
      for (const job of group.jobs) job.answer(null)
      ended('at-once')
    }
  }
  const step = (): string[] => {
    const names = groups()
    succeed()
    return names
  }
  const route = (key: string, name: string | null) => member.routes.set(slotOf(Buffer.from(key)), name)
  return { clock, add, groups, succeed, step, route, answers, running }
}

test('requests without a common key do not wait for each other, even in one slot', () => {
  const { add, groups, succeed } = scene()
  add('a', '{t}1 x')
  assert.equal(groups(), ['a'])
  add('b', '{t}2 y')
  add('c', 'x z')
  assert.equal(groups(), ['a', 'b'])
  succeed()
  assert.equal(groups(), ['c'])
})

test('the requests of one connection keep their order in a slot', () => {
  const { add, groups, succeed } = scene()
  const one = client()
  add('a', '{t}1 x', one)
  groups()
  add('b', '{t}2 y', one)
  add('c', 'v w', one)
  assert.equal(groups(), ['a', 'c'])
  succeed()
  assert.equal(groups(), ['b'])
})

test('unrelated requests share a group only if they need the same primaries', () => {
  const { add, step, route } = scene()
  route('far', 'other')
  route('away', 'other')
  add('a', 'near far')
  add('b', 'p q')
  add('c', 'here away')
  add('d', 'r s')
  add('e', 'near t')
  assert.equal(step(), ['aec', 'bd'])
})

test('a group is mixed only if two other primaries can decide it, and neither is silent', () => {
  for (const [second, expected] of [
    ['third', ['abc']],
    ['silent', ['a', 'b', 'c']],
  ] as const) {
    const { add, step, route } = scene()
    route('far', 'other')
    route('away', second)
    add('a', 'near far')
    add('b', 'p q')
    add('c', 'here away')
    assert.equal(step(), expected)
  }
})

test('a request without a primary holds up only its own connection', () => {
  const { add, step, route } = scene()
  const one = client()
  route('lost', null)
  add('a', 'x lost', one)
  add('b', 'x y', one)
  add('c', 'x y')
  assert.equal(step(), ['c'])
  route('lost', 'here')
  assert.equal(step(), ['ab'])
})

test('a request that waits for response memory holds up only its own connection', () => {
  const { add, step, answers } = scene()
  const one = client()
  let grant = (): void => {}
  const room = {
    account: one,
    isWaiting: false,
    take: () => false,
    wait(_: number, done: (error: null) => void) {
      room.isWaiting = true
      grant = () => {
        Object.assign(room, { isWaiting: false, take: () => true })
        done(null)
      }
    },
  }
  add('a', 'x y', one, { room: room as unknown as ResponseRoom })
  add('b', 'y z', one)
  add('c', 'x y')
  assert.equal([step(), step()], [['c'], []])
  grant()
  assert.equal([step(), answers], [['ab'], ['c done', 'a done', 'b done']])
})

test('a request that does not suit the group of its predecessor waits for it, with its successors', () => {
  const manyKeys = new Array(MAX_GROUP_KEYS).fill(Buffer.from('k'))
  for (const change of [{ writes: false }, { ack: AckMode.Replica }, { keys: manyKeys }]) {
    const { add, step } = scene()
    const one = client()
    add('a', 'p', one, { parts: null })
    add('b', 'q', one, { parts: null, ...change })
    add('c', 'r', one, { parts: null })
    assert.equal([step(), step(), step(), one.chain?.last], [['a'], ['b'], ['c'], null])
  }
})

test('a request that has failed in its group lets no successor overtake its predecessor', () => {
  const { add, groups, running, step } = scene()
  const one = client()
  for (const name of 'abc') add(name, 'x y', one)
  groups()
  const [{ group, ended }] = running.splice(0) as [(typeof running)[0]]
  group.jobs[1]?.answer(new CacheError('OUT_OF_MEMORY', ''))
  ended('at-once')
  assert.equal([step(), step()], [['a'], ['c']])
})

test('the waiting requests of a client that has given up are dropped', () => {
  const { clock, add, groups, succeed, answers } = scene()
  const one = client(true)
  add('x', 'k')
  groups()
  add('a', 'k', one)
  clock.advance(HALF_CLOSE_MS)
  add('b', 'k', one)
  succeed()
  assert.equal([groups(), answers], [[], ['x done', 'a TRY_AGAIN', 'b TRY_AGAIN']])
})

test('a request times out only if no request ahead of it has succeeded for the whole timeout', () => {
  const { add, groups, succeed, route, answers } = scene()
  add('a', 'k')
  groups()
  route('lost', null)
  add('b', 'k lost')
  groups(TIMEOUT_MS - 1000)
  succeed()
  groups(TIMEOUT_MS - 100)
  assert.equal(answers, ['a done'])
  groups(200)
  assert.equal(answers, ['a done', 'b TRY_AGAIN'])
})

test.run()
