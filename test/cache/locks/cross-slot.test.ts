/** Transactions over several slots of several members. */
import { deleteOf } from '../../support/operations.ts'
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Condition, ExpiryMode, Op, type Requester } from '../../../src/cache/operation.ts'
import { UNLOCK } from '../../../src/cache/remote/lock-calls.ts'
import { PARTS } from '../../../src/cache/remote/part-calls.ts'
import type { ResponseRoom } from '../../../src/cache/response-room.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { Timing } from '../../../src/model/timing.ts'
import { ask, askTransaction, getOf, operationOf, setOf } from '../../support/operations.ts'
import { CacheCluster, TIMEOUT_MS } from '../cache-cluster.ts'

const test = suite('transactions over several slots')

/** Keys of the members a, b and c. */
function keysOfAll(cluster: CacheCluster): [string, string, string] {
  const keys = new Map<string, string>()
  for (let i = 0; keys.size < 3; i++) keys.set(cluster.ownerOf(`key-${i}`).name, `key-${i}`)
  return [keys.get('a') as string, keys.get('b') as string, keys.get('c') as string]
}

function read(cluster: CacheCluster, key: string): string | undefined {
  const asked = ask(cluster.cache('a'), getOf(key))
  cluster.clock.advance(20)
  return asked.told?.entry?.value
}

function lockedSlots(cluster: CacheCluster): number {
  return [...cluster.network.members.values()].reduce((sum, { locked }) => sum + locked.size, 0)
}

test('operations on keys of three members are executed in order, wherever the client is connected', () => {
  for (const by of ['a', 'b', 'c']) {
    const cluster = new CacheCluster()
    const [one, two, three] = keysOfAll(cluster)
    const asked = askTransaction(cluster.cache(by), [
      setOf(one, '5'),
      operationOf(Op.Copy, one, two),
      operationOf(Op.Increment, two, '2'),
      operationOf(Op.Rename, two, three),
      getOf(three),
    ])
    cluster.clock.advance(50)
    assert.equal([asked.state, asked.times, asked.told.size], ['done', 1, 5])
    assert.is(asked.told.get(4)?.entry?.value, '7')
    assert.equal([read(cluster, one), read(cluster, two), read(cluster, three)], ['5', undefined, '7'])
    assert.is(lockedSlots(cluster), 0)
  }
})

test('RENAME and COPY move an entry between members with its expiry', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  ask(cluster.cache('c'), setOf(one, 'v', { expiry: ExpiryMode.In, expiryMs: 60_000 }))
  cluster.clock.advance(10)
  const renamed = ask(cluster.cache('c'), operationOf(Op.Rename, one, two))
  cluster.clock.advance(20)
  assert.equal([renamed.state, renamed.told?.written], ['done', true])
  const got = ask(cluster.cache('c'), getOf(two))
  cluster.clock.advance(10)
  assert.is(got.told?.entry?.value, 'v')
  assert.ok((got.told?.entry?.expiresAtMs ?? 0) > 0)
  const missing = ask(cluster.cache('c'), operationOf(Op.Rename, one, two))
  cluster.clock.advance(20)
  assert.is(missing.state, 'KEY_NOT_FOUND')
})

test('RENAME and COPY replace a value of maxValueBytes with another one', () => {
  const bytes = 8 * 1024 * 1024
  const cluster = new CacheCluster(['a', 'b', 'c'], {}, bytes)
  const [one, two] = keysOfAll(cluster)
  const keys = Array.from({ length: 100 }, (_, i) => `other-${i}`)
  const near = keys.find(
    (key) => cluster.ownerOf(key).name === 'a' && slotOf(Buffer.from(key)) !== slotOf(Buffer.from(one)),
  ) as string
  const value = 'v'.repeat(bytes)
  for (const operation of [
    setOf(one, value),
    setOf(near, 'w'.repeat(bytes)),
    operationOf(Op.Rename, one, near),
    operationOf(Op.Copy, near, two),
  ]) {
    const asked = ask(cluster.cache('c'), operation)
    cluster.clock.advance(50)
    assert.is(asked.state, 'done')
  }
  assert.ok(read(cluster, two) === value)
})

