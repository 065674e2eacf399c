/**
 * Commands for the whole cluster: count, random key, flush and publish, also with unreachable
 * members.
 */
import { term } from '../../support/terms.ts'
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { FlushResult, InvalidationResult } from '../../../src/cache/cache.ts'
import { CLOCK } from '../../../src/cache/remote/call-table.ts'
import { mayUndoFlush } from '../../../src/cache/remote/cluster-invalidation.ts'
import { MemberCalls } from '../../../src/cache/remote/member-calls.ts'
import { Entry } from '../../../src/model/entry.ts'
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import { compareVersions } from '../../../src/model/version.ts'
import type { Term } from '../../../src/placement/index.ts'
import { ask, deleteOf, getOf, setOf } from '../../support/operations.ts'
import { CacheCluster, NAMES, numbered, TIMEOUT_MS } from '../cache-cluster.ts'

const test = suite('cluster commands')

function flush(cluster: CacheCluster, by: string = 'a'): FlushResult {
  const result = cluster.wait<FlushResult | null>((done) => cluster.cache(by).flush(done))
  if (typeof result === 'string' || result === null) throw new Error(`${result}`)
  return result
}

function drawn(cluster: CacheCluster, by: string = 'a'): string | null {
  const key = cluster.wait<Buffer | null>((done) => cluster.cache(by).randomKey(done))
  if (typeof key === 'string') throw new Error(key)
  return key === null ? null : key.toString()
}

function value(cluster: CacheCluster, key: string, by: string = 'a'): string | undefined {
  const asked = ask(cluster.cache(by), getOf(key))
  cluster.clock.advance(20)
  assert.is(asked.state, 'done')
  return asked.told?.entry?.value
}

function write(cluster: CacheCluster, key: string, text: string, by: string = 'a'): void {
  const asked = ask(cluster.cache(by), setOf(key, text))
  cluster.clock.advance(20)
  assert.is(asked.state, 'done')
}

test('each key is counted once, at its primary, through any member', () => {
  const cluster = new CacheCluster()
  for (const by of NAMES) assert.is(cluster.size(by), 0)
  const keys = numbered(1000)
  cluster.put(keys)
  for (const by of NAMES) assert.is(cluster.size(by), 1000)
  for (const key of keys.slice(0, 100)) cluster.ownerOf(key).bury(key)
  assert.is(cluster.size(), 900)
})

test('an expired key counts until it is removed', () => {
  const cluster = new CacheCluster(['a'])
  for (const key of numbered(10)) {
    cluster.member('a').put(key, 'v', (entry) => {
      entry.expiresAtMs = entry.ms + 50
    })
  }
  cluster.clock.advance(100)
  assert.is(cluster.size(), 10)
  cluster.member('a').store.sweep(cluster.member('a').hybrid.physicalMs(), 100, () => true)
  assert.is(cluster.size(), 0)
})

test('each key is counted once while slots are transferred', () => {
  const cluster = new CacheCluster()
  cluster.put(numbered(2000))
  let turn = 0
  const move = (): void => {
    turn++
    for (let slot = turn; slot < SLOT_COUNT; slot += 7) cluster.owners[slot] = NAMES[(slot + turn) % 3] as string
    cluster.settle()
  }
  for (let i = 0; i < 20; i++) {
    for (const delayMs of [0.5, 1.5]) cluster.clock.after(delayMs, move)
    assert.is(cluster.size(NAMES[i % 3]), 2000)
  }
})

test('an empty cluster has no random key, and any other cluster has one', () => {
  const cluster = new CacheCluster()
  assert.is(drawn(cluster), null)
  cluster.put(['only'])
  for (const by of NAMES) assert.is(drawn(cluster, by), 'only')
})

test('members are selected for a random key by their number of keys', () => {
  const cluster = new CacheCluster()
  const keys = numbered(600)
  // `b` owns half of the slots, `a` and `c` a quarter each.
  for (let slot = 0; slot < SLOT_COUNT; slot++)
    cluster.owners[slot] = (['a', 'b', 'c', 'b'] as const)[slot % 4] as string
  cluster.settle()
  cluster.put(keys)
  const draws = 500
  const byOwner = new Map<string, number>()
  const seen = new Set<string>()
  for (let i = 0; i < draws; i++) {
    const key = drawn(cluster) as string
    assert.ok(keys.includes(key))
    seen.add(key)
    const { name } = cluster.ownerOf(key)
    byOwner.set(name, (byOwner.get(name) ?? 0) + 1)
  }
  for (const name of NAMES) {
    const share = keys.filter((key) => cluster.ownerOf(key).name === name).length / keys.length
    assert.ok(
      Math.abs((byOwner.get(name) ?? 0) / draws - share) < 0.08,
      `${name}: ${byOwner.get(name)} of ${draws}, has ${share}`,
    )
  }
  assert.ok(seen.size > 250, `${seen.size} different keys`)
})

test('a random key is found even if the member with most keys has only expired ones', () => {
  const cluster = new CacheCluster()
  const keys = numbered(300)
  const live = keys.find((key) => cluster.ownerOf(key).name === 'c') as string
  for (const key of keys) {
    const owner = cluster.ownerOf(key)
    if (owner.name === 'c') continue
    owner.put(key, 'v', (entry) => {
      entry.expiresAtMs = entry.ms + 50
    })
  }
  cluster.member('c').put(live, 'v')
  cluster.clock.advance(100)
  for (let i = 0; i < 20; i++) assert.is(drawn(cluster, NAMES[i % 3]), live)
})

test('a random key is found while slots are transferred', () => {
  const cluster = new CacheCluster()
  const keys = numbered(200)
  cluster.put(keys)
  let turn = 0
  cluster.owners.fill('a')
  cluster.settle()
  for (let i = 0; i < 60; i++) {
    // The sizes are known after 2 ms. The slots change before the selected member is asked.
    for (const delayMs of i % 2 === 0 ? [2.5] : [0.5, 2.5]) {
      cluster.clock.after(delayMs, () => {
        turn++
        // One member gets all slots, so the selected one may have no keys.
        cluster.owners.fill(NAMES[turn % 3] as string)
        cluster.settle()
      })
    }
    assert.ok(keys.includes(drawn(cluster, NAMES[i % 3]) ?? 'nothing'))
  }
})

test('counting and random keys fail with TRY_AGAIN if a slot has no primary or a member is unreachable', () => {
  for (const failure of ['unreachable', 'lost', 'refused'] as const) {
    const cluster = new CacheCluster()
    cluster.put(numbered(10))
    cluster.network.failing.set('b', failure)
    assert.is(
      cluster.wait<number>((done) => cluster.cache('a').size(done), 3 * TIMEOUT_MS),
      'TRY_AGAIN',
    )
    assert.is(
      cluster.wait<Buffer | null>((done) => cluster.cache('a').randomKey(done), 3 * TIMEOUT_MS),
      'TRY_AGAIN',
    )
    cluster.network.failing.clear()
    assert.is(cluster.size(), 10)
  }
  const cluster = new CacheCluster()
  cluster.owners[3] = null
  cluster.settle()
  assert.is(cluster.size(), 'TRY_AGAIN')
})

test('a flush removes all keys on all members, and later writes stay', () => {
  const cluster = new CacheCluster()
  const keys = numbered(300)
  for (const key of keys) write(cluster, key, 'before', 'b')
  assert.equal(flush(cluster, 'b'), { unreached: [], mayBeUndone: false })
  assert.is(cluster.size(), 0)
  for (const name of NAMES) assert.is(cluster.member(name).store.stats().entries, 0)
  for (const key of keys.slice(0, 50)) write(cluster, key, 'after', 'c')
  assert.is(cluster.size(), 50)
  for (const key of keys.slice(0, 50)) assert.is(value(cluster, key), 'after')
})