test('a requirement that is not met leaves all members unchanged', () => {
  const cluster = new CacheCluster()
  const [one, two, three] = keysOfAll(cluster)
  ask(cluster.cache('a'), setOf(three, 'taken'))
  cluster.clock.advance(10)
  const free = (key: string, skipCount: number) =>
    operationOf(Op.Require, key, '', { condition: Condition.IfAbsent, skipCount })
  const asked = askTransaction(cluster.cache('a'), [free(one, 3), free(three, 2), setOf(one, 'v'), setOf(two, 'v')])
  cluster.clock.advance(50)
  assert.equal([asked.state, [...asked.told.keys()]], ['done', [0, 1]])
  assert.equal([read(cluster, one), read(cluster, two)], [undefined, undefined])
})

test('no request sees a state in between, and no update is lost', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  const sums = new Set<number>()
  let transfers = 0
  for (let i = 0; i < 200; i++) {
    cluster.clock.after(i * 0.7, () => {
      const cache = cluster.cache(['a', 'b', 'c'][i % 3] as string)
      if (i % 2 === 0) {
        const keys = i % 4 === 0 ? [one, two] : [two, one]
        const list = [
          operationOf(Op.Increment, keys[0] as string, '1'),
          operationOf(Op.Increment, keys[1] as string, '-1'),
        ]
        cache.transact(
          list,
          () => {},
          (error) => {
            assert.is(error, null)
            transfers++
          },
        )
      } else {
        const values: number[] = []
        cache.transact(
          [getOf(one), getOf(two)],
          (_index, outcome) => values.push(Number(outcome.entry?.valueBytes().toString() ?? 0)),
          () => sums.add((values[0] as number) + (values[1] as number)),
        )
      }
    })
  }
  cluster.clock.advance(4000)
  assert.is(transfers, 100)
  assert.equal([...sums], [0])
  assert.equal([Number(read(cluster, one)), Number(read(cluster, two))], [0, 0])
  assert.is(lockedSlots(cluster), 0)
})

test('a request for a locked slot waits and is then executed', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  const asked = askTransaction(cluster.cache('c'), [setOf(one, '1'), setOf(two, '1')])
  cluster.clock.advance(2.5)
  assert.ok(cluster.member('a').locked.has(slotOf(Buffer.from(one))))
  const increment = ask(cluster.cache('a'), operationOf(Op.Increment, one, '1'))
  assert.is(increment.state, 'pending')
  cluster.clock.advance(50)
  assert.equal([asked.state, increment.state], ['done', 'done'])
  assert.is(read(cluster, one), '2')
})

test('transactions get their locks in turn, also if they wait for more than a second', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  const states = new Map<string, number>()
  const run = (by: string): void => {
    const list = [operationOf(Op.Increment, one, '1'), operationOf(Op.Increment, two, '1')]
    cluster.cache(by).transact(
      list,
      () => {},
      (error) => {
        const state = error?.code ?? 'done'
        states.set(state, (states.get(state) ?? 0) + 1)
        cluster.clock.after(1, () => run(by))
      },
    )
  }
  for (let i = 0; i < 700; i++) run(['a', 'b', 'c'][i % 3] as string)
  cluster.clock.advance(12_000)
  assert.equal([...states.keys()], ['done'], JSON.stringify([...states]))
})

test('the keys of a transaction count as written at their primaries, also if they were missing', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  const both = askTransaction(cluster.cache('c'), [setOf(one, '1'), deleteOf(two)])
  cluster.clock.advance(100)
  assert.equal([both.state, cluster.ownerOf(one).logged, cluster.ownerOf(two).logged], ['done', [one], [two]])
})

test('a lock whose release was lost ends after a second', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  cluster.network.failing.set(`a ${PARTS.kind}`, 'lost')
  askTransaction(cluster.cache('c'), [getOf(one), deleteOf(two)])
  cluster.clock.advance(10)
  const set = ask(cluster.cache('a'), setOf(one, 'later'))
  cluster.clock.advance(900)
  assert.equal([cluster.member('a').locked.size, set.times], [1, 0])
  cluster.clock.advance(200)
  assert.is(set.state, 'done')
})

test('a request that runs for longer than its locks fails at once and writes nothing', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  const errors: (string | undefined)[] = []
  let runs = 0
  cluster.cache('c').atomically({
    keys: [Buffer.from(one), Buffer.from(two)],
    stores: true,
    ack: AckMode.Local,
    requester: null,
    origin: '',
    run: (execute) => {
      runs++
      execute(setOf(one, 'v'))
      // A process that is busy renews no lock.
      cluster.network.failing.set(`a ${PARTS.kind}`, 'lost')
      cluster.clock.advance(2200)
    },
    encode: () => Buffer.alloc(0),
    onResult: () => {},
    done: (error) => errors.push(error?.code),
  })
  cluster.clock.advance(6000)
  assert.equal([runs, errors, read(cluster, one), lockedSlots(cluster)], [1, ['TRY_AGAIN'], undefined, 0])
})

test('a member that has begun to refuse writes since it gave a lock writes nothing', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  cluster.cache('c').atomically({
    keys: [Buffer.from(one), Buffer.from(two)],
    stores: true,
    ack: AckMode.Local,
    requester: null,
    origin: '',
    run: (execute) => {
      execute(setOf(one, 'v'))
      cluster.ownerOf(one).refusesWrites = true
    },
    encode: () => Buffer.alloc(0),
    onResult: () => {},
    done: () => {},
  })
  cluster.clock.advance(6000)
  assert.is(read(cluster, one), undefined)
})

test('a member whose majority lease has lapsed for a moment writes its part afterwards', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  const owner = cluster.ownerOf(one)
  const lapse = (isLapsed: boolean): void => {
    owner.fenced = owner.hasUnconfirmedSlots = isLapsed
  }
  const errors: unknown[] = []
  cluster.cache('c').atomically({
    keys: [Buffer.from(one), Buffer.from(two)],
    stores: true,
    ack: AckMode.Local,
    requester: null,
    origin: '',
    run: (execute) => {
      for (const key of [one, two]) execute(setOf(key, 'v'))
      lapse(true)
      cluster.clock.after(50, () => lapse(false))
    },
    encode: () => Buffer.alloc(0),
    onResult: () => {},
    done: (error) => errors.push(error),
  })
  cluster.clock.advance(200)
  assert.equal([errors, read(cluster, one), read(cluster, two)], [[null], 'v', 'v'])
})

test('a member that cannot be reached: nothing is written, and the transaction waits for it', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  cluster.network.failing.set('b', 'unreachable')
  const asked = askTransaction(cluster.cache('a'), [setOf(one, '1'), setOf(two, '1')])
  cluster.clock.advance(1000)
  assert.is(asked.state, 'pending')
  assert.is(cluster.member('a').written.length, 0)
  cluster.network.failing.delete('b')
  cluster.clock.advance(50)
  assert.is(asked.state, 'done')
  cluster.network.failing.set('b', 'unreachable')
  const late = askTransaction(cluster.cache('a'), [setOf(one, '2'), setOf(two, '2')])
  cluster.clock.advance(6000)
  assert.equal([late.state, late.told.size], ['TRY_AGAIN', 0])
  assert.is(read(cluster, one), '1')
})

test('if a write or its response is lost, the holder finds out which, and the transaction runs once', () => {
  for (const failure of ['lost', 'answer lost'] as const) {
    for (const by of ['a', 'c']) {
      const cluster = new CacheCluster()
      const [one, two] = keysOfAll(cluster)
      cluster.network.failing.set(`b ${UNLOCK.kind}`, failure)
      const asked = askTransaction(
        cluster.cache(by),
        [one, two].map((key) => operationOf(Op.Increment, key, '1')),
      )
      cluster.clock.advance(8)
      cluster.network.failing.clear()
      cluster.clock.advance(100)
      assert.equal([asked.state, lockedSlots(cluster), read(cluster, one), read(cluster, two)], ['done', 0, '1', '1'])
    }
  }
})

test('ack=replica waits for the replicas of all slots, and needs one for each', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  const list = [setOf(one, '1', { ack: AckMode.Replica }), setOf(two, '1', { ack: AckMode.Replica })]
  cluster.member('a').replicas.set(slotOf(Buffer.from(one)), 1)
  const refused = askTransaction(cluster.cache('a'), list)
  cluster.clock.advance(50)
  assert.equal([refused.state, lockedSlots(cluster), read(cluster, one)], ['NO_REPLICAS', 0, undefined])
  cluster.member('b').replicas.set(slotOf(Buffer.from(two)), 1)
  const asked = askTransaction(cluster.cache('a'), list)
  cluster.clock.advance(50)
  assert.is(asked.state, 'pending')
  for (const name of ['a', 'b']) for (const { done } of cluster.member(name).awaited) done(true)
  cluster.clock.advance(10)
  assert.is(asked.state, 'done')
})