test('a flush on a single member finishes immediately, and a write at the same time stays', () => {
  const cluster = new CacheCluster(['a'])
  const cache = cluster.cache('a')
  ask(cache, setOf('k', 'before'))
  let answered: FlushResult | null = null
  cache.flush((_error, result) => {
    answered = result
  })
  assert.equal(answered, { unreached: [], mayBeUndone: false })
  assert.is(ask(cache, getOf('k')).told?.entry, null)
  ask(cache, setOf('k', 'after'))
  assert.is(ask(cache, getOf('k')).told?.entry?.value, 'after')
})

for (const names of [['a'], ['a', 'b', 'c']]) {
  test(`each of several quick flushes removes all writes since the last one (${names.length} members)`, () => {
    const cluster = new CacheCluster(names)
    const slot = slotOf(Buffer.from('k'))
    for (let i = 0; i < 30; i++) {
      // Through every member, to a key on every member.
      const by = names[i % names.length] as string
      cluster.owners[slot] = names[Math.floor(i / 3) % names.length] as string
      if (i % 3 === 0) cluster.settle()
      for (const text of ['once', 'twice']) {
        const asked = ask(cluster.cache(by), setOf('k', text))
        cluster.clock.advance(names.length === 1 ? 0 : 2)
        assert.is(asked.state, 'done')
        const got = ask(cluster.cache(by), getOf('k'))
        cluster.clock.advance(names.length === 1 ? 0 : 2)
        assert.is(got.told?.entry?.value, text, `round ${i}`)
      }
      let answered = 0
      cluster.cache(names[(i + 1) % names.length] as string).flush((_error, result) => {
        answered++
        assert.equal(result, { unreached: [], mayBeUndone: false })
      })
      cluster.clock.advance(names.length === 1 ? 0 : 4)
      assert.is(answered, 1)
      for (const name of names) assert.is(cluster.member(name).store.stats().entries, 0, `round ${i} at ${name}`)
    }
  })
}

test('after a flush with a stamp ahead of the clock, all keys can be written, deleted and flushed again', () => {
  const cluster = new CacheCluster(['a'])
  const cache = cluster.cache('a')
  const { store, hybrid } = cluster.member('a')
  store.invalidate(
    { scope: 'database', database: 0, ms: hybrid.physicalMs() + 3_600_000, counter: 7 },
    hybrid.physicalMs(),
  )
  for (let i = 0; i < 5; i++) {
    for (const text of ['once', 'twice']) {
      for (const key of ['k', 'l']) {
        ask(cache, setOf(key, text))
        assert.is(ask(cache, getOf(key)).told?.entry?.value, text, `round ${i}`)
      }
    }
    assert.is(ask(cache, deleteOf('k')).told?.written, true)
    assert.is(ask(cache, getOf('k')).told?.existed, false)
    flush(cluster)
    assert.is(cluster.size(), 0, `round ${i}`)
  }
})

test('after a flush, older entries are rejected on every path', () => {
  const cluster = new CacheCluster()
  write(cluster, 'k', 'before')
  const owner = cluster.ownerOf('k')
  const kept = new Entry()
  assert.ok(owner.store.peek(Buffer.from('k'), 0, 1, kept))
  const late = kept.copy()
  flush(cluster)
  for (const name of NAMES) {
    const { store, hybrid } = cluster.member(name)
    assert.is(store.apply(late, hybrid.physicalMs()), 'stale', name)
    late.setVersion(late.ms, late.counter + 1, 'zz')
    assert.is(store.apply(late, hybrid.physicalMs()), 'stale', name)
  }
  assert.is(value(cluster, 'k'), undefined)
  write(cluster, 'k', 'after')
  const written = owner.written.at(-1)
  assert.ok(written !== undefined && compareVersions(written, late) > 0)
  assert.is(value(cluster, 'k'), 'after')
})

test('writes during a flush are either removed everywhere or stay, and no later acknowledged write is lost', () => {
  for (let startMs = 0; startMs < 6; startMs += 0.5) {
    const cluster = new CacheCluster()
    const keys = numbered(40)
    for (const key of keys) write(cluster, key, 'before')
    let flushed = false
    cluster.clock.after(startMs, () =>
      cluster.cache('a').flush(() => {
        flushed = true
      }),
    )
    const after = new Set<string>()
    for (let i = 0; i < 40; i++) {
      cluster.clock.after(i * 0.4, () => {
        const key = keys[i] as string
        const wasFlushed = flushed
        cluster.cache(NAMES[i % 3] as string).execute(setOf(key, 'during'), (error, _) => {
          if (error === null && wasFlushed) after.add(key)
        })
      })
    }
    cluster.clock.advance(100)
    assert.ok(flushed && after.size > 0 && after.size < 40, `${after.size} after`)
    let present = 0
    for (const key of keys) {
      const now = value(cluster, key)
      assert.ok(now === 'during' || (now === undefined && !after.has(key)), `${key}: ${now}`)
      if (now !== undefined) present++
    }
    assert.is(cluster.size(), present)
  }
})

for (const failure of ['unreachable', 'busy', 'lost', 'refused'] as const) {
  test(`a flush names a member with ${failure}, and the others are empty`, () => {
    const cluster = new CacheCluster()
    const keys = numbered(90)
    cluster.put(keys)
    cluster.network.failing.set('b', failure)
    assert.equal(flush(cluster), { unreached: ['b'], mayBeUndone: true })
    for (const name of NAMES) assert.is(cluster.member(name).store.stats().entries, name === 'b' ? 90 : 0)
    cluster.network.failing.clear()
    assert.equal(flush(cluster, 'c'), { unreached: [], mayBeUndone: false })
    assert.is(cluster.size(), 0)
  })
}

test('silent members may undo a flush if one is a primary, or if they are half of the live members', () => {
  const cluster = new CacheCluster()
  const { terms } = cluster.member('a')
  const mayUndo = (...unreached: string[]): boolean => mayUndoFlush(cluster.member('a'), unreached)
  for (const slot of cluster.owners.keys()) terms.set(slot, { name: 'a', generation: 1 } as Term)
  assert.equal([mayUndo('b'), mayUndo('b', 'dead'), mayUndo('b', 'c')], [false, false, true])
  terms.set(7, { name: 'dead', generation: 1 } as Term)
  assert.equal([mayUndo('b'), mayUndo('dead')], [false, true])
})

test('a flush removes entries of a member whose clock is ahead, and its later writes stay', () => {
  const cluster = new CacheCluster()
  const slot = slotOf(Buffer.from('k'))
  cluster.owners[slot] = 'b'
  cluster.settle()
  cluster.member('b').hybrid.observe({ ms: cluster.member('b').hybrid.physicalMs() + 450, counter: 3 })
  write(cluster, 'k', 'ahead')
  assert.equal(flush(cluster), { unreached: [], mayBeUndone: false })
  assert.is(value(cluster, 'k'), undefined)
  for (const by of NAMES) {
    write(cluster, 'k', `after ${by}`, by)
    assert.is(value(cluster, 'k'), `after ${by}`)
  }
})

test('a flush names a member with an unknown clock, because its entries may have later stamps', () => {
  const cluster = new CacheCluster()
  const { hybrid, store } = cluster.member('b')
  cluster.owners[slotOf(Buffer.from('k'))] = 'b'
  cluster.settle()
  hybrid.observe({ ms: hybrid.physicalMs() + 450, counter: 3 })
  write(cluster, 'k', 'ahead')
  cluster.network.failing.set(`b ${CLOCK.kind}`, 'lost')
  assert.equal(flush(cluster), { unreached: ['b'], mayBeUndone: true })
  assert.is(store.stats().entries, 1, 'its stamp is above the flush watermark')
  cluster.network.failing.clear()
  assert.equal(flush(cluster), { unreached: [], mayBeUndone: false })
  assert.is(store.stats().entries, 0)
})