test('transactions get a lock in the order of their arrival, also if they wait long or need more slots', () => {
  const cluster = new CacheCluster()
  const [one, two, three] = keysOfAll(cluster)
  const beside = Array.from({ length: 99 }, (_, i) => `beside-${i}`).find(
    (key) => cluster.ownerOf(key).name === 'a' && slotOf(Buffer.from(key)) !== slotOf(Buffer.from(one)),
  ) as string
  const { locked } = cluster.ownerOf(one)
  const append = (keys: string[], value: string, thenMs: number): void => {
    askTransaction(
      cluster.cache('c'),
      keys.map((key) => operationOf(Op.Append, key, value)),
    )
    cluster.clock.advance(thenMs)
  }
  for (const [later, thenMs] of [
    [beside, 100],
    [one, 1200],
  ] as const) {
    locked.add(slotOf(Buffer.from(one)))
    append([one, beside, two], '1', thenMs)
    append([later, two, three], '2', thenMs)
    locked.clear()
    cluster.clock.advance(200)
  }
  assert.is(read(cluster, two), '1212')
})

test('a burst on the same slots outlasts the timeout while it makes progress, and only then', () => {
  const cluster = new CacheCluster()
  const [one, two] = keysOfAll(cluster)
  const { locked } = cluster.ownerOf(one)
  const statesOfBurst = (blockedMs: number): string[] => {
    locked.add(slotOf(Buffer.from(one)))
    const operations = [one, two].map((key) => operationOf(Op.Increment, key, '1'))
    const burst = Array.from({ length: 100 }, () => askTransaction(cluster.cache('c'), operations))
    cluster.clock.advance(blockedMs)
    locked.clear()
    cluster.clock.advance(2000)
    return [...new Set(burst.map(({ state }) => state))]
  }
  assert.equal(statesOfBurst(TIMEOUT_MS + 100), ['TRY_AGAIN'])
  assert.equal(statesOfBurst(TIMEOUT_MS - 100), ['done'])
  assert.equal([read(cluster, one), read(cluster, two)], ['100', '100'])
})

/** Response memory that is unavailable until `grant`. */
function scarceRoom(): { room: ResponseRoom; grant: () => void } {
  let isGranted = false
  const waiting: ((error: null) => void)[] = []
  const room: ResponseRoom = {
    account: {},
    isWaiting: false,
    take: () => isGranted,
    wait: (_bytes, done) => void waiting.push(done),
    collected: () => {},
    release: () => {},
  }
  const grant = (): void => {
    isGranted = true
    for (const done of waiting.splice(0)) done(null)
  }
  return { room, grant }
}

test('a transaction that waits for response memory keeps its place in its chain, and holds no lock', () => {
  for (const by of ['a', 'c']) {
    for (const starved of ['2', '3']) {
      const cluster = new CacheCluster()
      const [one, two] = keysOfAll(cluster)
      const { room, grant } = scarceRoom()
      const timing = new Timing(cluster.clock).start()
      const chain = { last: null, bySlot: new Map(), isRevoked: false, server: { pause: null } }
      const requester: Requester = { gone: false, hasGivenUp: () => false, chain }
      const answers: string[] = []
      for (const name of '1234') {
        cluster.cache(by).atomically({
          keys: [Buffer.from(one), Buffer.from(two)],
          stores: true,
          ack: AckMode.Local,
          requester,
          ...(name === starved && { room, timing }),
          origin: '',
          run: (execute) => void execute(operationOf(Op.Append, two, name)),
          encode: () => Buffer.alloc(0),
          onResult: () => {},
          done: (error) => answers.push(error?.code ?? name),
        })
      }
      cluster.clock.advance(200)
      const earlier = starved === '2' ? '1' : '12'
      const label = `number ${starved} waits at ${by}`
      assert.equal([answers.join(''), read(cluster, two), lockedSlots(cluster)], [earlier, earlier, 0], label)
      grant()
      cluster.clock.advance(200)
      assert.equal([answers.join(''), read(cluster, two), timing.waitedFor], ['1234', '1234', 'response-memory'], label)
    }
  }
})

test.run()