test('the margin of a flush counts from the fastest clock, and not from an earlier margin', () => {
  const cluster = new CacheCluster()
  const { hybrid, store } = cluster.member('b')
  hybrid.follow(hybrid.stampOffsetMs + 300)
  for (const by of NAMES) {
    const beganMs = hybrid.stampMs()
    flush(cluster, by)
    const fromMs = store.rules.highest.ms - 200
    assert.ok(beganMs <= fromMs && fromMs <= hybrid.stampMs(), `${fromMs - beganMs} ms after the request to ${by}`)
  }
})

test('an invalidation that misses a member waits for its margin, so that no version is ahead of the clock', () => {
  const cluster = new CacheCluster()
  const { hybrid, store } = cluster.member('a')
  cluster.network.failing.set(`b ${CLOCK.kind}`, 'lost')
  const beganMs = hybrid.stampMs()
  let leadMs = Number.NaN
  const result = cluster.wait<InvalidationResult | null>((done) =>
    cluster.cache('a').invalidate(Buffer.from('k'), (error, result) => {
      leadMs = store.rules.highest.ms - hybrid.stampMs()
      if (error === null) done(null, result)
    }),
  )
  assert.equal(result, { unreached: ['b'] })
  assert.ok(store.rules.highest.ms >= beganMs + 200)
  assert.ok(leadMs <= 0, `${leadMs} ms`)
})

test('a request for the clock hides the keys of its prefix, unless it is late', () => {
  const cluster = new CacheCluster()
  const [calls, { name, hybrid }] = [new MemberCalls(cluster.member('a')), cluster.member('b')]
  cluster.owners[slotOf(Buffer.from('k'))] = name
  cluster.settle()
  write(cluster, 'k', 'v')
  const valueAfter = (delayMs: number): string | undefined => {
    const asked = { scope: 'prefix', prefix: Buffer.from('k'), ms: hybrid.physicalMs() - delayMs, counter: 0 } as const
    calls.call(name, CLOCK, asked, 1000, () => {})
    cluster.clock.advance(20)
    return value(cluster, 'k')
  }
  assert.equal([valueAfter(2000), valueAfter(0)], ['v', undefined])
})

test('a message reaches all subscribers once, and their number is returned', () => {
  const cluster = new CacheCluster()
  const heard: string[] = []
  const ends = NAMES.flatMap((name) =>
    [1, 2].map((i) =>
      cluster.cache(name).cluster.subscribe((channel, message) => {
        heard.push(`${name}${i} ${channel} ${message}`)
        return i
      }),
    ),
  )
  const publish = (by: string): (number | string)[] => {
    const counts: (number | string)[] = []
    cluster
      .cache(by)
      .cluster.publish(Buffer.from('news'), Buffer.from('text'), (error, receivers) =>
        counts.push(error === null ? receivers : error.message),
      )
    cluster.clock.advance(TIMEOUT_MS)
    return counts
  }
  const partly = 'delivered to 3 subscribers; one member did not respond and may have more'
  for (const by of NAMES) {
    heard.length = 0
    assert.equal(publish(by), [9])
    assert.equal(heard.sort(), [
      'a1 news text',
      'a2 news text',
      'b1 news text',
      'b2 news text',
      'c1 news text',
      'c2 news text',
    ])
  }
  ends[1]?.()
  ends[2]?.()
  ends[2]?.()
  assert.equal(publish('b'), [6])
  for (const failure of ['unreachable', 'lost', 'refused', 'busy'] as const) {
    cluster.network.failing.set('c', failure)
    heard.length = 0
    assert.equal(publish('a'), [partly], failure)
    assert.is(heard.length, 2)
  }
  cluster.network.failing.set('c', 'answer lost')
  heard.length = 0
  assert.equal(publish('a'), [partly], 'the member may have received the message')
  assert.is(heard.length, 4)
})

test('a message waits for an unreachable member, and is sent to it once', () => {
  const cluster = new CacheCluster()
  let heard = 0
  cluster.cache('c').cluster.subscribe(() => {
    heard++
    return 1
  })
  const answers: string[] = []
  const publish = (): void => {
    cluster
      .cache('a')
      .cluster.publish(Buffer.from('news'), Buffer.from('text'), (error, receivers) =>
        answers.push(error?.code ?? `${receivers}`),
      )
  }
  for (const failure of ['unreachable', 'busy'] as const) {
    cluster.network.failing.set('c', failure)
    publish()
    cluster.clock.advance(500)
    assert.equal(answers, [], failure)
    cluster.network.failing.clear()
    cluster.clock.advance(100)
    assert.equal(answers.splice(0), ['1'], failure)
  }
  assert.is(heard, 2)
  // A message that was sent is not repeated.
  cluster.network.failing.set('c', 'answer lost')
  publish()
  cluster.network.failing.clear()
  cluster.clock.advance(TIMEOUT_MS)
  assert.equal(answers.splice(0), ['PARTLY_PUBLISHED'])
  assert.is(heard, 3)
})

test('a member that leaves while a message is sent to it does not count as missing', () => {
  for (const failure of ['unreachable', 'lost'] as const) {
    const cluster = new CacheCluster()
    cluster.network.failing.set('c', failure)
    const answers: string[] = []
    cluster.cache('b').cluster.subscribe(() => 2)
    cluster
      .cache('a')
      .cluster.publish(Buffer.from('news'), Buffer.from('text'), (error, receivers) =>
        answers.push(error?.code ?? `${receivers}`),
      )
    cluster.network.members.delete('c')
    cluster.clock.advance(2000)
    assert.equal(answers, ['2'], failure)
  }
})

test('a member whose connection closes before its leave is known does not count as missing', () => {
  const cluster = new CacheCluster()
  cluster.network.failing.set('c', 'lost')
  cluster.clock.after(200, () => cluster.network.members.delete('c'))
  const { cluster: commands } = cluster.cache('a')
  assert.is(
    cluster.wait<number>((done) => commands.publish(Buffer.from('news'), Buffer.from('text'), done)),
    0,
  )
})

function confirmed(
  cluster: CacheCluster,
  slots: readonly number[],
  wanted: number = 1,
  by: string = 'a',
  since: number = 0,
): number {
  return cluster.wait<number>((done) =>
    cluster.cache(by).cluster.confirm(slots, since, wanted, 500, (replicas) => done(null, replicas)),
  ) as number
}

test('replicas are counted at the primary of each slot, and the lowest number is returned', () => {
  const cluster = new CacheCluster()
  const slots = [0, 1, 2, 3]
  for (const slot of slots) cluster.member(NAMES[slot % 3] as string).replicas.set(slot, slot === 1 ? 2 : 3)
  for (const by of NAMES) {
    assert.is(confirmed(cluster, slots, 1, by), 2)
    assert.is(confirmed(cluster, [0, 3], 1, by), 3)
    assert.is(confirmed(cluster, [], 1, by), 0)
  }
  assert.is(confirmed(cluster, [0, 1, 5]), 0)
})

test('the number of replicas is 0 for a slot without a primary, or if the member does not answer or is not the primary', () => {
  const cluster = new CacheCluster()
  for (const name of NAMES) for (let slot = 0; slot < 6; slot++) cluster.member(name).replicas.set(slot, 1)
  assert.is(confirmed(cluster, [0, 1, 2]), 1)
  cluster.member('a').routes.set(1, null)
  assert.is(confirmed(cluster, [0, 1, 2]), 0)
  assert.is(confirmed(cluster, [1]), 0)
  cluster.settle()
  // `a` does not know that slot 4 was transferred from `b` to `c`.
  cluster.member('b').routes.set(4, 'c')
  cluster.member('c').routes.set(4, 'here')
  assert.is(confirmed(cluster, [1, 4]), 0)
  assert.is(confirmed(cluster, [4]), 0)
  assert.is(confirmed(cluster, [1]), 1)
  for (const failure of ['unreachable', 'lost', 'answer lost', 'refused', 'busy'] as const) {
    cluster.network.failing.set('b', failure)
    assert.is(confirmed(cluster, [0, 1]), 0, failure)
  }
})

test('the number of replicas is 0 if the slot had a failover after the write', () => {
  const cluster = new CacheCluster()
  for (const name of NAMES) for (let slot = 0; slot < 6; slot++) cluster.member(name).replicas.set(slot, 1)
  cluster.clock.advance(1000)
  for (const slot of [0, 1]) cluster.member('a').failovers.set(slot, 500)
  assert.is(confirmed(cluster, [0, 1, 2], 1, 'a', 600), 1, 'writes after the failover')
  assert.is(confirmed(cluster, [1, 2], 1, 'a', 400), 0, 'a write before the failover, at another primary')
  assert.is(confirmed(cluster, [0], 1, 'a', 400), 0, 'a write before the failover, with the primary here')
  assert.is(confirmed(cluster, [2, 3], 1, 'a', 400), 1)
  cluster.member('c').failovers.set(2, 500)
  assert.is(confirmed(cluster, [2], 1, 'a', 400), 0, 'only the primary knows of the failover')
})

test('a replica that is not in sync counts for the writes after it was added', () => {
  const cluster = new CacheCluster()
  cluster.clock.advance(1000)
  cluster.member('b').replicas.set(1, 1)
  cluster.member('b').followedMs = 500
  for (const by of ['a', 'b']) {
    assert.is(confirmed(cluster, [1], 1, by, 600), 1)
    assert.is(confirmed(cluster, [1], 1, by, 500), 0)
  }
})

test('if a slot is transferred while replicas are counted, its new primary is asked', () => {
  const cluster = new CacheCluster()
  cluster.member('c').replicas.set(1, 1)
  cluster.member('b').routes.set(1, 'c')
  cluster.member('c').routes.set(1, 'here')
  cluster.clock.after(100, () => cluster.member('a').routes.set(1, 'c'))
  assert.is(confirmed(cluster, [1]), 1)
})

test('only the process that is known as the primary can count replicas', () => {
  const cluster = new CacheCluster()
  const [a, b] = [cluster.member('a'), cluster.member('b')]
  const held = (generation: number): Term => term('b', 1, true, generation)
  for (const slot of [1, 4]) {
    b.replicas.set(slot, 1)
    a.terms.set(slot, held(8))
    b.terms.set(slot, held(8))
  }
  assert.is(confirmed(cluster, [1, 4]), 1)
  b.terms.set(1, held(9))
  assert.is(confirmed(cluster, [1, 4]), 0)
  a.terms.set(1, held(9))
  assert.is(confirmed(cluster, [1]), 1)
  b.terms.set(4, held(9))
  assert.is(confirmed(cluster, [1, 4]), 0, 'the new process is known for one slot only')
})

test('without subscribers, a message reaches nobody, immediately on a single member', () => {
  const alone = new CacheCluster(['a'])
  const counts: number[] = []
  alone
    .cache('a')
    .cluster.publish(Buffer.from('c'), Buffer.alloc(0), (error, receivers) =>
      counts.push(error === null ? receivers : -1),
    )
  assert.equal(counts, [0])
  alone.cache('a').cluster.subscribe((channel, message) => {
    assert.equal([channel.toString(), message.length], ['c', 0])
    return 1
  })
  alone
    .cache('a')
    .cluster.publish(Buffer.from('c'), Buffer.alloc(0), (error, receivers) =>
      counts.push(error === null ? receivers : -1),
    )
  assert.equal(counts, [0, 1])
})

test.run()
